"""Keeps a task from starting while another one that it replaces, or that is to stop, has one of its volumes.

Two servers on one directory destroy a database. The managers also hold such tasks back, but only for a time, and only
as far as they know what runs. A task only ever waits for one that has started, and that one waits for no other. So there
is no cycle.

With start-first, a task may start beside its predecessor once a fresh inspection has found no database in the volumes.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from agent.runtime.node_volumes import is_named, volume_names
from covey.derived.database_servers import OWN_VOLUMES, database_server
from covey.model.names import task_name
from covey.model.objects import Revision, Task
from covey.model.reasons import TaskReason
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState, UpdateOrder

from .assignment_cache import AssignmentCache
from .events import VolumeUse
from .lifecycle import ContainerPhase, Goal, Situation, next_step
from .task_record import TaskRecord
from .volume_inspections import VolumeInspections


class VolumeWait(NamedTuple):
    """Why a task waits, for its status. A short wait for an inspection has no text."""

    text: str = ""
    reason: str = ""


class VolumeWaits:
    """The tasks that could start if their volumes were free."""

    def __init__(self) -> None:
        self.inspections = VolumeInspections()
        self._since_ms = dict[str, int]()

    def note(self, record: TaskRecord, situation: Situation, now_ms: int) -> None:
        """Remember a waiting task if it lacks only its volumes."""
        if _lacks_only_volumes(situation):
            self._since_ms.setdefault(record.task.id, now_ms)

    def check(
        self,
        records: Mapping[str, TaskRecord],
        assignments: AssignmentCache,
        ready_networks: Collection[str],
        now_ms: int,
    ) -> Iterator[tuple[TaskRecord, VolumeWait | None]]:
        """Yield each task with what it waits for. With None, the caller starts it before the next one is checked."""
        waiting, self._since_ms = self._since_ms, {}
        for id in sorted(waiting.keys() & records.keys()):
            record = records[id]
            if _lacks_only_volumes(record.situation(now_ms, ready_networks)):
                revision = assignments.revisions.get(record.task.revision_id)
                spec = revision.spec if revision else None
                wait = reason_to_wait(record, spec, records.values(), self.inspections, waiting[id])
                if wait is not None:
                    self._since_ms[id] = waiting[id]
                yield record, wait


def _lacks_only_volumes(now: Situation) -> bool:
    return not now.volumes_free and next_step(now) != next_step(replace(now, volumes_free=True))


def volume_use(task: Task, expanded: Revision) -> VolumeUse | None:
    """Describe the named volumes of a task, by its revision without templates. None if it has none."""
    spec, mounts = expanded.spec, expanded.spec.task.container.mounts
    if not (names := volume_names(mounts)):
        return None
    writable = volume_names(each for each in mounts if not each.read_only)
    targets = {each.target: each.source for each in mounts if is_named(each) and not each.read_only}
    return VolumeUse(names, writable, task.service_id, spec.name, task.slot, task_name(spec, task), targets)


def reason_to_wait(
    record: TaskRecord,
    spec: ServiceSpec | None,
    records: Iterable[TaskRecord],
    inspections: VolumeInspections,
    since_ms: int,
) -> VolumeWait | None:
    """Say what a task has to wait for; None if it may start. It has been ready to start since `since_ms`."""
    mine, inspecting = record.volumes, None
    assert mine is not None, "only tasks with volumes ask"
    server = spec and database_server(spec)
    mounts = server.mounts if server and server.is_certain else ()
    declared = {mine.targets[each.target] for each in mounts if each.target in mine.targets}
    for other in records:
        theirs, stops = other.volumes, other.goal >= Goal.STOP
        if other is record or theirs is None or not _may_run(other):
            continue
        if not (both := [name for name in mine.writable if name in theirs.names]):
            continue
        who, is_sibling = theirs.task_name or other.task.id, theirs.service_id == mine.service_id
        text = f"waits for task {who} to end, which still uses volume {both[0]}"
        if not stops and (theirs.service_name, theirs.slot) != (mine.service_name, mine.slot):
            if is_sibling and declared and declared <= set(theirs.writable):
                text = f"task {who} already runs the database in volume {min(declared)}; hint: {OWN_VOLUMES}"
                return VolumeWait(text, TaskReason.AWAITS_DATABASE)
        elif not (is_sibling and spec is not None and _starts_first(spec, stops=stops)):
            return VolumeWait(text)
        elif declared or other.status.database:
            return VolumeWait(f"{text}: start-first would corrupt the database", TaskReason.AWAITS_DATABASE)
        elif theirs.targets and not inspections.request(other.task.id, since_ms):
            error = inspections.error(other.task.id)
            inspecting = VolumeWait(
                error and f"cannot check volume {both[0]} for a database: {error}; trying again"
            )
    return inspecting


def _may_run(record: TaskRecord) -> bool:
    """Whether a task's container runs, or may: its start is under way, or has failed in a way that does not tell."""
    starts = record.container is ContainerPhase.CREATED and record.status.state >= TaskState.STARTING
    return starts or record.container is ContainerPhase.RUNNING


def _starts_first(spec: ServiceSpec, *, stops: bool) -> bool:
    """Whether people have asked for a new task beside an old one.

    An agent does not know whether a rollback is under way. One that starts first lets the old task run for now.
    """
    first = UpdateOrder.START_FIRST
    return spec.update.order is first or (spec.rollback.order is first and not stops)
