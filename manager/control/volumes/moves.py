"""The steps of a move in the store. Between them, the command copies and verifies the files.

1. `begin_move` makes the volumes busy. The planners stop the tasks, and keep their replacements pending.
2. `renew_move` keeps the leader from calling the move off (`manager.volumes.moves`), and says when to copy.
3. `end_move` gives the volumes their new home, in one transaction, or calls the move off.

Tasks can only write to a volume again once it is no longer busy with the move, and the move cannot be completed then.
So the copied files never replace newer data.

A *switch* is a move whose files come from their standbys (`manager.standbys.switches`). After a loss, its source is
not asked, and nothing waits for the tasks on a node that is down. The leader then takes these steps itself, and
needs no lease (`switch_planner`).
"""

from collections.abc import Iterable

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import down_at_ns, is_out_of_reach
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.assignments import ReportedVolume
from covey.model.chosen_backups import series_with
from covey.model.names import listed, node_name
from covey.model.objects import BackupSeries, Fork, Node, Retirement, Volume, VolumeMark, VolumeOperation
from covey.model.standbys import standby_node
from covey.model.states import NodeState, OperationKind
from covey.model.volume_history import VolumeHistory
from covey.model.volume_marks import mark_of
from covey.model.volume_moves import PlannedMove, moved_mark
from manager.orchestrator.slots import is_live
from manager.store.draft import Draft
from manager.store.lookup import find_node
from manager.store.view import View
from manager.volumes import records
from manager.volumes.moves import call_off, renew
from manager.volumes.rewinds import note_rewound
from manager.volumes.standby_records import AT_ONCE, place_standby, set_leaving

from .move_plan import check_files, directories_at, name_conflict, plan_moves
from .switch_plan import check_lost, check_retired, check_switch
from .users import mounting_tasks


def check_planned(move: PlannedMove) -> None:
    """Refuse a request for a move that is not as the managers have planned it."""
    if not (move.id and move.volumes and move.from_node_id):
        raise InvalidArgument(
            "a move needs an id, volumes and two nodes; request a plan from the managers first"
        )
    if len(move.marks) != len(move.volumes):
        raise InvalidArgument("this command is older than the managers, and cannot move volumes; upgrade it")


def begin_move(draft: Draft, move: PlannedMove) -> None:
    """Begin a move, if all that was checked when it was planned is still true."""
    if _moving(draft, move):
        return  # the answer to an earlier request was lost
    if move.equal_at_ns:
        check_switch(draft, move)
    else:
        _check_plan(draft, move)
    check_retired(draft, move)
    _begin(draft, move)


def foresee_move(draft: Draft, move: PlannedMove) -> None:
    """Write what a planned move will have changed, to a draft that is never committed."""
    _begin(draft, move)
    marks = target_marks(draft, move)
    for volume in _moving(draft, move):
        _finish(draft, move, volume, ReportedVolume(mark=marks[volume.name]), 0)


def _begin(draft: Draft, move: PlannedMove) -> None:
    for name in move.volumes:
        for unwritten in directories_at(draft, move.to_node_id, name):
            records.remove(draft, unwritten)
        source = records.at_place(draft, move.from_node_id, name)
        assert source is not None, "it was planned"
        records.begin(draft, source, VolumeOperation(move.id, OperationKind.MOVE, move.to_node_id))


def _check_plan(view: View, move: PlannedMove) -> None:
    planned = plan_moves(view, move.volumes, move.to_node_id, move.from_node_id)
    if more := sorted({name for each in planned for name in each.volumes} - set(move.volumes)):
        raise FailedPrecondition(f"the tasks now need volume {listed(more)}, too; run the command again")
    if gone := sorted(set(move.standby_volumes) - {name for e in planned for name in e.standby_volumes}):
        node = node_name(find_node(view, move.to_node_id))
        raise FailedPrecondition(
            f"node {node} no longer has the standby of {listed(gone)}; run the command again"
        )
    if {(e.id, e.generation) for each in planned for e in each.marks} != {
        (e.id, e.generation) for e in move.marks
    }:
        raise FailedPrecondition(f"volume {listed(move.volumes)} has got other files; run the command again")


def renew_move(draft: Draft, move: PlannedMove) -> str:
    """Renew the lease of a move. Returns what the move still waits for; empty once its files can be copied.

    Raises `FailedPrecondition` if the move cannot continue.
    """
    waits_for = what_waits(draft, move)
    for volume in _moving(draft, move):
        renew(draft, volume)
    return waits_for


def target_marks(view: View, move: PlannedMove) -> dict[str, VolumeMark]:
    """Return the marks for the directories that a switch makes, by name. After a loss, they begin a new generation."""
    found = dict[str, VolumeMark]()
    for volume in _moving(view, move):
        mark = mark_of(volume)
        if move.equal_at_ns:
            saved = (e for each in series_with(view.all(BackupSeries), volume.id) for e in each.stamps)
            marks = [mark, *(each for each in saved if each.id == volume.id)]
            mark = VolumeMark(volume.id, max(e.generation for e in marks) + 1, max(e.stamp for e in marks))
        found[volume.name] = moved_mark(mark)
    return found


def end_move(
    draft: Draft, move: PlannedMove, *, verified: bool, made: Iterable[ReportedVolume] = (), now_ns: int = 0
) -> bool:
    """Complete a move whose copies are verified, or else call it off. Tells whether it is complete.

    `made` are the directories on its target, as that has answered.
    """
    volumes = [draft.get(Volume, each.id) for each in move.marks]
    if volumes and all(each is not None and each.home == move.to_node_id for each in volumes):
        return True
    if not verified:
        for volume in _moving(draft, move):
            call_off(draft, volume)
        return False
    if waits_for := what_waits(draft, move, to_end=True):
        raise FailedPrecondition(f"the move still waits for {waits_for}; run the command again")
    if taken := name_conflict(draft, _moving(draft, move), move.to_node_id):
        raise FailedPrecondition(taken)
    directories = {each.name: each for each in made}
    for volume in _moving(draft, move):
        _finish(draft, move, volume, directories.get(volume.name, ReportedVolume()), now_ns)
    return True


def _finish(draft: Draft, move: PlannedMove, source: Volume, made: ReportedVolume, now_ns: int) -> None:
    """Make the target the home of a volume. The directory that it leaves goes to the trash."""
    target, mark = find_node(draft, move.to_node_id), made.mark or VolumeMark()
    if mark.id != source.id or mark.generation < source.generation or mark.stamp < source.stamp:
        raise FailedPrecondition(
            f"the copy of volume {source.name} on node {node_name(target)} does not have its present files; "
            "run the command again"
        )
    discards = move.is_chosen and not is_out_of_reach(draft, source)
    retirement = Retirement() if source.name in move.standby_volumes else records.PINNED
    if move.equal_at_ns:
        retirement = Retirement() if discards else Retirement(move.equal_at_ns, is_permanent=True)
        note_rewound(draft, source)
    for unwritten in directories_at(draft, target.id, source.name):
        records.remove(draft, unwritten)
    moved = replace(source, generation=mark.generation, stamp=mark.stamp, copied_from="")
    moved = replace(moved, is_marked=False, origin=mark.id, created_ns=made.created_ns)
    if move.equal_at_ns:
        parent = source.standby and source.standby.mark
        parent = parent or VolumeHistory(source).unmarked(source.id)
        moved = records.forked(
            moved, source, Fork(parent=parent, parent_ns=move.equal_at_ns, discards=discards)
        )
    moved = records.finish(draft, moved, target)
    if (old_home := draft.get(Node, source.home)) is not None:
        records.leave(
            draft,
            source,
            source.home,
            retirement,
            now_ns,
            left_ns=0 if discards else down_at_ns(old_home) or now_ns,
        )
    if standby_node(source) == target.id:  # the nodes swap roles; after a loss, only if no other one fits
        swaps = old_home is not None and source.name in move.standby_volumes and not move.leaves_node
        moved = place_standby(draft, moved, source.home if swaps else "")
        if move.equal_at_ns:
            set_leaving(draft, moved, AT_ONCE)


def _moving(view: View, move: PlannedMove) -> list[Volume]:
    """List the volumes that are still busy with a move."""
    found = filter(None, (records.at_place(view, move.from_node_id, name) for name in move.volumes))
    return [
        e
        for e in found
        if e.operation and (e.operation.id, e.operation.to_node_id) == (move.id, move.to_node_id)
    ]


def what_waits(view: View, move: PlannedMove, *, to_end: bool = False) -> str:
    """Name the tasks that a move waits for. Empty if the files can be copied, or with `to_end` if it can end.

    Raises `FailedPrecondition` if the move was called off, if a node is removed or down, if the files have a fault, or
    if a source that was lost is back.
    """
    for node_id in (move.to_node_id,) if move.equal_at_ns else (move.from_node_id, move.to_node_id):
        node = view.get(Node, node_id)
        if node is None:
            raise FailedPrecondition(f"node {node_id} was removed during the move; choose another one")
        if node.status.state is NodeState.DOWN:
            raise FailedPrecondition(f"node {node_name(node)} went down during the move; start it again")
    moving = _moving(view, move)
    if not moving or len(moving) != len(move.volumes):
        raise FailedPrecondition(
            "the managers have received no progress report on the move for "
            f"{limits.volume_move_lease_ms // 1000} s; check the connection to them"
        )
    is_down = bool(move.equal_at_ns) and check_lost(view, move)
    for source in (each for each in moving if each.fault and not move.equal_at_ns):
        check_files(view, source)
    tasks = (task for each in moving for task in mounting_tasks(view, each) if task.may_run)
    # A task on a node that is down cannot stop, but it has been told to when the switch ends.
    running = sorted({each.name for each in tasks if not is_down or (to_end and is_live(each.task))})
    return f"{listed(running)} to stop" if running else ""
