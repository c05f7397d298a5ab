"""Counts the agent's actions for tasks, and health checks."""

from collections import Counter
from dataclasses import dataclass, field

from agent.runtime.runtime import ExecResult
from agent.tasks.lifecycle import ActionKind
from covey.metrics.timings import Timings

_BOUNDS_S = (0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0)


def _new_timings() -> dict[ActionKind, Timings]:
    return {kind: Timings(_BOUNDS_S) for kind in ActionKind}


@dataclass(slots=True)
class ActionStats:
    """`succeeded` and `failed` are by action; `checks` by the result of a health check."""

    succeeded: dict[ActionKind, Timings] = field(default_factory=_new_timings)
    failed: Counter[ActionKind] = field(default_factory=Counter[ActionKind])
    checks: Counter[str] = field(default_factory=Counter[str])

    def count_check(self, result: ExecResult | None) -> None:
        """Count a health check; None if it could not be run."""
        self.checks["not_run" if result is None else "passed" if result.code == 0 else "failed"] += 1
