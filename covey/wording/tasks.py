"""Formats tasks and services for tables."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from covey.client.views import ServiceDetail
from covey.model.containers.limits_hit import limits_hit
from covey.model.data_reports import awaited_data, waiting_summary
from covey.model.data_waits import counted_state
from covey.model.names import listed, place_name
from covey.model.networks.addressing import is_ipv6
from covey.model.objects import Revision, Task
from covey.model.routing.routes import route_key
from covey.model.services.jobs import extent, has_timed_out, is_outstanding
from covey.model.services.schedules import last_run, run_text
from covey.model.specs import PortConfig
from covey.model.states import HealthState, PublishMode, ServiceModeKind, TaskState, UpdateState
from covey.model.updates.canaries import canaries_text

from .port_ranges import port_ranges
from .text import ago, enum_text, first_line, short

HEADERS = ("ID", "NAME", "IMAGE", "NODE", "DESIRED STATE", "CURRENT STATE", "ERROR", "PORTS")
INDENT = " \\_ "  # before the name of an earlier task in the same place


class ServiceName(NamedTuple):
    """The name and the mode of a service, from which the names of its tasks are made."""

    name: str
    kind: ServiceModeKind


def service_names(services: Iterable[ServiceDetail], by_id: bool = False) -> dict[str, ServiceName]:
    """Map the ids of services to their names, or to the ids themselves with `by_id`."""
    return {
        item.service.id: ServiceName(
            item.service.id if by_id else item.service.name, item.revision.spec.mode.kind
        )
        for item in services
    }


def _called(task: Task, services: Mapping[str, ServiceName]) -> ServiceName:
    """Return the name and mode of a task's service. If the service has been removed, its id is the name."""
    kind = ServiceModeKind.REPLICATED if task.slot else ServiceModeKind.GLOBAL
    return services.get(task.service_id, ServiceName(task.service_id, kind))


def slot_text(kind: ServiceModeKind, task: Task) -> str:
    """Return `3`, or the beginning of a node's id."""
    place = place_name(kind, task)
    return short(place) if kind.everywhere else place


def task_name(task: Task, services: Mapping[str, ServiceName]) -> str:
    """Return `web.3`, or `web.NODE` for a task of a global service."""
    service = _called(task, services)
    return f"{service.name}.{slot_text(service.kind, task)}"


def newest_first(tasks: Iterable[Task], services: Mapping[str, ServiceName]) -> list[Task]:
    """Sort tasks by slot, and within a slot by age: the current task first, and then its predecessors."""

    def place(task: Task) -> tuple[str, int, str]:
        everywhere = _called(task, services).kind.everywhere
        return task.service_id, task.slot, task.node_id if everywhere else ""

    ordered = sorted(tasks, key=lambda task: (task.meta.created_at_ns, task.id), reverse=True)
    # a task that should run comes before one that should end
    ordered.sort(key=lambda task: task.desired_state if is_outstanding(task) else TaskState.SHUTDOWN)
    ordered.sort(key=place)
    return ordered


def rows(
    tasks: Sequence[Task],
    services: Mapping[str, ServiceName],
    images: Mapping[str, str],
    nodes: Mapping[str, str],
    ports: Mapping[str, Iterable[PortConfig]],
    now_ns: int,
    whole: bool = False,
) -> list[tuple[str, ...]]:
    """Return the lines of `ps`. The mappings have names by id, `images` by revision, and `ports` by task.

    Ids without names are shown.
    """
    found = list[tuple[str, ...]]()
    previous = ""
    for task in tasks:
        name = task_name(task, services)
        found.append(
            (
                short(task.id, whole),
                INDENT + name if name == previous else name,
                images.get(task.revision_id, ""),
                nodes.get(task.node_id, short(task.node_id, whole)),
                enum_text(task.desired_state).capitalize(),
                state_text(task, now_ns),
                error_text(task, whole),
                ports_text(ports.get(task.id, ())),
            )
        )
        previous = name
    return found


def state_word(task: Task) -> str:
    """Return the state of a task, such as `Running`."""
    if task.silence and counted_state(task) is not task.status.state:
        return "Waiting (its node is down)"
    return enum_text(task.status.state).capitalize()


def task_reason(task: Task) -> str:
    """Return the whole error of a task, or why its start is delayed."""
    return task.status.message if not task.status.err and _is_delayed(task) else task.status.err


def state_text(task: Task, now_ns: int) -> str:
    """Return the state of a task, since when it has been in it, its health, and whether its stop was forced."""
    if task.silence and counted_state(task) is not task.status.state:
        return state_word(task)
    state = f"{state_word(task)} {ago(task.status.at_ns, now_ns)}".rstrip()
    known = task.status.health is not HealthState.NONE and task.status.state is TaskState.RUNNING
    notes = ["canary"] if task.canary else []
    if known or task.status.kept_unhealthy:
        notes.append(enum_text(task.status.health))
    hit = limits_hit(task)
    if hit.drain_ms:
        notes.append("connections cut")
    if hit.grace_ms:
        notes.append("killed")
    return f"{state} ({', '.join(notes)})" if notes else state


def error_text(task: Task, whole: bool) -> str:
    """Return the error of a task, or why its start is delayed.

    Why a task is pending is a sentence with the remedy at its end, so a long one is cut in the middle. The ways out of
    a wait for data are too long for that: they are in a note below the table.
    """
    if not whole and (missing := awaited_data(task)) is not None:
        return first_line(waiting_summary(missing), whole=True)
    if not task.status.err and _is_delayed(task):
        return first_line(task.status.message, whole)
    quotes_check = task.status.health in (HealthState.STARTING, HealthState.UNHEALTHY)  # its cause comes last
    return first_line(task.status.err, whole, keep_end=quotes_check or task.status.state is TaskState.PENDING)


def _is_delayed(task: Task) -> bool:
    """Return whether the start of a task is delayed because earlier tasks in its slot have failed."""
    return bool(task.quick_ends) and task.desired_state < TaskState.RUNNING


def mode_word(detail: ServiceDetail) -> str:
    """Return `replicated`, `global`, `replicated-job` or `global-job`."""
    return enum_text(detail.revision.spec.mode.kind)


def replicas(detail: ServiceDetail) -> str:
    """Return `3/5`, or `2/5 (3/10 completed)` for a job, with notes such as `update paused`."""
    notes = []
    if (schedule := detail.revision.spec.schedule) is not None:
        notes.append("suspended" if schedule.suspended else "scheduled")
        notes += [run_text(run)] if (run := last_run(detail.service)) else []
    elif detail.revision.spec.mode.kind.job:
        notes.append(f"{detail.completed}/{wanted_completions(detail)} completed")
        notes += ["timed out"] if has_timed_out(detail.service) else []
    if detail.stable.spec.task.placement.max_replicas_per_node:
        notes.append(f"max {detail.stable.spec.task.placement.max_replicas_per_node} per node")
    if note := _NOTES.get(detail.service.update_status.state):
        notes.append(note)
    if detail.service.trial is not None:
        notes.append(canaries_text(detail.revision.spec))
    if detail.awaited_data:
        notes.append("waits for its data")
    if detail.service.stopped:
        notes.append("stopped")
    if detail.service.maintenance is not None:
        notes.append("in maintenance")
    return " ".join([f"{detail.running}/{detail.desired}", *([f"({', '.join(notes)})"] if notes else [])])


_NOTES = {
    UpdateState.PAUSED: "update paused",
    UpdateState.ROLLBACK_PAUSED: "rollback paused",
}


def ports_text(ports: Iterable[PortConfig]) -> str:
    """Return `*:8080->80/tcp`. A port in host mode has no star."""
    texts = []
    for port, published, target in port_ranges(tuple(ports)):
        where = "*:" if port.publish_mode is PublishMode.INGRESS else ""
        if address := port.published_address:
            where = f"[{address}]:" if is_ipv6(address) else f"{address}:"
        texts.append(f"{where}{published or '?'}->{target}/{enum_text(port.protocol)}")
    return ", ".join(texts)


def own_ports(
    task: Task, revisions: Mapping[str, Revision], chosen: Mapping[str, tuple[PortConfig, ...]]
) -> tuple[PortConfig, ...]:
    """Return the ports that a running task has on its own node (`mode=host`).

    `chosen` has the ports of current revisions with the numbers that the managers chose.
    """
    if counted_state(task) is not TaskState.RUNNING or task.revision_id not in revisions:
        return ()
    ports = chosen.get(task.revision_id) or revisions[task.revision_id].spec.endpoint.ports
    return tuple(port for port in ports if port.publish_mode is PublishMode.HOST)


def ports_of(detail: ServiceDetail) -> str:
    """Return the published ports of a service, with their allocated numbers if there are any."""
    return ports_text(detail.service.ports or detail.stable.spec.endpoint.ports)


def ports_and_routes(detail: ServiceDetail) -> str:
    """Return the published ports of a service, and its first routes: `*:22->22/tcp, shop.example.com->80`."""
    routes = [f"{route_key(each)}->{each.target_port}" for each in detail.stable.spec.endpoint.routes]
    return ", ".join(filter(None, (ports_of(detail), listed(routes, 3))))


def is_global(detail: ServiceDetail) -> bool:
    """Return whether a service runs one task on every node."""
    return detail.revision.spec.mode.kind is ServiceModeKind.GLOBAL


def wanted_completions(detail: ServiceDetail) -> int:
    """Return how many tasks of a job must complete; for a global job, one per node that matches so far."""
    mode = detail.revision.spec.mode
    if mode.kind is ServiceModeKind.REPLICATED_JOB:
        return extent(mode)[0]
    return detail.completed + detail.desired
