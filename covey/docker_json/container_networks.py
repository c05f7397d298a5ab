"""The addresses, published ports and mounts of a container in Docker's JSON. Lists and single containers share them."""

from covey.client.node_containers import ContainerStage, NodeContainer
from covey.model import predefined
from covey.model.addressing import is_ipv6
from covey.model.objects import Endpoint, Network
from covey.model.specs import PortConfig
from covey.model.states import PublishMode

from .common import DockerPart, always
from .networks import mac_address, with_prefix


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
    kind = predefined.kind_of(container.revision.spec.task.networks)
    if kind in (predefined.HOST, predefined.NONE):
        return {kind: DockerContainerEndpoint(NetworkID=kind)}
    if not container.endpoints and container.gateway_addresses:
        four, six = (
            next((each for each in container.gateway_addresses if is_ipv6(each) is wanted), "")
            for wanted in (False, True)
        )
        on_bridge = DockerContainerEndpoint(
            NetworkID=predefined.BRIDGE, IPAddress=four, GlobalIPv6Address=six
        )
        return {predefined.BRIDGE: on_bridge}
    networks = {each.id: each for each in container.networks}
    aliases = {each.target: each.aliases for each in container.revision.spec.task.networks}
    return {
        network.spec.name: _endpoint(each, network, aliases.get(network.id, ()), container)
        for each in container.endpoints
        if (network := networks.get(each.network_id)) is not None
    }


def _endpoint(
    endpoint: Endpoint, network: Network, aliases: tuple[str, ...], container: NodeContainer
) -> DockerContainerEndpoint:
    addresses = {
        is_ipv6(each): with_prefix(each, network).partition("/") for each in reversed(endpoint.addresses)
    }
    four, six = addresses.get(False, ("", "", "")), addresses.get(True, ("", "", ""))
    names = (container.id[:12], container.hostname) if container.hostname else (container.id[:12],)
    return DockerContainerEndpoint(
        IPAMConfig=DockerEndpointIpam(four[0], six[0]),
        Aliases=tuple(dict.fromkeys((*aliases, *names))),
        MacAddress=mac_address(endpoint, network),
        NetworkID=network.id,
        EndpointID=endpoint.id,
        IPAddress=four[0],
        IPPrefixLen=int(four[2] or 0),
        GlobalIPv6Address=six[0],
        GlobalIPv6PrefixLen=int(six[2] or 0),
        DNSNames=tuple(dict.fromkeys((*aliases, *names))),
    )


def mount_points(container: NodeContainer) -> tuple[DockerMountPoint, ...]:
    """Return the mounts, without secrets and configs, as with Docker Swarm."""
    return tuple(
        DockerMountPoint(
            Type=each.kind,
            Name=each.name,
            Source=each.source,
            Destination=each.target,
            Driver="local" if each.kind == "volume" else "",
            Mode="z" if each.kind == "volume" else "",
            RW=not each.read_only,
            Propagation=each.propagation,
        )
        for each in container.mounts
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
    found: PortBindings = dict.fromkeys(container.exposed_ports)
    if container.phase is ContainerStage.RUNNING:
        for port in node_ports(container):
            opened = tuple(DockerPortBinding(each, str(port.published_port)) for each in _addresses(port))
            found[port_name(port)] = (*(found.get(port_name(port)) or ()), *opened)
    return found


def port_name(port: PortConfig) -> str:
    """Return `80/tcp` for a published port."""
    return f"{port.target_port}/{port.protocol.name.lower()}"


def published_ports(container: NodeContainer) -> tuple[DockerPublishedPort, ...]:
    """Return the same as `bindings`, in the form of lists."""
    found = []
    for name, opened in bindings(container).items():
        number, _, protocol = name.partition("/")
        # Images can also name ranges, which lists have no form for.
        inside = int(number) if number.isdecimal() else 0
        if opened is None:
            found.append(DockerPublishedPort(PrivatePort=inside, Type=protocol or "tcp"))
        else:
            found += [
                DockerPublishedPort(each.HostIp, inside, int(each.HostPort), protocol) for each in opened
            ]
    return tuple(found)


def _addresses(port: PortConfig) -> tuple[str, ...]:
    return (port.published_address,) if port.published_address else ("0.0.0.0", "::")  # noqa: S104  as it is
