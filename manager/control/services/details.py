"""Collects what people see of a service and its history: everything but registry credentials."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.model.names import node_name
from covey.model.objects import Node, Revision, Service, Task
from covey.model.released_texts import has_left
from covey.model.services.dependencies import with_wait
from covey.model.services.service_counts import count_tasks
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState, TaskState
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volumes import local_mounts, writes_files
from covey.v1.control_pb2 import ServiceDetail
from covey.v1.objects_pb2 import Revision as RevisionMessage
from covey.v1.objects_pb2 import Service as ServiceMessage
from covey.v1.objects_pb2 import Task as TaskMessage
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from covey.wording.down_nodes import may_still_run
from manager.orchestrator.holds import awaited_promotions
from manager.orchestrator.wanted_slots import can_run
from manager.store.lookup import name_of_node
from manager.store.view import BY_SERVICE, BY_STATE, View
from manager.timeline import with_start_of_traffic
from manager.volumes.data_notes import awaited_notes, left_notes

from .volume_notes import split_notes


def service_detail(view: View, service: Service) -> ServiceDetail:
    """Return what people see of a service."""
    revisions, tasks = view.find(Revision, BY_SERVICE, service.id), view.find(Task, BY_SERVICE, service.id)
    detail = with_counts(revisions_detail(view, service), stable_revision(view, service), revisions, tasks)
    add_data_notes(detail, view, service, revisions, tasks)
    return detail


def add_data_notes(
    detail: ServiceDetail, view: View, service: Service, revisions: Sequence[Revision], tasks: Sequence[Task]
) -> None:
    """Say which tasks wait for their data, and which data the service went on without."""
    if any(local_mounts(each.spec) or writes_files(each.spec) for each in revisions):
        detail.awaited_data.extend(awaited_notes(service, tasks))
        detail.left_data.extend([*left_notes(view, service, tasks), *split_notes(view, service)])


def revisions_detail(view: View, service: Service) -> ServiceDetail:
    """Return what people see of a service, without what its tasks say."""
    return ServiceDetail(
        service=to_message(service, ServiceMessage),
        revision=_shown(current_revision(view, service)),
        stable_revision=_shown(stable_revision(view, service)) if service.trial else None,
        awaited_promotions=awaited_promotions(view, service),
    )


def with_counts(
    detail: ServiceDetail, stable: Revision, revisions: Sequence[Revision], tasks: Sequence[Task]
) -> ServiceDetail:
    """Add the counts of a service with this stable revision, all its `revisions`, and its tasks."""
    counts = count_tasks(stable, tasks, {each.id: each for each in revisions})
    detail.running, detail.desired, detail.completed = counts
    return detail


def is_unplanned(view: View, stable: Revision, tasks: Sequence[Task]) -> bool:
    """Tell whether a global service, or this revision of a global job, has no task though a node could run one."""
    kind = stable.spec.mode.kind
    if not kind.everywhere or stable.spec.schedule is not None:
        return False
    if any(not kind.job or task.revision_id == stable.id for task in tasks):
        return False
    return any(can_run(node, stable) for node in view.all(Node))


def down_nodes(view: View) -> dict[str, str]:
    """Return the names of the nodes that are down, by id."""
    return {node.id: node_name(node) for node in view.find(Node, BY_STATE, NodeState.DOWN)}


def removal_warnings(view: View, service: Service) -> list[str]:
    """Name the nodes that are down, and may go on running a service that is removed. Say that its maintenance ends."""
    silent = {e.id: node_name(e) for e in view.find(Node, BY_STATE, NodeState.DOWN) if not has_left(e)}
    found = may_still_run(service.name, view.find(Task, BY_SERVICE, service.id), silent)
    if service.maintenance is None:
        return found
    return [
        *found,
        f"the maintenance of {service.name} ends with the service, so visitors reach the site once it is deployed "
        f"again; `covey service maintenance on {service.name}` then begins a new one",
    ]


def task_message(view: View, task: Task) -> TaskMessage:
    """Return what people see of a task. If it waits for other services, its error says so."""
    task = with_start_of_traffic(view, task)
    service = view.get(Service, task.service_id) if task.desired_state < TaskState.RUNNING else None
    if service is not None and (service.awaited or service.hold):
        task = with_wait(task, service, current_revision(view, service).spec)
    return to_message(task, TaskMessage)


def list_revisions(view: View, service_id: str) -> list[RevisionMessage]:
    """List the revisions that are kept of a service, oldest first."""
    kept = sorted(view.find(Revision, BY_SERVICE, service_id), key=lambda revision: revision.number)
    return [_shown(revision) for revision in kept]


def _shown(revision: Revision) -> RevisionMessage:
    return to_message(replace(revision, spec=without_credentials(revision.spec)), RevisionMessage)


def without_credentials(spec: ServiceSpec) -> ServiceSpec:
    """Return a spec as people may see it."""
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, registry_auth=None)))


def author_of(view: View, caller: Caller, own_node_id: str) -> str:
    """Return `root on m1`, `manager m2`, `certificate anna`, and in brackets the user that the client named.

    Callers on the local socket are root on the host of the manager that they called, which may have passed the call on.
    `own_node_id` is this manager's.
    """
    if caller.role is Role.LOCAL:
        name = f"root on {name_of_node(view, caller.via or own_node_id) or 'this host'}"
    elif caller.certificate:
        name = f"certificate {caller.certificate}"
    else:
        name = f"{caller.role.value} {name_of_node(view, caller.node_id)}".rstrip()
    return f"{name} ({caller.user})" if caller.user else name
