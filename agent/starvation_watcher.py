"""Finds running containers in which the kernel kills processes for memory, or which their CPU limit throttles.

At rest it reads one counter for the whole host, and one file for each container that has a CPU limit.
"""

# shell: reads the counters of cgroups at intervals

import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from agent.metrics.container_usage import UsageReader
from agent.runtime.oci.spec import CPU_PERIOD_US
from agent.tasks.events import ProcessesKilled, Starvation, ThrottlingChanged
from agent.tasks.lifecycle import ContainerPhase
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from covey import limits
from covey.io.waiting import aligned_s


@dataclass(slots=True)
class _Reading:
    at_s: float
    throttled_until_s: float = 0  # each change is a write to the cluster's state, so it lasts a while
    periods: int | None = None


class StarvationWatcher:
    """Compares the kernel's counters with the statuses of the node's tasks."""

    def __init__(self, tasks: NodeTasks, reader: UsageReader) -> None:
        self._tasks, self._reader = tasks, reader
        self._host_kills: int | None = None
        self._readings = dict[str, _Reading]()

    async def run(self, post: Callable[[Starvation], None]) -> None:
        """Post the changes until cancelled."""
        while True:
            await asyncio.sleep(aligned_s(limits.starvation_check_s))
            for event in self.check(time.monotonic()):
                post(event)

    def check(self, now_s: float) -> Iterator[Starvation]:
        """Yield what the statuses do not have yet."""
        before, self._readings = self._readings, {}
        host_kills = self._reader.read_host_oom_kills()
        has_killed, self._host_kills = host_kills is None or host_kills != self._host_kills, host_kills
        for id, record in self._tasks.records.items():
            if record.container is not ContainerPhase.RUNNING:
                continue
            known = record.limits_hit
            if has_killed or id not in before:
                kills = self._reader.read_oom_kills(record.pid, id)
                if kills > known.oom_kills:
                    yield ProcessesKilled(id, kills)
            reading = before.get(id) or _Reading(now_s, now_s + limits.throttled_shown_s * known.throttled)
            self._readings[id] = reading
            if self._is_throttled(record, reading, now_s) != known.throttled:
                yield ThrottlingChanged(id, not known.throttled)

    def _is_throttled(self, record: TaskRecord, reading: _Reading, now_s: float) -> bool:
        revision = self._tasks.revision_of(record)
        if revision is None or not revision.spec.task.resources.limits.nano_cpus:
            return False
        periods = self._reader.read_throttled_periods(record.pid, record.task.id)
        # Not `nr_periods`, which omits idle time: an idle task would be throttled whenever its health check runs.
        elapsed = max(now_s - reading.at_s, limits.starvation_check_s) * 1e6 / CPU_PERIOD_US
        if (
            reading.periods is not None
            and (periods - reading.periods) * 100 >= elapsed * limits.throttled_percent_min
        ):
            reading.throttled_until_s = now_s + limits.throttled_shown_s
        reading.at_s, reading.periods = now_s, periods
        return now_s < reading.throttled_until_s
