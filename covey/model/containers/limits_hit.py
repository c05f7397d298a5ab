"""Describes the limits that a task has run into, and names the settings that change them."""

from collections.abc import Collection, Iterator

from covey.model.objects import LimitsHit, Service, Task
from covey.model.quantity import counted, cpus_text, duration_text, memory_text
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState

_NONE = LimitsHit()


def limits_hit(task: Task) -> LimitsHit:
    """Return the limits that a task has run into."""
    return task.status.limits_hit or _NONE


def completed_despite_oom(service: Service, task: Task) -> bool:
    """Tell whether a task of the current revision exited with code 0 after an OOM kill, as a shell's pipeline can."""
    is_complete = task.status.state is TaskState.COMPLETE and task.revision_id == service.revision_id
    return is_complete and limits_hit(task).oom_kills > 0


def completion_warnings(service: Service, spec: ServiceSpec, tasks: Collection[Task]) -> Iterator[str]:
    """Warn if the last run of a job has completed although some of its processes were killed."""
    run = max((task.run for task in tasks), default=0)
    found = (task for task in tasks if task.run == run and completed_despite_oom(service, task))
    if kills := sum(limits_hit(task).oom_kills for task in found):
        yield f"{service.name} exited with code 0, but {oom_text(kills, spec)}; check its result, and {oom_remedy(spec)}"


def oom_text(kills: int, spec: ServiceSpec) -> str:
    """Say that processes of a running container were killed."""
    size = spec.task.resources.limits.memory_bytes
    limit = f"limit {memory_text(size)}" if size else "it has no limit, so the node ran out of memory"
    return f"the kernel killed {counted(kills, 'process', 'processes')} for lack of memory ({limit})"


def oom_remedy(spec: ServiceSpec) -> str:
    """Say how to give a service more memory."""
    if spec.task.resources.limits.memory_bytes:
        return "raise --limit-memory (deploy.resources.limits.memory), or make the program use less memory"
    return "set --reserve-memory and --limit-memory (deploy.resources) for the services on that node"


def throttling_text(spec: ServiceSpec) -> str:
    """Say that a task is throttled."""
    return (
        f"throttled by its CPU limit of {cpus_text(spec.task.resources.limits.nano_cpus)} in the last minute"
    )


def starvation_texts(task: Task) -> Iterator[str]:
    """Say what a failed task has lacked. It gives no values: after a rollback, the service may have other limits."""
    hit = limits_hit(task)
    if hit.oom_kills:
        yield (
            f"The kernel killed {counted(hit.oom_kills, 'process', 'processes')} of this task for lack of memory; "
            "check --limit-memory (deploy.resources.limits.memory)."
        )
    if hit.throttled:
        yield "This task was throttled by its CPU limit; check --limit-cpu (deploy.resources.limits.cpus)."


def forced_stop_texts(service: str, stopped: Collection[Task], *, is_database: bool = False) -> Iterator[str]:
    """Say how many of these tasks were stopped with open connections, and how many were killed.

    The clients of a database keep their connections open, so a longer drain would only lengthen its outage.
    """
    if not is_database and (cut := [ms for task in stopped if (ms := limits_hit(task).drain_ms)]):
        yield (
            f"{counted(len(cut), 'task')} of {service} still had open connections after the drain time of "
            f"{duration_text(max(cut) * 1_000_000)}, so requests may have been cut; raise --drain-time (x-drain-time), "
            "or have clients renew their connections sooner"
        )
    if killed := [ms for task in stopped if (ms := limits_hit(task).grace_ms)]:
        yield (
            f"{counted(len(killed), 'task')} of {service} had to be killed "
            f"{duration_text(max(killed) * 1_000_000)} after the stop signal; raise --stop-grace-period "
            "(stop_grace_period), or, if the program ignores the signal, set --stop-signal or --init"
        )
