"""Marks revisions that are replaced before they were rolled out, so that rollbacks skip them.

The mark is set when the next revision arrives. Until then, a held or paused update may still complete.
"""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.model.objects import Revision, Service, Task
from covey.model.services.jobs import has_timed_out
from covey.model.services.serving import is_healthy
from covey.model.states import TaskState
from covey.model.updates.history import other_tasks
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

_FAILED = {TaskState.FAILED, TaskState.REJECTED}


def mark_abandoned(draft: Draft, service: Service, following: Revision, *, failed: bool = False) -> None:
    """Mark the current update of a service if it is held or has failed. `following` is about to replace it.

    `failed` is for a failure that the service's status does not show yet. `trials` marks the candidates of a trial.
    """
    if service.trial is not None or (service.update_status.is_restart and not failed):
        return
    history = {each.id: each for each in draft.find(Revision, BY_SERVICE, service.id)}
    current = history[service.revision_id]
    update = list(_same_update(current, history))
    is_stuck = failed or service.hold is not None or service.update_status.state.paused
    if is_stuck or (other_tasks(current, following) and _is_failing(draft, service, update, history)):
        for each in update:
            draft.put(replace(each, abandoned=True))


def _same_update(current: Revision, history: Mapping[str, Revision]) -> Iterator[Revision]:
    """Yield `current` and the revisions before it that have the same tasks: a scale does not begin a new update."""
    for each in sorted(history.values(), key=lambda each: each.number, reverse=True):
        if other_tasks(each, current):
            return
        yield each
        if each.restores:
            return


def _is_failing(
    view: View, service: Service, update: Sequence[Revision], history: Mapping[str, Revision]
) -> bool:
    """Tell whether a job has failed, or an unfinished rollout has a failed task or no healthy one.

    People often deploy a fix before the start deadline has paused the update.
    """
    current, ids = update[0], {each.id for each in update}
    is_single_run = current.spec.mode.kind.job and current.spec.schedule is None
    if not (is_single_run or service.update_status.state.in_progress):
        return False
    tasks = view.find(Task, BY_SERVICE, service.id)
    states = {task.status.state for task in tasks if task.revision_id in ids}
    if TaskState.COMPLETE in states and is_single_run:
        return False
    if states & _FAILED or has_timed_out(service):
        return True
    alike = (task for task in tasks if not other_tasks(history[task.revision_id], current))
    works = any(is_healthy(task) or task.status.state is TaskState.COMPLETE for task in alike)
    return bool(states) and not (is_single_run or works)
