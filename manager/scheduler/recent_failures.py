"""Recent failures: on which nodes the tasks of a revision keep failing, so that others are filled first.

This is not stored: a new leader begins with none. It rules no node out. Where no other node can take the task, a node on
which tasks fail still gets it.
"""

from collections import defaultdict, deque

from covey import limits
from covey.model.objects import Task
from covey.model.states import TaskState

_FAILED = (TaskState.FAILED, TaskState.REJECTED)


class RecentFailures:
    """When tasks of each revision last failed on each node."""

    def __init__(self) -> None:
        self._untimed: list[tuple[str, str]] = []  # they get their time in the next pass, which has a clock
        self._at_ms: defaultdict[str, dict[str, deque[int]]] = defaultdict(dict)

    def observe(self, before: object, after: object) -> None:
        """Take note of a task that has failed though it was meant to run."""
        if not isinstance(before, Task) or not isinstance(after, Task):
            return
        failed = after.status.state in _FAILED and before.status.state < TaskState.COMPLETE
        if failed and before.desired_state.wants_up and after.node_id:
            self._untimed.append((after.revision_id, after.node_id))

    def set_time(self, now_ms: int) -> None:
        """Set the time of the failures that were observed since the last call."""
        for revision_id, node_id in self._untimed:
            times = self._at_ms[revision_id].setdefault(node_id, deque(maxlen=limits.scheduler_failures_max))
            times.append(now_ms)
        self._untimed.clear()

    def forget(self, revision_id: str) -> None:
        """Forget a revision that was deleted."""
        self._at_ms.pop(revision_id, None)

    def last_failure_ms(self, revision_id: str) -> dict[str, int]:
        """Return when a task of a revision last failed on each node, for the nodes where one has."""
        return {node_id: times[-1] for node_id, times in self._at_ms.get(revision_id, {}).items()}

    def failing_nodes(self, revision_id: str, now_ms: int) -> frozenset[str]:
        """Find the nodes on which many tasks of a revision failed recently."""
        if revision_id not in self._at_ms:
            return frozenset()
        since_ms = now_ms - limits.scheduler_failure_window_ms
        return frozenset(
            node_id
            for node_id, times in self._at_ms[revision_id].items()
            if len(times) == times.maxlen and times[0] > since_ms
        )
