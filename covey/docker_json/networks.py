"""Networks in Docker's JSON. There are two forms: that of `GET /networks`, and that in the attachments of tasks."""

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from msgspec import field
from msgspec.structs import replace

from covey.model.networks import network_options, predefined
from covey.model.networks.addressing import is_ipv6, mac
from covey.model.objects import Endpoint, Network, Subnet

from .common import NEVER, DockerDriver, DockerObject, DockerPart, always, date, remembered, stored

VNI_OPTION = "com.docker.network.driver.overlay.vxlanid_list"
AS_SENT = "covey.docker."
"""The prefix of the labels in which an overlay keeps the `driver`, `scope` and options of a request for a bridge."""


class DockerIpamConfig(DockerPart, frozen=True):
    """One subnet of a network."""

    Subnet: str = ""
    IPRange: str = ""
    Gateway: str = ""
    AuxiliaryAddresses: dict[str, str] = field(default_factory=dict)


class DockerIpam(DockerPart, frozen=True):
    """The subnets of a network."""

    Driver: str = always("default")
    Options: dict[str, str] | None = always(None)
    Config: tuple[DockerIpamConfig, ...] = always(())


class DockerConfigSource(DockerPart, frozen=True):
    """The network whose settings were copied."""

    Network: str = always("")


class DockerNetworkContainer(DockerPart, frozen=True):
    """A container on a network."""

    Name: str = always("")
    EndpointID: str = always("")
    MacAddress: str = always("")
    IPv4Address: str = always("")
    IPv6Address: str = always("")


class DockerNetwork(DockerPart, frozen=True):
    """A network in the form of `GET /networks`."""

    Name: str = always("")
    Id: str = always("")
    Created: str = always(NEVER)
    Scope: str = always("")
    Driver: str = always("")
    EnableIPv4: bool = always(True)
    EnableIPv6: bool = always(False)
    IPAM: DockerIpam = always(DockerIpam())
    Internal: bool = always(False)
    Attachable: bool = always(False)
    Ingress: bool = always(False)
    ConfigFrom: DockerConfigSource = always(DockerConfigSource())
    ConfigOnly: bool = always(False)
    Containers: dict[str, DockerNetworkContainer] = always({})
    Options: dict[str, str] = always({})
    Labels: dict[str, str] = always({})


class DockerSwarmIpamConfig(DockerPart, frozen=True):
    """One subnet of a network, in the other form."""

    Subnet: str = ""
    Range: str = ""
    Gateway: str = ""


class DockerSwarmIpam(DockerPart, frozen=True):
    """The subnets of a network, in the other form."""

    Driver: DockerDriver = always(DockerDriver())
    Configs: tuple[DockerSwarmIpamConfig, ...] = ()


class DockerNetworkSpec(DockerPart, frozen=True):
    """What a user set for a network."""

    Name: str = ""
    Labels: dict[str, str] = always({})
    DriverConfiguration: DockerDriver | None = None
    IPv6Enabled: bool = False
    Internal: bool = False
    Attachable: bool = False
    Ingress: bool = False
    IPAMOptions: DockerSwarmIpam | None = None
    ConfigFrom: DockerConfigSource | None = None
    Scope: str = ""


class DockerSwarmNetwork(DockerObject, frozen=True):
    """A network in the form that the attachments of tasks have."""

    Spec: DockerNetworkSpec = always(DockerNetworkSpec())
    DriverState: DockerDriver = always(DockerDriver())
    IPAMOptions: DockerSwarmIpam | None = None


def network(
    network: Network, endpoints: Iterable[Endpoint] = (), task_names: Mapping[str, str] | None = None
) -> DockerNetwork:
    """Translate a network into the form of `GET /networks`, with the containers that have these endpoints.

    Without its name by id, a task is called by its id.
    """
    spec, names = network.spec, task_names or {}
    sent = {key.removeprefix(AS_SENT): value for key, value in spec.labels.items() if key.startswith(AS_SENT)}
    driver, scope = sent.pop("driver", ""), sent.pop("scope", "")
    return DockerNetwork(
        Name=spec.name,
        Id=network.id,
        Created=date(network.meta.created_at_ns),
        Scope=scope or _scope(network),
        Driver=driver or _driver(network),
        EnableIPv4=spec.ipv4,
        EnableIPv6=spec.ipv6,
        IPAM=DockerIpam(
            Config=tuple(
                DockerIpamConfig(each.cidr, each.ip_range, each.gateway, each.reserved)
                for each in _subnets(network)
            )
        ),
        Internal=spec.internal,
        Attachable=spec.attachable,
        Ingress=spec.ingress,
        ConfigFrom=DockerConfigSource(spec.config_from),
        ConfigOnly=spec.config_only,
        Containers={
            each.task_id: _container(each, names.get(each.task_id, each.task_id), network)
            for each in endpoints
            if each.task_id
        },
        Options=spec.options | sent if driver else _options(network),
        Labels={key: value for key, value in spec.labels.items() if not key.startswith(AS_SENT)},
    )


def with_container_ids(shown: DockerNetwork, ids: Mapping[str, str]) -> DockerNetwork:
    """List the containers of a network by their own ids. `ids` has them by the ids of their tasks."""
    return replace(shown, Containers={ids.get(id, id): each for id, each in shown.Containers.items()})


@remembered
def swarm_network(network: Network) -> DockerSwarmNetwork:
    """Translate a network into the form that the attachments of tasks have."""
    spec = network.spec
    asked = tuple(DockerSwarmIpamConfig(each.subnet, each.ip_range, each.gateway) for each in spec.ipam)
    given = tuple(DockerSwarmIpamConfig(each.cidr, each.ip_range, each.gateway) for each in network.subnets)
    default = DockerDriver("default")
    return DockerSwarmNetwork(
        *stored(network.id, network.meta),
        Spec=DockerNetworkSpec(
            Name=spec.name,
            Labels=spec.labels,
            DriverConfiguration=DockerDriver(_driver(network), spec.options),
            IPv6Enabled=spec.ipv6,
            Internal=spec.internal,
            Attachable=spec.attachable,
            Ingress=spec.ingress,
            IPAMOptions=DockerSwarmIpam(default, asked),
            ConfigFrom=DockerConfigSource(spec.config_from) if spec.config_from else None,
            Scope=_scope(network),
        ),
        DriverState=DockerDriver(_driver(network), _options(network)),
        IPAMOptions=DockerSwarmIpam(default, given),
    )


def with_prefix(address: str, network: Network | None) -> str:
    """Return an address with the prefix length of its subnet: `10.0.1.5/24`. Without a subnet, it has none."""
    ip = ip_address(address)
    found = next((subnet for subnet in _parsed(network) if ip in subnet), None) if network else None
    return f"{address}/{found.prefixlen if found else ip.max_prefixlen}"


@remembered
def _parsed(network: Network) -> tuple[IPv4Network | IPv6Network, ...]:
    return tuple(ip_network(each.cidr) for each in network.subnets)


def _container(endpoint: Endpoint, name: str, network: Network) -> DockerNetworkContainer:
    ipv6, ipv4 = (
        next((with_prefix(each, network) for each in endpoint.addresses if is_ipv6(each) is six), "")
        for six in (True, False)
    )
    return DockerNetworkContainer(name, endpoint.id, mac_address(endpoint, network), ipv4, ipv6)


def mac_address(endpoint: Endpoint, network: Network) -> str:
    """Return the MAC address of an endpoint. On an ipvlan network it has none of its own."""
    return "" if network.spec.driver == network_options.IPVLAN else mac(endpoint.number)


def _scope(network: Network) -> str:
    return "local" if network.id in predefined.NAMES else "swarm"


def _driver(network: Network) -> str:
    return "null" if network.spec.driver == predefined.NONE else network.spec.driver


def _options(network: Network) -> dict[str, str]:
    """Return the options with the VXLAN id, which Docker shows there."""
    options = network.spec.options
    if not network.vni or any(name in options for name in network_options.VNI):
        return options
    return {VNI_OPTION: str(network.vni), **options}


def _subnets(network: Network) -> tuple[Subnet, ...]:
    """Return the subnets as allocated, or as the user asked for them while there are none."""
    asked = network.spec.ipam
    return network.subnets or tuple(
        Subnet(each.subnet, each.gateway, each.ip_range, each.reserved) for each in asked
    )
