"""Samples what the tasks of autoscaled services use. The samples go to the leader with the next heartbeat."""

# shell: reads the figures of containers at intervals

import asyncio
import logging
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from agent.metrics.agent_metrics import usage_reader
from agent.network.io.inbound_connections import inbound_connections
from agent.session.events import UsageSampled
from agent.tasks.node_tasks import NodeTasks
from covey import limits
from covey.io.logs import RepeatFilter
from covey.io.waiting import aligned_s
from covey.model.services.autoscaling import UsageSample
from covey.model.states import TaskState

log = logging.getLogger(__name__)


class _Running(NamedTuple):
    task_id: str
    pid: int
    since_ns: int
    counts_connections: bool


class UsageSampler:
    """A sample of the processor is the mean since the reading before, so a task's first reading gives none."""

    def __init__(self, tasks: NodeTasks, post: Callable[[UsageSampled], None]) -> None:
        self._tasks = tasks
        self._post = post
        self._readings: dict[str, tuple[float, float]] = {}  # when, and the processor seconds until then
        self._errors = RepeatFilter()

    async def run(self) -> None:
        """Sample until cancelled."""
        while True:
            period_s = limits.autoscale_period_ms / 1000
            await asyncio.sleep(period_s if self._readings else aligned_s(period_s))
            if not (running := list(self._running())):
                self._readings.clear()
            elif samples := await asyncio.to_thread(self._sample, running):
                self._post(UsageSampled(samples))

    def _running(self) -> Iterator[_Running]:
        revisions = self._tasks.assignments.revisions
        scaled = {
            id: each.spec.autoscale for id, each in revisions.items() if each.spec.autoscale is not None
        }
        for id, record in self._tasks.records.items() if scaled else ():
            wanted = scaled.get(record.task.revision_id)
            if wanted is not None and record.status.state is TaskState.RUNNING:
                yield _Running(id, record.pid, record.status.at_ns, wanted.connections > 0)

    def _sample(self, running: Sequence[_Running]) -> tuple[UsageSample, ...]:
        before, self._readings = self._readings, {}
        samples = list[UsageSample]()
        for task in running:
            used, now_s = usage_reader().read(task.pid, task.task_id, own_network=False), time.monotonic()
            if "cpu_s" not in used:  # it has just ended
                continue
            self._readings[task.task_id] = now_s, used["cpu_s"]
            if task.task_id in before and (connections := self._connections(task)) is not None:
                then_s, cpu_s = before[task.task_id]
                nano_cpus = round(max(used["cpu_s"] - cpu_s, 0) / (now_s - then_s) * 1e9)
                running_ms = max(time.time_ns() - task.since_ns, 0) // 1_000_000
                memory_bytes = int(used.get("memory_bytes", 0))
                samples.append(UsageSample(task.task_id, nano_cpus, memory_bytes, connections, running_ms))
        return tuple(samples)

    def _connections(self, task: _Running) -> int | None:
        """Count the open connections of clients; None if that fails, which leaves the task without a sample."""
        try:
            return len(inbound_connections(task.pid, set())) if task.counts_connections else 0
        except (FileNotFoundError, ProcessLookupError):
            return None
        except OSError as error:
            if self._errors.is_new(str(error)):
                log.warning(
                    "cannot count the connections of task %s for autoscaling: %s", task.task_id, error
                )
            return None
