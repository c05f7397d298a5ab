"""Exponential back-off for crash loops: a task that keeps failing soon after its start is restarted ever later.

The first few times it waits for the restart policy's delay alone. From then on the delay doubles each time, up to a
maximum. How often it failed is written into each task (`Task.quick_ends`), so a new leader goes on counting. The count
is reset after a task that ran for a while, after one that completed, and in a new restart generation.
"""

from covey import limits
from covey.model.objects import Task
from covey.model.one_offs import follows_docker
from covey.model.quantity import delay_text
from covey.model.states import TaskState
from covey.statemachine.backoff import doubled

from .service_context import ServiceContext


def quick_ends(ctx: ServiceContext, last: Task) -> int:
    """Count the quick failures in a row, up to and with `last`, which ended by itself."""
    # Docker's delay is short, and grows after successes too.
    has_succeeded = last.status.state is TaskState.COMPLETE and not follows_docker(ctx.revision.spec)
    if has_succeeded or last.id in ctx.tracker.stable_tasks:
        return 0
    return last.quick_ends + 1


def delay_ms(ctx: ServiceContext, quick: int) -> int:
    """How long the next start is delayed after so many quick failures in a row."""
    policy = ctx.revision.spec.task.restart
    asked_ms = policy.delay_ns // 1_000_000
    doublings = quick - limits.restart_backoff_failures
    if doublings <= 0:
        return asked_ms
    first_ms = max(asked_ms, limits.restart_backoff_ms_min)
    return max(doubled(first_ms, limits.restart_backoff_ms_max, doublings), asked_ms)


def describe(last: Task, quick: int, delay_ms: int) -> str:
    """Say why the replacement of `last` waits. It is written once, so it must stay true."""
    times = "" if quick == 1 else f", {quick} times in a row"
    status = last.status
    code = "" if status.exit_code is None else f"exit code {status.exit_code}"
    how = status.err or code or status.state.name.lower()
    return f"restarting {delay_text(delay_ms)} after it ended{times}: {how}"


def is_stable(before: Task, after: Task) -> bool:
    """Tell from a change of a task whether it ran long enough to count as started successfully.

    Both times are from the clock of the task's own node.
    """
    ran_ns = after.status.at_ns - before.status.at_ns
    return ran_ns >= limits.restart_stable_ms * 1_000_000 and before.status.state is TaskState.RUNNING
