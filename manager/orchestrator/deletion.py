"""Removing services and networks: first everything that belongs to them ends, then they are deleted."""

from collections.abc import Iterable

from msgspec.structs import replace

from covey.model.canaries import revision_ids_in_force
from covey.model.objects import Endpoint, Network, Revision, Service, Task
from covey.model.routes import uses_ingress
from covey.model.states import TaskState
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
        return False
    for revision in plan.draft.find(Revision, BY_SERVICE, service.id):
        plan.draft.delete(Revision, revision.id)
    plan.draft.delete(Service, service.id)
    return True


def finish_network_removal(draft: Draft, network: Network) -> bool:
    """Delete a network that is marked for removal once no task is on it; tells whether it needs no further check.

    A service may have begun to use it at the moment when its removal was accepted. Then the network stays.
    """
    if _is_in_use_again(draft, network):
        draft.put(replace(network, pending_delete=False))
        return True
    endpoints = draft.find(Endpoint, BY_NETWORK, network.id)
    if any(endpoint.task_id for endpoint in endpoints) or draft.find(Service, BY_NETWORK, network.id):
        return False
    for endpoint in endpoints:
        draft.delete(Endpoint, endpoint.id)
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
