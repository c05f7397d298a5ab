"""Plans moves of volumes: which go together and where, or why they cannot. Nothing is written."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from covey import limits
from covey.derived.copy_advice import gone_back_words, ways_back
from covey.derived.copy_state import INCOMPLETE, OLD, copy_state
from covey.derived.known_copies import KnownCopies
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node, Service, SwitchRecord, Task, VolumeLocation, location_id
from covey.model.one_offs import deciding_task
from covey.model.quantity import plural
from covey.model.standbys import is_complete, is_restarting
from covey.model.states import NodeState, TaskState
from covey.model.storage import is_on_file_server, may_hold_data, storage_of, storage_text
from covey.model.volume_doubts import choice_text, copies_in_doubt, copies_to_follow
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import FOLDERS_LABEL, depends_on_node, is_folder, local_mounts
from manager.orchestrator.slots import is_live
from manager.store.lookup import find_node, name_of_node
from manager.store.view import BY_NAME, BY_SERVICE, BY_SLOT, BY_VOLUME, View
from manager.volumes.copies import get_or_new
from manager.volumes.standby_records import has_standby, standby_of

from .users import BoundSlot, MountingTask, Room, bound_slots, mounting_tasks

_OBSTACLES_SHOWN = 5  # how many nodes an error lists, with their reasons, if no node can take a volume


class VolumeBundle(NamedTuple):
    """Volumes of one node that must stay together, and the slots that follow them."""

    sources: Sequence[VolumeLocation]
    slots: Sequence[BoundSlot]

    def planned(self, view: View, target: Node, *, leaves_node: bool = False) -> PlannedMove:
        """Describe the move to a node. It uses the standbys that are there."""
        services = dict.fromkeys(slot.group.service.id for slot in self.slots if slot.live)
        names = tuple(each.name for each in self.sources)
        standbys = tuple(each.name for each in self.sources if _standby_node(view, each) == target.id)
        return PlannedMove(
            "", self.sources[0].node_id, target.id, names, tuple(services), standbys, leaves_node
        )


def _standby_node(view: View, source: VolumeLocation) -> str:
    standby = standby_of(view, source)
    return "" if standby is None else standby.node_id


def plan_moves(
    view: View, names: Sequence[str], to_node_id: str, from_node_id: str = ""
) -> list[PlannedMove]:
    """Plan the moves that bring these volumes to a node, together with the other volumes that their tasks need.

    The moves have no ids yet.
    """
    target, room = find_node(view, to_node_id), Room(view)
    sources = [_find_source(view, name, from_node_id) for name in dict.fromkeys(names)]
    for source in sources:
        if source.node_id == target.id:
            raise InvalidArgument(
                f"volume {source.name} is on node {node_name(target)} already; name another node with --to"
            )
    moves = list[PlannedMove]()
    for bundle in find_bundles(view, sources, bound_slots(view), target.id):
        _check_sources(view, bundle)
        if taken := name_conflict(view, bundle, target):
            raise AlreadyExists(taken)
        if obstacle := room.obstacle(bundle.slots, target):
            raise FailedPrecondition(obstacle)
        room.reserve(bundle.slots, target)
        moves.append(bundle.planned(view, target))
    return moves


def plan_drain(view: View, node_id: str, ruled_out: Mapping[str, str]) -> list[PlannedMove]:
    """Plan the moves that take all volumes that bind tasks away from a node, and choose a target for each.

    `ruled_out` has the targets that the command has found unsuitable: it maps the id that the location would have there
    to the reason.
    """
    node, room, slots = find_node(view, node_id), Room(view), bound_slots(view)
    others = sorted((each for each in view.all(Node) if each.id != node.id), key=node_name)
    moves = list[PlannedMove]()
    for bundle in _binding_bundles(view, node, slots):
        _check_sources(view, bundle)
        obstacles = [
            room.obstacle(bundle.slots, other)
            or name_conflict(view, bundle, other)
            or next(filter(None, (ruled_out.get(location_id(other.id, s.name)) for s in bundle.sources)), "")
            for other in others
        ]
        feasible = [other for other, obstacle in zip(others, obstacles, strict=True) if not obstacle]
        if not feasible and all(_can_do_without(view, slot, node) for slot in bundle.slots):
            continue
        if not feasible:
            lines = "".join(f"\n  {each}" for each in obstacles[:_OBSTACLES_SHOWN]) or " add a node"
            names = listed([each.name for each in bundle.sources])
            raise FailedPrecondition(f"no other node can take volume {names}:{lines}")
        standby_nodes = {_standby_node(view, each) for each in bundle.sources}
        target = room.choose(
            bundle.slots, [each for each in feasible if each.id in standby_nodes] or feasible
        )
        room.reserve(bundle.slots, target)
        moves.append(bundle.planned(view, target, leaves_node=True))
    return moves


def plan_standby_moves(view: View, node_id: str) -> tuple[list[PlannedMove], list[str]]:
    """Plan the switches that spare running tasks the reboot of their node. Also says why other standbys are not used."""
    node, room = find_node(view, node_id), Room(view)
    moves, notes = list[PlannedMove](), list[str]()
    for bundle in _binding_bundles(view, node, bound_slots(view)):
        if not any(each.live for each in bundle.slots) or not any(
            standby_of(view, e) for e in bundle.sources
        ):
            continue
        try:
            target = _standby_with_all_data(view, bundle)
            _check_sources(view, bundle)
            if obstacle := name_conflict(view, bundle, target) or room.obstacle(bundle.slots, target):
                raise FailedPrecondition(obstacle)
        except FailedPrecondition as refusal:
            names = listed(sorted({each.key[0] for each in bundle.slots}))
            notes.append(f"the standby of {names} is not used: {refusal}")
        else:
            room.reserve(bundle.slots, target)
            moves.append(bundle.planned(view, target))
    return moves, notes


def _standby_with_all_data(view: View, bundle: VolumeBundle) -> Node:
    """Return the node whose standbys are up to date, and have all data of a bundle's slots, or say what they lack."""
    for slot in bundle.slots:
        if folders := left_folders(slot):
            raise FailedPrecondition(f"it lacks {listed(folders)} of {slot.name}")
    node_id = _standby_node(view, bundle.sources[0])
    for source in bundle.sources:
        row = standby_of(view, source)
        if row is None or row.standby is None:
            raise FailedPrecondition(f"it lacks volume {source.name}")
        if not is_complete(row) or row.standby.is_late or row.node_id != node_id:
            raise FailedPrecondition(
                row.standby.fault or f"its copy of volume {source.name} is not up to date"
            )
    return find_node(view, node_id)


def left_folders(slot: BoundSlot) -> list[str]:
    """Name the folders of its node to which a slot writes data. No move takes them along."""
    task = next(iter(slot.live), None)
    return [
        storage_text(storage)
        for mount in slot.group.revision.spec.task.container.mounts
        if not mount.read_only
        and may_hold_data(mount, task)
        and not (task and is_on_file_server(mount, task))
        if (storage := storage_of(mount, mount.source)) and not (storage.volume or storage.server)
    ]


def _binding_bundles(view: View, node: Node, slots: Sequence[BoundSlot]) -> list[VolumeBundle]:
    """List the volumes that bind tasks to a node."""
    binding = {
        copies[0].name: copies[0]
        for slot in slots
        for copies in slot.copies
        if slot.tasks and all(copy.node_id == node.id for copy in copies)
    }
    return find_bundles(view, list(binding.values()), slots, "")


def _can_do_without(view: View, slot: BoundSlot, node: Node) -> bool:
    """Tell whether a slot's copies are as good as those that other replicas have on other nodes."""
    volumes = slot.group.volumes
    if volumes is None or not volumes.sharing.is_dispensable:
        return False
    others = (each for each in view.find(VolumeLocation, BY_SERVICE, slot.key[0]) if each.node_id != node.id)
    return {each.name for copies in slot.copies for each in copies} <= {each.name for each in others}


def _find_source(view: View, name: str, node_id: str) -> VolumeLocation:
    """Find the copy to move: that on the given node, or else the only current one."""
    copies = [each for each in view.find(VolumeLocation, BY_VOLUME, name) if each.reported or each.claims]
    copies = [each for each in copies if node_id in ("", each.node_id)]
    if not copies:
        raise no_such_volume(view, name, node_id)
    current = [each for each in copies if not each.superseded]
    if not current:
        node = name_of_node(view, copies[0].node_id)
        raise FailedPrecondition(
            f"volume {name} on node {node} is an old copy that no task uses; to make it active "
            f"again: covey volume use {name} --node {node}"
        )
    best = copies_to_follow(current) or current
    if len(best) > 1 and not all(each.shared for each in best):
        nodes = listed(sorted(name_of_node(view, each.node_id) for each in best))
        raise InvalidArgument(f"{len(best)} nodes have a volume {name}: {nodes}; choose one with --from")
    return best[0]


def no_such_volume(view: View, name: str, node_id: str) -> NotFound:
    """Return the error for a volume that is not on the given node or, if `node_id` is empty, on any node."""
    where = f" on node {name_of_node(view, node_id)}" if node_id else ""
    return NotFound(f"there is no volume {name}{where}; `covey volume ls` lists all volumes")


def find_bundles(
    view: View, sources: Sequence[VolumeLocation], slots: Sequence[BoundSlot], target_id: str
) -> list[VolumeBundle]:
    """Group volumes that must move together: the transitive closure of "a slot mounts both" on the source's node."""
    bundles, seen = list[VolumeBundle](), set[str]()
    for first in sources:
        found, users = list[VolumeLocation](), dict[str, BoundSlot]()
        todo = [first]
        while todo:
            source = todo.pop(0)
            if source.id in seen:
                continue
            seen.add(source.id)
            found.append(source)
            following = [slot for slot in slots if slot.follows(source)]
            users |= {slot.name: slot for slot in following}
            needed = _of_removed_services(view, source)
            for copies in (copies for slot in following for copies in slot.copies):
                if all(copy.node_id != target_id for copy in copies):  # the target lacks this volume
                    needed += copies
            todo += [each for each in needed if each.node_id == source.node_id]
        if found:
            bundles.append(VolumeBundle(found, list(users.values())))
    return bundles


def _of_removed_services(view: View, source: VolumeLocation) -> list[VolumeLocation]:
    """List the volumes that slots of removed services claim together with `source`.

    They must stay on one node, in case those services are deployed again.
    """
    return [
        other
        for claim in source.claims
        if all(each.pending_delete for each in view.find(Service, BY_NAME, claim.service))
        for other in view.find(VolumeLocation, BY_SLOT, (claim.service, claim.slot))
        if not is_folder(other.name)
    ]


def _check_sources(view: View, bundle: VolumeBundle) -> None:
    """Raise `FailedPrecondition` if the volumes of a bundle cannot be moved now, whatever the target is."""
    node = find_node(view, bundle.sources[0].node_id)
    for source in bundle.sources:
        name = source.name
        if is_folder(name):
            service = next((each.service for each in source.claims), "SERVICE")
            raise FailedPrecondition(
                f"service {service} writes to the folder {name} of node {node_name(node)}, "
                "which a move does not copy; copy it yourself, and then unpin the service: "
                f"covey service update --label-rm {FOLDERS_LABEL} {service}"
            )
        if source.shared:
            raise FailedPrecondition(
                f"volume {name} is on a file server or in memory, so it does not need to be moved"
            )
        check_not_moving(view, name)
        if mark := source.unfinished_restore:
            service = next((each.service for each in source.claims), "SERVICE")
            raise FailedPrecondition(
                f"cannot move volume {name}: its restore has not finished; finish it with `{mark.finish}`, or see "
                f"`covey service why {service}` for how to undo it"
            )
        copies = view.find(VolumeLocation, BY_VOLUME, name)
        if doubted := copies_in_doubt(copies_to_follow(copies), copies):
            raise FailedPrecondition(choice_text(doubted, view.all(Node)))
        if node.status.state is not NodeState.READY:
            archive = f"restore a backup elsewhere: covey volume restore --node NODE {name}"
            instead = ways_back(KnownCopies(view), source) or archive
            raise FailedPrecondition(
                f"volume {name} is on node {node_name(node)}, which is {node.status.state.name.lower()}; start it "
                f"again, or {instead}"
            )
        _check_files(view, source, node)
        check_stoppable(view, source)
    for slot in bundle.slots:
        for mount in filter(depends_on_node, local_mounts(slot.group.revision.spec)):
            raise FailedPrecondition(
                f"{slot.name} mounts {mount.source}, which has another name on each node; copy it under the name that it "
                "has on the other node: covey volume backup NAME | covey volume restore --node NODE OTHER_NAME"
            )


def _check_files(view: View, source: VolumeLocation, node: Node) -> None:
    check_not_gone_back(view, source)
    if source.lost and source.claims and has_standby(view, source):
        raise FailedPrecondition(
            f"the files of volume {source.name} have vanished from node {node_name(node)}; mount their disk, or "
            f"{ways_back(KnownCopies(view), source)}"
        )
    if not source.reported:
        raise FailedPrecondition(
            f"node {node_name(node)} has not created volume {source.name} yet; try again once its task has started"
        )


def check_not_gone_back(view: View, source: VolumeLocation) -> None:
    """Refuse to move files that are older than their standby."""
    if source.gone_back:
        raise FailedPrecondition("; ".join(gone_back_words(KnownCopies(view), source)))


def check_retired(view: View, move: PlannedMove) -> None:
    """Refuse a target that still has the old copy of a switch. That may have unsent writes."""
    for name in move.volumes:
        if get_or_new(view, move.to_node_id, name).retirement:
            node = name_of_node(view, move.to_node_id)
            raise FailedPrecondition(f"node {node} still has the old copy of {name}; run the command again")


def check_not_moving(view: View, name: str) -> None:
    """Refuse a volume of which any copy is being moved."""
    for each in view.find(VolumeLocation, BY_VOLUME, name):
        if is_restarting(each):
            raise FailedPrecondition(
                f"the tasks of volume {name} are restarting for its standby; wait for that"
            )
        if each.move is not None and (switch := view.get(SwitchRecord, each.move.id)):
            raise FailedPrecondition(
                f"volume {name} is switching to its standby on node {switch.to_node_name}; wait for that, or cancel it: "
                f"covey node recover --cancel {switch.from_node_name}"
            )
        if each.move is not None:
            raise FailedPrecondition(
                f"volume {name} is being moved to node {name_of_node(view, each.move.to_node_id)}; wait for that. If "
                f"its command was killed, the move is cancelled within {limits.volume_move_lease_ms // 1000} s"
            )


def check_stoppable(view: View, location: VolumeLocation) -> None:
    """Refuse a copy that a one-off task, a job or a global service uses: such a task cannot restart on another node."""
    users = list(mounting_tasks(view, location))
    if staying := [each for each in users if _is_one_off_that_stays(view, each)]:
        names = sorted(each.revision.spec.name for each in staying)
        force = "-f " if any(each.may_run for each in staying) else ""
        raise FailedPrecondition(
            f"volume {location.name} is in use by {plural(len(names), 'container')} {listed(names)} on node "
            f"{name_of_node(view, location.node_id)}, which would keep using the old copy, even after a "
            f"stop; if you do not need their other files, remove them: covey rm {force}{' '.join(names)}"
        )
    for user in users:
        kind, service = user.revision.spec.mode.kind, user.revision.spec.name
        # A global task that has failed gets a successor on the same node.
        stays = user.may_run if kind.job else kind.everywhere
        if stays and user.task.desired_state < TaskState.SHUTDOWN:
            what, remedy = ("job", "wait for it to end, or stop") if kind.job else ("global service", "stop")
            raise FailedPrecondition(
                f"volume {location.name} is in use by a task of {what} {service} on node "
                f"{name_of_node(view, location.node_id)}; {remedy} it first: covey service stop {service}"
            )


def _is_one_off_that_stays(view: View, user: MountingTask) -> bool:
    """Tell whether a one-off task has its next start on this task's node. A running replica is left to `Room`."""
    spec, service = user.revision.spec, view.get(Service, user.task.service_id)
    if spec.one_off is None or service is None or service.pending_delete:
        return False
    is_last = deciding_task(view.find(Task, BY_SERVICE, service.id)) == user.task
    return is_last and (spec.mode.kind.job or not is_live(user.task))


def name_conflict(view: View, bundle: VolumeBundle, target: Node) -> str:
    """Say that the target has a volume of the same name; empty if it has none, or one that may be overwritten."""
    for source in bundle.sources:
        there = view.get(VolumeLocation, location_id(target.id, source.name))
        if there is None or (there.retirement and _standby_node(view, source) == target.id):
            continue  # a switch waits until the leader has retired the copy that the last one has left
        name, node = there.name, node_name(target)
        if there.unfinished_restore:
            return f"the restore of volume {name} on node {node} has not finished; choose another node"
        tasks = list(mounting_tasks(view, there))
        claiming = [f"{each.service}.{each.slot}" for each in there.claims]
        if users := claiming or [each.name for each in tasks if each.may_run]:
            return f"node {node} has a volume {name} already, which is used by {listed(users)}; choose another node"
        # Tasks of global services make no claims, so only their history tells that they have written to a leftover.
        state, has_global = copy_state(there), any(each.revision.spec.mode.kind.everywhere for each in tasks)
        if there.shared or (there.used and (state not in INCOMPLETE or has_global)):
            remove = f"remove it if you do not need its files: covey volume rm --force --node {node} {name}"
            return (
                f"node {node} has a volume {name} already{', an old copy' if state in OLD else ''}; {remove}"
            )
    return ""
