"""Schedules the health checks of all containers on the node, so that not too many run at once."""

import heapq
from collections import deque
from dataclasses import dataclass, field
from zlib import crc32

from agent.runtime.runtime import ExecResult
from covey.model.objects import Task
from covey.model.states import HealthState

from .check import Check
from .monitor import HealthMonitor

HEALTH_PROBES_AT_ONCE = 32  # most of them wait for a response; `EXEC_STARTS_AT_ONCE` limits their CPU time


@dataclass(frozen=True, slots=True)
class Probe:
    """Run the check in the task's container; answered by one ProbeFinished."""

    task_id: str
    argv: tuple[str, ...]
    timeout_ms: int


@dataclass(frozen=True, slots=True)
class ProbeFinished:
    """A check has ended with a `result`; or it could not be run, because of `trouble`."""

    task_id: str
    result: ExecResult | None
    trouble: str = ""


@dataclass(slots=True)
class HealthChecks:
    """Monitors by task id. Checks that are due wait in a queue, as only a limited number may run at once."""

    monitors: dict[str, HealthMonitor] = field(default_factory=dict[str, HealthMonitor])
    running: set[str] = field(default_factory=set[str])
    _queue: deque[str] = field(default_factory=deque[str])
    _suspended: set[str] = field(default_factory=set[str])  # their check is due, but they await a dump
    _due: list[tuple[int, str]] = field(default_factory=list[tuple[int, str]])

    @property
    def wake_ms(self) -> int | None:
        """When the next check is due; None if there is none."""
        return self._due[0][0] if self._due else None

    def begin(self, task_id: str, check: Check, now_ms: int) -> None:
        """Start to check a container that has just been started."""
        monitor = self.monitors[task_id] = HealthMonitor(check, now_ms)
        self._schedule(task_id, monitor.plan_next_check(now_ms))

    def take_over(self, task_id: str, check: Check, state: HealthState, now_ms: int) -> None:
        """Continue to check a container that the previous agent started. Its start period begins again."""
        monitor = self.monitors[task_id] = HealthMonitor(check, now_ms, state)
        self._schedule(task_id, monitor.plan_next_check(now_ms, _fraction(task_id)))

    def end(self, task_id: str) -> None:
        """Stop checking the container. A check under way still counts until it has ended."""
        self.monitors.pop(task_id, None)
        self._suspended.discard(task_id)

    def set_paused(self, task_id: str, *, paused: bool) -> None:
        """Let the checks of a container rest while it is paused."""
        if (monitor := self.monitors.get(task_id)) is not None:
            monitor.is_paused = paused
            monitor.is_interrupted |= paused

    def follow_load(self, task: Task, now_ms: int) -> None:
        """Suspend the checks of a task that awaits a dump. Afterwards they begin as after a start."""
        if (monitor := self.monitors.get(task.id)) is None:
            return
        waited = monitor.awaits_load
        monitor.unloaded, monitor.unchecked = task.unloaded, task.unchecked
        monitor.is_interrupted |= monitor.awaits_load
        if waited and not monitor.awaits_load:
            monitor.restart(now_ms)
            if task.id in self._suspended:
                self._suspended.remove(task.id)
                self._schedule(task.id, monitor.plan_next_check(now_ms))

    def due_probes(self, now_ms: int) -> list[Probe]:
        """The checks to run now: those that are due, in order, as long as the limit allows."""
        while self._due and self._due[0][0] <= now_ms:
            self._queue.append(heapq.heappop(self._due)[1])
        out = []
        while self._queue and len(self.running) < HEALTH_PROBES_AT_ONCE:
            task_id = self._queue.popleft()
            monitor = self.monitors.get(task_id)
            if monitor is not None and monitor.awaits_load:
                self._suspended.add(task_id)
            elif monitor is not None and monitor.is_paused:
                self._schedule(task_id, monitor.plan_next_check(now_ms))
            elif monitor is not None:
                assert task_id not in self.running, f"two checks of {task_id} at once"
                self.running.add(task_id)
                monitor.probe_started(now_ms)
                out.append(Probe(task_id, monitor.check.argv, monitor.check.timeout_ms))
        return out

    def handle_result(self, event: ProbeFinished, now_ms: int) -> HealthMonitor | None:
        """Take the result of a check. Returns the container's monitor; None if it is not checked any more."""
        self.running.remove(event.task_id)
        monitor = self.monitors.get(event.task_id)
        if monitor is None:
            return None
        if event.result is None:
            monitor.not_run += 1
        elif not monitor.is_interrupted:
            monitor.handle_result(event.result)
            monitor.keep_result(event.result, now_ms)
        self._schedule(event.task_id, monitor.plan_next_check(now_ms))
        return monitor

    def _schedule(self, task_id: str, at_ms: int) -> None:
        heapq.heappush(self._due, (at_ms, task_id))


def _fraction(task_id: str) -> float:
    """A number from 0 to 1, always the same for a task."""
    return crc32(task_id.encode()) / (1 << 32)
