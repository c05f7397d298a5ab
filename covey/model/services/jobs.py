"""The size of a job, and its time limit."""

from covey.model.objects import Service, Task
from covey.model.quantity import duration_text
from covey.model.specs import ServiceMode
from covey.model.states import TaskState


def extent(mode: ServiceMode) -> tuple[int, int]:
    """Return how many tasks of a replicated job must complete, and how many can run at a time."""
    total = mode.total_completions or mode.max_concurrent or 1
    return total, mode.max_concurrent or total


def has_timed_out(service: Service) -> bool:
    """Tell whether a job without a schedule was stopped at its time limit, and has not been updated since."""
    timer = service.job_timer
    return timer is not None and timer.expired and timer.revision_id == service.revision_id


def time_limit_text(limit_ns: int) -> str:
    """Say, without a subject, that a job or a run has taken too long."""
    return f"exceeded its time limit of {duration_text(limit_ns)}"


def is_outstanding(task: Task) -> bool:
    """Tell whether a task is desired and has not completed. The completed tasks of a job's earlier runs stay desired."""
    return task.desired_state.wants_up and task.status.state is not TaskState.COMPLETE
