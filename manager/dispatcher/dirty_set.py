"""Which nodes and networks a commit affects, so that only those are sent something."""

from dataclasses import dataclass, field

from msgspec.structs import replace

from covey.model import network_options
from covey.model.objects import Cluster, Endpoint, Network, Node, Revision, Service, Task
from covey.model.states import TaskState
from manager.dispatcher.network_table import awaits_health, is_probed
from manager.store.transaction import Change, Commit
from manager.store.view import BY_NETWORK, BY_NODE, BY_TASK, View


@dataclass(slots=True)
class DirtySet:
    """The nodes whose assignments, and the networks whose tables, may have changed since they were sent."""

    nodes: set[str] = field(default_factory=set[str])
    networks: set[str] = field(default_factory=set[str])

    def __bool__(self) -> bool:
        return bool(self.nodes or self.networks)

    def add(self, view: View, commit: Commit) -> None:
        """Add what a commit affects. It has been applied to `view`."""
        for change in commit.changes:
            if awaits_health(change.before) != awaits_health(change.after) and _has_hostname(view, change):
                self.networks.update(e.network_id for e in view.find(Endpoint, BY_TASK, change.id))
            for item in (change.before, change.after):
                match item:
                    case Task(node_id=node_id) if node_id and not _is_own_report(change):
                        self.nodes.add(node_id)
                    case Endpoint():
                        self.nodes.add(item.node_id)
                        self.networks.add(item.network_id)
                    case Network():
                        self.networks.add(item.id)
                        self.nodes.update(e.node_id for e in view.find(Endpoint, BY_NETWORK, item.id))
                    case Service():
                        self.networks.update(_networks_of(view, item))
                    case Revision():  # its service may be gone from the view, which may be ahead of the commit
                        self.networks.update(attachment.target for attachment in item.spec.task.networks)
                    case Node() if _visible_to_others(change.before) != _visible_to_others(change.after):
                        self.nodes.add(item.id)
                        self.networks.update(e.network_id for e in view.find(Endpoint, BY_NODE, item.id))
                    case Cluster() if _key_generation(change.before) != _key_generation(change.after):
                        self.networks.update(
                            each.id
                            for each in view.all(Network)
                            if network_options.encrypted(each.spec.options)
                        )
                    case _:
                        pass
        self.nodes.discard("")


def _is_own_report(change: Change) -> bool:
    """Tell whether a task's only change is a status that its own agent reported."""
    before, after = change.before, change.after
    if not (isinstance(before, Task) and isinstance(after, Task)):
        return False
    if before.status.state < TaskState.ASSIGNED or after.status.state is TaskState.ORPHANED:
        return False
    return replace(before, status=after.status, timeline=after.timeline, meta=after.meta) == after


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
    )
    return description.data_address, supports, description.hostname, description.platform, item.spec.labels


def _key_generation(item: object) -> object:
    """Return the generation of keys that tunnels must use."""
    return item.tunnels.generation if isinstance(item, Cluster) else None


def _networks_of(view: View, service: Service) -> set[str]:
    """Return the ids of the networks whose tables have, or had, a row for `service`."""
    found = {vip.network_id for vip in service.virtual_ips}
    revision = view.get(Revision, service.revision_id)
    if revision is not None:
        found.update(attachment.target for attachment in revision.spec.task.networks)
    if service.ports:
        found.update(network.id for network in view.all(Network) if network.spec.ingress)
    return found
