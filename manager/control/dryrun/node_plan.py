"""The dry run of a change of a node, such as a drain: what would become of the tasks of each service."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.names import node_name
from covey.model.objects import Node, Revision, Service, Task
from covey.model.quantity import counted, duration_text
from covey.model.services.members import drain_warning
from covey.model.states import Availability
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import types_pb2
from manager.control.volumes.move_plan import plan_moves
from manager.control.volumes.moves import foresee_move
from manager.orchestrator.drain import MOVES_CHECK_MS
from manager.orchestrator.slots import is_live
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Change
from manager.store.view import BY_NODE, BY_SERVICE, View

from .plan_report import INCOMPLETE, PlanReport
from .simulation import Simulation


def after_moves(moves: Sequence[PlannedMove], change: Callable[[Draft], Node]) -> Callable[[Draft], Node]:
    """Return a change of a node that first writes what moves of volumes will have changed."""
    by_way = defaultdict[tuple[str, str, bool], list[str]](list)  # each planning reads all services
    for move in moves:
        by_way[move.from_node_id, move.to_node_id, move.leaves_node] += move.volumes

    def write(draft: Draft) -> Node:
        for (source_id, target_id, leaves_node), volumes in by_way.items():
            # Planned again, so that what has changed meanwhile is refused as the move itself would be.
            for planned in plan_moves(draft, volumes, target_id, source_id):
                foresee_move(draft, replace(planned, id="planned", leaves_node=leaves_node))
        return change(draft)

    return write


def plan_node_update(
    tables: Tables,
    change: Callable[[Draft], Node],
    rng: Random,
    now_ns: int,
    is_cancelled: Callable[[], bool],
) -> pb.PlanNodeUpdateResponse:
    """Change a node in private tables, and report the services for which something follows."""
    node = change(Draft(tables))
    pending = {task.id: task.service_id for task in tables.all(Task) if is_live(task) and not task.node_id}
    concerned = {*pending.values(), *_concerned(tables, node)}
    reports = {each.id: PlanReport(tables, each) for each in tables.all(Service) if each.id in concerned}
    at_risk = dict(_quorum_warnings(tables, node))

    def write(draft: Draft) -> Sequence[str]:
        change(draft)
        return ()

    def note(change: Change) -> None:
        if isinstance(change.after, Task) and change.after.service_id in reports:
            reports[change.after.service_id].note(change)

    simulation = Simulation(tables, rng, now_ns)
    simulation.apply_change(write)
    simulation.on_change = note
    ended = simulation.run(reports.keys(), is_cancelled, quiet_ms=MOVES_CHECK_MS)
    answer = pb.PlanNodeUpdateResponse(
        warnings=[*_left_running(tables, node), *([] if ended else [INCOMPLETE])]
    )
    room = limits.plan_steps_max
    drained_id = node.id if node.spec.availability is Availability.DRAIN else ""
    for service in sorted((each for each in tables.all(Service) if each.id in reports), key=lambda s: s.name):
        steps = reports[service.id].steps(service)
        for step in steps:
            if step.task_id in pending and step.node_id and step.action == pb.PLAN_ACTION_KEEP:
                step.action, step.reason = pb.PLAN_ACTION_CREATE, "it is pending now"
        harms = [at_risk[service.id]] if service.id in at_risk else []
        harms += reports[service.id].harms(service, drained_id=drained_id)
        steps = [step for step in steps if step.action != pb.PLAN_ACTION_KEEP]
        if steps or service.id in at_risk:
            plan = pb.PlanServiceResponse(steps=steps[:room], warnings=harms, harms=harms)
            if len(steps) > room:
                plan.warnings.append(f"{len(steps) - room} steps of {service.name} are not listed")
            room = max(0, room - len(steps))
            kind = types_pb2.ServiceModeKind.Name(_revision(tables, service).spec.mode.kind)
            answer.services.add(name=service.name, kind=kind, tasks=plan)
    return answer


def _concerned(view: View, node: Node) -> Iterator[str]:
    """Yield the ids of the services that have tasks on a node, or want some on every node."""
    yield from (task.service_id for task in view.find(Task, BY_NODE, node.id) if is_live(task))
    yield from (each.id for each in view.all(Service) if _revision(view, each).spec.mode.kind.everywhere)


def _quorum_warnings(view: View, node: Node) -> Iterator[tuple[str, str]]:
    """Yield the ids of services with their warnings. Call it before the simulation, where every task turns healthy."""
    for service in view.all(Service) if node.spec.availability is Availability.DRAIN else ():
        tasks = view.find(Task, BY_SERVICE, service.id)
        if text := drain_warning(view, stable_revision(view, service).spec, tasks, node):
            yield service.id, text


def _left_running(view: View, node: Node) -> list[str]:
    """Warn of the tasks that no other would take over from: the simulation ends before the drain's deadline."""
    left = sum(is_live(task) for task in view.find(Task, BY_NODE, node.id))
    if not left or node.spec.availability is not Availability.DRAIN:
        return []
    tasks = counted(left, "task")
    return [
        f"{tasks} on {node_name(node)} would be stopped after {duration_text(node.spec.drain_deadline_ns)}, at the "
        "drain deadline, although no replacement is ready"
    ]


def _revision(view: View, service: Service) -> Revision:
    revision = view.get(Revision, service.revision_id)
    assert revision is not None, f"the current revision of service {service.name} is there"
    return revision
