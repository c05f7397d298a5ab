"""Keeps a task from starting while another one has its files. Two servers on one directory destroy a database.

* A task waits for one that it replaces, or that is to stop, if that has one of its volumes. With start-first, it may
  start beside its predecessor once a fresh inspection has found no database.
* A database server waits for any other one on the same files, whichever service that belongs to.

The managers also hold tasks back, but only for a time, and only as far as they know what runs. A task only ever waits
for one that has started, and that one waits for no other. So there is no cycle.

A task runs a server if its command or entry point says so, through shell scripts and launchers such as `gosu`, or if it
has the service, or the image, command and variables, of a server that has the files. A running one is also judged by
its processes. Its files are its data directory, or all writable mounts if that is not known. So it waits needlessly if
only a configuration file gives each server another directory of a common volume. With `exclusive`, they are all its
writable mounts, or only those with the slot in their names if it has such. Without files yet, the second server starts
if there are none 4 seconds after the first one's process has appeared, or 2 minutes after its start.
"""

import hashlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from agent.volumes.node_volumes import volume_names
from covey import limits
from covey.derived.database_servers import OWN_VOLUMES, database_server, writable_mounts
from covey.model.names import container_name
from covey.model.objects import Revision, Task
from covey.model.reasons import TaskReason
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState, UpdateOrder
from covey.model.volume_sharing import EXCLUSIVE

from .assignment_cache import AssignmentCache
from .events import VolumesInspected, VolumeUse
from .lifecycle import ContainerPhase, Goal, Situation, next_step
from .server_files import conflicts, overlap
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

    def wake_ms(self, now_ms: int) -> int | None:
        """When the next inspection is due, or the wait for one is over."""
        ends = (each + limits.database_scan_wait_ms for each in self._since_ms.values())
        times = (self.inspections.wake_ms, *(each for each in ends if each > now_ms))
        return min((each for each in times if each is not None), default=None)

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
                start = _Start(record, assignments, self.inspections, waiting[id], now_ms)
                wait = start.reason_to_wait(records.values())
                if wait is not None:
                    self._since_ms[id] = waiting[id]
                yield record, wait


def _lacks_only_volumes(now: Situation) -> bool:
    return not now.volumes_free and next_step(now) != next_step(replace(now, volumes_free=True))


def volume_use(task: Task, spec: ServiceSpec, expanded: Revision) -> VolumeUse | None:
    """Describe the mounts of a task, by its spec with and without templates. None if it shares no files."""
    container = expanded.spec.task.container
    names, targets = (
        volume_names(container.mounts),
        {m.target: m.source for m in writable_mounts(expanded.spec)},
    )
    if not (names or targets):
        return None
    server = database_server(spec)
    pairs = zip(spec.task.container.mounts, container.mounts, strict=True)
    command = repr((container.image, container.command, container.args, container.env))
    return VolumeUse(
        names,
        volume_names(each for each in container.mounts if not each.read_only),
        task.service_id,
        spec.name,
        task.slot,
        container_name(spec, task),
        targets,
        command_digest=hashlib.sha256(command.encode(errors="replace")).hexdigest(),
        database=server.title if server else "",
        database_targets=tuple(
            mount.target for written, mount in pairs if server and written in server.mounts
        ),
        is_declared=server is not None and server.is_certain,
        is_exclusive=spec.task.placement.volume_sharing == EXCLUSIVE,
    )


@dataclass(frozen=True, slots=True)
class _Start:
    """The start of a task that has lacked only its volumes since `since_ms`."""

    record: TaskRecord
    assignments: AssignmentCache
    inspections: VolumeInspections
    since_ms: int
    now_ms: int

    @property
    def mine(self) -> VolumeUse:
        assert self.record.volumes is not None, "only tasks with volumes ask"
        return self.record.volumes

    def reason_to_wait(self, records: Collection[TaskRecord]) -> VolumeWait | None:
        """Say what the task has to wait for; None if it may start."""
        waits = list[VolumeWait | None]()
        for other in records:
            if other is not self.record and other.volumes is not None and _may_run(other):
                waits += [self._for_predecessor(other, other.volumes), self._for_server(other, other.volumes)]
        found = [each for each in waits if each is not None]
        return min(found, key=lambda each: (not each.reason, not each.text), default=None)

    def _for_predecessor(self, other: TaskRecord, theirs: VolumeUse) -> VolumeWait | None:
        """Wait for a task that this one replaces, or that is to stop."""
        mine, stops = self.mine, other.goal >= Goal.STOP
        both = [name for name in mine.writable if name in theirs.names]
        replaces = self._replaces(other, theirs) and bool(mine.targets and theirs.targets)
        if not (replaces or (both and (stops or self._replaces(other, theirs)))):
            return None
        spec, what = self._spec_of(self.record), self._shared(theirs)
        text = f"waits for task {other.name} to end, which still uses {what}"
        if not (theirs.service_id == mine.service_id and spec and _starts_first(spec, stops=stops)):
            return VolumeWait(text) if both or self._has_database(other) else None
        if self._has_database(other):
            return VolumeWait(f"{text}: start-first would corrupt the database", TaskReason.AWAITS_DATABASE)
        if theirs.targets and not self.inspections.request(other.task.id, self.since_ms):
            return self._for_inspection(other, what)
        return None

    def _for_server(self, other: TaskRecord, theirs: VolumeUse) -> VolumeWait | None:
        """Wait for a server on the files that this one would serve. Tasks of one service run the same programs."""
        mine, inspections, id = self.mine, self.inspections, other.task.id
        own, found = inspections.result(self.record.task.id), inspections.result(id)
        is_sibling = theirs.service_id == mine.service_id
        is_idle = found and not found.servers and inspections.is_known(id, self.since_ms)
        if not (mine.targets and theirs.targets) or (is_idle and not (is_sibling and mine.is_declared)):
            return None
        if own is None:
            return self._for_first_inspection(self.record, other, theirs)
        is_alike = is_sibling or theirs.command_digest == mine.command_digest
        is_server = other.status.inspection is not None and other.status.inspection.runs_server
        if not (own.servers or (is_alike and (is_server or (found and found.servers)))):
            return None
        if found is None:
            return self._for_first_inspection(other, other, theirs)
        if not overlap(own.locations, found.locations):
            return None
        certain = list(_conflicts(own, found, is_sibling=is_sibling))
        if any(certain):
            return self._for_holder(other, theirs)
        if certain and not inspections.request_settled(id):
            return VolumeWait(
                f"waits while task {other.name} starts, which may create a database in {self._shared(theirs)}"
            )
        if own.servers and not inspections.request(id, self.since_ms):
            return self._for_inspection(other, self._shared(theirs))
        return None

    def _for_holder(self, other: TaskRecord, theirs: VolumeUse) -> VolumeWait:
        what = self._shared(theirs)
        if other.goal >= Goal.STOP or self._replaces(other, theirs):
            reason = TaskReason.AWAITS_DATABASE if self._replaces(other, theirs) else ""
            return VolumeWait(f"waits for task {other.name} to end, which still uses {what}", reason)
        if theirs.service_id != self.mine.service_id:
            hint = f"stop or remove {theirs.service_name}, or give each its own files"
        else:
            hint = (
                "update without canaries (--update-canary 0)" if self._is_one_a_canary(other) else OWN_VOLUMES
            )
        text = f"task {other.name} already runs the database in {what}; hint: {hint}"
        return VolumeWait(text, TaskReason.AWAITS_SERVER)

    def _for_first_inspection(
        self, unknown: TaskRecord, other: TaskRecord, theirs: VolumeUse
    ) -> VolumeWait | None:
        """Wait until one of the two is inspected. A file server that hangs must not hold up tasks that do not use it."""
        self.inspections.request_first(unknown.task.id)
        is_suspect = overlap(self.mine.targets.values(), theirs.targets.values()) and (
            unknown is other or self._has_database(other)
        )
        has_failed = unknown is self.record and self.inspections.error(unknown.task.id)
        if not is_suspect and (has_failed or self._is_overdue):
            return None
        return self._for_inspection(unknown, self._shared(theirs))

    def _for_inspection(self, inspected: TaskRecord, what: str) -> VolumeWait:
        overdue = "its disk does not answer" if self._is_overdue else ""
        error = self.inspections.error(inspected.task.id) or overdue
        return VolumeWait(error and f"cannot check {what} for a database: {error}; trying again")

    @property
    def _is_overdue(self) -> bool:
        return self.now_ms >= self.since_ms + limits.database_scan_wait_ms

    def _replaces(self, other: TaskRecord, theirs: VolumeUse) -> bool:
        """Tell whether this task takes the other's place. A canary is meant to run beside it, whichever starts first."""
        is_in_slot = (theirs.service_name, theirs.slot) == (self.mine.service_name, self.mine.slot)
        return is_in_slot and (other.goal >= Goal.STOP or not self._is_one_a_canary(other))

    def _is_one_a_canary(self, other: TaskRecord) -> bool:
        return self.record.task.canary or other.task.canary

    def _has_database(self, other: TaskRecord) -> bool:
        """Tell whether the spec of either task, or what was found in the other, suggests a server with files."""
        specs, seen = (
            (self._spec_of(self.record), self._spec_of(other)),
            [replace(other.task, status=other.status)],
        )
        servers = (database_server(spec, seen) for spec in specs if spec is not None)
        return bool(other.status.database) or any(each and each.mounts for each in servers)

    def _spec_of(self, record: TaskRecord) -> ServiceSpec | None:
        revision = self.assignments.revisions.get(record.task.revision_id, record.last_revision)
        return revision.spec if revision else None

    def _shared(self, theirs: VolumeUse) -> str:
        """Name the volume or folder of this task that the other one most likely uses too."""
        mine, used = self.mine, (*theirs.names, *theirs.targets.values())
        sources = [
            *(mine.targets[t] for t in mine.database_targets if t in mine.targets),
            *mine.targets.values(),
        ]
        source = min((*sources, *mine.writable), key=lambda each: not overlap([each], used))
        return f"{'folder' if source.startswith('/') else 'volume'} {source}"


def _conflicts(own: VolumesInspected, found: VolumesInspected, *, is_sibling: bool) -> Iterator[bool]:
    """As `conflicts`. A task whose command shows no server is taken to run those of the other, which it is like.

    The other may be older than its service's declaration.
    """
    mine = own.servers or [replace(each, locations=own.locations) for each in found.servers if each.has_files]
    declared = [
        replace(each, locations=found.locations) for each in own.servers if is_sibling and each.is_declared
    ]
    return conflicts(mine, found.servers or declared)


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
