"""Finds the volumes that have a standby, in sets that are snapshotted and switched together. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from covey import limits
from covey.model.cluster_images import image_reference
from covey.model.names import node_name
from covey.model.objects import Node, Revision, Service, Task, VolumeLocation, location_id
from covey.model.specs import ContainerSpec, ServiceSpec
from covey.model.standbys import covered_mounts, is_complete
from covey.model.states import NodeState
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_doubts import copies_in_doubt
from covey.model.volumes import volume_name
from manager.control.volumes.users import BoundSlot, bound_slots
from manager.scheduler.sidecars import sidecar_services
from manager.store.lookup import get_cluster
from manager.store.view import BY_NAME, BY_SERVICE, BY_STANDBY, BY_VOLUME, View
from manager.volumes.standby_records import all_standbys, needs_check, standby_of


class StandbySet(NamedTuple):
    """The covered volumes of one node that slots connect, and all those slots.

    `split` names a service that has covered volumes on other nodes, too.
    """

    sources: Sequence[VolumeLocation]
    slots: Sequence[BoundSlot]
    interval_ns: int
    split: str

    @property
    def source_node_id(self) -> str:
        """The node whose tasks write to the volumes."""
        return self.sources[0].node_id

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the volumes."""
        return tuple(each.name for each in self.sources)

    @property
    def services(self) -> tuple[str, ...]:
        """The names of the services."""
        return tuple(sorted({slot.key[0] for slot in self.slots}))

    @property
    def containers(self) -> dict[str, ContainerSpec]:
        """A container for each image that the slots need, by the reference that nodes pull."""
        services = {slot.group.service.id: slot.group for slot in self.slots}.values()
        found = (spec.task.container for each in services for spec in _specs(each.view, each.service))
        return {image_reference(each): each for each in found}


def find_sets(view: View) -> list[StandbySet]:
    """List all sets, in a stable order."""
    covered, intervals, split = dict[str, VolumeLocation](), dict[str, int](), dict[str, str]()
    ids = sorted({each.service_id for each in view.find(Revision, BY_STANDBY, True)})
    services = [each for id in ids if (each := view.get(Service, id)) and not each.pending_delete]
    for service in services:
        specs = [each for each in _specs(view, service) if each.standby_ns]
        own = [(copy, spec.standby_ns) for spec in specs for copy in _covered_copies(view, service, spec)]
        for copy, ns in own:
            covered[copy.id], intervals[copy.id] = copy, min(ns, intervals.get(copy.id, ns))
            if copy.node_id != own[0][0].node_id:
                split |= {each.id: service.name for each, _ in own}
    for copy in _endangered(view):
        covered[copy.id], intervals[copy.id] = copy, intervals.get(copy.id, limits.standby_interval_ns)
        services += (each for claim in copy.claims for each in view.find(Service, BY_NAME, claim.service))
    slots = bound_slots(view, _connected(view, services)) if covered else []
    sets, seen = list[StandbySet](), set[str]()
    for id in sorted(covered):
        if id not in seen:
            reached, users = _closure(covered[id], slots)
            seen |= reached
            ids = sorted(reached & covered.keys())
            name = next((split[each] for each in ids if each in split), "")
            sets.append(StandbySet([covered[e] for e in ids], users, min(intervals[e] for e in ids), name))
    return sets


def _endangered(view: View) -> Iterator[VolumeLocation]:
    """Yield the claimed copies whose standby may be all that is left. It stays, even without the option."""
    for row in filter(is_complete, all_standbys(view)):
        assert row.standby is not None, "it is a standby"
        copy = view.get(VolumeLocation, location_id(row.standby.source_node_id, row.name))
        if (
            copy is not None
            and copy.claims
            and (copy.move or data_fault(view, copy) or needs_check(view, copy))
        ):
            yield copy


def _specs(view: View, service: Service) -> tuple[ServiceSpec, ServiceSpec]:
    """Return the specs whose tasks may run: they differ while canaries are on trial."""
    return current_revision(view, service).spec, stable_revision(view, service).spec


def _covered_copies(view: View, service: Service, spec: ServiceSpec) -> Iterator[VolumeLocation]:
    mounts = covered_mounts(spec)
    for copy in view.find(VolumeLocation, BY_SERVICE, service.name):
        tasks = (Task(service_id=service.id, slot=e.slot) for e in copy.claims if e.service == service.name)
        is_mounted = any(
            volume_name(mount, spec, task, Node()) == copy.name for task in tasks for mount in mounts
        )
        if is_mounted and ((copy.used and copy.reported) or standby_of(view, copy)):
            yield copy


def _connected(view: View, services: Iterable[Service]) -> list[Service]:
    """Add the services that volumes or sidecars may tie to these. That spares reading all others."""
    found = {each.id: each for each in services}
    todo = list(found.values())
    while todo:
        service = todo.pop()
        spec = current_revision(view, service).spec
        claimed = view.find(VolumeLocation, BY_SERVICE, service.name)
        volumes = {each.source for each in spec.task.container.mounts} | {each.name for each in claimed}
        names = {spec.task.network_of, *(claim.service for each in claimed for claim in each.claims)}
        ids = {each.service_id for name in volumes for each in view.find(Revision, BY_VOLUME, name)}
        ids |= {each.id for name in names for each in view.find(Service, BY_NAME, name)}
        ids |= {each.id for each in sidecar_services(view, service.name)}
        for other in filter(None, (view.get(Service, id) for id in sorted(ids - found.keys()))):
            found[other.id] = other
            todo.append(other)
    return list(found.values())


def _closure(first: VolumeLocation, slots: Sequence[BoundSlot]) -> tuple[set[str], list[BoundSlot]]:
    """Return the ids of the copies on the node of `first` that slots tie to it, and those slots."""
    reached, users, todo = {first.id}, dict[str, BoundSlot](), [first]
    while todo:
        copy = todo.pop()
        for slot in (each for each in slots if each.name not in users and each.follows(copy)):
            users[slot.name] = slot
            new = [
                e for some in slot.copies for e in some if e.node_id == first.node_id and e.id not in reached
            ]
            reached |= {each.id for each in new}
            todo += new
    return reached, list(users.values())


def is_ready(view: View, node_id: str) -> bool:
    """Tell whether a node is up."""
    node = view.get(Node, node_id)
    return node is not None and node.status.state is NodeState.READY


def node_fault(view: View, node_id: str) -> str:
    """Say why a node can neither send nor receive snapshots; empty if it can."""
    node = view.get(Node, node_id)
    if node is None:
        return f"node {node_id} was removed"
    if node.status.state is not NodeState.READY:
        return f"node {node_name(node)} is down"
    if not node.description.takes_snapshots:
        return f"node {node_name(node)} needs Btrfs under its volumes, and btrfs-progs"
    return ""


def source_fault(view: View, source: VolumeLocation) -> str:
    """Say why a copy must not be sent now: its standby may be the better one. Empty if it may."""
    return data_fault(view, source) or node_fault(view, source.node_id)


def data_fault(view: View, source: VolumeLocation) -> str:
    """Say why a copy may not have the newest files, or cannot be reached; empty if it has and can."""
    name = source.name
    if not is_ready(view, source.node_id):
        return node_fault(view, source.node_id)
    if source.gone_back:
        return f"volume {name} has older files than before; see `covey cluster status`"
    if source.lost or not (source.used and source.reported):
        return f"the files of volume {name} have vanished"
    if source.unfinished_restore or source.awaits_dump:
        return f"the restore of volume {name} has not finished"
    is_unheard = source.from_backup and get_cluster(view).unheard_nodes
    if is_unheard or copies_in_doubt([source], view.find(VolumeLocation, BY_VOLUME, name)):
        return f"the cluster was restored, and the current copy of volume {name} is not confirmed yet"
    return ""
