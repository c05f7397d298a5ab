"""Checks convergence: after faults and requests stop, each service runs as specified or its status says why not."""

from collections import Counter
from collections.abc import Iterator
from typing import TYPE_CHECKING

from covey.model.data_reports import awaited_data
from covey.model.objects import Node, Revision, Service, Task
from covey.model.placement.constraint import parse_all
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_healthy
from covey.model.specs import FOREVER_NS
from covey.model.states import (
    Availability,
    NodeState,
    ServiceModeKind,
    TaskState,
)
from manager.store.tables import Tables
from manager.store.view import BY_NODE, BY_SERVICE
from tests.sim.containers import RunningContainer, SlotKey, slot_key
from tests.sim.host import behavior_of

if TYPE_CHECKING:
    from tests.sim.world import World

CONVERGENCE_TIMEOUT_MS = 90_000.0  # after the last fault


def why_not_converged(world: "World", tables: Tables) -> str:
    """Describe one difference from the desired state; return "" if the cluster has converged."""
    for service in tables.all(Service):
        for problem in _service_problems(world, tables, service):
            return f"service {service.name} {problem}"
    wanted = {task.id for task in tables.all(Task) if task.desired_state.wants_up}
    if left := world.containers.running.keys() - wanted:
        return f"tasks {sorted(left)[:3]} run, but their desired state is not running"
    for node in tables.all(Node):
        if node.spec.availability is Availability.DRAIN:
            here = [id for id, container in world.containers.running.items() if container.node == node.id]
            if here:
                return f"node {node.id} is drained and still runs {here}"
    addresses = {agent.name: agent.description.data_address for agent in world.agents}
    for agent in world.agents:
        for row in (row for table in agent.applied_tables.values() for row in table.endpoints):
            if ":" not in row.vtep and row.vtep != addresses[row.node_id]:  # IPv6: inside a tunnel
                return f"node {agent.name} sends to {row.node_id} at {row.vtep}, where it is no more"
    return ""


def _service_problems(world: "World", tables: Tables, service: Service) -> Iterator[str]:
    if service.pending_delete:
        yield "is not removed yet"
        return
    revision = tables.get(Revision, service.revision_id)
    assert revision is not None
    tasks = list(tables.find(Task, BY_SERVICE, service.id))
    running = [
        container
        for container in world.containers.running.values()
        if container.task.service_id == service.id
    ]
    if service.stopped:
        if running:
            yield f"is stopped, and {len(running)} of its tasks run"
        return
    if service.trial is not None:
        yield "waits at its canaries"
        return
    status = service.update_status
    waiting = _pending(revision, tasks)
    yield from _needlessly_pending(world, tables, waiting)
    if revision.spec.schedule is not None:
        yield from world.schedules.problems(service, revision.spec)
        return
    yield from _slot_problems(tables, service, revision, tasks, running)
    pending = bool(waiting)
    if status.state.in_progress and (pending or _keeps_failing(revision)) and "failure" in status.message:
        return  # failure action "continue": the rollout cannot finish, and reports the failures
    if status.state.in_progress:
        yield f"is still updating: {status.message}"
    if status.state.paused and not status.message:
        yield "is paused, and does not say why"
    if _keeps_failing(revision) or (
        status.state.paused and any(_keeps_failing(world.history.revisions[t.revision_id]) for t in tasks)
    ):
        return
    kind = revision.spec.mode.kind
    if kind.job:
        yield from _job_problems(tables, revision, tasks, waiting)
        return
    if not status.state.paused:
        for container in running:
            node = tables.get(Node, container.node)
            if node is None or (kind.everywhere and node.spec.availability is not Availability.ACTIVE):
                continue  # no new task starts on a paused node
            if container.revision.restart_generation != revision.restart_generation:
                yield f"still runs {container.task.id} of revision {container.revision.number}"
    slots = Counter(container.slot for container in running)
    if twice := [slot[1:] for slot, times in slots.items() if times > 1]:
        yield f"runs twice in {twice}"
    missing = _missing(tables, revision, {*slots, *waiting})
    if missing:
        yield f"does not run in {missing}"


def _slot_problems(
    tables: Tables, service: Service, revision: Revision, tasks: list[Task], running: list[RunningContainer]
) -> Iterator[str]:
    """Check that exactly the desired slots have tasks, however the images behave."""
    if revision.spec.mode.kind.job:
        return
    wanted = Counter(slot_key(t, revision) for t in tasks if t.desired_state.wants_up)
    if missing := _missing(tables, revision, set(wanted)):
        yield f"has no task in {missing}"
    if len(wanted) > revision.spec.mode.replicas and not revision.spec.mode.kind.everywhere:
        yield f"has {len(wanted)} slots of {revision.spec.mode.replicas}"
    if max(wanted.values(), default=0) > 1 and not service.update_status.state.unfinished:
        yield "has more than one task in a slot"
    if more := {container.slot for container in running} - wanted.keys():
        yield f"still runs in {sorted(more)}"


def _missing(tables: Tables, revision: Revision, slots: set[SlotKey]) -> list[object]:
    """List the nodes that lack a task of a global service; for other services, how many slots are empty."""
    mode, id = revision.spec.mode, revision.service_id
    if mode.kind.everywhere:
        return [node.id for node in _eligible(tables, revision) if (id, 0, node.id) not in slots]
    return [f"{mode.replicas - len(slots)} of {mode.replicas} slots"] * (len(slots) < mode.replicas)


def _pending(revision: Revision, tasks: list[Task]) -> dict[SlotKey, Task]:
    """Return the tasks that are pending with a reason, by slot."""
    return {
        slot_key(task, revision): task
        for task in tasks
        if task.status.state is TaskState.PENDING and task.status.err and task.desired_state.wants_up
    }


def _needlessly_pending(world: "World", tables: Tables, waiting: dict[SlotKey, Task]) -> Iterator[str]:
    """Check that no task is pending while a node has room for it."""
    for task in waiting.values():
        if task.status.reason == TaskReason.AWAITS_FIRST_REPLICA and not any(
            is_healthy(each) for each in tables.find(Task, BY_SERVICE, task.service_id)
        ):
            continue
        spec = world.history.revisions[task.revision_id].spec.task
        most, cpus = spec.placement.max_replicas_per_node, spec.resources.reservations.nano_cpus
        missing = awaited_data(task)
        running = (each.task for each in world.containers.running.values())
        still_runs = any((each.service_id, each.slot) == (task.service_id, task.slot) for each in running)
        stays = still_runs or spec.placement.data_wait_ns in (None, FOREVER_NS)  # no wait runs meanwhile
        for node in _eligible(tables, world.history.revisions[task.revision_id]):
            if missing is not None and stays and node.id != missing.node_id:
                continue
            here = [t for t in tables.find(Task, BY_NODE, node.id) if not t.status.state.terminal]
            replicas = sum(t.service_id == task.service_id and t.desired_state.wants_up for t in here)
            reserved = sum(
                world.history.revisions[t.revision_id].spec.task.resources.reservations.nano_cpus
                for t in here
            )
            room = reserved + cpus <= node.description.resources.nano_cpus and not 0 < most <= replicas
            if room and task.node_id in ("", node.id):
                yield f"leaves {task.id} pending, though {node.id} has room: {task.status.err}"


def _keeps_failing(revision: Revision) -> bool:
    """Whether the tasks of this revision keep failing."""
    behavior = behavior_of(revision.spec.task.container.image)
    ends = behavior.fails > 0 and not revision.spec.mode.kind.job
    return (
        behavior.absent
        or ends
        or behavior.turns_unhealthy > 0
        or behavior.healthy_after_ms[0] > CONVERGENCE_TIMEOUT_MS
    )


def _job_problems(
    tables: Tables, revision: Revision, tasks: list[Task], waiting: dict[SlotKey, Task]
) -> Iterator[str]:
    mode = revision.spec.mode
    done = set[SlotKey]()
    for task in tasks:
        task_revision = tables.get(Revision, task.revision_id)
        if task_revision is None or task_revision.restart_generation != revision.restart_generation:
            continue
        if task.status.state is TaskState.COMPLETE:
            done.add(slot_key(task, revision))
    if mode.kind is ServiceModeKind.GLOBAL_JOB:
        if missing := _missing(tables, revision, done):
            yield f"has not completed on {missing}"
        return
    total = mode.total_completions or mode.max_concurrent or 1
    if len(done) != total and not waiting:
        yield f"has completed {len(done)} of {total}"


def _eligible(tables: Tables, revision: Revision) -> list[Node]:
    constraints = parse_all(revision.spec.task.placement.constraints)
    return [
        node
        for node in tables.all(Node)
        if node.status.state is NodeState.READY
        and node.spec.availability is Availability.ACTIVE
        and all(c.holds(node) for c in constraints)
    ]
