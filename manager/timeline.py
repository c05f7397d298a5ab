"""Writes the time lines of tasks, which `covey service timeline` shows. Pure.

Planners note when they chose a task's node, and when they told it to stop. The rest is noted when its agent reports: an
agent's times come with its reports, so they cost no writes of their own. See `covey/model/services/timeline.py` for the
clocks.
"""

from dataclasses import dataclass, field

from msgspec.structs import replace

from covey.model.assignments import TaskReport
from covey.model.objects import Endpoint, Task, Timeline
from covey.model.services.timeline import AGENT_STAGES, Stage
from covey.model.states import EndpointState, HealthState, TaskState
from manager.store.transaction import Commit
from manager.store.view import BY_TASK, View

S = TaskState
_STAGES_OF_STATES = {
    S.READY: Stage.CONTAINER,
    S.STARTING: Stage.RELEASED,
    S.RUNNING: Stage.STARTED,
}


@dataclass(slots=True)
class AssignmentTimes:
    """When the tasks that no agent has reported yet got their node, as committed. It is lost with the leader's term."""

    committed_at_ns: dict[str, int] = field(default_factory=dict[str, int])

    def observe(self, commit: Commit, now_ns: int) -> None:
        """Note what a commit assigns, and forget what was reported or is gone."""
        for change in commit.changes:
            if change.kind is not Task:
                continue
            if isinstance(change.after, Task) and change.after.status.state is S.ASSIGNED:
                self.committed_at_ns.setdefault(change.id, now_ns)
            else:
                self.committed_at_ns.pop(change.id, None)


def with_stage(task: Task, stage: Stage, at_ns: int) -> Task:
    """Return a task with the time at which it reached `stage`, unless it has one."""
    if stage in task.timeline.reached_ms:
        return task
    return _with_times(task, {stage: _since_creation_ms(task, at_ns)})


def planned_timeline(task: Task, why: str, at_ns: int) -> Timeline:
    """Return the time line of a task that gets its node now, and why it gets that one."""
    known = task.timeline
    if Stage.PLANNED in known.reached_ms:
        return known
    return Timeline(
        {**known.reached_ms, str(Stage.PLANNED): _since_creation_ms(task, at_ns)}, known.begun_at_ns, why
    )


def with_stop(view: View, task: Task, at_ns: int) -> Task:
    """Return a task with the time at which it was told to stop."""
    return with_stage(with_start_of_traffic(view, task), Stage.STOPPING, at_ns)


def with_start_of_traffic(view: View, task: Task) -> Task:
    """Return a task with the time at which it got connections, if it gets any.

    Its endpoints know that until they drain, so it is written only then.
    """
    if Stage.STARTED not in task.timeline.reached_ms or Stage.BALANCED in task.timeline.reached_ms:
        return task
    active = [each for each in view.find(Endpoint, BY_TASK, task.id) if each.state is EndpointState.ACTIVE]
    if not active:
        return task
    return with_stage(task, Stage.BALANCED, max(each.meta.updated_at_ns for each in active))


def with_report(view: View, task: Task, report: TaskReport, times: AssignmentTimes, now_ns: int) -> Task:
    """Return a task with the times of an agent's report, which came at `now_ns`. Its status is still the old one."""
    known, now_ms = task.timeline.reached_ms, _since_creation_ms(task, now_ns)
    found = dict[str, int]()
    if (committed_at_ns := times.committed_at_ns.get(task.id)) is not None:
        found[Stage.COMMITTED] = _since_creation_ms(task, committed_at_ns)
    if report.timeline.begun_at_ns:
        found |= _reported_times(task, report, max(known.get(Stage.PLANNED, 0), *found.values(), 0), now_ms)
    else:
        found |= _times_of_state(task, report, now_ms)
    task = _with_times(task, {stage: ms for stage, ms in found.items() if stage not in known})
    is_unhealthy = report.status.health is HealthState.UNHEALTHY
    ends = report.status.state.terminal or (is_unhealthy and not report.status.kept_unhealthy)
    return with_start_of_traffic(view, task) if ends else task


def _reported_times(task: Task, report: TaskReport, earliest_ms: int, now_ms: int) -> dict[str, int]:
    """Move an agent's times to the leader's clock.

    The agent's clock counts as far as it agrees with what must be true: it received the task at `earliest_ms` or later,
    and what it reports has happened by now.
    """
    reached = {stage: ms for stage, ms in report.timeline.reached_ms.items() if stage in AGENT_STAGES}
    begun_ms = task.timeline.reached_ms.get(Stage.SENT)
    if begun_ms is None:
        by_its_clock_ms = _since_creation_ms(task, report.timeline.begun_at_ns)
        begun_ms = max(earliest_ms, min(by_its_clock_ms, now_ms - max(reached.values(), default=0)))
    moved = {stage: max(begun_ms, min(begun_ms + ms, now_ms)) for stage, ms in reached.items()}
    return {Stage.SENT: begun_ms, **moved}


def _times_of_state(task: Task, report: TaskReport, now_ms: int) -> dict[str, int]:
    """Return what a new state says about the time line."""
    state = report.status.state
    if state <= task.status.state:
        return {}
    found = {str(Stage.SENT): now_ms} if task.status.state is S.ASSIGNED else {}
    if state.terminal:
        found[Stage.STOPPED] = now_ms
    elif state in _STAGES_OF_STATES:
        found[_STAGES_OF_STATES[state]] = now_ms
    if state is S.RUNNING and report.status.health is HealthState.HEALTHY:
        found[Stage.HEALTHY] = now_ms
    return found


def _since_creation_ms(task: Task, at_ns: int) -> int:
    """Return how long after a task's creation a time is; 0 for one that is being created."""
    created_at_ns = task.meta.created_at_ns or at_ns
    return max(0, (at_ns - created_at_ns) // 1_000_000)


def _with_times(task: Task, found: dict[str, int]) -> Task:
    if not found:
        return task
    reached_ms = {**task.timeline.reached_ms, **{str(stage): ms for stage, ms in found.items()}}
    return replace(task, timeline=replace(task.timeline, reached_ms=reached_ms))
