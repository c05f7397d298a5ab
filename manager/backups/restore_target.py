"""Finds the slot that gets a restore, and its node."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import NamedTuple

from covey.derived.copy_state import OLD, copy_state
from covey.derived.lost_data import is_scaled_away
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import series_name, slot_name
from covey.model.missing_data import awaited_data, awaits_lost_data
from covey.model.names import listed, node_name
from covey.model.objects import (
    AwaitedBackup,
    BackupSeries,
    BackupSource,
    Node,
    Revision,
    Service,
    Task,
    VolumeLocation,
)
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.updates.stable_revision import stable_revision
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.sidecars import owner_service, sidecar_services, sidecars_of
from manager.scheduler.task_group import read_group
from manager.store.lookup import find_service, get_cluster
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups
from manager.volumes.spares import current_copies

from .sources import SlotCopies, database_volumes, slots_of


class NoEmptyNode(FailedPrecondition):
    """Each node that could get a restore has files in its volumes. No slot uses those on `node`."""

    def __init__(self, node: Node, message: str) -> None:
        super().__init__(message)
        self.node = node


class RestoreTarget(NamedTuple):
    """The slot that is to get the data. `name` is the service's. If that is gone, `service` is None and `spec` empty."""

    name: str
    service: Service | None
    spec: ServiceSpec
    slot: SlotCopies
    awaited: Sequence[AwaitedBackup]
    """What the slot has waited for since the cluster was restored."""

    @property
    def shown(self) -> str:
        """The name of the slot."""
        return slot_name(BackupSource(self.name, self.slot.place)) if self.slot.place else self.name

    @property
    def waits(self) -> bool:
        """Whether its task waits for its data."""
        return self.slot.task is not None and awaited_data(self.slot.task) is not None

    def nodes_in_use(self, view: View) -> list[Node]:
        """List the ready nodes that have the slot's task or its copies; none while the task waits for its data."""
        task = self.slot.task
        runs_on = [task.node_id] if task and task.desired_state.wants_up else []
        nodes = (view.get(Node, id) for id in (*runs_on, *(copy.node_id for copy in self.slot.copies)))
        return [each for each in nodes if each and each.status.state is NodeState.READY and not self.waits]

    def fits(self, view: View, node: Node) -> bool:
        """Tell whether a node could take the slot's task."""
        if self.service is None:
            return False
        number = slot_number(self.slot.place)
        task = self.slot.task or Task(service_id=self.service.id, slot=number)
        revision_id = (
            self.service.revision_id if self.service.stopped or not self.slot.task else task.revision_id
        )
        stable, own = stable_revision(view, self.service), view.get(Revision, revision_id)
        # A change of placement replaces no task, but holds for the next one. A task that waits gets a successor.
        is_like_next = own is not None and own.restart_generation == stable.restart_generation
        if self.slot.task and not self.service.stopped and (is_like_next or self.waits):
            revision_id = stable.id
        group = read_group(view, (self.service.id, revision_id))
        groups = [(group, task)]
        if (owner := owner_service(view, self.spec)) is not None:
            groups.append(
                (read_group(view, (owner.id, owner.revision_id)), Task(service_id=owner.id, slot=1))
            )
        return all(
            each and fits_once_stopped(replace(each, confinement=None), its, node) for each, its in groups
        )

    def partner_obstacle(self, view: View, node: Node) -> str:
        """Say why its owner or a sidecar would keep the slot's task from running on a node; empty if none would."""
        for each in sidecars_of(view, self.name):
            if each.waits_for_data and node.id not in (each.data_nodes or ()):
                name = each.service.name
                return f"its sidecar {name} has its data elsewhere; `covey service stop {name}`, and restore that last"
        if not (name := self.spec.task.network_of):
            return ""
        owner = owner_service(view, self.spec)
        group = None if owner is None or owner.stopped else read_group(view, (owner.id, owner.revision_id))
        if group is None or not group.revision.spec.mode.replicas:
            return f"its main service {name} is not running; start that first"
        data = group.volumes and group.volumes.find(Task(service_id=group.service.id, slot=1))
        if data and data.copies and node.id not in data.nodes | data.restored_nodes:
            return f"its main service {name} has its data elsewhere; restore that first"
        return ""

    def nodes_of_partners(self, view: View) -> list[str]:
        """List the nodes that have data of the services which share a network with this one."""
        owner = self.spec.task.network_of or self.name
        names = sorted({owner, *(each.name for each in sidecar_services(view, owner))} - {self.name})
        copies = (each for name in names for each in view.find(VolumeLocation, BY_SERVICE, name))
        return [each.restored_on or each.node_id for each in copies]


def own_target(view: View, source: BackupSource) -> RestoreTarget:
    """Return the slot that a series is of or, if that service is gone, the slot that has its data now."""
    service = next(iter(view.find(Service, BY_NAME, source.service)), None)
    if service is None and not is_global_place(source.place) and (heir := _heir(view, source)) is not None:
        return target_at(view, heir[0].name, heir[0], str(heir[1]))
    if service and stable_revision(view, service).spec.mode.kind.everywhere != is_global_place(source.place):
        service = None  # one is global and the other is not, so this is another service with the same name
    return target_at(view, source.service, service, source.place)


def _heir(view: View, source: BackupSource) -> tuple[Service, int] | None:
    """Find the slot that has or had the data of a series, as after the renaming of its service.

    Of several, a dump goes to a database, and else the one with the same number is first.
    """
    name, lineages = series_name(get_cluster(view).id, source), source.lineages
    known = view.get(BackupSeries, name) or BackupSeries()
    copies = [each for volume in known.volumes or [source.volume] for each in current_copies(view, volume)]
    copies = [each for each in copies if each.lineage and each.lineage in lineages] or copies
    claims = (claim for each in copies for claim in each.claims)
    slots = [(each, claim.slot) for claim in claims for each in view.find(Service, BY_NAME, claim.service)]
    losing = (each for each in view.all(Service) if each.lost_data and not each.pending_delete)
    slots = [(each, loss.slot) for each in losing for loss in each.lost_data if name in loss.series] or slots

    def rank(slot: tuple[Service, int]) -> tuple[bool, bool, str, int]:
        service, number = slot
        is_unfit = not source.volume and not database_volumes(view, service, number)
        return is_unfit, str(number) != source.place, service.name, number

    return min((each for each in slots if not is_scaled_away(view, *each)), key=rank, default=None)


def other_target(view: View, source: BackupSource, into: str) -> RestoreTarget:
    """Return the slot that `--into` names, as `SERVICE.SLOT` or `SERVICE`. The service must be stopped.

    With `SERVICE` alone, it is the slot with the number of the original, or else the first. For a global service, the
    place is empty until the node is chosen.
    """
    name, _, number = into.rpartition(".")
    if view.find(Service, BY_NAME, into) or not (name and number.isascii() and number.isdecimal()):
        name, number = into, ""
    service = find_service(view, name)
    name, mode = service.name, stable_revision(view, service).spec.mode
    if name == source.service:
        raise InvalidArgument(
            f"--into: {name} is the service that the backup was made from; leave out --into"
        )
    if service.pending_delete:
        raise NotFound(f"service {name} is being removed; create it again")
    if not service.stopped:
        raise FailedPrecondition(f"service {name} is running; stop it first: covey service stop {name}")
    count = mode.replicas + (1 if mode.kind.job else 0)
    slots = [] if mode.kind.everywhere else [str(each + 1) for each in range(count)]
    if (number or not mode.kind.everywhere) and (number or "1") not in slots:
        raise InvalidArgument(f"--into: service {name} has no slot {number or 1}; scale it, or name another")
    return target_at(
        view, name, service, number or (source.place if source.place in slots else "".join(slots[:1]))
    )


def target_at(view: View, name: str, service: Service | None, place: str) -> RestoreTarget:
    """Return the slot of a service at a place. If it has no such slot now, the result has no task and no copies."""
    spec = stable_revision(view, service).spec if service else ServiceSpec()
    slots = slots_of(view, service, spec) if service else []
    slot = next((each for each in slots if each.place == place), SlotCopies(place, None, ()))
    awaited = [each for each in awaited_backups(view) if (each.service, each.place) == (name, place)]
    return RestoreTarget(name, service, spec, slot, awaited)


def choose_node(view: View, target: RestoreTarget, volumes: Collection[str]) -> Node:
    """Choose the node for a restore without `--node`, or raise `FailedPrecondition` if there is no clear choice.

    The first choice is a ready node that the slot is on. For a numbered slot, the next is the least loaded node that
    fits its task, and has no data in `volumes` or the slot's other volumes. For a global service, or one that is gone,
    it is the only ready node.
    """
    ready = {node.id: node for node in view.all(Node) if node.status.state is NodeState.READY}
    slot = target.slot
    if slot.task is not None and awaits_lost_data(slot.task) and slot.task.node_id in ready:
        return ready[slot.task.node_id]
    had = (*(each.now_on for each in target.awaited), *(copy.node_id for copy in slot.copies))
    for id in (*had, slot.task.node_id if slot.task else "", slot.place):
        # A slot whose task waits for its data needs a new node. But if it has waited since the cluster was restored,
        # an earlier restore may have written its other volumes to this node.
        if id in ready and (target.awaited or not target.waits):
            return ready[id]
    if target.service is not None and not is_global_place(slot.place):
        names = {*(copy.name for copy in slot.copies), *volumes}
        copies = [each for name in sorted(names) for each in view.find(VolumeLocation, BY_VOLUME, name)]
        for each in copies:
            if each.unfinished_restore is not None and not each.claims and each.node_id in ready:
                return ready[each.node_id]  # an interrupted restore has chosen it
        return _empty_node(view, target, ready.values(), [each for each in copies if each.used])
    if len(ready) == 1:
        return next(iter(ready.values()))
    why = "the service does not exist" if target.service is None else "its own node is not ready"
    raise FailedPrecondition(f"cannot choose a node for {target.shown}, as {why}; specify one with --node")


def _empty_node(
    view: View, target: RestoreTarget, ready: Collection[Node], filled: Sequence[VolumeLocation]
) -> Node:
    """Choose the best node that can run a slot and has none of the `filled` copies, or say why there is none."""
    near, begin = target.nodes_of_partners(view), f"cannot choose a node for {target.shown}"
    ranked = sorted(ready, key=lambda each: (each.id not in near, _node_rank(view, target, each)))
    able = [e for e in ranked if target.fits(view, e)]
    if not able:
        raise FailedPrecondition(
            f"{begin}, as no node that is up can run it; `covey service why {target.name}` shows why. Add a node, or "
            "change the service's constraints or reservations"
        )
    if empty := [node for node in able if all(each.node_id != node.id for each in filled)]:
        return empty[0]
    for node in able:
        if not any(each.claims for each in filled if each.node_id == node.id):
            names = listed([each.name for each in filled if each.node_id == node.id])
            raise NoEmptyNode(
                node,
                f"{begin}, as each one that can run it has files in its volumes; node {node_name(node)} has an unused "
                f"copy of {names}, which `--node {node_name(node)} --force` replaces",
            )
    raise FailedPrecondition(
        f"{begin}, as other tasks have their data in its volumes on each one that can run it; add a node"
    )


def _node_rank(view: View, target: RestoreTarget, node: Node) -> tuple[int, int, int, str]:
    """Return a node's sort key, to spread as the scheduler does: fewest slots of the service, then copies, then tasks."""
    tasks = [each for each in view.find(Task, BY_NODE, node.id) if each.desired_state.wants_up]
    copies = [e for e in view.find(VolumeLocation, BY_NODE, node.id) if e.used and copy_state(e) not in OLD]
    own = sum(claim.service == target.name for copy in copies for claim in copy.claims)
    return own, sum(not each.shared for each in copies), len(tasks), node_name(node)
