"""Leaves out of a service's progress what has nothing to do with the command that waits for it. Pure."""

from collections.abc import Collection

from msgspec.structs import replace

from covey.client.views import Progress
from covey.model.data_waits import awaits_data
from covey.model.objects import Node, Task
from covey.model.reasons import TaskReason
from covey.model.services.slot_key import slot_key
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind, ServiceModeKind, TaskState
from covey.model.volumes import depends_on_node, volume_name


class ConcernedTasks:
    """Follows one service. If the command is about `volumes`, only the slots that mount one of them count.

    If it has `restored` a slot, the others that still wait for their data do not.
    """

    def __init__(self, volumes: Collection[str] = (), restored: int = 0) -> None:
        self._volumes, self._restored = volumes, restored
        self._earlier: set[str] | None = None  # the tasks that had failed before the command

    def of(self, progress: Progress) -> Progress:
        """Return the next state of the service, without other slots and without the errors of earlier times."""
        if self._earlier is None:
            self._earlier = _past_failures(progress)
        tasks = (
            replace(task, status=replace(task.status, err="", reason=""))
            if task.id in self._earlier
            else task
            for task in progress.tasks
        )
        return self._in_own_slots(replace(progress, tasks=tuple(tasks)))

    def _in_own_slots(self, progress: Progress) -> Progress:
        detail, spec = progress.detail, progress.detail.stable.spec
        others = {e.slot for e in progress.tasks if self._restored not in (0, e.slot) and awaits_data(e)}
        if not (self._volumes or others) or spec.mode.kind is not ServiceModeKind.REPLICATED:
            return progress
        every = (Task(service_id=detail.service.id, slot=n) for n in range(1, detail.desired + 1))
        if not (slots := {e.slot for e in every if not self._volumes or self._mounts(spec, e)} - others):
            return progress
        tasks = tuple(task for task in progress.tasks if task.slot in slots)
        notes = detail.awaited_data if any(map(awaits_data, tasks)) else ()
        running = sum(task.status.state is TaskState.RUNNING and not task.canary for task in tasks)
        detail = replace(detail, desired=len(slots), running=running, awaited_data=notes)
        return replace(progress, detail=detail, tasks=tasks)

    def _mounts(self, spec: ServiceSpec, task: Task) -> bool:
        own = (each for each in spec.task.container.mounts if each.kind is MountKind.VOLUME)
        return any(
            depends_on_node(each) or volume_name(each, spec, task, Node()) in self._volumes for each in own
        )


def _past_failures(progress: Progress) -> set[str]:
    """Return the ids of the failed tasks that have a successor, and are no part of a crash loop that goes on."""
    kind = progress.detail.revision.spec.mode.kind
    live = {slot_key(kind, task): task for task in progress.tasks if task.desired_state.wants_up}
    return {
        task.id
        for task in progress.tasks
        if task.status.state in (TaskState.FAILED, TaskState.REJECTED)
        and (successor := live.get(slot_key(kind, task), task)) is not task
        and (not successor.quick_ends or task.status.reason == TaskReason.LOST)
    }
