"""Takes the steps of the stored switches after a loss, and says which calls they need. Pure.

1. The move begins, if all that was checked for the plan is still true.
2. The target makes the volumes from its standbys. Once it has answered, the move ends.
3. The restores follow, one after the other.

The record says which step is due, and each call is safe to repeat. So a new leader needs nothing that the last one knew.
It does not matter here who has asked for a switch.

Before the volumes have switched, the return of the old node or a cancellation ends the switch, and the loss of the
standby's node fails it. Afterwards they stay switched, and only the remaining restores end or fail. A node that is up
but does not answer is called again for two minutes. The same command then carries out what is left.
"""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import is_out_of_reach
from covey.errors import FailedPrecondition, Refused
from covey.model.assignments import ReportedVolume
from covey.model.names import listed
from covey.model.objects import Node, Service, SwitchRecord, SwitchRestore, Task, Volume
from covey.model.states import NodeState
from covey.model.volume_moves import PlannedMove
from manager.control.services.changes import stop_service
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.lookup import find_service, name_of_node
from manager.store.view import BY_SERVICE, View

from .moves import begin_move, end_move, what_waits
from .switch_records import (
    bounded,
    end_early,
    ended_restore,
    is_interrupted,
    lacking_volumes,
    move_of,
    under_way,
)

RETRY_MS = 1_000  # after a node could not be reached, as when it has yet to find a new leader
SETTLE_MS = 5_000  # for a node to end an interrupted restore, and to report what that has written
STEPS_MAX = 4  # in one transaction; the checks before a move read all slots, and the leader has other work


class SwitchCall(NamedTuple):
    """A call that a switch needs: an attempt of its `restore`, or else the promotion of its standbys."""

    move: PlannedMove
    restore: SwitchRestore | None = None


class CallOutcome(NamedTuple):
    """How a call has ended. A promotion has `made` directories; a restore has its texts, also if it has failed."""

    error: str = ""
    is_unavailable: bool = False
    made: tuple[ReportedVolume, ...] = ()
    results: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


class _SwitchStep:
    """What this leader knows of the present step of a switch. `call` is the last one that it has decided on."""

    def __init__(self, name: str, since_ms: int) -> None:
        self.name, self.since_ms = name, since_ms
        self.call: SwitchCall | None = None
        self.outcome: CallOutcome | None = None
        self.ended_ms = 0
        self.has_settled = False


class SwitchPlanner:
    """Each term has a new one. A draft of `plan` may fail to commit."""

    def __init__(self) -> None:
        self._steps = dict[str, _SwitchStep]()

    def plan(self, draft: Draft, now_ms: int, now_ns: int) -> bool:
        """Take one step of each switch that can go on. Tells whether anything was written: more may be due then."""
        records, taken = under_way(draft), 0
        self._steps = {each.id: self._step_of(each, now_ms) for each in records}
        for record in records:
            if taken == STEPS_MAX:
                break
            own = Draft(draft)  # a step that is refused leaves nothing behind
            try:
                self._advance(own, record, now_ms, now_ns)
            except Refused as refusal:
                end_early(own := Draft(draft), record, str(refusal))
            if changes := own.changes():
                taken += 1
            for change in changes:
                if change.after is not None:
                    draft.put(change.after)
                elif change.before is not None:
                    draft.delete(change.kind, change.before.id)
        return taken > 0

    def due(self, view: View) -> Iterator[SwitchCall]:
        """Yield the calls that are due, also if they are under way. All others are to be cancelled."""
        for record in under_way(view):
            step = self._steps.get(record.id)
            if step is not None and step.call == _call_of(record) and step.outcome is None:
                yield _call_of(record)

    def note(self, call: SwitchCall, outcome: CallOutcome, now_ms: int) -> None:
        """Take note of the end of a call."""
        if (step := self._steps.get(call.move.id)) is not None and step.call == call:
            step.outcome, step.ended_ms = outcome, now_ms

    def _step_of(self, record: SwitchRecord, now_ms: int) -> _SwitchStep:
        restore, step = _next_restore(record), self._steps.get(record.id)
        name = "switch" if not record.is_switched else "end" if restore is None else restore.slot
        return step if step is not None and step.name == name else _SwitchStep(name, now_ms)

    def _advance(self, draft: Draft, record: SwitchRecord, now_ms: int, now_ns: int) -> None:
        step = self._steps[record.id]
        is_overdue = now_ms - step.since_ms >= limits.standby_stall_s * 1000
        if step.outcome is not None and step.outcome.is_unavailable and not is_overdue:
            if now_ms - step.ended_ms < RETRY_MS:
                return
            step.call = step.outcome = None
        if _may_have_collided(step):
            if now_ms - step.ended_ms < SETTLE_MS:
                return
            step.call = step.outcome = None
            step.has_settled, step.since_ms, is_overdue = True, now_ms, False
        waits_for = ""
        if not record.is_begun:
            begin_move(draft, move_of(record))
            warnings = check_change(draft, accepted=record.accepts_risk)
            draft.put(replace(record, is_begun=True, warnings=bounded(warnings)))
        elif not record.is_switched:
            waits_for = _continue_move(draft, record, step, now_ns)
        elif (restore := _next_restore(record)) is not None:
            waits_for = _continue_restore(draft, record, restore, step)
        else:
            draft.put(replace(record, has_ended=True))
        if waits_for and is_overdue:
            raise FailedPrecondition(
                f"waited {limits.standby_stall_s:g} s for {waits_for}; see `covey cluster status`"
            )


def _may_have_collided(step: _SwitchStep) -> bool:
    """Tell whether a repeated restore may have failed only because the node had gone on with the interrupted one.

    It is then looked at once more: it may be complete by now.
    """
    restore, outcome = step.call and step.call.restore, step.outcome
    has_failed = outcome is not None and bool(outcome.error) and not outcome.results
    return has_failed and restore is not None and restore.attempts > 1 and not step.has_settled


def _next_restore(record: SwitchRecord) -> SwitchRestore | None:
    return next((each for each in record.restores if record.is_switched and not each.has_ended), None)


def _call_of(record: SwitchRecord) -> SwitchCall:
    return SwitchCall(move_of(record), _next_restore(record))


def _continue_move(draft: Draft, record: SwitchRecord, step: _SwitchStep, now_ns: int) -> str:
    """Call for the promotion, and end the move after it. Returns what it waits for, other than a call."""
    move = move_of(record)
    if waits_for := what_waits(draft, move):  # it raises if the old node is back, or the target is down
        return waits_for
    if step.outcome is None:
        step.call = _call_of(record)
        return ""
    if step.outcome.error:
        raise FailedPrecondition(step.outcome.error)
    if waits_for := what_waits(draft, move, to_end=True):
        return waits_for
    end_move(draft, move, verified=True, made=step.outcome.made, now_ns=now_ns)
    draft.put(replace(record, is_switched=True))
    return ""


def _continue_restore(draft: Draft, record: SwitchRecord, restore: SwitchRestore, step: _SwitchStep) -> str:
    """Begin an attempt, or store how one has ended. Returns what it waits for, other than a call."""

    def store(now: SwitchRestore) -> SwitchRecord:
        changed = replace(record, restores=tuple(now if e is restore else e for e in record.restores))
        draft.put(changed)
        return changed

    if (outcome := step.outcome) is not None:
        texts = {"results": outcome.results, "notes": outcome.notes, "warnings": outcome.warnings}
        store(ended_restore(draft, replace(restore, error=outcome.error, **texts)))
        return ""
    node, name = draft.get(Node, restore.node_id), name_of_node(draft, restore.node_id)
    if node is None or node.status.state is NodeState.DOWN:
        store(ended_restore(draft, replace(restore, error=f"node {name} went down; start it again")))
        return ""
    if step.call == _call_of(record):
        return ""
    if node.status.state is not NodeState.READY:
        return f"node {name} to be ready"
    try:
        now = _prepared(draft, record, restore)
    except Refused as refusal:
        now = ended_restore(draft, replace(restore, error=str(refusal)))
    if now.has_ended or now != restore:
        store(now)
    elif running := _still_wanted(draft, restore):
        return f"{listed(running)} to stop"
    else:
        step.call = _call_of(store(replace(restore, attempts=restore.attempts + 1)))
    return ""


def _prepared(draft: Draft, record: SwitchRecord, restore: SwitchRestore) -> SwitchRestore:
    """Stop the services that are in the way of a restore, or end one that is no longer needed.

    What an interrupted attempt has left is replaced without asking, since no client could reach it.
    """
    service = find_service(draft, restore.service)
    lacking, is_repeated = lacking_volumes(draft, record, restore), is_interrupted(draft, restore)
    if not (lacking or is_repeated):
        note = f"{restore.slot} no longer waits for volume {listed(restore.volumes)}"
        return ended_restore(draft, replace(restore, notes=(note,)))
    if not is_repeated and not _is_still_lost(draft, record, lacking):
        raise FailedPrecondition(
            f"node {record.from_node_name} is back, and its data is newer than the backup; to bring the volumes "
            f"together: covey volume move {lacking[0].name} --to {record.to_node_name}"
        )
    names = {*restore.stop, *([service.name] if is_repeated and restore.place in service.unloaded else [])}
    running = [each.id for name in sorted(names) if not (each := find_service(draft, name)).stopped]
    for id in running:
        stop_service(draft, id)
    stopped = tuple(dict.fromkeys((*restore.stopped, *running)))
    return replace(restore, force=restore.force or is_repeated, stopped=stopped)


def _is_still_lost(view: View, record: SwitchRecord, lacking: list[Volume]) -> bool:
    """Tell whether the backup is still the way. A node that has only lost a volume was up all the time."""
    return not record.down_at_ns or any(is_out_of_reach(view, each) for each in lacking)


def _still_wanted(view: View, restore: SwitchRestore) -> list[str]:
    """Name the stopped services whose tasks have not been told yet. The restore itself waits until they have ended."""
    services = filter(None, (view.get(Service, id) for id in restore.stopped))
    return [
        service.name
        for service in services
        if any(
            each.desired_state.wants_up and not each.status.state.terminal
            for each in view.find(Task, BY_SERVICE, service.id)
        )
    ]
