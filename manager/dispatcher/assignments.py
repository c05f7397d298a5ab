"""Collects what a node needs to know to run its tasks, and computes the delta between two such sets.

Tasks are sent without what only managers use, like `meta`. Of their status only the state is sent, so that an agent
that lost its disk knows which tasks have already run. A change of the status alone makes no delta, as it comes from the
agent itself. Endpoints are sent without their state, which agents take from the tables. A task that lingers is
sent as one that is to run, so agents of every release let it.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from covey.derived.doubts import unheard_nodes
from covey.model.assignments import Assignments, AssignmentSet
from covey.model.networks.changes import changes
from covey.model.objects import (
    ClusterVersion,
    Endpoint,
    Meta,
    Network,
    Node,
    NodeDescription,
    Revision,
    Service,
    Task,
    TaskStatus,
    Timeline,
    Volume,
)
from covey.model.routing.access import access_of, merged, without_loosening
from covey.model.routing.routes import routed_ports, uses_ingress
from covey.model.services.serving import awaits_dump
from covey.model.specs import NodeSpec
from covey.model.states import EndpointState, PublishMode, SilenceState, TaskState, UpdateOrder
from covey.model.updates.canaries import settings_revision_id
from covey.model.updates.lingering import desired_on_node
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_states import is_told
from manager.allocator.ports import with_numbers
from manager.store.revisions import access_in_force
from manager.store.view import BY_NODE, BY_SERVICE, BY_TASK, View
from manager.volumes.upgrade import is_migrated

_NO_META = Meta()
_NO_STATUS = TaskStatus()
_NO_TIMELINE = Timeline()


class SentForms:
    """The tasks and revisions of a node's last set, each after all stored objects from which it was derived.

    Stored objects are immutable. So while they are the same, the result is too, and a long history costs little.
    """

    def __init__(self) -> None:
        self.tasks = dict[str, tuple[Task, Task]]()
        self.revisions = dict[str, tuple[object, Revision]]()


def assignment_set(view: View, node_id: str, forms: SentForms | None = None) -> AssignmentSet:
    """Collect what a node needs: its tasks, their revisions, endpoints and networks, its volumes, and its own labels.

    Tasks stay in the set after they have ended, until they are deleted, as people may still read their logs.
    Orphaned ones do not, unless the node would then delete the files of a one-off task.
    """
    forms = forms or SentForms()
    tasks, revisions = list[Task](), dict[str, tuple[object, Revision]]()
    known, forms.tasks = forms.tasks, {}
    networks, endpoints = dict[str, Network](), dict[str, Endpoint]()
    node = view.get(Node, node_id)
    for task in view.find(Task, BY_NODE, node_id):
        if task.status.state < TaskState.ASSIGNED:
            continue
        revision = view.get(Revision, task.revision_id)
        assert revision is not None, f"task {task.id} has no revision {task.revision_id}"
        if task.status.state is TaskState.ORPHANED and revision.spec.one_off is None:
            continue
        if (form := known.get(task.id)) is None or form[0] is not task:
            form = task, _for_agent(task)
        forms.tasks[task.id] = form
        tasks.append(_with_load_state(form[1], view))
        if revision.id not in revisions:
            revisions[revision.id] = _revision_form(revision, view, forms)
        for endpoint in view.find(Endpoint, BY_TASK, task.id):
            endpoints[endpoint.id] = endpoint
    for endpoint in view.find(Endpoint, BY_NODE, node_id):
        if not endpoint.task_id:
            endpoints[endpoint.id] = endpoint
    for endpoint in endpoints.values():
        network = view.get(Network, endpoint.network_id)
        if network is not None:
            networks[network.id] = network
    forms.revisions = revisions
    return AssignmentSet(
        tasks=tuple(tasks),
        revisions=tuple(revisions[id][1] for id in sorted(revisions)),
        networks=_without_meta(networks),
        endpoints=tuple(
            replace(endpoints[id], meta=_NO_META, state=EndpointState.JOINING) for id in sorted(endpoints)
        ),
        nodes=_for_templates(node),
        volumes=told_volumes(view, node_id),
    )


def told_volumes(view: View, node_id: str) -> tuple[Volume, ...]:
    """Return the volumes of a node as it is told them. It retires none while the store may be behind its disk."""
    volumes = view.find(Volume, BY_NODE, node_id)
    if not volumes or not is_migrated(view):
        return ()
    is_heard = node_id not in unheard_nodes(view)
    return tuple(
        replace(
            each,
            meta=Meta(created_at_ns=each.meta.created_at_ns),
            standby=None,
            retirement=each.retirement if is_heard else None,
        )
        for each in filter(is_told, volumes)
    )


def _revision_form(revision: Revision, view: View, forms: SentForms) -> tuple[object, Revision]:
    service_id = revision.service_id
    sources = view.get(Service, service_id), view.find(Revision, BY_SERVICE, service_id)
    if (known := forms.revisions.get(revision.id)) is not None and known[0] == sources:
        return known
    return sources, replace(_with_allow_list(_with_current_settings(revision, view), view), meta=_NO_META)


def _for_agent(task: Task) -> Task:
    return replace(
        task,
        meta=_NO_META,
        desired_state=desired_on_node(task),
        lingers=False,
        status=TaskStatus(state=task.status.state),
        timeline=_NO_TIMELINE,
        missing_data=None,
        silence=SilenceState.NONE,
    )


def _with_load_state(task: Task, view: View) -> Task:
    """Tell the agent that a task's slot awaits a dump."""
    service = view.get(Service, task.service_id)
    if service is None or not service.unloaded or not awaits_dump(view, task):
        return task
    return replace(
        task, unloaded=True, unchecked=not {str(task.slot), task.node_id}.isdisjoint(service.unchecked)
    )


def _for_templates(node: Node | None) -> tuple[Node, ...]:
    """Return the node with only what templates can use, which rarely changes."""
    if node is None:
        return ()
    description = NodeDescription(hostname=node.description.hostname, platform=node.description.platform)
    return (Node(id=node.id, spec=NodeSpec(labels=node.spec.labels), description=description),)


def _with_current_settings(revision: Revision, view: View) -> Revision:
    """Return a revision with the settings that its service can change without new tasks, as agents know no services.

    These are the published port numbers, once they are allocated, the routed ports, the drain time, autoscaling, and
    whether new tasks start before old ones stop: the values of the stable revision count, not those from when the task
    was created.
    """
    service = view.get(Service, revision.service_id)
    current = view.get(Revision, settings_revision_id(service)) if service is not None else None
    if current is not None and _orders(current) != _orders(revision):
        spec, (update, rollback) = revision.spec, _orders(current)
        spec = replace(
            spec, update=replace(spec.update, order=update), rollback=replace(spec.rollback, order=rollback)
        )
        revision = replace(revision, spec=spec)
    if current is not None and current.spec.autoscale != revision.spec.autoscale:
        revision = replace(revision, spec=replace(revision.spec, autoscale=current.spec.autoscale))
    if current is not None and (database := current.spec.backup_database) != revision.spec.backup_database:
        revision = replace(revision, spec=replace(revision.spec, backup_database=database))
    if current is not None and _has_other_routes(revision, current):
        routed = replace(revision.spec.endpoint, routes=current.spec.endpoint.routes)
        revision = replace(revision, spec=replace(revision.spec, endpoint=routed))
    endpoint = revision.spec.endpoint
    drain_ns = (current or revision).spec.endpoint.drain_ns
    if all(port.published_port for port in endpoint.ports) and endpoint.drain_ns == drain_ns:
        return revision
    known = replace(endpoint, ports=with_numbers(endpoint.ports, service), drain_ns=drain_ns)
    return replace(revision, spec=replace(revision.spec, endpoint=known))


def _has_other_routes(revision: Revision, current: Revision) -> bool:
    """Tell whether routes have got other ports since a revision. A canary keeps the routes that it is to have."""
    old, new = revision.spec.endpoint, current.spec.endpoint
    is_reached = uses_ingress(old) and uses_ingress(new)
    return is_reached and revision.number < current.number and routed_ports(old) != routed_ports(new)


def _with_allow_list(revision: Revision, view: View) -> Revision:
    """Return a revision with the allow list in force, so that a port in host mode never arrives without it."""
    service, endpoint = view.get(Service, revision.service_id), revision.spec.endpoint
    allowed = merged(endpoint.allow_from if service is None else _allow_list(revision, service, view))
    if not allowed and not endpoint.allow_from:
        return revision
    endpoint = replace(endpoint, allow_from=allowed)
    return replace(revision, spec=replace(revision.spec, endpoint=endpoint))


def _allow_list(revision: Revision, service: Service, view: View) -> tuple[str, ...]:
    """Return the list for the tasks of a revision.

    A port in host mode that the service has given up stays until its task ends. If the list went with it, the port would
    be open to everybody for that time. So it keeps the list of the last revision that had it.
    """
    access, ports = access_in_force(view, service), _host_ports(revision)
    if ports and not ports <= _host_ports(current_revision(view, service)):
        having = (each for each in view.find(Revision, BY_SERVICE, service.id) if ports <= _host_ports(each))
        access = without_loosening(access_of(max(having, key=lambda each: each.number).spec), access)
    return access.allow_from


def _host_ports(revision: Revision) -> set[tuple[int, int]]:
    ports = (each for each in revision.spec.endpoint.ports if each.publish_mode is PublishMode.HOST)
    return {(each.protocol, each.target_port) for each in ports}


def _orders(revision: Revision) -> tuple[UpdateOrder, UpdateOrder]:
    return revision.spec.update.order, revision.spec.rollback.order


def _without_meta(objects: Mapping[str, Network]) -> tuple[Network, ...]:
    """Order objects by id, and remove their `meta`, whose changes mean nothing to an agent."""
    return tuple(replace(objects[id], meta=_NO_META) for id in sorted(objects))


def _without_status(task: Task) -> Task:
    """Remove what may change without a message to the agent."""
    return replace(task, status=_NO_STATUS)


def _id(item: Task | Revision | Network | Endpoint | Node | Volume) -> str:
    return item.id


def assignments_delta(
    old: AssignmentSet,
    new: AssignmentSet,
    applies_to: ClusterVersion,
    version: ClusterVersion,
    *,
    has_volumes: bool = True,
) -> Assignments | None:
    """Return the message that turns `old` into `new`, or None if nothing changed for the agent."""
    tasks, removed_tasks = changes(old.tasks, new.tasks, _id, _without_status)
    revisions, removed_revisions = changes(old.revisions, new.revisions, _id)
    networks, removed_networks = changes(old.networks, new.networks, _id)
    endpoints, removed_endpoints = changes(old.endpoints, new.endpoints, _id)
    nodes, removed_nodes = changes(old.nodes, new.nodes, _id)
    volumes, removed_volumes = changes(old.volumes, new.volumes, _id)
    changed = AssignmentSet(tasks, revisions, networks, endpoints, nodes, volumes)
    removed = (
        removed_tasks,
        removed_revisions,
        removed_networks,
        removed_endpoints,
        removed_nodes,
        removed_volumes,
    )
    if changed == AssignmentSet() and not any(removed):
        return None
    return Assignments(
        applies_to=applies_to,
        version=version,
        changed=changed,
        removed_tasks=removed_tasks,
        removed_revisions=removed_revisions,
        removed_networks=removed_networks,
        removed_endpoints=removed_endpoints,
        removed_nodes=removed_nodes,
        removed_volumes=removed_volumes,
        has_volumes=has_volumes,
    )


def full_assignments(
    assigned: AssignmentSet, version: ClusterVersion, *, has_volumes: bool = True
) -> Assignments:
    """Return the message with the whole set, for the start of a session."""
    return Assignments(full=True, version=version, changed=assigned, has_volumes=has_volumes)
