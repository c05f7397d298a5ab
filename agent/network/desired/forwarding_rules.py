"""Firewall rules that send connections on to tasks, for virtual addresses, the routing mesh and ports in host mode alike.
Pure.

`task` uses them for virtual addresses, `mesh` and `node` for published ports. The second half is about published ports on
loopback addresses of the node, for which the kernel needs special settings, and which must stay closed to everybody else.
"""

from functools import lru_cache
from hashlib import blake2b

from covey import limits
from covey.model.specs import PortConfig
from covey.model.states import Protocol

from ..firewall import (
    DSTNAT,
    RAW,
    Balance,
    BaseChain,
    Chain,
    DestAddress,
    DestIsLocal,
    DestPort,
    DnatTarget,
    Drop,
    Family,
    Hook,
    Iifname,
    IsTcp,
    Jump,
    NftRule,
    Reject,
    RejectCode,
    SourceAddress,
    Statement,
    TcpReset,
    VmapJump,
    family_of,
)
from ..state import LOCAL_TABLE, Route
from .facts import NetworkFacts

PORTS = "ports"
"""The map from published ports to their chains."""

LOOPBACK = {Family.IPV4: "127.0.0.0/8", Family.IPV6: "::1/128"}
PROTOCOLS = {Protocol.TCP: "tcp", Protocol.UDP: "udp", Protocol.SCTP: "sctp"}
_LOOPBACK_REFUSED = "unanswered"


@lru_cache(maxsize=4_096)
def targets_at(addresses: tuple[str, ...], port: int = 0) -> tuple[DnatTarget, ...]:
    """The targets at these addresses; cached, so that all tasks that call them share one object."""
    return tuple(DnatTarget(each, port) for each in addresses)


def reject_rules(*which: Statement, code: RejectCode = RejectCode.PORT_UNREACHABLE) -> tuple[NftRule, ...]:
    """Rules that refuse at once the packets that match all of `which`."""
    return ((*which, IsTcp(), TcpReset()), (*which, Reject(code)))


def balance_rules(
    targets: tuple[DnatTarget, ...], none: RejectCode, seed: str, *, by_client: bool = False
) -> tuple[NftRule, ...]:
    """Rules that balance connections over `targets`, or refuse them at once if there are none."""
    if not targets:
        return reject_rules(code=none)
    start = int.from_bytes(blake2b(seed.encode(), digest_size=4).digest(), "big") % len(targets)
    return ((Balance(targets, 0 if by_client else start, by_client),),)


def port_key(port: PortConfig) -> str:
    """The port's key in firewall maps: `tcp 8080`."""
    return f"{PROTOCOLS[port.protocol]} {port.published_port}"


def is_published_in(port: PortConfig, family: Family) -> bool:
    """Tell whether a port is published in a family: in both, unless it is published on one address."""
    return not port.published_address or family_of(port.published_address) is family


def host_cidr(address: str) -> str:
    """The subnet that holds this address and no other."""
    return f"{address}/{128 if family_of(address) is Family.IPV6 else 32}"


def only_at_port(port: PortConfig, rules: tuple[NftRule, ...]) -> list[NftRule]:
    """The same rules for a port's chain, limited to its published address if it has one.

    Only packets to the port come there. A rule that translates them says so again, or nft could not load it.
    """
    address = (DestAddress(host_cidr(port.published_address)),) if port.published_address else ()
    number = DestPort(PROTOCOLS[port.protocol], port.published_port)
    return [
        (*address, number, *rule) if isinstance(rule[-1], Balance) else (*address, *rule) for rule in rules
    ]


def jump_to(chains: tuple[Chain, ...]) -> tuple[NftRule, ...]:
    """Rules that jump to each of these chains."""
    return tuple((Jump(each.name),) for each in chains)


def dnat_chains(family: Family) -> tuple[Chain, Chain]:
    """The chains that look up published ports, for packets that arrive and for those that this host sends.

    Packets that arrive for 127.0.0.1 are left out. The kernel drops them only after destinations are translated, so
    everybody on the host's network could otherwise use a port that is published on that address.
    """
    published = (DestIsLocal(), VmapJump(PORTS))
    return (
        Chain(
            "prerouting",
            ((DestAddress(LOOPBACK[family], negated=True), *published),),
            BaseChain("nat", Hook.PREROUTING, DSTNAT),
        ),
        Chain("output", (published,), BaseChain("nat", Hook.OUTPUT, DSTNAT)),
    )


def bridge_sysctls(facts: NetworkFacts, bridge: str, size: int, *, ipv6: bool) -> dict[str, str]:
    """Settings of our bridges in the node's namespace.

    What this host sends to a port on its loopback address may leave by the bridge. IPv6 is on only if it is used, and
    then the bridge ignores router advertisements, which tasks could forge.
    """
    settings = {f"net/ipv4/conf/{bridge}/route_localnet": "1"}
    if has_ipv6_sysctls(facts, size):
        settings[f"net/ipv6/conf/{bridge}/disable_ipv6"] = "0" if ipv6 else "1"
    if facts.host.ipv6 and ipv6:
        ipv6_settings = (("accept_ra", "0"), ("accept_dad", "0"), ("addr_gen_mode", "0"))
        settings |= {f"net/ipv6/conf/{bridge}/{name}": value for name, value in ipv6_settings}
    return settings


def has_ipv6_sysctls(facts: NetworkFacts, size: int) -> bool:
    """Tell whether a link with this MTU has IPv6 settings: below the minimum of IPv6 there are none."""
    return facts.host.ipv6 and size >= limits.ipv6_mtu_bytes_min


def loopback_route(bridge: str) -> Route:
    """The route by which answers to connections from ::1 are accepted on a bridge: IPv6 has no `route_localnet`.

    It lets nothing else in: packets that arrive for ::1 are dropped before the kernel looks at routes (RFC 4291, 2.5.3).
    """
    return Route(LOOPBACK[Family.IPV6], "", bridge, table=LOCAL_TABLE)


def loopback_guard(link: str, family: Family) -> Chain:
    """Drops what tasks send to loopback addresses or as if from them, which `route_localnet` would otherwise allow."""
    own = LOOPBACK[family]
    return Chain(
        "guard",
        ((Iifname(link), DestAddress(own), Drop()), (Iifname(link), SourceAddress(own), Drop())),
        BaseChain("filter", Hook.PREROUTING, RAW),
    )


def refuse_ipv6_loopback(facts: NetworkFacts, family: Family) -> tuple[Chain, ...]:
    """A chain that refuses connections to ::1 if the host's firewall sees bridged frames: they would never be answered.

    With br_netfilter the kernel translates an answer's destination back to ::1 while the frame is still on the bridge.
    After that it drops the packet, since none may arrive for ::1 over a link. A refusal is better than silence.
    """
    if family is Family.IPV4 or family not in facts.host.bridge_filtered:
        return ()
    return (Chain(_LOOPBACK_REFUSED, reject_rules(DestAddress(LOOPBACK[family]))),)
