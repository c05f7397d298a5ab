"""How many tasks of a service run, should run, and have succeeded. Pure."""

from collections.abc import Iterable, Mapping, Sequence

from covey.model.objects import Revision, Task
from covey.model.states import ServiceModeKind, SilenceState, TaskState

from .jobs import extent

_REPLACEABLE = SilenceState.REPLACEABLE  # enum lookups are slow


def count_tasks(
    current: Revision, tasks: Iterable[Task], revisions: Mapping[str, Revision]
) -> tuple[int, int, int]:
    """Return the three numbers. `current` is the stable revision, `tasks` are all of the service, and `revisions` at
    least those of its tasks that succeeded, by id.

    A task that is cut off with its node does not count as running, nor does a canary, or one that is kept unhealthy.

    It looks at each task once: of 100,000 tasks, most are not in the processor's cache.
    """
    if current.spec.schedule is not None:
        return _count_last_run(list(tasks))
    running = live = 0
    succeeded: list[Task] = []
    for task in tasks:
        state = task.status.state
        if state is TaskState.COMPLETE:
            succeeded.append(task)
        elif task.desired_state.wants_up and not task.canary:
            if state is TaskState.RUNNING and not (task.silence or task.status.kept_unhealthy):
                running += 1
            if not state.terminal and task.silence is not _REPLACEABLE:
                live += 1
    completed = _completed(current, succeeded, revisions)
    match current.spec.mode.kind:
        case ServiceModeKind.REPLICATED:
            desired = current.spec.mode.replicas
        case ServiceModeKind.REPLICATED_JOB:
            total, at_once = extent(current.spec.mode)
            desired = min(at_once, max(total - completed, 0))
        case _:
            desired = live
    return running, desired, completed


def _count_last_run(tasks: Sequence[Task]) -> tuple[int, int, int]:
    """Between its runs, a scheduled job should have no tasks."""
    last = max((task.run for task in tasks), default=0)
    own = [task for task in tasks if task.run == last]
    live = [task for task in own if task.desired_state.wants_up and not task.status.state.terminal]
    running = sum(task.status.state is TaskState.RUNNING and not task.silence for task in live)
    return running, len(live), sum(task.status.state is TaskState.COMPLETE for task in own)


def _completed(current: Revision, succeeded: Sequence[Task], revisions: Mapping[str, Revision]) -> int:
    """Count the tasks that succeeded; for a job, the slots in which a task of the current run did."""
    if not current.spec.mode.kind.job:
        return len(succeeded)
    everywhere = current.spec.mode.kind.everywhere
    return len(
        {
            task.node_id if everywhere else task.slot
            for task in succeeded
            if (revision := revisions.get(task.revision_id)) is not None
            and revision.restart_generation == current.restart_generation
        }
    )
