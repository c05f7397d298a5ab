"""Finds the volumes that have a standby, in sets that are snapshotted and switched together. Pure."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from covey import limits
from covey.derived.bindings import bound_mounts
from covey.model.binding_owners import services_of
from covey.model.cluster_images import image_reference
from covey.model.names import node_name
from covey.model.objects import Binding, Node, Revision, Service, Task, Volume
from covey.model.specs import ContainerSpec, ServiceSpec
from covey.model.standbys import covered_mounts, is_complete, standby_node
from covey.model.states import NodeState, OperationKind, VolumeFault, VolumeState
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_moves import move_operation
from manager.control.volumes.users import BoundSlot, bound_slots, mounting_tasks, own_slots
from manager.scheduler.sidecars import sidecar_services
from manager.store.view import BY_BOUND, BY_NAME, BY_SERVICE, BY_STANDBY, BY_VOLUME, View
from manager.volumes.homes import Indexed
from manager.volumes.standby_records import with_standbys


class StandbySet(NamedTuple):
    """The covered volumes of one node that slots connect, and all those slots.

    `split` names a service that has covered volumes on other nodes, too. A set `is_ending` if its services were removed.
    It has no slots then, and a pass `is_last` if it begins after their tasks have ended. `containers` has one for each
    image that the slots need, by the reference that nodes pull. The planner adds `pause`: see `pause_of`.
    """

    sources: Sequence[Volume]
    slots: Sequence[BoundSlot]
    interval_ns: int
    split: str
    is_ending: bool = False
    is_last: bool = False
    containers: Mapping[str, ContainerSpec] = {}
    pause: str = ""

    @property
    def source_node_id(self) -> str:
        """The node whose tasks write to the volumes."""
        return self.sources[0].home

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the volumes."""
        return tuple(each.name for each in self.sources)

    def volumes_in(self, view: View) -> list[Volume]:
        """Return the volumes as a later state has them."""
        return list(filter(None, (view.get(Volume, each.id) for each in self.sources)))

    @property
    def is_moving(self) -> bool:
        """Whether a move, a switch or a restart has one of the volumes."""
        return any(map(move_operation, self.sources))

    @property
    def services(self) -> tuple[str, ...]:
        """The names of the services."""
        return tuple(sorted({slot.service for slot in self.slots}))


def find_sets(view: View) -> list[StandbySet]:
    """List all sets, in a stable order."""
    covered, intervals, split = dict[str, Volume](), dict[str, int](), dict[str, str]()
    ids = sorted({each.service_id for each in view.find(Revision, BY_STANDBY, True)})
    services = [each for id in ids if (each := view.get(Service, id)) and not each.pending_delete]
    for service in services:
        specs = [each for each in _specs(view, service) if each.standby_ns]
        own = [
            (volume, spec.standby_ns) for spec in specs for volume in _covered_volumes(view, service, spec)
        ]
        for volume, ns in own:
            covered[volume.id], intervals[volume.id] = volume, min(ns, intervals.get(volume.id, ns))
            if volume.home != own[0][0].home:
                split |= {each.id: service.name for each, _ in own}
    for volume in _endangered(view):
        covered[volume.id], intervals[volume.id] = (
            volume,
            intervals.get(volume.id, limits.standby_interval_ns),
        )
        services += (each for name in _users(view, volume.id) for each in view.find(Service, BY_NAME, name))
    slots = defaultdict[str, list[BoundSlot]](list)  # by the volumes that they follow
    for slot in bound_slots(view, _connected(view, services)) if covered else ():
        for volume in slot.volumes:
            slots[volume.id].append(slot)
    sets, seen = list[StandbySet](), set[str]()
    ordered = sorted(covered.values(), key=lambda each: (each.home, each.name))
    for first in (each for each in ordered if each.id not in seen):
        reached, users = _closure(first, slots)
        seen |= reached
        sources = sorted((covered[id] for id in reached if id in covered), key=lambda each: each.name)
        name = next((split[each.id] for each in sources if each.id in split), "")
        interval_ns = min(intervals[each.id] for each in sources)
        sets.append(StandbySet(sources, users, interval_ns, name, containers=_containers(view, users)))
    return [*sets, *_ending_sets(view, covered.keys())]


def _containers(view: View, slots: Sequence[BoundSlot]) -> dict[str, ContainerSpec]:
    services = {slot.group.service.id: slot.group.service for slot in slots}.values()
    found = (spec.task.container for each in services for spec in _specs(view, each))
    return {image_reference(each): each for each in found}


def _ending_sets(view: View, covered: Collection[str]) -> Iterator[StandbySet]:
    """Group the complete standbys that removed services have left by their two nodes, so that they are of one moment."""
    left = defaultdict[tuple[str, str], list[Volume]](list)
    for each in (e for e in with_standbys(view) if is_complete(e) and e.id not in covered):
        if not all(view.find(Service, BY_NAME, name) for name in _users(view, each.id)):
            left[each.home, standby_node(each)].append(each)
    for _, sources in sorted(left.items()):
        sources.sort(key=lambda each: each.name)
        running = (e.task for source in sources for e in mounting_tasks(view, source) if e.may_run)
        services = (view.get(Service, each.service_id) for each in running)
        is_last = not any(each is None or each.pending_delete for each in services)
        yield StandbySet(sources, (), limits.standby_interval_ns, "", is_ending=True, is_last=is_last)


def _endangered(view: View) -> Iterator[Volume]:
    """Yield the bound volumes whose standby may be all that is left. It stays, even without the option."""
    for each in filter(is_complete, with_standbys(view)):
        if view.find(Binding, BY_BOUND, each.id) and (each.operation or data_fault(view, each)):
            yield each


def _users(view: View, volume_id: str) -> list[str]:
    return sorted({name for each in view.find(Binding, BY_BOUND, volume_id) for name in services_of(each)})


def _specs(view: View, service: Service) -> tuple[ServiceSpec, ServiceSpec]:
    """Return the specs whose tasks may run: they differ while canaries are on trial."""
    return current_revision(view, service).spec, stable_revision(view, service).spec


def _covered_volumes(view: View, service: Service, spec: ServiceSpec) -> Iterator[Volume]:
    """Yield the volumes of the slots that have run, as soon as their homes have made them."""
    mounts, bindings = covered_mounts(spec), view.find(Binding, BY_SERVICE, service.name)
    slots = {*range(1, (spec.mode.replicas or 1) + 1), *own_slots(service, spec, bindings)}
    for slot in sorted(slots):
        for mount, binding, volume in bound_mounts(
            Indexed(view), spec, Task(service_id=service.id, slot=slot)
        ):
            is_there = volume.state is not VolumeState.NEW and not volume.is_remote
            if mount in mounts and service.name in services_of(binding) and (is_there or volume.standby):
                yield volume


def _connected(view: View, services: Iterable[Service]) -> list[Service]:
    """Add the services that volumes or sidecars may tie to these. That spares reading all others."""
    found = {each.id: each for each in services}
    todo = list(found.values())
    while todo:
        service = todo.pop()
        spec = current_revision(view, service).spec
        bindings = view.find(Binding, BY_SERVICE, service.name)
        volumes = {each.source for each in spec.task.container.mounts} | {each.name for each in bindings}
        names = {spec.task.network_of, *(name for each in bindings for name in _users(view, each.volume_id))}
        ids = {each.service_id for name in volumes for each in view.find(Revision, BY_VOLUME, name)}
        ids |= {each.id for name in names for each in view.find(Service, BY_NAME, name)}
        ids |= {each.id for each in sidecar_services(view, service.name)}
        for other in filter(None, (view.get(Service, id) for id in sorted(ids.difference(found)))):
            found[other.id] = other
            todo.append(other)
    return list(found.values())


def _closure(first: Volume, slots: Mapping[str, Sequence[BoundSlot]]) -> tuple[set[str], list[BoundSlot]]:
    """Return the ids of the volumes on the node of `first` that slots tie to it, and those slots."""
    reached, users, todo = {first.id}, dict[str, BoundSlot](), [first]
    while todo:
        volume = todo.pop()
        for slot in (each for each in slots.get(volume.id, ()) if each.name not in users):
            users[slot.name] = slot
            new = [e for e in slot.volumes if e.home == first.home and e.id not in reached]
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


def source_fault(view: View, source: Volume) -> str:
    """Say why a volume must not be sent now: its standby may be the better one. Empty if it may."""
    return data_fault(view, source) or node_fault(view, source.home)


def data_fault(view: View, source: Volume) -> str:
    """Say why a volume may not have the newest files, or cannot be reached; empty if it has and can."""
    name = source.name
    if view.get(Node, source.home) is None:
        return f"node {source.home_name} was removed"
    if not is_ready(view, source.home):
        return node_fault(view, source.home)
    if source.fault is VolumeFault.GONE_BACK:
        return f"volume {name} has older files than before; see `covey cluster status`"
    if source.fault:
        return f"the files of volume {name} have vanished"
    if source.awaits_dump or (source.operation and source.operation.kind is OperationKind.RESTORE):
        return f"the restore of volume {name} has not finished"
    if source.state is VolumeState.IN_DOUBT:
        return f"the cluster was restored, and the files of volume {name} are not confirmed yet"
    return ""
