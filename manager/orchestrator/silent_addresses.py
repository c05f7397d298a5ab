"""Fixed addresses of tasks on nodes that are down (`covey.model.networks.fixed_addresses`).

On an overlay the tables decide who is reached, so a task loses its address as soon as it is told to stop. On a LAN it may
still answer. So it keeps the address, and is not replaced, for as long as it would wait for its data (`data_wait`).
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from covey.derived.waits import service_wait_ns
from covey.model.data_waits import awaits_data
from covey.model.names import node_name
from covey.model.networks.network_options import LAN_DRIVERS
from covey.model.objects import Endpoint, Network, Node, Revision, Service, Task
from covey.model.quantity import duration_text
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import FOREVER_NS
from covey.model.states import TaskState
from manager.allocator.reservations import reserve
from manager.store.view import BY_ADDRESS, BY_TASK

from .data_wait import PAUSED_CHECK_MS
from .plan_context import PlanContext
from .trackers import ServiceTracker

_KEEPS_ADDRESS = TaskReason.KEEPS_ADDRESS  # enum lookups are slow


def update_waits(
    plan: PlanContext, service: Service, tracker: ServiceTracker, tasks: Sequence[Task]
) -> Sequence[Task]:
    """Begin and end the waits of a service's tasks, before all other steps. Returns the tasks as they are then."""
    before, clock = tracker.address_silent_since_ms, plan.data_clock
    down = {id for id in {task.node_id for task in tasks} if id and plan.is_down(id)}
    tracker.address_silent_since_ms = {
        task.id: before.get(task.id, clock.now_ms)
        for task in tasks
        if task.node_id in down and any(_held(plan, task.id))
    }
    return [
        _with_wait(plan, service, tracker, task)
        if task.id in tracker.address_silent_since_ms or keeps_address(task)
        else task
        for task in tasks
    ]


def keeps_address(task: Task) -> bool:
    """Tell whether a task stays on its silent node, because it may still use its address there."""
    return task.status.reason == _KEEPS_ADDRESS


def release(plan: PlanContext, service: Service, tracker: ServiceTracker) -> None:
    """Take their addresses from the silent tasks that are to stop and wait no longer, after all other steps.

    What orphaned tasks still have then is reserved for their nodes, because the allocator deletes their endpoints.
    """
    for id in tracker.address_silent_since_ms:
        task = plan.draft.get(Task, id)
        if (
            task is not None
            and not task.desired_state.wants_up
            and not _wait_text(plan, service, tracker, task)
        ):
            for endpoint in list(_held(plan, id)):
                plan.draft.put(replace(endpoint, standby=True))
    while plan.orphaned:
        orphan, revision = plan.orphaned.pop()
        stop_ns = revision.spec.task.container.stop_grace_ns + revision.spec.endpoint.drain_ns
        reserve(plan.draft, orphan.node_id, plan.draft.find(Endpoint, BY_TASK, orphan.id), stop_ns)


def _held(plan: PlanContext, task_id: str) -> Iterator[Endpoint]:
    """Yield a task's endpoints that hold a fixed address. It may have been fixed after the task got it."""
    for each in plan.draft.find(Endpoint, BY_TASK, task_id):
        if not each.standby and plan.draft.find(Revision, BY_ADDRESS, (each.network_id, each.number)):
            yield each


def _with_wait(plan: PlanContext, service: Service, tracker: ServiceTracker, task: Task) -> Task:
    stays = task.desired_state.wants_up and task.status.state < TaskState.COMPLETE and not awaits_data(task)
    if text := _wait_text(plan, service, tracker, task) if stays else "":
        return task if task.status.err == text else plan.put(with_error(task, text, _KEEPS_ADDRESS))
    return plan.put(with_error(task, "")) if keeps_address(task) else task


def _wait_text(plan: PlanContext, service: Service, tracker: ServiceTracker, task: Task) -> str:
    """Say why a task still keeps its address, and set the timer for that; empty if it does not."""
    since_ms, node = tracker.address_silent_since_ms.get(task.id), plan.draft.get(Node, task.node_id)
    on_lan = next((each for each in _held(plan, task.id) if _is_on_lan(plan, each)), None)
    is_released = task.status.reason == TaskReason.WAIT_ENDED
    if since_ms is None or node is None or on_lan is None or is_released:
        return ""
    clock, limit = plan.data_clock, ""
    if (wait_ns := service_wait_ns(plan.draft, plan.revision(service.revision_id).spec)) != FOREVER_NS:
        if (left_ms := since_ms + wait_ns // 1_000_000 - clock.now_ms) <= 0:
            return ""
        plan.wake_at(plan.now_ms + max(left_ms, PAUSED_CHECK_MS if clock.paused else 0))
        limit = f" for {duration_text(wait_ns)}"
    name, is_service = node_name(node), plan.revision(service.revision_id).spec.one_off is None
    removal = f"covey node recover {name} for its data, then covey node rm {name}"
    remedy = f"covey service update --data-wait 0 {service.name}" if is_service else removal
    return (
        f"waits{limit} for node {name} (down), where it may still use {on_lan.addresses[0]}; hint: start {name} again, "
        f"or if it is off, free the address ({remedy})"
    )


def _is_on_lan(plan: PlanContext, endpoint: Endpoint) -> bool:
    network = plan.draft.get(Network, endpoint.network_id)
    return network is not None and network.spec.driver in LAN_DRIVERS
