"""The body of `POST /networks/create`."""

import shlex
from collections.abc import Iterator

from msgspec import field

from covey.errors import InvalidArgument
from covey.model import network_options, predefined
from covey.model.specs import IpamConfig, NetworkSpec
from covey.model.stacks import NAMESPACE_LABEL

from ..common import DockerPart
from ..networks import DockerConfigSource, DockerIpam

_BRIDGE_OPTIONS = "com.docker.network.bridge."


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
    if wanted.Scope == "local":
        raise InvalidArgument("scope 'local': networks span the whole cluster; use scope swarm")
    if wanted.IPAM.Driver not in ("", "default") or wanted.IPAM.Options:
        raise InvalidArgument(
            f"ipam driver {wanted.IPAM.Driver!r}: the managers assign all addresses; leave it and its options out"
        )
    return NetworkSpec(
        name=wanted.Name,
        labels=wanted.Labels,
        driver=_driver(wanted),
        attachable=wanted.Attachable,
        internal=wanted.Internal,
        ingress=wanted.Ingress,
        ipam=tuple(
            IpamConfig(each.Subnet, each.IPRange, each.Gateway, each.AuxiliaryAddresses)
            for each in wanted.IPAM.Config
        ),
        options=wanted.Options,
        ipv4=wanted.EnableIPv4,
        ipv6=wanted.EnableIPv6,
        config_only=wanted.ConfigOnly,
        config_from=wanted.ConfigFrom.Network,
    )


def _driver(wanted: DockerNetworkCreate) -> str:
    """Return the driver. The `docker` command names `bridge` unless its user chooses another one."""
    if wanted.ConfigOnly and wanted.Driver == predefined.BRIDGE:
        return network_options.OVERLAY
    if wanted.Driver != predefined.BRIDGE:
        return wanted.Driver or network_options.OVERLAY
    problem = "driver 'bridge': such a network is on one host only"
    if NAMESPACE_LABEL in wanted.Labels:
        raise InvalidArgument(
            f"{problem}; leave the driver out of the file, or use `covey stack deploy` with the same arguments, "
            "which makes it an overlay network"
        )
    command = shlex.join(["docker", "network", "create", "-d", "overlay", *_flags(wanted), wanted.Name])
    dropped = [key for key in wanted.Options if key.startswith(_BRIDGE_OPTIONS)]
    without = f" and has no option {', '.join(dropped)}" if dropped else ""
    raise InvalidArgument(f"{problem}; use `{command}`, which spans the cluster{without}")


def _flags(wanted: DockerNetworkCreate) -> Iterator[str]:
    """Yield the flags of `docker network create` that ask for this network."""
    switches = {
        "--internal": wanted.Internal,
        "--attachable": wanted.Attachable,
        "--ingress": wanted.Ingress,
        "--ipv6": wanted.EnableIPv6,
        "--ipv4=false": not wanted.EnableIPv4,
    }
    yield from (flag for flag, is_set in switches.items() if is_set)
    values = [("--config-from", wanted.ConfigFrom.Network)]
    for each in wanted.IPAM.Config:
        values += [("--subnet", each.Subnet), ("--ip-range", each.IPRange), ("--gateway", each.Gateway)]
        values += [("--aux-address", "=".join(pair)) for pair in each.AuxiliaryAddresses.items()]
    values += [
        ("--opt", "=".join(pair))
        for pair in wanted.Options.items()
        if not pair[0].startswith(_BRIDGE_OPTIONS)
    ]
    values += [("--label", "=".join(pair)) for pair in wanted.Labels.items()]
    for flag, value in values:
        if value:
            yield from (flag, value)
