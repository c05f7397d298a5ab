"""Keeps a task from starting while another one that it replaces, or that is to stop, has one of its volumes.

Two servers on one directory destroy a database. The managers also hold such tasks back, but only for a time, and only
as far as they know what runs. A task only ever waits for one that has started, and that one waits for no other. So there
is no cycle.
"""

from collections.abc import Iterable

from agent.runtime.node_volumes import volume_names
from covey.model.names import task_name
from covey.model.objects import Revision, Task
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState, UpdateOrder

from .events import VolumeUse
from .lifecycle import ContainerPhase, Goal
from .task_record import TaskRecord


def volume_use(task: Task, expanded: Revision) -> VolumeUse | None:
    """Describe the named volumes of a task, by its revision without templates. None if it has none."""
    spec, mounts = expanded.spec, expanded.spec.task.container.mounts
    if not (names := volume_names(mounts)):
        return None
    writable = volume_names(each for each in mounts if not each.read_only)
    return VolumeUse(names, writable, task.service_id, spec.name, task.slot, task_name(spec, task))


def reason_to_wait(record: TaskRecord, spec: ServiceSpec | None, records: Iterable[TaskRecord]) -> str:
    """Say what a task has to wait for before it starts; nothing if it may. `spec` is that of its revision."""
    mine = record.volumes
    assert mine is not None, "only tasks with volumes ask"
    for other in records:
        theirs, stops = other.volumes, other.goal >= Goal.STOP
        if other is record or theirs is None or not _may_run(other):
            continue
        if theirs.service_id == mine.service_id and spec is not None and _starts_first(spec, stops=stops):
            continue
        same_slot = (theirs.service_name, theirs.slot) == (mine.service_name, mine.slot)
        if (stops or same_slot) and (both := [name for name in mine.writable if name in theirs.names]):
            return (
                f"waits for task {theirs.task_name or other.task.id} to end, which still has volume {both[0]}"
            )
    return ""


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
