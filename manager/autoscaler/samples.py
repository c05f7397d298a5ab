"""The latest samples that agents have sent."""

from collections.abc import Iterable

from covey.model.objects import Task
from covey.model.services.autoscaling import UsageSample

SAMPLE_AGE_MS_MAX = 15_000


class Samples:
    """By node, so that an agent can only speak for its own tasks. The dispatcher writes, and the autoscaler reads."""

    def __init__(self) -> None:
        self._by_node: dict[str, tuple[int, dict[str, UsageSample]]] = {}

    def record(self, node_id: str, samples: Iterable[UsageSample], now_ms: int) -> None:
        """Replace the samples of a node."""
        self._by_node[node_id] = now_ms, {each.task_id: each for each in samples}

    def forget(self, node_id: str) -> None:
        """Forget a node that was removed."""
        self._by_node.pop(node_id, None)

    def of(self, task: Task, now_ms: int) -> UsageSample | None:
        """Return the sample of a task, unless it is missing or old."""
        at_ms, samples = self._by_node.get(task.node_id, (now_ms, {}))
        return samples.get(task.id) if now_ms - at_ms <= SAMPLE_AGE_MS_MAX else None
