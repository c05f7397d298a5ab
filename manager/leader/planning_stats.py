"""Counts what the planners do, and how long tasks take to start, for metrics."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from covey.metrics.timings import Timings
from covey.model.objects import Task
from covey.model.placement.rebalancing import ended_move
from covey.model.states import TaskState
from manager.store.transaction import Commit

_MINUTES_S = (0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0)
_STAGES = (TaskState.ASSIGNED, TaskState.PREPARING, TaskState.READY, TaskState.STARTING, TaskState.RUNNING)


def _new_starts() -> Mapping[TaskState, Timings]:
    return {stage: Timings(_MINUTES_S) for stage in _STAGES}


@dataclass(slots=True)
class PlanningStats:
    """`turns` is the time of each planner's turn. `starts` has the ages of tasks when they reached a state."""

    turns: Timings = field(default_factory=Timings)
    committed: int = 0
    refused: int = 0
    moves: dict[str, int] = field(default_factory=lambda: {"moved": 0, "failed": 0})
    starts: Mapping[TaskState, Timings] = field(default_factory=_new_starts)

    def observe(self, commit: Commit) -> None:
        """Note which tasks have come nearer to running. A report may skip states; then they count at the same time."""
        # By the states before and after, and the time of creation: thousands of tasks share all three.
        reached = Counter[tuple[TaskState, TaskState, int]]()
        for change in commit.changes:
            task, old = change.after, change.before
            if isinstance(task, Task):
                before = old.status.state if isinstance(old, Task) else TaskState.NEW
                reached[before, task.status.state, task.meta.created_at_ns] += 1
                if task.move is not None and (move := ended_move(old, task)):
                    self.moves["failed" if move.error else "moved"] += 1
        for (before, state, created_at_ns), number in reached.items():
            if not before < state <= TaskState.COMPLETE:
                continue
            age_s = max(commit.at_ns - created_at_ns, 0) / 1e9
            for stage, timings in self.starts.items():
                if before < stage <= state:
                    timings.add(age_s, number)
