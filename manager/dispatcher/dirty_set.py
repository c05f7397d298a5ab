"""Which nodes, and which rows of tables, a commit affects, so that only those are built and sent again."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from covey.model.networks import network_options
from covey.model.objects import Cluster, Endpoint, Network, Node, Revision, Service, Task, Volume
from covey.model.routing.access import access_revision_ids
from covey.model.routing.routes import routed_ports
from covey.model.states import TaskState, UnhealthyAction
from covey.model.updates.canaries import revision_ids_in_force, settings_revision_id
from manager.dispatcher.cluster_changes import heard_nodes
from manager.dispatcher.network_table import awaits_health, is_down, is_probed
from manager.store.revisions import access_in_force
from manager.store.transaction import Change, Commit
from manager.store.view import BY_INGRESS, BY_NETWORK, BY_NODE, BY_ROUTED, BY_SERVICE, BY_TASK, View


@dataclass(slots=True)
class DirtyRows:
    """The ids of the endpoints and services whose rows in a table may have changed. With `whole`, any may have."""

    endpoints: set[str] = field(default_factory=set[str])
    services: set[str] = field(default_factory=set[str])
    whole: bool = False


@dataclass(slots=True)
class DirtySet:
    """The nodes whose assignments, and by network the rows, that may have changed since they were built."""

    nodes: set[str] = field(default_factory=set[str])
    networks: defaultdict[str, DirtyRows] = field(default_factory=lambda: defaultdict(DirtyRows))

    def __bool__(self) -> bool:
        return bool(self.nodes or self.networks)

    def add(self, view: View, commit: Commit) -> None:
        """Add what a commit affects. It has been applied to `view`."""
        for change in commit.changes:
            match change.after or change.before:
                case Task():
                    self._add_task(view, change)
                case Endpoint():
                    self._add_endpoint(change)
                case Network(id=id):
                    self.networks[id].whole = True
                    self.nodes.update(e.node_id for e in view.find(Endpoint, BY_NETWORK, id))
                case Service() | Revision():
                    self._add_service(view, change)
                case Node(id=id) if _visible_to_others(change.before) != _visible_to_others(change.after):
                    self.nodes.add(id)
                    self._add_rows(view.find(Endpoint, BY_NODE, id))
                    is_count_changed = change.before is None or change.after is None
                    if is_count_changed and len(list(view.all(Node))) <= 1 + len(commit.changes):
                        self._add_tunnels(view)  # there may be, or have been, a single node, which has none
                case Cluster():
                    self._add_cluster(view, change)
                case Volume():
                    self.nodes.update(e.home for e in (change.before, change.after) if isinstance(e, Volume))
                case _:
                    pass
        self.nodes.discard("")

    def _add_rows(self, endpoints: Iterable[Endpoint]) -> None:
        for each in endpoints:
            self.networks[each.network_id].endpoints.add(each.id)

    def _add_tunnels(self, view: View) -> None:
        for each in view.all(Network):
            if network_options.encrypted(each.spec.options):
                self.networks[each.id].whole = True

    def _add_cluster(self, view: View, change: Change) -> None:
        self.nodes.update(heard_nodes(change))
        if _key_generation(change.before) != _key_generation(change.after):
            self._add_tunnels(view)
        if _is_ingress_closed(change.before) != _is_ingress_closed(change.after):
            for each in view.find(Network, BY_INGRESS, True):
                self.networks[each.id].whole = True
        if _route_settings(change.before) != _route_settings(change.after):
            self._add_routes(view, view.find(Revision, BY_ROUTED, True))

    def _add_routes(self, view: View, revisions: Sequence[Revision]) -> None:
        for network in view.find(Network, BY_INGRESS, True):
            self.networks[network.id].services.update(each.service_id for each in revisions)

    def _add_task(self, view: View, change: Change) -> None:
        if not _is_own_report(change):
            self.nodes.update(
                each.node_id for each in (change.before, change.after) if isinstance(each, Task)
            )
        before, after = change.before, change.after
        is_promoted = isinstance(before, Task) and isinstance(after, Task) and before.canary != after.canary
        is_namesake = awaits_health(before) != awaits_health(after) and _has_hostname(view, change)
        is_abandoned = _is_told_to_stop_on_down_node(view, before, after)
        if is_promoted or is_namesake or is_abandoned or _begins_to_keep_connections(view, before, after):
            self._add_rows(view.find(Endpoint, BY_TASK, change.id))

    def _add_endpoint(self, change: Change) -> None:
        versions = [each for each in (change.before, change.after) if isinstance(each, Endpoint)]
        self._add_rows(versions)
        before, after = versions[0], versions[-1]
        if before is after or replace(before, state=after.state, meta=after.meta) != after:
            self.nodes.update((before.node_id, after.node_id))  # assignments do not have the state

    def _add_service(self, view: View, change: Change) -> None:
        if _for_tasks(view, change.before) != _for_tasks(view, change.after):
            self.nodes.update(task.node_id for task in view.find(Task, BY_SERVICE, change.id))
        if isinstance(changed := change.after, Revision) and changed.spec.one_off is not None:
            self.nodes.update(task.node_id for task in view.find(Task, BY_SERVICE, changed.service_id))
            self._add_rows(view.find(Endpoint, BY_SERVICE, changed.service_id))
        for item in (change.before, change.after):
            if isinstance(item, Service):
                for network_id in _networks_of(view, item):
                    self.networks[network_id].services.add(item.id)
            elif isinstance(item, Revision):  # its service may be gone from the view, which may be ahead
                for attachment in item.spec.task.networks:
                    self.networks[attachment.target].services.add(item.service_id)
                if item.spec.endpoint.routes:
                    self._add_routes(view, [item])


def _for_tasks(view: View, item: object) -> object:
    """Return what agents must learn at once for running tasks: whether to sample them, who may connect, the routed
    ports, the ports that a one-off task gets at its start, and which slots await a dump.

    The view may be ahead and lack a revision of the service as it was. Then that is unknown, and differs.
    """
    if not isinstance(item, Service):
        return None, (), None, (), (), ()
    if any(view.get(Revision, id) is None for id in access_revision_ids(item)):
        return object()
    revision = view.get(Revision, settings_revision_id(item))
    ports = item.ports if revision is not None and revision.spec.one_off is not None else ()
    return (
        revision and revision.spec.autoscale,
        access_in_force(view, item).allow_from,
        revision and routed_ports(revision.spec.endpoint),
        ports,
        item.unloaded,
        item.unchecked,
    )


def _is_own_report(change: Change) -> bool:
    """Tell whether a task's only change is a status that its own agent reported."""
    before, after = change.before, change.after
    if not (isinstance(before, Task) and isinstance(after, Task)):
        return False
    if before.status.state < TaskState.ASSIGNED or after.status.state is TaskState.ORPHANED:
        return False
    return replace(before, status=after.status, timeline=after.timeline, meta=after.meta) == after


def _is_told_to_stop_on_down_node(view: View, before: object, after: object) -> bool:
    if not (isinstance(before, Task) and isinstance(after, Task)):
        return False
    is_told = before.desired_state.wants_up and not after.desired_state.wants_up
    node = view.get(Node, after.node_id) if is_told else None
    return node is not None and is_down(node)


def _begins_to_keep_connections(view: View, before: object, after: object) -> bool:
    if not (isinstance(before, Task) and isinstance(after, Task)):
        return False
    has_started = before.status.state < TaskState.RUNNING <= after.status.state
    revision = view.get(Revision, after.revision_id) if has_started else None
    return revision is not None and revision.spec.task.unhealthy_action is UnhealthyAction.KEEP


def _has_hostname(view: View, change: Change) -> bool:
    """Tell whether a task's service gives it a hostname. Then its start may change who gets that name's traffic."""
    revision = view.get(Revision, change.after.revision_id) if isinstance(change.after, Task) else None
    return revision is not None and bool(revision.spec.task.container.hostname)


def _visible_to_others(item: object) -> object:
    """Return what other nodes are told of a node: its VTEP, what it supports, and what templates use."""
    if not isinstance(item, Node):
        return None
    description, networking = item.description, item.description.networking
    supports = (
        networking.keeps_client_address,
        networking.tunnel_keys,
        networking.without_ipv6,
        is_probed(item),
        is_down(item),
    )
    return description.data_address, supports, description.hostname, description.platform, item.spec.labels


def _key_generation(item: object) -> object:
    """Return the generation of keys that tunnels must use."""
    return item.tunnels.generation if isinstance(item, Cluster) else None


def _is_ingress_closed(item: object) -> bool:
    return isinstance(item, Cluster) and bool(item.spec.closed_ingress)


def _route_settings(item: object) -> object:
    return item.spec.routes if isinstance(item, Cluster) else None


def _networks_of(view: View, service: Service) -> set[str]:
    """Return the ids of the networks whose tables have, or had, a row for `service`."""
    found = {vip.network_id for vip in service.virtual_ips}
    specs = [
        each.spec for id in revision_ids_in_force(service) if (each := view.get(Revision, id)) is not None
    ]
    found.update(attachment.target for spec in specs for attachment in spec.task.networks)
    if service.ports or any(spec.endpoint.routes for spec in specs):
        found.update(network.id for network in view.all(Network) if network.spec.ingress)
    return found
