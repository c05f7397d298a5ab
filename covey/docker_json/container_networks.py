"""The addresses, published ports and mounts of a container in Docker's JSON. Lists and single containers share them."""

from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from posixpath import normpath

from msgspec.structs import replace

from covey.client.node_containers import ContainerStage, MountInContainer, NodeContainer
from covey.ids import SHORT_LENGTH
from covey.model.names import container_id
from covey.model.networks import predefined
from covey.model.networks.addressing import is_ipv6
from covey.model.networks.fixed_addresses import fixed_address
from covey.model.objects import Endpoint, Network
from covey.model.one_offs import follows_docker
from covey.model.specs import NetworkAttachmentSpec, PortConfig
from covey.model.states import PublishMode
from covey.parse.exposed_ports import single_ports

from .common import DockerPart, always
from .container_wording import ContainerWording, wording_in
from .networks import mac_address, with_prefix

_EVERYWHERE = ("0.0.0.0", "::")  # noqa: S104  only shown


class DockerEndpointIpam(DockerPart, frozen=True):
    """The addresses that a container was given."""

    IPv4Address: str = ""
    IPv6Address: str = ""


class DockerContainerEndpoint(DockerPart, frozen=True):
    """The connection of a container to a network."""

    IPAMConfig: DockerEndpointIpam | None = always(None)
    Links: None = always(None)
    Aliases: tuple[str, ...] | None = always(None)
    MacAddress: str = always("")
    DriverOpts: None = always(None)
    GwPriority: int = 0
    NetworkID: str = always("")
    EndpointID: str = always("")
    Gateway: str = always("")
    IPAddress: str = always("")
    IPPrefixLen: int = always(0)
    IPv6Gateway: str = always("")
    GlobalIPv6Address: str = always("")
    GlobalIPv6PrefixLen: int = always(0)
    DNSNames: tuple[str, ...] | None = always(None)


class DockerMountPoint(DockerPart, frozen=True):
    """A mount as it is."""

    Type: str = ""
    Name: str = ""
    Source: str = always("")
    Destination: str = always("")
    Driver: str = ""
    Mode: str = always("")
    RW: bool = always(False)
    Propagation: str = always("")


class DockerPublishedPort(DockerPart, frozen=True):
    """A port in lists. Without `PublicPort`, the image only says that it listens there."""

    IP: str = ""
    PrivatePort: int = 0
    PublicPort: int = 0
    Type: str = ""


class DockerPortBinding(DockerPart, frozen=True):
    """Where a port is published."""

    HostIp: str = always("")
    HostPort: str = always("")


PortBindings = dict[str, tuple[DockerPortBinding, ...] | None]
"""Bindings by port, such as `80/tcp`. None: it is not published."""


class DockerContainerNetworks(DockerPart, frozen=True):
    """The networks of a container in lists."""

    Networks: dict[str, DockerContainerEndpoint] = always({})


def endpoints(container: NodeContainer) -> dict[str, DockerContainerEndpoint]:
    """Return the connections of a container by the name of the network.

    One without networks is on the node's own bridge. The others are, too, but Docker Swarm does not show that.
    """
    spec = container.revision.spec
    if spec.task.network_of:
        return {}
    kind = predefined.kind_of(spec.task.networks)
    if kind in (predefined.HOST, predefined.NONE):
        sent = wording_in(container.revision).host.get("NetworkMode", kind)
        is_disconnected = kind == predefined.NONE and sent != kind
        return {} if is_disconnected else {kind: DockerContainerEndpoint(NetworkID=kind)}
    networks = {each.id: each for each in container.networks}
    wanted = {each.target: each for each in spec.task.networks}
    present = {each.network_id: each for each in container.endpoints}
    ids, plain = list(present), NetworkAttachmentSpec()
    if spec.one_off is not None:  # it keeps its networks while it has no endpoints
        ingress = [id for id in present if id in networks and networks[id].spec.ingress]
        ids = [*wanted, *(() if follows_docker(spec) else ingress)]
        present = present if container.phase is ContainerStage.RUNNING else {}
    found = {
        networks[id].spec.name: _endpoint(present.get(id), networks[id], wanted.get(id, plain), container)
        for id in ids
        if id in networks and id != predefined.BRIDGE
    }
    if not _is_on_bridge(container):
        return found
    priority = wanted.get(predefined.BRIDGE, plain).gw_priority
    return {predefined.BRIDGE: replace(_on_bridge(container), GwPriority=priority), **found}


def _is_on_bridge(container: NodeContainer) -> bool:
    spec = container.revision.spec
    if spec.one_off is None:
        return not container.endpoints and bool(container.gateway_addresses)
    return not spec.task.networks or any(each.target == predefined.BRIDGE for each in spec.task.networks)


def bridge_of(containers: Iterable[NodeContainer]) -> Network:
    """Return the network `bridge`, with its subnets if the agent has sent it with one of the containers."""
    known = (*(network for each in containers for network in each.networks), *predefined.NETWORKS)
    return next(each for each in known if each.id == predefined.BRIDGE)


def bridge_endpoint(container: NodeContainer) -> Endpoint | None:
    """Describe the interface of a running container on `bridge`, for which the managers have no endpoint."""
    addresses = container.gateway_addresses
    if not addresses or container.phase is not ContainerStage.RUNNING or not _is_on_bridge(container):
        return None
    number = int(ip_address(addresses[0])) & 0xFFFF_FFFF  # the same in both families
    return Endpoint(id=container.id, task_id=container.id, number=number, addresses=addresses)


def _on_bridge(container: NodeContainer) -> DockerContainerEndpoint:
    network = bridge_of([container])
    shown = _addressed(bridge_endpoint(container), network)
    gateways = {is_ipv6(each.gateway): each.gateway for each in network.subnets}
    return replace(
        shown,
        Gateway=gateways.get(False, "") if shown.IPAddress else "",
        IPv6Gateway=gateways.get(True, "") if shown.GlobalIPv6Address else "",
    )


def _endpoint(
    endpoint: Endpoint | None, network: Network, wanted: NetworkAttachmentSpec, container: NodeContainer
) -> DockerContainerEndpoint:
    spec, shown = container.revision.spec, _addressed(endpoint, network)
    short_id = container_id(spec, container.task)[:SHORT_LENGTH]
    names = (*wanted.aliases, short_id, container.hostname or short_id)
    fixed = DockerEndpointIpam(wanted.ipv4_address, wanted.ipv6_address) if fixed_address(wanted) else None
    return replace(
        shown,
        GwPriority=wanted.gw_priority,
        IPAMConfig=fixed
        if fixed or follows_docker(spec)
        else DockerEndpointIpam(shown.IPAddress, shown.GlobalIPv6Address),
        Aliases=tuple(dict.fromkeys(names)),
        DNSNames=tuple(dict.fromkeys(names if spec.one_off is None else (spec.name, *names))),
    )


def _addressed(endpoint: Endpoint | None, network: Network) -> DockerContainerEndpoint:
    if endpoint is None or endpoint.standby:
        return DockerContainerEndpoint(NetworkID=network.id)
    addresses = {
        is_ipv6(each): with_prefix(each, network).partition("/") for each in reversed(endpoint.addresses)
    }
    four, six = addresses.get(False, ("", "", "")), addresses.get(True, ("", "", ""))
    return DockerContainerEndpoint(
        MacAddress=mac_address(endpoint, network),
        NetworkID=network.id,
        EndpointID=endpoint.id,
        IPAddress=four[0],
        IPPrefixLen=int(four[2] or 0),
        GlobalIPv6Address=six[0],
        GlobalIPv6PrefixLen=int(six[2] or 0),
    )


def mount_points(container: NodeContainer) -> tuple[DockerMountPoint, ...]:
    """Return the mounts. As with Docker, secrets, configs and those of `--tmpfs` are not among them."""
    sent = wording_in(container.revision).host
    binds = (each.split(":") for each in sent.get("Binds", ()))
    modes = {normpath(each[1]): each[2] for each in binds if len(each) > 2}
    modes |= {
        normpath(each["Target"]): "z" for each in sent.get("Mounts", ()) if each.get("Type") == "volume"
    }
    hidden = {normpath(each) for each in sent.get("Tmpfs", ())}
    return tuple(
        _mount_point(each, modes) for each in container.mounts if normpath(each.target) not in hidden
    )


def _mount_point(mount: MountInContainer, modes: Mapping[str, str]) -> DockerMountPoint:
    is_volume = mount.kind == "volume"
    return DockerMountPoint(
        Type=mount.kind,
        Name=mount.name,
        Source=mount.source,
        Destination=mount.target,
        Driver="local" if is_volume else "",
        Mode=modes.get(normpath(mount.target), "z" if is_volume and not mount.anonymous else ""),
        RW=not mount.read_only,
        Propagation=mount.propagation,
    )


def node_ports(container: NodeContainer) -> tuple[PortConfig, ...]:
    """Return the ports that the container has published on its node.

    Those of the routing mesh belong to the service, unless that is a one-off task.
    """
    spec = container.revision.spec
    own = (each for each in spec.endpoint.ports if spec.one_off or each.publish_mode is PublishMode.HOST)
    return tuple(each for each in own if each.published_port)


def bindings(container: NodeContainer) -> PortBindings:
    """Return where the container's ports are open now, with those that its image names."""
    wording = wording_in(container.revision)
    exposed = (*container.exposed_ports, *wording.config.get("ExposedPorts", ()))
    found: PortBindings = dict.fromkeys(single_ports(exposed))
    has_no_network = predefined.kind_of(container.revision.spec.task.networks) == predefined.NONE
    if container.phase is not ContainerStage.RUNNING or has_no_network:
        return {} if follows_docker(container.revision.spec) else found
    for port in node_ports(container):
        opened = (DockerPortBinding(each, str(port.published_port)) for each in _addresses(port, wording))
        found[port_name(port)] = (*(found.get(port_name(port)) or ()), *opened)
    return found


def _with_protocol(port: str) -> str:
    return port if "/" in port else f"{port}/tcp"


def port_name(port: PortConfig) -> str:
    """Return `80/tcp` for a published port."""
    return f"{port.target_port}/{port.protocol.name.lower()}"


def published_ports(container: NodeContainer) -> tuple[DockerPublishedPort, ...]:
    """Return the same as `bindings`, in the form of lists."""
    found = []
    for name, opened in bindings(container).items():
        number, _, protocol = name.partition("/")
        inside = int(number)
        if opened is None:
            found.append(DockerPublishedPort(PrivatePort=inside, Type=protocol or "tcp"))
        else:
            found += [
                DockerPublishedPort(each.HostIp, inside, int(each.HostPort), protocol) for each in opened
            ]
    return tuple(found)


def _addresses(port: PortConfig, wording: ContainerWording) -> tuple[str, ...]:
    """Return the addresses of a port. Of those that mean all, a client that has named one sees only that."""
    if port.published_address:
        return (port.published_address,)
    named = {
        each["HostIp"]
        for name, sent in wording.host.get("PortBindings", {}).items()
        for each in sent
        if _with_protocol(name) == port_name(port) and each["HostPort"] in ("", "0", str(port.published_port))
    }
    return tuple(each for each in _EVERYWHERE if each in named) or _EVERYWHERE
