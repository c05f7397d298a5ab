"""A request of Docker's clients, with the state of the cluster from which it is answered. Pure."""

from collections.abc import Mapping

from msgspec import Struct

from covey.client.views import ClusterStatus
from covey.model.names import node_name, task_name
from covey.model.networks import predefined
from covey.model.objects import Cluster, Network, Node, NodeDescription, Revision, Service, StoredFile, Task
from covey.model.states import FileKind
from covey.model.updates.canaries import revision_ids_in_force

from ..read_model import StateTables
from .filters import DockerFilters, find, parse_filters

TRUE = ("1", "true", "True")
"""How a filter says yes."""


def is_set(query: Mapping[str, str], option: str, default: str = "") -> bool:
    """Return whether a query sets an option. As with Docker, every value does that is no word for no."""
    return query.get(option, default).strip().lower() not in ("", "0", "no", "false", "none")


class HostFacts(Struct, frozen=True):
    """This host, with its kernel version, operating system, default log driver and state directory."""

    about: NodeDescription = NodeDescription()
    kernel: str = ""
    system: str = ""
    log_driver: str = ""
    state_dir: str = ""


class DockerRequest(Struct, frozen=True):
    """A request, and the state from which it is answered."""

    tables: StateTables
    status: ClusterStatus
    host: HostFacts
    query: Mapping[str, str] = {}
    now_ns: int = 0

    def filters(self, *allowed: str) -> DockerFilters:
        """Return the filters of the request. Raises `InvalidArgument` if one is not allowed."""
        return parse_filters(self.query.get("filters", ""), allowed)

    def wants(self, option: str) -> bool:
        """Return whether the request sets an option."""
        return is_set(self.query, option)

    @property
    def cluster(self) -> Cluster:
        """The cluster itself."""
        return next(iter(self.tables.cluster.values()))

    @property
    def node(self) -> Node:
        """The node that answers: the one whose manager was asked."""
        return self.tables.node[self.status.answered_by]

    @property
    def services(self) -> Mapping[str, Service]:
        """The services by id, without single containers, and without those that are being removed."""
        services = self.tables.service.values()
        return {each.id: each for each in services if not (each.pending_delete or self.is_container(each))}

    def is_container(self, item: Service | Task) -> bool:
        """Tell whether this is how a single container is stored. Docker's clients see it only as a container."""
        revision = self.tables.revision.get(item.revision_id)
        return revision is not None and revision.spec.one_off is not None

    @property
    def networks(self) -> Mapping[str, Network]:
        """All networks by id, with the predefined ones, and with those that only the last tasks are still on."""
        return {network.id: network for network in predefined.NETWORKS} | self.tables.network

    @property
    def present_networks(self) -> Mapping[str, Network]:
        """The networks without those that are being removed, which are gone already to Docker's clients."""
        return {id: network for id, network in self.networks.items() if not network.pending_delete}

    @property
    def used_networks(self) -> frozenset[str]:
        """The ids of the networks that services or tasks use, and of those that stay without: they are no leftovers."""
        used = {
            attachment.target
            for service in self.tables.service.values()
            for id in revision_ids_in_force(service)
            for attachment in self.tables.revision[id].spec.task.networks
        }
        on = {endpoint.network_id for endpoint in self.tables.endpoint.values() if endpoint.task_id}
        kept = {
            each.id for each in self.tables.network.values() if each.spec.ingress or each.spec.config_only
        }
        return frozenset(used | on | kept).union(predefined.NAMES)

    def files(self, kind: FileKind) -> Mapping[str, StoredFile]:
        """All secrets, or all configs."""
        return {file.id: file for file in self.tables.file.values() if file.spec.kind is kind}

    def revision_of(self, service: Service) -> Revision:
        """Return the current revision of a service."""
        return self.tables.revision[service.revision_id]

    def find_service(self, wanted: str) -> Service:
        """Return the service that a client means. This and the following raise `NotFound` or `InvalidArgument`."""
        known = self.tables.service.get(wanted)  # proxies ask for each service by its id
        if known is not None and not (known.pending_delete or self.is_container(known)):
            return known
        return find("service", self.services, lambda service: service.name, wanted)

    def find_task(self, wanted: str) -> Task:
        """Return the task that a client means."""

        def name(task: Task) -> str:
            revision = self.tables.revision.get(task.revision_id)
            return task_name(revision.spec, task) if revision else ""

        tasks = self.tables.task
        if wanted not in tasks or self.is_container(tasks[wanted]):
            tasks = {id: task for id, task in tasks.items() if not self.is_container(task)}
        return find("task", tasks, name, wanted)

    def find_node(self, wanted: str) -> Node:
        """Return the node that a client means."""
        return find("node", self.tables.node, node_name, wanted)

    def find_network(self, wanted: str) -> Network:
        """Return the network that a client means; it can be a predefined one."""
        return find("network", self.present_networks, lambda network: network.spec.name, wanted)

    def find_file(self, kind: FileKind, wanted: str) -> StoredFile:
        """Return the secret or config that a client means."""
        return find(kind.name.lower(), self.files(kind), lambda file: file.spec.name, wanted)
