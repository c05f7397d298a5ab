"""Takes the samples of the usage history, and answers calls for it."""

# shell: samples at intervals, and has one thread do all that blocks

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeVar

from agent.tasks.events import ContainerExited, ProcessesKilled, SavedTaskState
from agent.tasks.lifecycle import ContainerPhase, Goal
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.task_record import TaskRecord
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io import call_errors
from covey.io.logs import RepeatFilter
from covey.io.thread_lanes import Lane, in_lane
from covey.model.states import RestartCondition, TaskState
from covey.usage_metrics import (
    ANSWERS,
    OOM_KILLS,
    REQUESTS,
    RESPONSE_TIME,
    RESTARTS,
    SERVER_ERRORS,
    STEPS_S,
    ServiceTraffic,
    UsageMetric,
)
from covey.v1.usage_pb2 import ReadUsageHistory, UsageSeries

from .history_file import HistoryFile
from .minute import NODE, Minute
from .readings import Readings, SampledTask

_THREAD = Lane("history", 1)
_MINUTE_S = STEPS_S[0]
_PAUSE_S_MIN = 5.0  # a shorter sample would give a false peak

T = TypeVar("T")
log = logging.getLogger(__name__)


class HistoryRecorder:
    """Unless it `is_on`, it only removes the file."""

    def __init__(self, tasks: NodeTasks, readings: Readings, file: HistoryFile, *, is_on: bool) -> None:
        self._tasks, self._readings, self._file, self._is_on = tasks, readings, file, is_on
        self._events = Counter[tuple[str, str]]()  # since the last sample, by service and metric
        self._kills = dict[str, int]()  # that are counted, by task
        self._minute = Minute(0)
        self._sampled_s: float | None = None
        self._problem, self._errors, self._unread = "", RepeatFilter(), RepeatFilter()

    def take_over(self, saved: Mapping[str, SavedTaskState]) -> None:
        """Count the tasks that have ended while no agent ran, as in a power cut."""
        for id, state in saved.items():
            if (record := self._tasks.records.get(id)) and not state.status.state.terminal:
                self._kills[id] = state.limits_hit.oom_kills if state.limits_hit else 0
                if state.status.state is TaskState.RUNNING and record.container is not ContainerPhase.RUNNING:
                    self._count_task(record, has_ended=True)

    def observe(self, event: object) -> None:
        """Count restarts and kills. Call it after the tasks have handled the event."""
        if isinstance(event, ContainerExited | ProcessesKilled) and event.task_id in self._tasks.records:
            self._count_task(self._tasks.records[event.task_id], has_ended=isinstance(event, ContainerExited))

    def count_answers(self, answers: Iterable[ServiceTraffic]) -> None:
        """Count what the node's proxy has answered."""
        for each in answers:
            self._count(each.service_name, REQUESTS, each.requests + each.refused)
            self._count(each.service_name, ANSWERS, each.answers)
            self._count(each.service_name, RESPONSE_TIME, each.answers_ms)
            self._count(each.service_name, SERVER_ERRORS, each.errors)

    async def run(self) -> None:
        """Record until cancelled. All nodes sample at the same moments, so that a task that moves counts once."""
        if not self._is_on:
            await self._try(self._file.remove)
            return
        period_s = limits.usage_history_period_s
        try:
            while True:
                await self.sample()
                await asyncio.sleep(_PAUSE_S_MIN + -(time.time() + _PAUSE_S_MIN) % period_s)
        finally:
            with suppress(TimeoutError):  # the disk hangs
                async with asyncio.timeout(_PAUSE_S_MIN):
                    await self._try(self._save)
                    await self._try(self._file.close)

    async def sample(self) -> None:
        """Take one sample, and save the minute if it ends with that."""
        events, running = self._events, list(self._running())
        self._events = Counter()
        self._kills = {id: kills for id, kills in self._kills.items() if id in self._tasks.records}
        await self._try(lambda: self._sample(running, events))
        self._events += events  # those that wait for a sample that counts

    async def read(self, asked: ReadUsageHistory) -> AsyncGenerator[UsageSeries, None]:
        """Yield the series of the node, and then those of services."""
        if not self._is_on:
            raise FailedPrecondition("its setting usage-history is 0")
        since_s, until_s, file = asked.since_s, asked.until_s, self._file
        if not (0 <= since_s <= until_s < 2**40 and until_s - since_s <= limits.usage_history_range_s_max):
            raise InvalidArgument(
                f"{since_s} to {until_s} is not a range of at most {limits.usage_history_range_s_max} s"
            )
        if len(asked.services) > limits.usage_history_services_max:
            raise InvalidArgument(f"name at most {limits.usage_history_services_max} services, or none")
        await self._try(self._save)
        step_s = await _in_thread(lambda: file.step_s(since_s, until_s, asked.step_s))
        names, omitted = sorted({*asked.services} - {NODE}), 0
        if asked.all_services:
            names, omitted = await _in_thread(lambda: file.services(since_s, until_s))
        own = await _in_thread(partial(file.series, NODE, since_s, until_s, step_s))
        own.problem, own.omitted_services = self._problem or self._readings.problem, omitted
        yield own
        for name in names:
            series = await _in_thread(partial(file.series, name, since_s, until_s, step_s))
            if series.metrics or any(series.sampled_ms):
                yield series

    def _count_task(self, record: TaskRecord, *, has_ended: bool) -> None:
        if not self._is_on or (revision := self._tasks.revision_of(record)) is None:
            return
        id, name, exit = record.task.id, revision.spec.name, record.exit
        counted = self._kills.get(id, 0)
        self._kills[id] = max(counted, record.limits_hit.oom_kills, exit.oom_kills if exit else 0)
        self._count(name, OOM_KILLS, self._kills[id] - counted)
        if has_ended and record.goal is Goal.RUN and not record.job_done:
            has_failed = exit is None or exit.code != 0 or bool(record.unhealthy_reason)
            policy = revision.spec.task.restart.condition
            if policy is RestartCondition.ANY or (policy is RestartCondition.ON_FAILURE and has_failed):
                self._count(name, RESTARTS, 1)

    def _count(self, service: str, metric: UsageMetric, number: int) -> None:
        for name in {service, NODE} if number and self._is_on else ():
            self._events[name, metric.name] += number

    def _running(self) -> Iterator[SampledTask]:
        for id, record in self._tasks.records.items():
            if record.container is ContainerPhase.RUNNING and (revision := self._tasks.revision_of(record)):
                most, own_network = revision.spec.task.resources.limits, record.has_own_network
                yield SampledTask(
                    id, revision.spec.name, record.pid, own_network, most.nano_cpus, most.memory_bytes
                )

    def _sample(self, running: Sequence[SampledTask], events: Counter[tuple[str, str]]) -> None:
        """Empties `events`, unless the sample is of no use."""
        now_s, clock_s = time.monotonic(), time.time()
        used = self._readings.take(running)
        if (problem := self._readings.problem) and self._unread.is_new(problem):
            log.warning("the usage history lacks a figure: %s", problem)
        before_s, self._sampled_s = self._sampled_s, now_s
        if (
            before_s is None or not 0 < now_s - before_s <= _MINUTE_S
        ):  # it has stood still, which leaves a gap
            return
        while events:
            (name, metric), number = events.popitem()
            used[name][metric] = number
        at_s = int(clock_s - (now_s - before_s) / 2) // _MINUTE_S * _MINUTE_S
        if at_s != self._minute.at_s:
            self._save()
            self._minute.at_s = at_s
        self._minute.add(used, now_s - before_s)
        if clock_s + _PAUSE_S_MIN >= at_s + _MINUTE_S:
            self._save()

    def _save(self) -> None:
        minute, self._minute = self._minute, Minute(self._minute.at_s)
        if minute.rows:
            self._file.add(minute)
            self._problem = ""

    async def _try(self, work: Callable[[], None]) -> None:
        try:
            await _in_thread(work)
        except (Unavailable, OSError) as error:
            self._problem = str(error)
            if self._errors.is_new(self._problem):
                log.warning("cannot record the usage history: %s", error)
        except Exception as error:  # noqa: BLE001
            self._problem = call_errors.INTERNAL_ERROR
            call_errors.report("recording the usage history", error)


async def _in_thread(work: Callable[[], T]) -> T:
    with in_lane(_THREAD):
        return await asyncio.to_thread(work)
