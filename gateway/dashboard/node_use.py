"""How full a node is, from the samples that it sends. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from covey.client.usage import TaskUsage, task_usage
from covey.v1.usage_pb2 import UsageSamples


class UsedShare(NamedTuple):
    """How much is used of processors, or of bytes."""

    used: float
    total: float

    @property
    def percent(self) -> float:
        """The same from 0 to 100."""
        return min(100 * self.used / self.total, 100) if self.total else 0.0


class NodeUse(NamedTuple):
    """What a node uses; None for what is not known. `error` says why it has sent nothing."""

    cpu: UsedShare | None = None
    memory: UsedShare | None = None
    disk: UsedShare | None = None
    tasks: Mapping[str, TaskUsage] = {}
    error: str = ""

    def percent(self, resource: str) -> float | None:
        """Return how full `cpu`, `memory` or `disk` is."""
        share: UsedShare | None = getattr(self, resource)
        return None if share is None else share.percent


def node_use(samples: Sequence[UsageSamples]) -> NodeUse:
    """Sum up the last one or two samples. The use of processors needs two, of the same boot."""
    before, now = samples[0], samples[-1]
    tasks = {each.task_id: each for each in task_usage(before, now, "")}
    passed_ns = now.node_cpu_ns - before.node_cpu_ns
    host, busy_ns = now.host, max(now.host.busy_cpu_ns - before.host.busy_cpu_ns, 0)
    return NodeUse(
        UsedShare(now.cpus * busy_ns / passed_ns, now.cpus) if passed_ns > 0 else None,
        UsedShare(host.memory_used_bytes, now.memory_bytes),
        UsedShare(host.disk_bytes - host.disk_free_bytes, host.disk_bytes) if host.disk_bytes else None,
        tasks=tasks,
    )
