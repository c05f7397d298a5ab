"""Says in words that tasks wait for other services. Pure."""

from collections.abc import Iterable, Sequence

from covey.model.objects import Service, Task
from covey.model.quantity import duration_text
from covey.model.reasons import with_error
from covey.model.specs import Dependency, ServiceSpec
from covey.model.states import DependencyCondition, TaskState

_GOALS = {
    DependencyCondition.SERVICE_STARTED: "to start",
    DependencyCondition.SERVICE_HEALTHY: "to be healthy",
    DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY: "to complete",
}


def held_for(service: Service) -> tuple[Dependency, ...]:
    """List the dependencies for which a deploy holds a service."""
    return tuple(each.dependency for each in service.hold.dependencies) if service.hold else ()


def waits_for(dependencies: Iterable[Dependency]) -> str:
    """Return `waits for db to be healthy and migrate to complete`."""
    return "waits for " + " and ".join(f"{each.service} {_GOALS[each.condition]}" for each in dependencies)


def describe_wait(service: Service, spec: ServiceSpec) -> str:
    """Say what the tasks of a service wait for: `waits for db to be healthy, at most 5m`; empty if for nothing.

    `spec` is the current one. Its start deadline is how long they wait at most, unless a deploy holds the service.
    """
    if service.hold:
        return service.update_status.message
    if not service.awaited:
        return ""
    deadline_ns = spec.update.start_deadline_ns
    return waits_for(service.awaited) + (f", at most {duration_text(deadline_ns)}" if deadline_ns else "")


def with_wait(task: Task, service: Service, spec: ServiceSpec) -> Task:
    """Return a task as people see it: while it waits for other services, the error of its status says so.

    That is not stored with each task, because it changes for all of them at once.
    """
    waits = task.desired_state < TaskState.RUNNING and not task.status.state.terminal
    if not ((service.awaited or service.hold) and waits) or task.status.err or task.quick_ends:
        return task
    return with_error(task, describe_wait(service, spec))


def run_once(specs: Sequence[ServiceSpec]) -> set[str]:
    """Name the services that run once, as migrations do: unscheduled jobs, and those whose completion is waited for."""
    completed = DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY
    awaited = {each.service for spec in specs for each in spec.depends_on if each.condition is completed}
    return {
        spec.name for spec in specs if spec.schedule is None and (spec.mode.kind.job or spec.name in awaited)
    }
