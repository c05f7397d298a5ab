"""Removing services and networks: first everything that belongs to them ends, then they are deleted.

A node that is down keeps nobody waiting. A service stays until that node has reported, but has given up its name and
ports. A network is deleted, and what the node may still use of it is reserved (`manager.allocator.reservations`).
"""

from collections import defaultdict
from collections.abc import Iterable

from msgspec.structs import replace

from covey.model.objects import Endpoint, Network, Revision, Service, Task
from covey.model.routing.routes import uses_ingress
from covey.model.states import TaskState
from covey.model.updates.canaries import revision_ids_in_force
from manager.allocator.reservations import down_node, reserve
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_NETWORK, BY_SERVICE, View

from .plan_context import PlanContext
from .reaper import is_deletable


def remove_service(plan: PlanContext, service: Service, tasks: Iterable[Task]) -> bool:
    """Have the tasks of a service stop, delete those that have, and then the service; tells whether it is gone."""
    remain = False
    for task in tasks:
        if plan.exhausted:
            return False
        ending = plan.set_desired(task, TaskState.REMOVE)
        if ending.lingers:
            ending = plan.put(replace(ending, lingers=False))
        if plan.is_orphaned(ending):
            ending = plan.orphan(ending)
        if is_deletable(ending):
            plan.delete(ending)
        else:
            remain = True
    if remain:
        if service.ports and awaits_only_down_nodes(plan.draft, service):
            _release_named_ports(plan.draft, service)
        return False
    for revision in plan.draft.find(Revision, BY_SERVICE, service.id):
        plan.draft.delete(Revision, revision.id)
    plan.draft.delete(Service, service.id)
    return True


def awaits_only_down_nodes(view: View, service: Service) -> bool:
    """Tell whether a service is being removed, and all tasks that it has left are on nodes that are down."""
    tasks = view.find(Task, BY_SERVICE, service.id) if service.pending_delete else ()
    return bool(tasks) and all(_stops_on_down_node(view, task) for task in tasks)


def _stops_on_down_node(view: View, task: Task | None) -> bool:
    return task is not None and not task.desired_state.wants_up and down_node(view, task.node_id) is not None


def _release_named_ports(draft: Draft, service: Service) -> None:
    """Let others have the ports that the revisions name. The numbers of the rest are stored nowhere else."""
    revisions = draft.find(Revision, BY_SERVICE, service.id)
    named = {port for revision in revisions for port in revision.spec.endpoint.ports}
    if named.intersection(service.ports):
        draft.put(replace(service, ports=tuple(port for port in service.ports if port not in named)))


def finish_network_removal(draft: Draft, network: Network) -> bool:
    """Delete a network that is marked for removal, unless it waits for tasks; tells whether it needs no further check.

    A service may have begun to use it at the moment when its removal was accepted. Then the network stays.
    """
    if _is_in_use_again(draft, network):
        draft.put(replace(network, pending_delete=False))
        return True
    endpoints = draft.find(Endpoint, BY_NETWORK, network.id)
    tasks = [draft.get(Task, endpoint.task_id) for endpoint in endpoints if endpoint.task_id]
    if not all(_stops_on_down_node(draft, task) for task in tasks):
        return False
    by_node = defaultdict[str, list[Endpoint]](list)
    for endpoint in endpoints:
        by_node[endpoint.node_id].append(endpoint)
        draft.delete(Endpoint, endpoint.id)
    for node_id, of_node in by_node.items():
        reserve(draft, node_id, of_node)
    for service in draft.find(Service, BY_NETWORK, network.id):
        kept = tuple(each for each in service.virtual_ips if each.network_id != network.id)
        draft.put(replace(service, virtual_ips=kept))
    draft.delete(Network, network.id)
    return True


def _is_in_use_again(draft: Draft, network: Network) -> bool:
    """Tell whether a network that is to be removed has to stay.

    An ingress network never stays: services that publish ports wait for the next one. Nor does a network whose name
    another one has taken meanwhile: it is only kept for as long as tasks are on it.
    """
    if network.spec.ingress or not (services_using(draft, network) or networks_configured_by(draft, network)):
        return False
    return not draft.find(Network, BY_NAME, network.spec.name)


def services_using(view: View, network: Network) -> list[Service]:
    """List the services whose current or stable revision uses a network, or whose tasks are still to be on it.

    The latter are tasks that a rollout has yet to replace. It may also go back to them.
    """
    found = []
    for revision in _revisions_using(view, network):
        service = view.get(Service, revision.service_id)
        if service is None or service.pending_delete:
            continue
        tasks = view.find(Task, BY_SERVICE, service.id)
        if revision.id in revision_ids_in_force(service) or any(
            task.revision_id == revision.id and task.desired_state.wants_up and not task.status.state.terminal
            for task in tasks
        ):
            found.append(service)
    return found


def _revisions_using(view: View, network: Network) -> Iterable[Revision]:
    if not network.spec.ingress:
        return view.find(Revision, BY_NETWORK, network.id)
    return [revision for revision in view.all(Revision) if uses_ingress(revision.spec.endpoint)]


def networks_configured_by(view: View, source: Network) -> list[str]:
    """Name the networks that take their settings from this one."""
    if not source.spec.config_only:
        return []
    name = source.spec.name.casefold()
    return sorted(other.spec.name for other in view.all(Network) if other.spec.config_from.casefold() == name)
