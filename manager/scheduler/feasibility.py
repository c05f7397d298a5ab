"""Feasibility: which nodes could take one more task of a service now, and what rules the others out.

It asks the scheduler's own filters, about the nodes and tasks that a view has. Nothing is written.
"""

from collections.abc import Iterable
from typing import NamedTuple

from covey.derived.wanted_volumes import common_homes
from covey.model.objects import Node, Revision, Service, Task
from covey.model.states import NodeState, Protocol, TaskState
from manager.store.view import BY_NODE, BY_SERVICE, View

from .demand import Demand, Reservation, demand_of, occupies_node
from .node_set import NodeInfo, NodeSet
from .placement import RejectedNodes, reject
from .sidecars import sidecar_services
from .task_group import DataNodes, TaskGroup, read_group


class Feasibility(NamedTuple):
    """The nodes that can take one more task, and the others by the filter that rules them out."""

    feasible: list[NodeInfo]
    ruled_out: RejectedNodes


def check_feasibility(view: View, service: Service, waiting: Task | None = None) -> Feasibility:
    """Ask about every node, for a task of the service's current revision, or for one that is `waiting` for its data."""
    group = read_group(view, (service.id, service.revision_id))
    assert group is not None, f"the current revision of service {service.name} is there"
    if (homes := None if waiting is None else homes_of_task(group, waiting)) is not None:
        group.data_nodes = DataNodes(homes)
    infos = build_node_set(view).sorted()
    ruled_out = reject(group, infos)
    rejected = {info for nodes in ruled_out.values() for info in nodes}
    return Feasibility([info for info in infos if info not in rejected], ruled_out)


def homes_of_task(group: TaskGroup, task: Task) -> frozenset[str] | None:
    """Find the nodes that have all the data that holds a task; None if it may run anywhere."""
    return None if group.volumes is None else common_homes(group.volumes.held(group.volumes.of(task)))


def fits_in_place_of(view: View, revision: Revision, old: Task) -> bool:
    """Tell whether a node could take a task of a revision if an old task were not there.

    Tasks whose replacement waits for a host port of the old task are left out too. Otherwise two services that swap
    their ports would deadlock.
    """
    group, node = read_group(view, (revision.service_id, revision.id)), view.get(Node, old.node_id)
    if group is None or node is None:
        return False
    others = [task for task in view.find(Task, BY_NODE, node.id) if old.id not in (task.id, task.owner_id)]
    if group.demand.ports:
        others = [task for task in others if not _waits_for_port(view, task, old)]
    return not reject(group, _build_node_set(view, (node,), others).sorted())


def _waits_for_port(view: View, task: Task, old: Task) -> bool:
    """Tell whether a task of another service has an unschedulable replacement that needs a host port of `old`."""
    service = view.get(Service, task.service_id)
    if service is None or service.id == old.service_id or task.revision_id == service.revision_id:
        return False
    return any(
        each.status.state is TaskState.PENDING
        and each.desired_state.wants_up
        and each.node_id in ("", old.node_id)
        and _host_ports(view, each) & _host_ports(view, old)
        for each in view.find(Task, BY_SERVICE, service.id)
    )


def _host_ports(view: View, task: Task) -> set[tuple[Protocol, int]]:
    revision = view.get(Revision, task.revision_id)
    ports = () if revision is None else demand_of(revision, view.get(Service, task.service_id)).ports
    return {(protocol, number) for protocol, number, _ in ports}


def fits_once_stopped(group: TaskGroup, task: Task, node: Node) -> bool:
    """Tell whether a task would fit on a node once its predecessors in the slot, and all stopping tasks, have ended.

    The tasks of its sidecars are left out, too: the group has their demands.
    """
    sidecars = {each.service.id for each in group.sidecars}
    others = (
        each
        for each in group.view.find(Task, BY_NODE, node.id)
        if each.desired_state.wants_up
        and each.service_id not in sidecars
        and (each.service_id, each.slot) != (task.service_id, task.slot)
    )
    return not reject(group, _build_node_set(group.view, (node,), others).sorted())


def must_move_for_sidecars(view: View, task: Task) -> bool:
    """Tell whether a sidecar waits that cannot run on the node of this task, while another node would do for all."""
    service, node = view.get(Service, task.service_id), view.get(Node, task.node_id)
    if service is None or node is None or node.status.state is not NodeState.READY:
        return False
    tasks = (t for each in sidecar_services(view, service.name) for t in view.find(Task, BY_SERVICE, each.id))
    if not any(each.status.state is TaskState.PENDING and each.desired_state.wants_up for each in tasks):
        return False
    revision_id = (task if service.update_status.state.unfinished else service).revision_id
    if (group := read_group(view, (service.id, revision_id))) is None:
        return False
    possible = {each.id: each for each in (node, *view.all(Node))}
    if (homes := homes_of_task(group, task)) is not None:
        possible = {id: each for id, each in possible.items() if id in homes}
    with_data = [each.data_nodes for each in group.sidecars if each.task and each.data_nodes]
    ranked = sorted(possible.values(), key=lambda each: sum(each.id not in ids for ids in with_data))
    return next((each for each in ranked if fits_once_stopped(group, task, each)), node).id != node.id


def build_node_set(view: View) -> NodeSet:
    """Read all nodes, and what tasks reserve on them."""
    return _build_node_set(view, view.all(Node), view.all(Task))


def _build_node_set(view: View, nodes: Iterable[Node], tasks: Iterable[Task]) -> NodeSet:
    node_set = NodeSet()
    for node in nodes:
        node_set.observe_node(node.id, node)
    demands: dict[str, Demand] = {}
    for task in tasks:
        if not occupies_node(task):
            continue
        if task.revision_id not in demands:
            revision, service = view.get(Revision, task.revision_id), view.get(Service, task.service_id)
            demands[task.revision_id] = Demand() if revision is None else demand_of(revision, service)
        active, demand = task.desired_state.wants_up, demands[task.revision_id]
        reservation = Reservation(task.node_id, task.service_id, task.slot, active, demand, task.generic)
        node_set.observe_reservation(task.id, reservation)
    return node_set
