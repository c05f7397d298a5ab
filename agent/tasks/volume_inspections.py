"""Decides when the writable volumes of running containers are searched for the files of a database."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from covey import limits
from covey.model.states import TaskState
from covey.statemachine.backoff import Backoff

from .events import InspectVolumes, VolumesInspected
from .lifecycle import ContainerPhase
from .task_record import TaskRecord


@dataclass(slots=True)
class _Schedule:
    earliest_ms: int
    periods_ms: Backoff[int]
    requested_ms: int = 0
    begun_ms: int = -1  # of the last inspection
    known_ms: int = -1  # when the last successful one began
    in_progress: bool = False
    was_running: bool = False  # the task was RUNNING when the last one began
    error: str = ""


class VolumeInspections:
    """Inspects a container shortly after its start, when it turns healthy, on request, and at growing intervals."""

    def __init__(self) -> None:
        self._schedules = dict[str, _Schedule]()
        self._due_ms = dict[str, int]()

    @property
    def wake_ms(self) -> int | None:
        """When the next inspection is due."""
        return min(self._due_ms.values(), default=None)

    def watch(self, record: TaskRecord, now_ms: int) -> None:
        """Begin to inspect a container that has started."""
        if record.volumes is not None and record.volumes.targets:
            periods_ms = Backoff(limits.database_scan_delay_ms, limits.database_scan_period_ms)
            self._schedules[record.task.id] = _Schedule(now_ms + periods_ms.take(), periods_ms)
            self.request(record.task.id, now_ms)

    def request(self, task_id: str, since_ms: int) -> bool:
        """Ask for an inspection that begins at `since_ms` or later. Returns whether one has succeeded already."""
        if (schedule := self._schedules.get(task_id)) is None:
            return False
        schedule.requested_ms = max(schedule.requested_ms, since_ms)
        if schedule.known_ms < since_ms and not schedule.in_progress:
            self._due_ms[task_id] = schedule.earliest_ms
        return schedule.known_ms >= since_ms

    def error(self, task_id: str) -> str:
        """Say why the last inspection failed; empty if it did not."""
        return schedule.error if (schedule := self._schedules.get(task_id)) else ""

    def due(self, records: Mapping[str, TaskRecord], now_ms: int) -> Iterator[InspectVolumes]:
        """Begin the inspections that are due."""
        for id in [id for id, due_ms in self._due_ms.items() if due_ms <= now_ms]:
            del self._due_ms[id]
            record, schedule = records.get(id), self._schedules[id]
            if record is None or record.volumes is None or record.container is not ContainerPhase.RUNNING:
                del self._schedules[id]
                continue
            schedule.begun_ms, schedule.in_progress = now_ms, True
            schedule.was_running = record.status.state is TaskState.RUNNING
            yield InspectVolumes(id, tuple(record.volumes.targets))

    def finish(self, event: VolumesInspected, record: TaskRecord | None, now_ms: int) -> bool:
        """Put a result into the task's status. Returns whether that has changed."""
        schedule = self._schedules[event.task_id]
        if record is None or record.container is not ContainerPhase.RUNNING:
            del self._schedules[event.task_id]
            return False
        schedule.in_progress, schedule.error = False, event.error
        self._due_ms[event.task_id] = now_ms + schedule.periods_ms.take()
        if event.error:
            schedule.earliest_ms = now_ms + limits.task_retry_delay_ms
            return False
        schedule.known_ms = schedule.begun_ms
        self.request(event.task_id, schedule.requested_ms)
        # A server that is still starting may not have created its files yet.
        if record.status.database == event.database or not (event.database or schedule.was_running):
            return False
        record.status = replace(record.status, database=event.database)
        return True
