"""The body of `POST /networks/create`."""

from msgspec import field

from covey.errors import InvalidArgument
from covey.model.networks import network_options, predefined
from covey.model.specs import IpamConfig, NetworkSpec

from ..common import DockerPart
from ..networks import AS_SENT, DockerConfigSource, DockerIpam

_BRIDGE_DEFAULTS = {
    "com.docker.network.bridge.enable_icc": "true",
    "com.docker.network.bridge.enable_ip_masquerade": "true",
    "com.docker.network.bridge.host_binding_ipv4": "0.0.0.0",  # noqa: S104  only compared
}


class DockerNetworkCreate(DockerPart, frozen=True):
    """A network that a client wants."""

    Name: str = ""
    Driver: str = ""
    Scope: str = ""
    EnableIPv4: bool = True
    EnableIPv6: bool = False
    IPAM: DockerIpam = DockerIpam()
    Internal: bool = False
    Attachable: bool = False
    Ingress: bool = False
    ConfigOnly: bool = False
    ConfigFrom: DockerConfigSource = DockerConfigSource()
    Options: dict[str, str] = field(default_factory=dict)
    Labels: dict[str, str] = field(default_factory=dict)


def network_spec(wanted: DockerNetworkCreate) -> NetworkSpec:
    """Return the spec of a network. Raises `InvalidArgument` for what only networks of a single host can have."""
    sent = _of_bridge(wanted)
    if wanted.Scope == "local" and not sent:
        raise InvalidArgument("scope 'local': networks span the whole cluster; use scope swarm")
    if wanted.IPAM.Driver not in ("", "default") or wanted.IPAM.Options:
        raise InvalidArgument(
            f"ipam driver {wanted.IPAM.Driver!r}: the managers assign all addresses; leave it and its options out"
        )
    return NetworkSpec(
        name=wanted.Name,
        labels=wanted.Labels | {AS_SENT + key: value for key, value in sent.items()},
        driver=network_options.OVERLAY if wanted.Driver in ("", predefined.BRIDGE) else wanted.Driver,
        attachable=wanted.Attachable,
        internal=wanted.Internal,
        ingress=wanted.Ingress,
        ipam=tuple(
            IpamConfig(each.Subnet, each.IPRange, each.Gateway, each.AuxiliaryAddresses)
            for each in wanted.IPAM.Config
        ),
        options={
            key: value for key, value in wanted.Options.items() if key not in sent.keys() & _BRIDGE_DEFAULTS
        },
        ipv4=wanted.EnableIPv4,
        ipv6=wanted.EnableIPv6,
        config_only=wanted.ConfigOnly,
        config_from=wanted.ConfigFrom.Network,
    )


def _of_bridge(wanted: DockerNetworkCreate) -> dict[str, str]:
    """Return what a client reads back that gets an overlay for `bridge`, which most name unless told otherwise."""
    if wanted.Driver != predefined.BRIDGE or wanted.ConfigOnly or wanted.Ingress:
        return {}
    defaults = {key: value for key, value in wanted.Options.items() if _BRIDGE_DEFAULTS.get(key) == value}
    return {"driver": wanted.Driver, **({"scope": "local"} if wanted.Scope == "local" else {}), **defaults}
