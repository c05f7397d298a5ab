"""Nodes in Docker's JSON."""

from msgspec import field

from covey.client.views import ManagerStatus
from covey.model.logs import log_limits
from covey.model.networks import network_options, predefined
from covey.model.objects import Cluster, Node
from covey.model.states import NodeRole

from .common import DockerObject, DockerPart, DockerPlatform, always, generic, stored
from .services import DockerResources
from .trust import DockerTlsInfo, node_tls_info

_MACHINES = {"amd64": "x86_64", "arm64": "aarch64", "arm": "armv7l", "386": "i686"}


class DockerPlugin(DockerPart, frozen=True):
    """A driver that a node has."""

    Type: str = ""
    Name: str = ""


PLUGINS = (
    *(DockerPlugin("Log", name) for name in sorted(log_limits.DRIVERS)),
    *(
        DockerPlugin("Network", name)
        for name in sorted({*network_options.DRIVERS, predefined.BRIDGE, "host", "null"})
    ),
    DockerPlugin("Volume", "local"),
)


class DockerEngine(DockerPart, frozen=True):
    """The engine of a node: coveyd."""

    EngineVersion: str = ""
    Labels: dict[str, str] = field(default_factory=dict)
    Plugins: tuple[DockerPlugin, ...] = ()


class DockerNodeDescription(DockerPart, frozen=True):
    """What a node reports about itself."""

    Hostname: str = ""
    Platform: DockerPlatform = always(DockerPlatform())
    Resources: DockerResources = always(DockerResources())
    Engine: DockerEngine = always(DockerEngine())
    TLSInfo: DockerTlsInfo = always(DockerTlsInfo())


class DockerNodeSpec(DockerPart, frozen=True):
    """What people set for a node."""

    Name: str = ""
    Labels: dict[str, str] = always({})
    Role: str = ""
    Availability: str = ""


class DockerNodeStatus(DockerPart, frozen=True):
    """Whether a node is alive."""

    State: str = ""
    Message: str = ""
    Addr: str = ""


class DockerManagerStatus(DockerPart, frozen=True):
    """The manager on a node."""

    Leader: bool = False
    Reachability: str = ""
    Addr: str = ""


class DockerNode(DockerObject, frozen=True):
    """A node."""

    Spec: DockerNodeSpec = always(DockerNodeSpec())
    Description: DockerNodeDescription = always(DockerNodeDescription())
    Status: DockerNodeStatus = always(DockerNodeStatus())
    ManagerStatus: DockerManagerStatus | None = None


def node(node: Node, manager: ManagerStatus | None = None, cluster: Cluster | None = None) -> DockerNode:
    """Translate a node. `manager` is the status of its manager; without it, a manager's reachability is unknown.

    Without the cluster, its root certificate is unknown.
    """
    spec, about, status = node.spec, node.description, node.status
    has = about.resources
    return DockerNode(
        *stored(node.id, node.meta),
        Spec=DockerNodeSpec(
            Labels=spec.labels, Role=spec.role.name.lower(), Availability=spec.availability.name.lower()
        ),
        Description=DockerNodeDescription(
            Hostname=about.hostname,
            Platform=DockerPlatform(machine(about.platform.architecture), about.platform.os),
            Resources=DockerResources(has.nano_cpus, has.memory_bytes, generic(has.generic)),
            Engine=DockerEngine(about.engine_version, about.engine_labels, PLUGINS),
            TLSInfo=node_tls_info(cluster, node) if cluster else DockerTlsInfo(),
        ),
        Status=DockerNodeStatus(status.state.name.lower(), status.message, status.address),
        ManagerStatus=_manager(node, manager),
    )


def machine(architecture: str) -> str:
    """Return the kernel's name of an architecture, which Docker has for nodes: `x86_64` for `amd64`."""
    return _MACHINES.get(architecture, architecture)


def _manager(node: Node, status: ManagerStatus | None) -> DockerManagerStatus | None:
    if status is not None:
        return DockerManagerStatus(status.leader, status.reachability.name.lower(), status.address)
    if node.role is NodeRole.MANAGER:
        return DockerManagerStatus(Reachability="unknown", Addr=node.status.address)
    return None
