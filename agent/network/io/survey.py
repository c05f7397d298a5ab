"""Looks at the host for problems with networks; `host_problems` judges what it finds."""

import errno
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from covey import limits
from covey.io import netns

from .. import names, ops
from ..firewall import (
    FAMILIES,
    Balance,
    BaseChain,
    Chain,
    DestIsLocal,
    DnatTarget,
    Family,
    Hook,
    IsDnatted,
    IsTcp,
    Jump,
    KeyKind,
    Masquerade,
    NftTable,
    OriginalDest,
    Reject,
    RejectCode,
    SourceAddress,
    TcpReset,
    VerdictMap,
    VmapJump,
)
from ..frame_statements import DeliverLocally
from ..host_problems import HostSurvey
from ..packet_filter import FilterChain, forwarded_packets, vxlan_packets
from ..state import FORWARDING, NODE, Link, LinkKind, Vxlan
from . import dump, sysctl
from .iptables_legacy import read_legacy_chains
from .netlink import NETLINK_NETFILTER, NetlinkChannel, NetlinkFailure
from .netns_channels import NetnsChannels
from .nftables.host_chains import HostChains
from .nftables.transactions import commit
from .observe import bridge_filtered_families
from .port_reservations import port_owner
from .rtnetlink import bridge, veth, vxlan

_SCRATCH = "scratch"
_FORWARDING = FORWARDING[Family.IPV4]
_MISSING = {errno.EOPNOTSUPP, errno.ENOENT, errno.EPROTONOSUPPORT, errno.EAFNOSUPPORT, errno.EINVAL}
_ADDRESSES = {
    Family.IPV4: ("10.0.0.0/8", "127.0.0.1", "127.0.0.2"),
    Family.IPV6: ("fd00::/8", "fd00::1", "fd00::2"),
}
_FOR_BRIDGES = NftTable(
    "covey_probe",
    (Chain("in", ((DeliverLocally("02:42:00:00:00:00"),),), BaseChain("filter", Hook.PREROUTING, 0)),),
    family=Family.BRIDGE,
)


def survey_host(
    directory: Path,
    vxlan_port: int = limits.vxlan_port,
    missing: dict[str, str] | None = None,
    data_address: str = "",
) -> HostSurvey:
    """Survey the process's own namespace. VXLAN packets come from `data_address`.

    What the kernel lacks is tried out in a scratch one under `directory`, if that (`missing`) is not known.
    """
    channels = NetnsChannels(directory)
    try:
        forward_drops, vxlan_drops = _dropping_chains(channels, vxlan_port, data_address)
        return HostSurvey(
            forward_drops=forward_drops,
            vxlan_drops=vxlan_drops,
            link_without_forwarding=_link_without_forwarding(channels),
            routes=_routes(channels),
            udp_port_taken_by=port_owner("udp", vxlan_port),
            missing=_missing(channels) if missing is None else missing,
            ipv6=sysctl.has_ipv6(),
            filters_bridged_ipv6=Family.IPV6 in bridge_filtered_families(),
        )
    finally:
        channels.close()


def _dropping_chains(
    channels: NetnsChannels, vxlan_port: int, data_address: str
) -> tuple[tuple[FilterChain, ...], tuple[FilterChain, ...]]:
    """The firewall chains that drop packets which this host must forward, and those that drop VXLAN packets."""
    channel = channels.rtnetlink(NODE)
    links = {name: number for number, name in dump.interfaces(channel)[0].items()}
    underlay = dump.interface_with(channel, data_address) if data_address else None
    uplink = dump.uplink(channel) or underlay
    vxlan = vxlan_packets(underlay, vxlan_port)
    forward, local = list[FilterChain](), list[FilterChain]()
    for chain in _filter_chains(channels):
        family = Family.IPV6 if chain.family is Family.IPV6 else Family.IPV4
        if chain.hook is Hook.FORWARD:
            if any(chain.drops(each) for each in forwarded_packets(links, uplink, family)):
                forward.append(chain)
        elif family is Family.IPV4 and chain.hook in vxlan and chain.drops(vxlan[chain.hook]):
            local.append(chain)
    return tuple(forward), tuple(local)


def _link_without_forwarding(channels: NetnsChannels) -> str:
    """The link of the default route, if forwarding is on but not there."""
    uplink = dump.uplink(channels.rtnetlink(NODE))
    if uplink is None:
        return ""
    own = f"net/ipv4/conf/{uplink.name}/forwarding"
    found = sysctl.read(None, [_FORWARDING, own])
    return uplink.name if (found.get(_FORWARDING), found.get(own)) == ("1", "0") else ""


def _filter_chains(channels: NetnsChannels) -> Iterator[FilterChain]:
    with suppress(OSError):  # no nf_tables: `_missing` says so
        yield from HostChains(channels.netfilter(NODE)).base_chains()
    for family in FAMILIES:
        yield from read_legacy_chains(family)


def _routes(channels: NetnsChannels) -> tuple[tuple[str, str], ...]:
    found = dump.link_routes(channels.rtnetlink(NODE))
    return tuple(each for each in found if not names.link_is_ours(NODE, each[1]))


def _missing(channels: NetnsChannels) -> dict[str, str]:
    """The features that the kernel lacks, found by trying each in a scratch namespace."""
    path = channels.path(_SCRATCH)
    assert path is not None
    netns.delete(path)
    netns.create(path)
    try:
        return dict(_tried(channels))
    finally:
        channels.forget(_SCRATCH)
        netns.delete(path)


def _tried(channels: NetnsChannels) -> Iterator[tuple[str, str]]:
    channel = channels.rtnetlink(_SCRATCH)
    for feature, option, made in (
        ("bridges", "CONFIG_BRIDGE", bridge(Link("b", LinkKind.BRIDGE))),
        ("VXLAN", "CONFIG_VXLAN", vxlan(Link("x", LinkKind.VXLAN, vxlan=Vxlan(1, "127.0.0.1", 1)), None)),
    ):
        if _lacks(channel.batch([made])):
            yield feature, option
    with channels.opened(_SCRATCH) as descriptor:
        pair = Link("v", LinkKind.VETH), Link("w", LinkKind.VETH)
        if _lacks(channel.batch([veth(*pair, descriptor, 0)])):
            yield "veth pairs", "CONFIG_VETH"
    for family in FAMILIES if sysctl.has_ipv6() else (Family.IPV4,):
        try:
            failures = commit(channels.netfilter(_SCRATCH), _all_of(family))
        except OSError as error:
            failures = [NetlinkFailure(0, error.errno or errno.EINVAL)]
        if _lacks(failures):
            said = "" if family is Family.IPV4 else " for IPv6"
            yield (
                f"nftables{said} with nat, numgen, hash, fib, masquerade, reject and maps",
                "CONFIG_NF_TABLES and CONFIG_NFT_*",
            )
    with suppress(OSError):  # no nf_tables at all, which has just been said
        if _lacks(commit(channels.netfilter(_SCRATCH), ops.ReplaceTable(_SCRATCH, _FOR_BRIDGES))):
            yield (
                "nftables for bridges, which a closed ingress network and allow lists need",
                "CONFIG_NF_TABLES_BRIDGE",
            )
    try:
        NetlinkChannel(NETLINK_NETFILTER).close()
    except OSError:
        yield "netfilter netlink", "CONFIG_NETFILTER_NETLINK"


def _lacks(failures: list[NetlinkFailure]) -> bool:
    return any(each.number in _MISSING for each in failures)


def _all_of(family: Family) -> ops.ReplaceTable:
    """A table with all kinds of statements that the kernel might lack."""
    some, one, other = _ADDRESSES[family]
    table = NftTable(
        "covey_probe",
        (
            Chain("out", ((DestIsLocal(), VmapJump("m")),), BaseChain("nat", Hook.OUTPUT, -100)),
            Chain("post", ((SourceAddress(some), Masquerade()),), BaseChain("nat", Hook.POSTROUTING, 100)),
            Chain(
                "forward",
                ((IsTcp(), TcpReset()), (IsDnatted(), Reject(RejectCode.PORT_UNREACHABLE))),
                BaseChain("filter", Hook.FORWARD, 0),
            ),
            Chain("one", ((Balance((DnatTarget(one, 80), DnatTarget(other, 80))),),)),
            Chain(
                "same",
                ((Balance((DnatTarget(one),), by_client=True),), (OriginalDest("tcp", 80), Jump("one"))),
            ),
        ),
        (VerdictMap("m", KeyKind.PORT, {"tcp 80": "one"}),),
        family,
    )
    return ops.ReplaceTable(_SCRATCH, table)
