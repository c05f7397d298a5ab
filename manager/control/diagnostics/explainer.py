"""Explains what the store has now, while the manager goes on."""

# shell: takes a copy of the store and explains it in another thread

from collections.abc import Sequence

from covey import limits
from covey.errors import InvalidArgument, NotFound
from covey.model.data_waits import awaits_data, counted_state
from covey.model.names import node_name, place_name
from covey.model.nodes.conditions import MOUNT_MISSING, first_texts, in_effect
from covey.model.objects import Node, Revision, Service, Task
from covey.model.services.autoscaling import scales_itself
from covey.model.services.failed_task import failed_task, has_failed
from covey.model.services.jobs import is_outstanding
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.states import TaskState
from covey.model.updates.history import other_tasks
from covey.model.updates.lingering import describe_linger, linger_of
from covey.model.updates.stable_revision import stable_revision
from covey.v1 import objects_pb2
from covey.v1.control_pb2 import ExplainServiceResponse, RuledOut, TaskExplanation
from covey.wire.codec import to_message
from manager.certificates.status import certificate_advice
from manager.control.services.notes import closed_route_notes, lingering_advice, service_notes
from manager.orchestrator.slots import is_live
from manager.scheduler.feasibility import Feasibility, check_feasibility
from manager.store.io.store_copy_worker import StoreCopyWorker
from manager.store.view import BY_NAME, BY_SERVICE, View
from manager.volumes.data_notes import left_notes
from manager.volumes.restores import restoring_volumes

from .name_deadlock import deadlock_advice
from .service_summary import advice, summarize_service
from .task_summary import summarize_task, task_name, task_node_name


class Explainer:
    """Answers `covey service why`."""

    def __init__(self, copies: StoreCopyWorker) -> None:
        self._copies = copies

    async def explain(self, text: str) -> ExplainServiceResponse:
        """Explain a service or a task. Raises `NotFound`, or `InvalidArgument` if several may be meant."""
        return await self._copies.run(lambda tables, _is_cancelled: explain(tables, text))


def explain(view: View, text: str) -> ExplainServiceResponse:
    """Explain the service or task that `text` means, from what a view has."""
    target = find_target(view, text)
    service_id = target.service_id if isinstance(target, Task) else target.id
    service = view.get(Service, service_id)
    assert service is not None, "the service of a task is there as long as the task is"
    revision = stable_revision(view, service)
    tasks = view.find(Task, BY_SERVICE, service.id)
    wanted = [t for t in tasks if is_live(t)]
    slots = _tasks_by_slot(revision, tasks)
    completed = sum(any(_proves_done(revision, task) for task in here) for here in slots.values())
    shown = _tasks_of_slot(slots, target) if isinstance(target, Task) else _problems_first(slots)
    waiting = next(filter(awaits_data, shown[:1] if isinstance(target, Task) else shown), None)
    feasibility = check_feasibility(view, service, waiting)
    explained = [_explain_task(view, service, task, slots) for task in shown[: limits.explained_tasks_max]]
    if isinstance(target, Task):
        summary = f"{explained[0].name} {explained[0].text}"
    else:
        summary = summarize_service(service, revision, wanted, completed)
        for task in tasks if service.update_status.state.unfinished else ():
            summary = summary.replace(f"task {task.id}", f"task {task_name(view, service, task)}")
        summary = "; ".join(filter(None, (summary, describe_linger(linger_of(revision.spec)))))
    usual = advice(service, revision, shown if isinstance(target, Task) else tasks, feasibility)
    deadlock = deadlock_advice(view, service, revision.spec)
    return ExplainServiceResponse(
        service_id=service.id,
        summary=summary,
        deadlock=deadlock,
        advice=[
            *filter(None, [deadlock]),
            *(() if service.stopped and restoring_volumes(view, service) else usual),
            *lingering_advice(revision.spec),
            *certificate_advice(view, revision.spec),
            *left_notes(view, service, tasks),
            *_conditions(view, [target] if isinstance(target, Task) else tasks),
        ],
        tasks=explained,
        ruled_out=_ruled_out(feasibility),
        open=[info.name for info in feasibility.feasible],
        nodes=len(feasibility.feasible) + sum(map(len, feasibility.ruled_out.values())),
        notes=[]
        if isinstance(target, Task)
        else [*service_notes(view, service, revision), *closed_route_notes(view, service)],
        scales_itself=isinstance(target, Service) and scales_itself(revision.spec),
        nodes_for="" if waiting is None else task_name(view, service, waiting),
        failed=_explain_failed(view, service, revision, target, slots),
    )


def _ruled_out(feasibility: Feasibility) -> list[RuledOut]:
    return [
        RuledOut(
            filter=filter.name,
            nodes=[info.name for info in nodes],
            detail=filter.explain(nodes).detail,
            remedy=filter.explain(nodes).remedy,
        )
        for filter, nodes in feasibility.ruled_out.items()
    ]


def _explain_failed(
    view: View, service: Service, revision: Revision, target: Service | Task, slots: "TasksBySlot"
) -> TaskExplanation | None:
    """Find the task whose output tells most: of the service, or of the slot of the task that was asked for."""
    if isinstance(target, Service):
        found = failed_task(service, revision.spec, (task for tasks in slots.values() for task in tasks))
    elif has_failed(service, revision.spec, target):
        found = target
    else:
        found = failed_task(service, revision.spec, _tasks_of_slot(slots, target))
    if found is None:
        return None
    explained, own = _explain_task(view, service, found, slots), view.get(Revision, found.revision_id)
    if own and revision.restores and own.number < revision.number and other_tasks(own, revision):
        explained.name += f" (revision {own.number}, rolled back)"
    return explained


def _conditions(view: View, tasks: Sequence[Task]) -> list[str]:
    """Describe the conditions of the nodes that these tasks are on, and those of the paths to them."""
    used = {task.node_id for task in tasks if task.node_id and not task.status.state.terminal}
    # A missing mount concerns only some tasks, which report it themselves when they wait.
    found = [each for each in in_effect(view.all(Node)) if each.condition.kind != MOUNT_MISSING]
    return first_texts([each for each in found if each.node.id in used or each.condition.peer_id in used])


TasksBySlot = dict[SlotKey, list[Task]]
"""The tasks of a service by slot, oldest first."""


def _tasks_by_slot(revision: Revision, tasks: Sequence[Task]) -> TasksBySlot:
    slots: TasksBySlot = {}
    for task in sorted(tasks, key=lambda t: (t.meta.created_at_ns, t.meta.version, t.id)):
        slots.setdefault(slot_key(revision.spec.mode.kind, task), []).append(task)
    return dict(sorted(slots.items()))


def _proves_done(revision: Revision, task: Task) -> bool:
    """Tell whether a task is why its slot of a job is done."""
    return task.status.state is TaskState.COMPLETE and task.revision_id == revision.id


def _tasks_of_slot(slots: TasksBySlot, target: Task) -> list[Task]:
    """List a task, then the others of its slot, newest first."""
    for tasks in slots.values():
        if any(task.id == target.id for task in tasks):
            return [target, *(task for task in reversed(tasks) if task.id != target.id)]
    raise AssertionError(f"task {target.id} is in a slot")


def _problems_first(slots: TasksBySlot) -> list[Task]:
    """List the present tasks of each slot; those that do not run as they should come first."""
    shown = list[Task]()
    for tasks in slots.values():
        alive = [task for task in tasks if not task.status.state.terminal]
        shown += alive or tasks[-1:]
    return sorted(
        shown,
        key=lambda task: (
            counted_state(task) is TaskState.RUNNING and task.desired_state.wants_up,
            task.status.limits_hit is None,
        ),
    )


def _explain_task(view: View, service: Service, task: Task, slots: TasksBySlot) -> TaskExplanation:
    revision = view.get(Revision, service.revision_id)
    assert revision is not None, "it was there a moment ago"
    others = slots[slot_key(revision.spec.mode.kind, task)]
    return TaskExplanation(
        task=to_message(task, objects_pb2.Task),
        name=task_name(view, service, task),
        node_name=task_node_name(view, task),
        text=summarize_task(view, service, task, others),
    )


def find_target(view: View, text: str) -> Service | Task:
    """Find what is meant. Raises `NotFound`, or `InvalidArgument` if it may be several."""
    exact = view.get(Service, text) or view.get(Task, text)
    if exact is not None:
        return exact
    if named := view.find(Service, BY_NAME, text):
        return named[0]
    if placed := _tasks_in_slot(view, text):
        return max(placed, key=lambda task: (is_outstanding(task), task.meta.created_at_ns, task.id))
    found: list[Service | Task] = [item for item in view.all(Service) if text and item.id.startswith(text)]
    found += [item for item in view.all(Task) if text and item.id.startswith(text)]
    if len(found) > 1:
        ids = ", ".join(item.id for item in found[:5])
        raise InvalidArgument(f"target: {text!r} matches several ids ({ids}); use a full id")
    if not found:
        raise NotFound(
            f"no service or task is called {text!r}; `covey service ls` and `covey service ps SERVICE` list them"
        )
    return found[0]


def _tasks_in_slot(view: View, text: str) -> list[Task]:
    """Find the tasks of a slot, written as `web.3`, or `agent.w1` if the service is global."""
    name, _, slot = text.partition(".")
    if not slot:
        return []
    found = []
    for service in view.find(Service, BY_NAME, name):
        revision = view.get(Revision, service.revision_id)
        kind = None if revision is None else revision.spec.mode.kind
        for task in view.find(Task, BY_SERVICE, service.id):
            node = view.get(Node, task.node_id) if task.node_id else None
            on_node = node_name(node) if node is not None else ""
            if kind is None:
                continue
            if place_name(kind, task) == slot or (kind.everywhere and on_node == slot):
                found.append(task)
    return found
