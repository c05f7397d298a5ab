"""Decides when containers with writable mounts are inspected for database servers, and keeps the results."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from covey import limits
from covey.model.states import HealthState, TaskState
from covey.statemachine.backoff import Backoff

from .events import InspectVolumes, VolumesInspected
from .lifecycle import ContainerPhase
from .server_files import conflicts
from .task_record import TaskRecord

_INSPECTED = (ContainerPhase.CREATED, ContainerPhase.RUNNING)


def _periods() -> Backoff[int]:
    return Backoff(limits.database_scan_delay_ms, limits.database_scan_period_ms)


@dataclass(slots=True)
class _Schedule:
    periods_ms: Backoff[int] = field(default_factory=_periods)
    earliest_ms: int | None = (
        None  # from then on, an inspection sees what the container does; None before its start
    )
    settled_ms: int = 0  # by then, a server has created its files
    retry_ms: int = 0
    requested_ms: int = 0
    begun_ms: int = -1  # of the last inspection
    known_ms: int = -1  # when the last successful one began, if that was not before `earliest_ms`
    in_progress: bool = False
    was_running: bool = False  # the task was RUNNING when the last one began
    error: str = ""
    result: VolumesInspected | None = None


class VolumeInspections:
    """Inspects a container shortly after its start, when it turns healthy, on request, and at growing intervals."""

    def __init__(self) -> None:
        self._schedules = dict[str, _Schedule]()
        self._due_ms = dict[str, int]()
        self._may_share = False  # a result is new, or two servers have shared files at the last comparison

    @property
    def wake_ms(self) -> int | None:
        """When the next inspection is due."""
        return min(self._due_ms.values(), default=None)

    def watch(self, record: TaskRecord, now_ms: int) -> None:
        """Begin to inspect a container that has started."""
        if record.volumes is not None and record.volumes.targets:
            schedule = self._schedules.setdefault(record.task.id, _Schedule())
            schedule.periods_ms = _periods()
            schedule.earliest_ms = now_ms + schedule.periods_ms.take()
            schedule.settled_ms = now_ms + limits.database_start_ms
            self.request(record.task.id, now_ms)

    def result(self, task_id: str) -> VolumesInspected | None:
        """Return the last successful inspection, which may be from before the container's start."""
        return schedule.result if (schedule := self._schedules.get(task_id)) else None

    def request_first(self, task_id: str) -> None:
        """Ask for an inspection at once, if there is no result yet. The container need not have started."""
        schedule = self._schedules.setdefault(task_id, _Schedule())
        if schedule.result is None and not schedule.in_progress:
            self._due_ms[task_id] = schedule.retry_ms

    def request(self, task_id: str, since_ms: int) -> bool:
        """Ask for an inspection of a started container that begins at `since_ms` or later. Returns `is_known`."""
        if (schedule := self._schedules.get(task_id)) is None or schedule.earliest_ms is None:
            return False
        schedule.requested_ms = max(schedule.requested_ms, since_ms)
        if schedule.known_ms < since_ms and not schedule.in_progress:
            due_ms = max(schedule.earliest_ms, schedule.retry_ms, since_ms)
            self._due_ms[task_id] = min(due_ms, self._due_ms.get(task_id, due_ms))
        return schedule.known_ms >= since_ms

    def is_known(self, task_id: str, since_ms: int) -> bool:
        """Tell whether an inspection of the started container has succeeded that began at `since_ms` or later."""
        return (schedule := self._schedules.get(task_id)) is not None and schedule.known_ms >= since_ms

    def request_settled(self, task_id: str) -> bool:
        """Keep inspecting a server until it has had the time to create its files. Returns whether it has."""
        schedule = self._schedules[task_id]
        if schedule.earliest_ms is not None and schedule.known_ms >= schedule.settled_ms:
            return True
        self.request(task_id, schedule.known_ms + limits.database_scan_delay_ms)
        return False

    def error(self, task_id: str) -> str:
        """Say why the last inspection failed; empty if it did not."""
        return schedule.error if (schedule := self._schedules.get(task_id)) else ""

    def due(self, records: Mapping[str, TaskRecord], now_ms: int) -> Iterator[InspectVolumes]:
        """Begin the inspections that are due."""
        for id in [id for id, due_ms in self._due_ms.items() if due_ms <= now_ms]:
            del self._due_ms[id]
            record, schedule = records.get(id), self._schedules[id]
            if record is None or record.volumes is None or record.container not in _INSPECTED:
                del self._schedules[id]
                continue
            schedule.begun_ms, schedule.in_progress = now_ms, True
            schedule.was_running = record.status.state is TaskState.RUNNING
            yield InspectVolumes(id, record.pid, record.volumes)

    def finish(self, event: VolumesInspected, record: TaskRecord | None, now_ms: int) -> bool:
        """Put a result into the task's status. Returns whether that has changed."""
        schedule = self._schedules[event.task_id]
        if record is None or record.container not in _INSPECTED:
            del self._schedules[event.task_id]
            return False
        schedule.in_progress, schedule.error, self._may_share = False, event.error, True
        self._due_ms[event.task_id] = now_ms + schedule.periods_ms.take()
        has_run = schedule.earliest_ms is not None and schedule.begun_ms >= schedule.earliest_ms
        if event.error:
            schedule.retry_ms = now_ms + limits.task_retry_delay_ms
        else:
            schedule.result = event
            schedule.known_ms = schedule.begun_ms if has_run else schedule.known_ms
        self.request(event.task_id, schedule.requested_ms)
        if event.error or not has_run:
            return False
        if record.status.health is HealthState.HEALTHY or any(each.is_running for each in event.servers):
            schedule.settled_ms = min(schedule.settled_ms, now_ms + limits.database_files_ms)
        # A server that is still starting may not have created its files yet.
        if not (event.database or schedule.was_running):
            return False
        before, other = (
            record.status,
            record.status.inspection.other_server if record.status.inspection else "",
        )
        inspection = event.inspection and replace(event.inspection, other_server=other)
        record.status = replace(before, database=event.database, inspection=inspection)
        return record.status != before

    def note_shared_files(self, records: Mapping[str, TaskRecord]) -> Iterator[TaskRecord]:
        """Put into the status of each running server which other one has its files. Yields those that have changed."""
        if not self._may_share:
            return
        self._may_share = False
        results = ((records.get(id), each.result) for id, each in self._schedules.items())
        running = [
            (r, found) for r, found in results if r and found and r.container is ContainerPhase.RUNNING
        ]
        servers = [(record, found.servers) for record, found in running if found.servers]
        for record, found in running:
            others = (r for r, theirs in servers if r is not record and any(conflicts(found.servers, theirs)))
            name = min((each.name for each in others), default="")
            self._may_share |= bool(name)
            if (inspection := record.status.inspection) and inspection.other_server != name:
                record.status = replace(record.status, inspection=replace(inspection, other_server=name))
                yield record
