"""The steps from a task's creation to its end, and how long each took. Pure.

A task has a time line (`Task.timeline`): how many milliseconds after its creation it reached each `Stage`. A step ends
where its stage is reached, and begins where the step before it ended.

Managers and agents have different clocks. All stored times are on the leader's: what an agent reports is moved as a
whole, so that the agent received the task after it was committed, and before it reported (`manager/timeline.py`). If a
stage still seems to come before the one that it follows, as another manager leads now, its step took no time.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from covey import limits
from covey.model.objects import Task
from covey.model.states import HealthState, TaskState


class Stage(StrEnum):
    """What a task has reached, in this order. The values are stored, and name the steps in tables and metrics."""

    PLANNED = "planned"  # it has a node
    COMMITTED = "committed"  # most managers have that on disk
    SENT = "sent"  # its node's agent has received it
    IMAGE = "image"  # the node has the image
    NETWORK = "network"  # its network namespace is there
    FILES = "files"  # the agent has its secrets and configs
    CONTAINER = "container"  # the container is there
    RELEASED = "released"  # it may start: the task before it has stopped, or a delay is over
    STARTED = "started"  # the program runs
    HEALTHY = "healthy"  # the health check has passed
    BALANCED = "balanced"  # it gets connections
    STOPPING = "stopping"  # the managers want it to stop
    DRAINED = "drained"  # its connections have ended, so it gets the stop signal
    STOPPED = "stopped"  # it has ended


STOP_STAGES: Final = (Stage.STOPPING, Stage.DRAINED, Stage.STOPPED)
START_STAGES: Final = tuple(stage for stage in Stage if stage not in STOP_STAGES)
AGENT_STAGES: Final = frozenset(START_STAGES[3:-1] + STOP_STAGES[1:])
"""Those that agents report: from IMAGE to HEALTHY, DRAINED and STOPPED."""


class Step(Struct, frozen=True):
    """One step, in milliseconds since the task's creation.

    `end_ms` is None while it is under way. It is not `done` then, nor if the task ended before the stage was reached.
    """

    stage: Stage
    begin_ms: int
    end_ms: int | None
    done: bool = True

    def took_ms(self, now_ms: int = 0) -> int:
        """Return how long it took, or has taken until now."""
        return max(0, (now_ms if self.end_ms is None else self.end_ms) - self.begin_ms)


def start_steps(task: Task, *, has_files: bool = False) -> list[Step]:
    """Return the steps from the creation of a task until it gets connections, as far as it has come.

    There are none if an older release started it. `has_files` tells whether the task has secrets or configs.
    """
    reached = task.timeline.reached_ms
    steps = _steps(reached, START_STAGES, 0)
    if not steps and task.node_id and task.status.state >= TaskState.ASSIGNED:
        return []
    missing = _next_stage(task, steps[-1].stage if steps else None, has_files=has_files)
    if missing is not None:
        begin_ms = _end_ms(steps)
        end_ms = min((reached[stage] for stage in STOP_STAGES if stage in reached), default=None)
        steps.append(Step(missing, begin_ms, None if end_ms is None else max(begin_ms, end_ms), done=False))
    return steps


def stop_steps(task: Task) -> list[Step]:
    """Return the steps from when a task was told to stop, or ended by itself. The first one took no time."""
    reached = task.timeline.reached_ms
    first = next((stage for stage in STOP_STAGES if stage in reached), None)
    if first is None:
        return []
    steps = _steps(reached, STOP_STAGES, max(reached[first], _end_ms(_steps(reached, START_STAGES, 0))))
    if not task.status.state.terminal:
        following = Stage.STOPPED if Stage.DRAINED in reached else Stage.DRAINED
        steps.append(Step(following, _end_ms(steps), None, done=False))
    return steps


def _steps(reached: Mapping[str, int], stages: Iterable[Stage], begin_ms: int) -> list[Step]:
    steps = []
    for stage in stages:
        if stage in reached:
            steps.append(Step(stage, begin_ms, max(begin_ms, reached[stage])))
            begin_ms = max(begin_ms, reached[stage])
    return steps


def _end_ms(steps: Sequence[Step]) -> int:
    return steps[-1].end_ms or 0 if steps else 0


def _next_stage(task: Task, last: Stage | None, *, has_files: bool) -> Stage | None:
    """Return the stage that a task must reach next in order to run; None if it has reached all of them."""
    skipped = {Stage.COMMITTED, Stage.BALANCED}  # the first is known later, and the second not needed
    if not has_files:
        skipped.add(Stage.FILES)
    if task.status.health is HealthState.NONE:
        skipped.add(Stage.HEALTHY)
    following = START_STAGES[START_STAGES.index(last) + 1 :] if last is not None else START_STAGES
    return next((stage for stage in following if stage not in skipped), None)


def may_have_run(task: Task) -> bool:
    """Tell whether the container of a task has started, or nobody can tell any more."""
    state = task.status.state
    if state is TaskState.SHUTDOWN:
        return task.status.exit_code is not None or Stage.RELEASED in task.timeline.reached_ms
    return state >= TaskState.STARTING and state is not TaskState.REJECTED


def has_lasted(task: Task) -> bool:
    """Tell whether a task has started, and is not known to have exited at once."""
    reached = task.timeline.reached_ms
    started_ms, stopped_ms = (
        reached.get(Stage.STARTED, reached.get(Stage.RELEASED)),
        reached.get(Stage.STOPPED),
    )
    if started_ms is None or stopped_ms is None:
        return may_have_run(task)
    return stopped_ms - started_ms > limits.converge_stable_ms
