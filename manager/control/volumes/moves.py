"""The steps of a move in the store. Between them, the command copies and verifies the files.

1. `begin_move` marks the sources and the targets. The planners stop the tasks, and keep their replacements pending.
2. `renew_move` keeps the leader from calling the move off (`manager.volumes.moves`), and says when to copy.
3. `end_move` makes the targets the current copies, in one transaction, or calls the move off.

Until step 3 the sources are the current copies. Tasks can only write to them again once the marks are gone, and without
its marks a move cannot be completed. So the copied files never replace newer data.

A *switch* is a move whose files come from their standbys (`manager.standbys.switches`). After a loss, its source is
not asked, and nothing waits for the tasks on a node that is down. The leader then takes these steps itself, and
needs no lease (`switch_planner`).
"""

from collections.abc import Mapping

from covey import limits
from covey.derived.known_copies import down_at_ns
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.names import listed, node_name
from covey.model.objects import Node, Retirement, VolumeLocation, VolumeMove, location_id
from covey.model.states import NodeState
from covey.model.volume_moves import PlannedMove, is_reported
from manager.orchestrator.slots import is_live
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_VOLUME, View
from manager.volumes import copies
from manager.volumes.claims import accepted_on, of_present_services
from manager.volumes.moves import call_off
from manager.volumes.rewinds import note_rewound_claims
from manager.volumes.spares import pin_survivors
from manager.volumes.standby_records import follow_move, needs_check

from .move_plan import check_not_gone_back, check_retired, plan_moves
from .switch_plan import check_lost, check_switch
from .users import mounting_tasks


def begin_move(draft: Draft, move: PlannedMove) -> None:
    """Begin a move, if all that was checked when it was planned is still true."""
    if not (move.id and move.volumes and move.from_node_id):
        raise InvalidArgument(
            "a move needs an id, volumes and two nodes; request a plan from the managers first"
        )
    if _marked_locations(draft, move):
        return  # the answer to an earlier request was lost
    if move.equal_at_ns:
        check_switch(draft, move)
    else:
        _check_plan(draft, move)
    check_retired(draft, move)
    _mark(draft, move)


def foresee_move(draft: Draft, move: PlannedMove) -> None:
    """Write what a planned move will have changed, to a draft that is never committed."""
    for name in move.volumes:
        if (old := copies.get_or_new(draft, move.to_node_id, name)).retirement:
            copies.delete(draft, old)  # the move waits until that is in the trash
    _mark(draft, move)
    for name in move.volumes:
        _switch(draft, move, copies.get_or_new(draft, move.to_node_id, name))


def _mark(draft: Draft, move: PlannedMove) -> None:
    mark = VolumeMove(move.id, move.to_node_id)
    for name in move.volumes:
        source = draft.get(VolumeLocation, location_id(move.from_node_id, name))
        assert source is not None, "it was planned"
        draft.put(copies.made_source(source, mark))
        draft.put(copies.made_target(copies.get_or_new(draft, move.to_node_id, name), mark))


def _check_plan(view: View, move: PlannedMove) -> None:
    planned = plan_moves(view, move.volumes, move.to_node_id, move.from_node_id)
    if more := sorted({name for each in planned for name in each.volumes} - set(move.volumes)):
        raise FailedPrecondition(f"the tasks now need volume {listed(more)}, too; run the command again")
    node = name_of_node(view, move.to_node_id)
    if gone := sorted(set(move.standby_volumes) - {name for e in planned for name in e.standby_volumes}):
        raise FailedPrecondition(
            f"node {node} no longer has the standby of {listed(gone)}; run the command again"
        )


def renew_move(draft: Draft, move: PlannedMove) -> str:
    """Renew the lease of a move. Returns what the move still waits for; empty once its files can be copied.

    Raises `FailedPrecondition` if the move cannot continue.
    """
    waits_for = what_waits(draft, move)
    for location in _marked_locations(draft, move):
        draft.put(copies.move_renewed(location))
    return waits_for


def end_move(draft: Draft, move: PlannedMove, *, verified: bool, now_ns: int = 0) -> bool:
    """Complete a move whose copies are verified, or else call it off. Tells whether it is complete."""
    targets = [draft.get(VolumeLocation, location_id(move.to_node_id, name)) for name in move.volumes]
    if move.id and any(each is not None and each.moved_by == move.id for each in targets):
        return True
    if not verified:
        for location in _marked_locations(draft, move):
            call_off(draft, location)
        return False
    if waits_for := what_waits(draft, move, to_end=True):
        raise FailedPrecondition(f"the move still waits for {waits_for}; run the command again")
    for target in targets:
        assert target is not None, "it is marked"
        _switch(draft, move, target, now_ns)
    return True


def _switch(draft: Draft, move: PlannedMove, target: VolumeLocation, now_ns: int = 0) -> None:
    """Make the target of a move the current copy. It gets the claims of the source, which becomes superseded."""
    source = draft.get(VolumeLocation, location_id(move.from_node_id, target.name))
    node = draft.get(Node, target.node_id)
    assert source is not None, "it is marked"
    assert node is not None, "it is ready"
    if move.equal_at_ns:
        note_rewound_claims(draft, source, source.claims)
        pin_survivors(draft, source, is_final=True)
    former = of_present_services(draft, source.former_claims)
    draft.put(copies.moved_from(source, former, down_at_ns(draft.get(Node, source.node_id)) or now_ns))
    claims = (accepted_on(draft, claim, node) for claim in source.claims)
    draft.put(copies.moved_to(target, source, claims, move.id))
    if target.name in move.standby_volumes:
        follow_move(
            draft,
            source,
            target.node_id,
            leaves_node=move.leaves_node,
            retirement=Retirement(move.equal_at_ns),
        )
    else:  # the old copy stays, so its node cannot get the standby
        follow_move(draft, source, target.node_id, leaves_node=True)
    for other in draft.find(VolumeLocation, BY_VOLUME, target.name):
        if other.restored_on == source.node_id:  # the moved copy is a restored backup of `other`
            draft.put(copies.with_restored_on(other, target.node_id))


def _marked_locations(view: View, move: PlannedMove) -> list[VolumeLocation]:
    """List the sources and targets that are still part of a move."""
    ids = (location_id(node, name) for node in (move.from_node_id, move.to_node_id) for name in move.volumes)
    found = (view.get(VolumeLocation, id) for id in ids)
    return [each for each in found if each is not None and each.move is not None and each.move.id == move.id]


def what_waits(view: View, move: PlannedMove, *, to_end: bool = False) -> str:
    """Say what a move waits for: tasks to stop, or a node to report a volume. Empty if the files can be copied.

    With `to_end`, that includes the volumes that are made from standbys. Raises `FailedPrecondition` if the move was
    called off, if a node is removed or down, or if a source that was lost is back.
    """
    for node_id in (move.from_node_id, move.to_node_id):
        node = view.get(Node, node_id)
        if node is None:
            raise FailedPrecondition(f"node {node_id} was removed during the move; choose another one")
        if node.status.state is NodeState.DOWN and not (move.equal_at_ns and node_id == move.from_node_id):
            raise FailedPrecondition(f"node {node_name(node)} went down during the move; start it again")
    marked = _marked_locations(view, move)
    if not marked or len(marked) != 2 * len(move.volumes):
        raise FailedPrecondition(
            "the managers have received no progress report on the move for "
            f"{limits.volume_move_lease_ms // 1000} s; check the connection to them"
        )
    is_down = bool(move.equal_at_ns) and check_lost(view, move)
    tasks = (task for each in marked for task in mounting_tasks(view, each) if task.may_run)
    # A task on a node that is down cannot stop. But until it is told to, its slot would claim the source again.
    awaited_tasks = (
        e for e in tasks if not is_down or e.task.node_id != move.from_node_id or (to_end and is_live(e.task))
    )
    if running := sorted({each.name for each in awaited_tasks}):
        return f"{listed(running)} to stop"
    for source in () if move.equal_at_ns else (each for each in marked if each.node_id == move.from_node_id):
        check_not_gone_back(view, source)
        if needs_check(view, source):
            return (
                f"node {name_of_node(view, source.node_id)} to compare volume {source.name} with its standby"
            )
    awaited = (
        each
        for each in marked
        if (
            not move.equal_at_ns
            if each.node_id == move.from_node_id
            else to_end or each.name not in move.standby_volumes
        )
    )
    missing = next((each for each in awaited if not each.reported), None)
    return (
        ""
        if missing is None
        else f"node {name_of_node(view, missing.node_id)} to report volume {missing.name}"
    )


def what_waits_to_end(view: View, move: PlannedMove, created_ns: Mapping[str, int]) -> str:
    """Say what a switch waits for once its target has made the volumes, at these times. Empty if it can end."""
    if waits_for := what_waits(view, move, to_end=True):
        return waits_for
    for name, at_ns in created_ns.items():
        if not is_reported(copies.get_or_new(view, move.to_node_id, name), at_ns):
            return f"node {name_of_node(view, move.to_node_id)} to report volume {name}"
    return ""
