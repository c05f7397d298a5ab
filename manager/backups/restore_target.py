"""Finds the slot that gets a restore, and its node."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import NamedTuple

from covey.derived.bindings import bound_mounts, uses_own_node
from covey.derived.bindings import slots_of as slots_bound_to
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import series_name, slot_name
from covey.model.binding_owners import services_of
from covey.model.names import listed, node_name
from covey.model.objects import BackupSeries, BackupSource, Binding, Node, Revision, Service, Task, Volume
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import NodeState, VolumeState
from covey.model.updates.stable_revision import stable_revision
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.sidecars import owner_service, sidecar_services
from manager.scheduler.task_group import read_group
from manager.store.lookup import find_service, get_cluster
from manager.store.view import BY_BOUND, BY_NAME, BY_NODE, BY_REPLACED, BY_VOLUME, View
from manager.volumes.homes import Indexed, homes_of
from manager.volumes.restores import is_restoring
from manager.volumes.upgrade import VOLUMES_SINCE

from .sources import SlotVolumes, database_volumes, has_data, mounts_on, slot_at, slots_of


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
    slot: SlotVolumes

    @property
    def shown(self) -> str:
        """The name of the slot."""
        return slot_name(BackupSource(self.name, self.slot.place)) if self.slot.place else self.name

    def mounts_on(self, place: str, node: Node) -> dict[str, Mount]:
        """See `sources.mounts_on`. A service that does not exist has none."""
        return {} if self.service is None else mounts_on(self.service, self.spec, place, node)

    def nodes_in_use(self, view: View) -> list[Node]:
        """List the ready nodes that have a sound volume of the slot or, if it has no volumes, its task."""
        task, volumes = self.slot.task, self.slot.volumes
        runs_on = [task.node_id] if task and task.desired_state.wants_up and not volumes else []
        nodes = (view.get(Node, id) for id in (*runs_on, *(each.home for each in volumes if not each.fault)))
        return [each for each in nodes if each and each.status.state is NodeState.READY]

    def follows_to(self, view: View, node: Node) -> bool:
        """Tell whether a restore on a node takes the slot's volumes there. Otherwise, it leaves them as they are.

        A global task stays with its node, so its volume goes on elsewhere only if it is in doubt.
        """
        if any(each.id != node.id for each in self.nodes_in_use(view)):
            return False
        if is_global_place(self.slot.place) and self.slot.place != node.id:
            return any(map(is_in_doubt, self.slot.volumes))
        return True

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
        if self.slot.task and not self.service.stopped and (is_like_next or not self.nodes_in_use(view)):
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
        for each in sidecar_services(view, self.name):
            if not each.stopped and _homes(view, each) - {node.id}:
                name = each.name
                return f"its sidecar {name} has its data elsewhere; `covey service stop {name}`, and restore that last"
        if not (name := self.spec.task.network_of):
            return ""
        owner = owner_service(view, self.spec)
        if owner is None or owner.stopped or not stable_revision(view, owner).spec.mode.replicas:
            return f"its main service {name} is not running; start that first"
        if _homes(view, owner) - {node.id}:
            return f"its main service {name} has its data elsewhere; restore that first"
        return ""

    def nodes_of_partners(self, view: View) -> set[str]:
        """List the nodes that have data of the services which share a network with this one."""
        owner = self.spec.task.network_of or self.name
        partners = (*view.find(Service, BY_NAME, owner), *sidecar_services(view, owner))
        return {id for each in partners if each.name != self.name for id in _homes(view, each)}


def _homes(view: View, service: Service) -> set[str]:
    """List the homes of the written volumes of a service's first slot."""
    bound = bound_mounts(
        Indexed(view), stable_revision(view, service).spec, Task(service_id=service.id, slot=1)
    )
    return {each.volume.home for each in bound if each.volume.is_written}


def is_in_doubt(volume: Volume) -> bool:
    """Tell whether a volume is in doubt, or was when its restore began."""
    return (volume.operation.before if volume.operation else volume.state) is VolumeState.IN_DOUBT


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
    known = view.get(BackupSeries, series_name(get_cluster(view).id, source)) or BackupSeries()
    successors = [e.volume_id for id in source.lineages for e in view.find(Binding, BY_REPLACED, id)]
    named = [
        e.volume_id for name in known.volumes or [source.volume] for e in view.find(Binding, BY_VOLUME, name)
    ]

    def slots(ids: Sequence[str]) -> list[tuple[Service, int]]:
        volumes = filter(None, (view.get(Volume, id) for id in ids))
        return [slot for each in volumes for slot in slots_bound_to(Indexed(view), each) if slot[1]]

    def rank(slot: tuple[Service, int]) -> tuple[bool, bool, str, int]:
        service, number = slot
        is_unfit = not source.volume and not database_volumes(view, service, number)
        return is_unfit, str(number) != source.place, service.name, number

    return min(slots(successors) or slots(source.lineages) or slots(named), key=rank, default=None)


def other_target(view: View, source: BackupSource, into: str) -> RestoreTarget:
    """Return the slot that `--into` names, as `SERVICE.SLOT` or `SERVICE`.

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
    if not (service.stopped or can_restart(view, service)):
        raise FailedPrecondition(f"service {name} is running; stop it first: covey service stop {name}")
    count = mode.replicas + (1 if mode.kind.job else 0)
    slots = [] if mode.kind.everywhere else [str(each + 1) for each in range(count)]
    if (number or not mode.kind.everywhere) and (number or "1") not in slots:
        raise InvalidArgument(f"--into: service {name} has no slot {number or 1}; scale it, or name another")
    return target_at(
        view, name, service, number or (source.place if source.place in slots else "".join(slots[:1]))
    )


def can_restart(view: View, service: Service) -> bool:
    """Tell whether a restore can stop a service and start it again. A job or a single container would run anew."""
    spec = stable_revision(view, service).spec
    return not spec.mode.kind.job and spec.one_off is None


def target_at(view: View, name: str, service: Service | None, place: str) -> RestoreTarget:
    """Return the slot of a service at a place. If it has no such number now, that has no task and no volumes."""
    if service is None:
        return RestoreTarget(name, None, ServiceSpec(), SlotVolumes(place, None))
    spec = stable_revision(view, service).spec
    absent = slot_at(view, service, spec, place, None) if is_global_place(place) else SlotVolumes(place, None)
    slot = next((each for each in slots_of(view, service, spec) if each.place == place), absent)
    if slot.bound and not uses_own_node(
        spec
    ):  # constraints may keep it apart from a volume that it has never had
        own = [each.binding for each in homes_of(view, spec, slot_number(place))]
        slot = slot._replace(bound=[each for each in slot.bound if each.binding in own])
    return RestoreTarget(name, service, spec, slot)


def choose_node(view: View, target: RestoreTarget, volumes: Collection[str]) -> Node:
    """Choose the node for a restore without `--node`, or raise `FailedPrecondition` if there is no clear choice.

    The first choice is a ready node that the slot is on. For a numbered slot, the next is the least loaded node that
    fits its task, and has no data in `volumes` or the slot's other volumes. For a global service, or one that is gone,
    it is the only ready node.
    """
    ready = {node.id: node for node in view.all(Node) if node.status.state is NodeState.READY}
    slot = target.slot
    begun = (each.operation.to_node_id for each in slot.volumes if each.operation and is_restoring(each))
    homes = [each.home for each in slot.volumes] or [slot.task.node_id if slot.task else ""]
    for id in (*(each.id for each in target.nodes_in_use(view)), *begun, *homes, slot.place):
        if id in ready:
            return ready[id]
    if target.service is not None and not is_global_place(slot.place):
        names = {*(each.name for each in slot.volumes), *volumes}
        found = [each for name in sorted(names) for each in view.find(Volume, BY_VOLUME, name)]
        for each in found:
            if is_restoring(each) and not is_bound(view, each) and each.home in ready:
                return ready[each.home]  # an interrupted restore has chosen it
        taken = [e for e in found if is_bound(view, e) or (has_data(e) and e.retirement is None)]
        return _empty_node(view, target, ready.values(), taken)
    if len(ready) == 1:
        return next(iter(ready.values()))
    why = "the service does not exist" if target.service is None else "its own node is not ready"
    raise FailedPrecondition(f"cannot choose a node for {target.shown}, as {why}; specify one with --node")


def is_bound(view: View, volume: Volume) -> bool:
    """Tell whether a binding names a volume."""
    return bool(view.find(Binding, BY_BOUND, volume.id))


def _empty_node(view: View, target: RestoreTarget, ready: Collection[Node], filled: Sequence[Volume]) -> Node:
    """Choose the best node that can run a slot and has none of the `filled` volumes, or say why there is none."""
    near, begin = target.nodes_of_partners(view), f"cannot choose a node for {target.shown}"
    ranked = sorted(ready, key=lambda each: (each.id not in near, _node_rank(view, target, each)))
    able = [e for e in ranked if target.fits(view, e)]
    if not able:
        raise FailedPrecondition(
            f"{begin}, as no node that is up can run it; `covey service why {target.name}` shows why. Add a node, or "
            "change the service's constraints or reservations"
        )
    if empty := [node for node in able if all(each.home != node.id for each in filled)]:
        return empty[0]
    for node in able:
        if not any(is_bound(view, each) for each in filled if each.home == node.id):
            names = listed([each.name for each in filled if each.home == node.id])
            raise NoEmptyNode(
                node,
                f"{begin}, as each one that can run it has files in its volumes; node {node_name(node)} has an unused "
                f"copy of {names}, which `--node {node_name(node)}` replaces",
            )
    raise FailedPrecondition(
        f"{begin}, as other tasks have their data in its volumes on each one that can run it; add a node"
    )


def _node_rank(view: View, target: RestoreTarget, node: Node) -> tuple[bool, int, bool, int, int, str]:
    """Return a node's sort key, to spread as the scheduler does: by slots of the service, volumes, and tasks.

    Data that is to have a standby needs a node that takes snapshots.
    """
    tasks = [each for each in view.find(Task, BY_NODE, node.id) if each.desired_state.wants_up]
    volumes = [
        e for e in view.find(Volume, BY_NODE, node.id) if has_data(e) and e.state is not VolumeState.OLD
    ]
    own = sum(target.name in services_of(b) for e in volumes for b in view.find(Binding, BY_BOUND, e.id))
    is_refused = node.description.feature_level < VOLUMES_SINCE
    wants_standby = bool(target.spec.standby_ns) or any(each.standby for each in target.slot.volumes)
    loses_standby = wants_standby and not node.description.takes_snapshots
    return is_refused, own, loses_standby, sum(not e.is_remote for e in volumes), len(tasks), node_name(node)
