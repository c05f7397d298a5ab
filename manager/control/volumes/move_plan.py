"""Plans moves of volumes: which go together and where, or why they cannot. Nothing is written."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from covey import limits
from covey.derived.bindings import bound_mounts, counts_as_written
from covey.derived.known_copies import KnownCopies, directory_mark
from covey.derived.waits import data_wait_ns
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound
from covey.model.binding_owners import is_of_node, owning_slot, services_of
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Binding, Node, Service, SwitchRecord, Task, Volume, location_id
from covey.model.one_offs import deciding_task
from covey.model.quantity import plural
from covey.model.specs import FOREVER_NS
from covey.model.standbys import is_complete, is_restarting, standby_node
from covey.model.states import NodeState, OperationKind, TaskState, VolumeFault, VolumeState
from covey.model.volume_history import VolumeHistory, is_on
from covey.model.volume_marks import mark_of
from covey.model.volume_moves import PlannedMove
from covey.model.volume_states import has_directory
from covey.model.volumes import depends_on_node, is_folder, local_mounts
from covey.wording.advice import hint_text
from covey.wording.ways_back import ways_text
from manager.orchestrator.slots import is_live
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_BOUND, BY_NAME, BY_NODE, BY_SERVICE, BY_VOLUME, View
from manager.volumes.homes import Indexed
from manager.volumes.upgrade import require_migrated, require_upgraded_node

from .users import BoundSlot, MountingTask, Room, bound_slots, mounting_tasks

MOVING = "moving a volume"
_OBSTACLES_SHOWN = 5  # how many nodes an error lists, with their reasons, if no node can take a volume


class VolumeBundle(NamedTuple):
    """Volumes of one node that must stay together, and the slots that follow them."""

    sources: Sequence[Volume]
    slots: Sequence[BoundSlot]

    def planned(self, target: Node, *, leaves_node: bool = False) -> PlannedMove:
        """Describe the move to a node. It uses the standbys that are there."""
        return PlannedMove(
            from_node_id=self.sources[0].home,
            to_node_id=target.id,
            volumes=tuple(each.name for each in self.sources),
            service_ids=tuple(dict.fromkeys(slot.group.service.id for slot in self.slots if slot.live)),
            standby_volumes=tuple(each.name for each in self.sources if standby_node(each) == target.id),
            leaves_node=leaves_node,
            marks=tuple(map(mark_of, self.sources)),
        )


def plan_moves(
    view: View, names: Sequence[str], to_node_id: str, from_node_id: str = ""
) -> list[PlannedMove]:
    """Plan the moves that bring these volumes to a node, together with the other volumes that their tasks need.

    The moves have no ids yet.
    """
    target, room = find_node(view, to_node_id), Room(view)
    sources = [_find_source(view, name, from_node_id) for name in dict.fromkeys(names)]
    for source in sources:
        if source.home == target.id:
            raise InvalidArgument(
                f"volume {source.name} is on node {node_name(target)} already; name another node with --to"
            )
    moves = list[PlannedMove]()
    for bundle in find_bundles(view, sources, bound_slots(view)):
        _check_sources(view, bundle)
        if taken := name_conflict(view, bundle.sources, target.id):
            raise AlreadyExists(taken)
        if obstacle := _target_obstacle(view, room, bundle, target):
            raise FailedPrecondition(obstacle)
        room.reserve(bundle.slots, target)
        moves.append(bundle.planned(target))
    return moves


def plan_drain(view: View, node_id: str, ruled_out: Mapping[str, str]) -> list[PlannedMove]:
    """Plan the moves that take all volumes that bind tasks away from a node, and choose a target for each.

    `ruled_out` has the targets that the command has found unsuitable, with the reasons, by `location_id`.
    """
    node, room, slots = find_node(view, node_id), Room(view), bound_slots(view)
    others = sorted((each for each in view.all(Node) if each.id != node.id), key=node_name)
    moves = list[PlannedMove]()
    for bundle in _binding_bundles(view, node, slots):
        _check_sources(view, bundle)
        obstacles = [
            _target_obstacle(view, room, bundle, other)
            or next(filter(None, (ruled_out.get(location_id(other.id, s.name)) for s in bundle.sources)), "")
            for other in others
        ]
        feasible = [other for other, obstacle in zip(others, obstacles, strict=True) if not obstacle]
        if not feasible and all(_can_do_without(view, slot) for slot in bundle.slots):
            continue
        if not feasible:
            lines = "".join(f"\n  {each}" for each in obstacles[:_OBSTACLES_SHOWN]) or " add a node"
            names = listed([each.name for each in bundle.sources])
            raise FailedPrecondition(f"no other node can take volume {names}:{lines}")
        standby_nodes = set(map(standby_node, bundle.sources))
        target = room.choose(
            bundle.slots, [each for each in feasible if each.id in standby_nodes] or feasible
        )
        room.reserve(bundle.slots, target)
        moves.append(bundle.planned(target, leaves_node=True))
    return moves


def plan_standby_moves(view: View, node_id: str) -> tuple[list[PlannedMove], list[str]]:
    """Plan the switches that spare running tasks the reboot of their node. Also says why other standbys are not used."""
    node, room = find_node(view, node_id), Room(view)
    moves, notes = list[PlannedMove](), list[str]()
    for bundle in _binding_bundles(view, node, bound_slots(view)):
        if not any(each.live for each in bundle.slots) or not any(each.standby for each in bundle.sources):
            continue
        try:
            target = _standby_with_all_data(view, bundle)
            _check_sources(view, bundle)
            if obstacle := _target_obstacle(view, room, bundle, target):
                raise FailedPrecondition(obstacle)
        except FailedPrecondition as refusal:
            names = listed(sorted({each.service for each in bundle.slots}))
            notes.append(f"the standby of {names} is not used: {refusal}")
        else:
            room.reserve(bundle.slots, target)
            moves.append(bundle.planned(target))
    return moves, notes


def _standby_with_all_data(view: View, bundle: VolumeBundle) -> Node:
    """Return the node whose standbys are up to date, and have all data of a bundle's slots, or say what they lack."""
    for slot in bundle.slots:
        if folders := left_folders(slot):
            raise FailedPrecondition(f"it lacks {listed(folders)} of {slot.name}")
    node_id = standby_node(bundle.sources[0])
    for source in bundle.sources:
        if (standby := source.standby) is None:
            raise FailedPrecondition(f"it lacks volume {source.name}")
        if not is_complete(source) or standby.is_late or standby.node_id != node_id:
            raise FailedPrecondition(standby.fault or f"its copy of volume {source.name} is not up to date")
    return find_node(view, node_id)


def left_folders(slot: BoundSlot) -> list[str]:
    """Name the folders of its node to which a slot has written. No move takes them along."""
    return [f"folder {each.name}" for each in slot.volumes if is_folder(each.name) and each.is_written]


def _binding_bundles(view: View, node: Node, slots: Sequence[BoundSlot]) -> list[VolumeBundle]:
    """List the volumes that bind tasks to a node. The scheduler replaces one that is unwritten, and not yet there."""
    needed = {each.id: each for slot in slots if slot.tasks for each in slot.volumes if each.home == node.id}
    movable = [e for e in needed.values() if _is_movable(e) and e.state is not VolumeState.NEW]
    return find_bundles(view, movable, slots)


def _is_movable(volume: Volume) -> bool:
    return not (is_folder(volume.name) or volume.is_remote or volume.state is VolumeState.OLD)


def _can_do_without(view: View, slot: BoundSlot) -> bool:
    """Tell whether all volumes of a slot are given up after a limited wait."""
    spec, task = slot.group.revision.spec, Task(service_id=slot.group.service.id, slot=slot.number)
    bindings = [each.binding for each in bound_mounts(Indexed(view), spec, task)]
    return bool(bindings) and all(data_wait_ns(Indexed(view), each) != FOREVER_NS for each in bindings)


def _find_source(view: View, name: str, node_id: str) -> Volume:
    """Find the volume to move: that on the given node, or else the only one that counts."""
    found = [each for each in view.find(Volume, BY_VOLUME, name) if node_id in ("", each.home)]
    current = [each for each in found if each.state is not VolumeState.OLD]
    if not current:
        if not found:
            raise no_such_volume(view, name, node_id)
        node = found[0].home_name
        raise FailedPrecondition(
            f"volume {name} on node {node} is an old copy that no task uses; to make it active "
            f"again: covey volume use {name} --node {node}"
        )
    bound = [each for each in current if view.find(Binding, BY_BOUND, each.id)]
    meant = [each for each in bound if not all(map(is_of_node, view.find(Binding, BY_BOUND, each.id)))]
    best = meant or bound or [each for each in current if each.is_written] or current
    if len(best) > 1 and not all(each.is_remote for each in best):
        nodes = listed(sorted(each.home_name for each in best))
        raise InvalidArgument(f"{len(best)} nodes have a volume {name}: {nodes}; choose one with --from")
    return best[0]


def no_such_volume(view: View, name: str, node_id: str) -> NotFound:
    """Return the error for a volume that is not on the given node or, if `node_id` is empty, on any node."""
    where = f" on node {name_of_node(view, node_id)}" if node_id else ""
    return NotFound(f"there is no volume {name}{where}; `covey volume ls` lists all volumes")


def find_bundles(view: View, sources: Sequence[Volume], slots: Sequence[BoundSlot]) -> list[VolumeBundle]:
    """Group volumes that must move together: the transitive closure of "a slot mounts both" on the source's node."""
    bundles, seen = list[VolumeBundle](), set[str]()
    followers = defaultdict[str, list[BoundSlot]](list)
    for slot in slots:
        for volume in slot.volumes:
            followers[volume.id].append(slot)
    for first in sources:
        found, users = list[Volume](), dict[str, BoundSlot]()
        todo = [first]
        while todo:
            source = todo.pop(0)
            if source.id in seen:
                continue
            seen.add(source.id)
            found.append(source)
            following = followers[source.id]
            users |= {slot.name: slot for slot in following}
            needed = [*_of_removed_services(view, source), *(e for slot in following for e in slot.volumes)]
            todo += [each for each in needed if each.home == source.home and _is_movable(each)]
        if found:
            bundles.append(VolumeBundle(found, list(users.values())))
    return bundles


def _of_removed_services(view: View, source: Volume) -> list[Volume]:
    """List the volumes that removed services have used together with `source`, in case they are deployed again."""
    found = (
        view.get(Volume, other.volume_id)
        for binding in view.find(Binding, BY_BOUND, source.id)
        for name in sorted(services_of(binding))
        if all(each.pending_delete for each in view.find(Service, BY_NAME, name))
        for other in view.find(Binding, BY_SERVICE, name)
        if not is_of_node(other) and len({owning_slot(binding), owning_slot(other)} - {None}) < 2
    )
    return list(filter(None, found))


def _check_sources(view: View, bundle: VolumeBundle) -> None:
    """Raise `FailedPrecondition` if the volumes of a bundle cannot be moved now, whatever the target is."""
    require_migrated(view, MOVING)
    for source in bundle.sources:
        if source.is_remote:
            raise FailedPrecondition(
                f"volume {source.name} is on a file server or in memory, so it does not need to be moved"
            )
        if is_folder(source.name):
            raise FailedPrecondition(
                f"{source.name} is a folder, which a move does not copy; copy it yourself"
            )
        check_not_busy(view, source)
        check_files(view, source)
        check_stoppable(view, source)
    require_upgraded_node(view, bundle.sources[0].home, MOVING)
    for slot in bundle.slots:
        for mount in filter(depends_on_node, local_mounts(slot.group.revision.spec)):
            raise FailedPrecondition(
                f"{slot.name} mounts {mount.source}, which has another name on each node; copy it under the name that it "
                "has on the other node: covey volume backup NAME | covey volume restore --node NODE OTHER_NAME"
            )


_FAULTS = {
    VolumeFault.VANISHED: "the files of volume {} have vanished from node {}; mount their disk",
    VolumeFault.REPLACED: "the directory of volume {} on node {} has been replaced; mount its disk",
    VolumeFault.GONE_BACK: "volume {} on node {} has older files than before; put the newer disk back",
    VolumeFault.NODE_REMOVED: "volume {} was on node {}, which has been removed; let that host join again",
}


def check_files(view: View, source: Volume) -> None:
    """Refuse to move a volume whose home may not have its newest files, or cannot be reached."""
    name, home, node = source.name, source.home_name, view.get(Node, source.home)
    if source.state is VolumeState.IN_DOUBT:
        raise FailedPrecondition(
            f"the cluster was restored, and other files of volume {name} may be newer than those on node {home}; "
            f"start all nodes, or choose the files: covey volume use {name} --node NODE"
        )
    if node is not None and node.status.state is not NodeState.READY:
        problem = (
            f"volume {name} is on node {home}, which is {node.status.state.name.lower()}; start it again"
        )
    elif source.fault:
        problem = _FAULTS[source.fault].format(name, home)
    elif source.state is VolumeState.NEW:
        raise FailedPrecondition(
            f"node {home} has not created volume {name} yet; try again once its task has started"
        )
    else:
        return
    archive = f"restore a backup elsewhere: covey volume restore --node NODE {name}"
    instead = ways_text(KnownCopies(view), source) or archive
    raise FailedPrecondition(f"{problem}, or {instead}")


def check_not_busy(view: View, volume: Volume) -> None:
    """Refuse a volume that is being moved or restored."""
    if (operation := volume.operation) is None:
        return
    name = volume.name
    if operation.kind is OperationKind.RESTORE:
        advice = hint_text(filter(None, (operation.finish, operation.undo)), NodeNames(view.all(Node)))
        raise FailedPrecondition(
            f"the restore of volume {name} has not finished; {advice or 'wait for that'}"
        )
    if is_restarting(volume):
        raise FailedPrecondition(f"the tasks of volume {name} are restarting for its standby; wait for that")
    if switch := view.get(SwitchRecord, operation.id):
        raise FailedPrecondition(
            f"volume {name} is switching to its standby on node {switch.to_node_name}; wait for that, or cancel it: "
            f"covey node recover --cancel {switch.from_node_name}"
        )
    raise FailedPrecondition(
        f"volume {name} is being moved to node {name_of_node(view, operation.to_node_id)}; wait for that. If "
        f"its command was killed, the move is cancelled within {limits.volume_move_lease_ms // 1000} s"
    )


def check_stoppable(view: View, volume: Volume) -> None:
    """Refuse a volume that a one-off task, a job or a global service uses: such a task cannot restart on another node."""
    users = list(mounting_tasks(view, volume))
    if staying := [each for each in users if _is_one_off_that_stays(view, each)]:
        names = sorted(each.revision.spec.name for each in staying)
        force = "-f " if any(each.may_run for each in staying) else ""
        raise FailedPrecondition(
            f"volume {volume.name} is in use by {plural(len(names), 'container')} {listed(names)} on node "
            f"{volume.home_name}, which cannot follow it to another node, even after a "
            f"stop; if you do not need their other files, remove them: covey rm {force}{' '.join(names)}"
        )
    for user in users:
        kind, service = user.revision.spec.mode.kind, user.revision.spec.name
        # A global task that has failed gets a successor on the same node.
        stays = user.may_run if kind.job else kind.everywhere
        if stays and user.task.desired_state < TaskState.SHUTDOWN:
            what, remedy = ("job", "wait for it to end, or stop") if kind.job else ("global service", "stop")
            raise FailedPrecondition(
                f"volume {volume.name} is in use by a task of {what} {service} on node "
                f"{volume.home_name}; {remedy} it first: covey service stop {service}"
            )


def _is_one_off_that_stays(view: View, user: MountingTask) -> bool:
    """Tell whether a one-off task has its next start on this task's node. A running replica is left to `Room`."""
    spec, service = user.revision.spec, view.get(Service, user.task.service_id)
    if spec.one_off is None or service is None or service.pending_delete:
        return False
    is_last = deciding_task(view.find(Task, BY_SERVICE, service.id)) == user.task
    return is_last and (spec.mode.kind.job or not is_live(user.task))


def directories_at(view: View, node_id: str, name: str) -> list[Volume]:
    """List the volumes that take up a name on a node: all but the old ones whose directories have gone."""
    found = (each for each in view.find(Volume, BY_VOLUME, name) if each.home == node_id)
    return [e for e in found if e.state is not VolumeState.OLD or e.retirement or has_directory(e)]


def name_conflict(view: View, sources: Sequence[Volume], node_id: str) -> str:
    """Say that a node has another volume with one of these names; empty if that may be overwritten, or is retiring."""
    node = name_of_node(view, node_id)
    for source in sources:
        name = source.name
        for other in view.find(Volume, BY_VOLUME, name):
            if other.id != source.id and other.operation and other.operation.to_node_id == node_id:
                return f"another volume {name} is being moved or restored to node {node}; choose another node"
        for there in (each for each in directories_at(view, node_id, name) if not each.retirement):
            bindings = view.find(Binding, BY_BOUND, there.id)
            users = {*(each.name for each in mounting_tasks(view, there) if each.may_run)}
            if users := users or {
                name for each in bindings if not is_of_node(each) for name in services_of(each)
            }:
                used = f"which is used by {listed(sorted(users))}"
                return f"node {node} has a volume {name} already, {used}; choose another node"
            is_written = counts_as_written(view, there, view.find(Task, BY_NODE, node_id))
            if is_written or there.is_remote or there.operation or not all(map(is_of_node, bindings)):
                remove = (
                    f"remove it if you do not need its files: covey volume rm --force --node {node} {name}"
                )
                old = ", an old copy" if there.state is VolumeState.OLD else ""
                if is_written and not _is_contained(there, source):
                    old += ", which may have writes that the volume in use lacks"
                return f"node {node} has a volume {name} already{old}; {remove}"
    return ""


def _is_contained(other: Volume, volume: Volume) -> bool:
    """Tell whether a volume certainly has all writes of another directory."""
    mark, history = directory_mark(other), VolumeHistory(volume)
    return mark is not None and is_on(history.line, history.point(mark.id, mark, other.left_ns))


def _target_obstacle(view: View, room: Room, bundle: VolumeBundle, target: Node) -> str:
    try:
        require_upgraded_node(view, target.id, MOVING)
    except FailedPrecondition as refusal:
        return str(refusal)
    return room.obstacle(bundle.slots, target) or name_conflict(view, bundle.sources, target.id)
