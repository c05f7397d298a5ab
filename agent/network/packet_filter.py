"""What the host's own firewall does to the packets of our networks. Pure.

`survey` reads the chains. A rule is asked for one packet at a time, and may not know: of a packet to a published port,
nobody can say which client it is from. So a chain has a set of possible ends, and a packet counts as dropped only if it
has no other.

A firewall in which such a packet passes more than 500 rules is not judged.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, IntFlag
from typing import NamedTuple

from . import names
from .firewall import Family, Hook


class CtState(IntFlag):
    """The states that conntrack gives a packet, by nf_tables' numbers."""

    INVALID = 1
    ESTABLISHED = 2
    RELATED = 4
    NEW = 8
    UNTRACKED = 64


class Nat(IntFlag):
    """Which addresses of a connection are translated (IPS_SRC_NAT, IPS_DST_NAT)."""

    NONE = 0
    SOURCE = 16
    DESTINATION = 32


class Interface(NamedTuple):
    """A link of the host, with the kernel's number; 0 if it does not exist yet."""

    name: str
    number: int = 0


@dataclass(frozen=True, slots=True)
class Packet:
    """A packet, as far as it is known. An interface of None, or a port of 0, may be any."""

    state: CtState
    arrives_by: Interface | None = None
    leaves_by: Interface | None = None
    nat: Nat = Nat.NONE
    protocol: str = "tcp"
    port: int = 0
    family: Family = Family.IPV4


class FilterVerdict(Enum):
    """What becomes of a packet that matches a rule."""

    CONTINUE = "continue"
    ACCEPT = "accept"
    DROP = "drop"
    JUMP = "jump"
    GOTO = "goto"
    RETURN = "return"


class Outcome(NamedTuple):
    """What a rule does with a packet. `matches` is None if that depends on what is not known."""

    matches: bool | None
    verdict: FilterVerdict = FilterVerdict.CONTINUE
    chain: str = ""


FilterRule = Callable[[Packet], Outcome]
_JUMPS_MAX = 64  # within each other; nf_tables allows 16
NO_MATCH = Outcome(False)
DOCKER_USER = "DOCKER-USER"
"""The chain that Docker leaves to the host's owner, and looks at first."""


RulesOf = Callable[[str], Iterable[FilterRule]]
"""The rules of a chain by its name."""


def _no_rules(_chain: str) -> Iterable[FilterRule]:
    return ()


@dataclass(frozen=True, slots=True)
class FilterChain:
    """A chain that the kernel calls at `hook`, with the `policy` for packets that reach its end.

    `legacy` ones belong to iptables-legacy. `user_chain` is the chain that the firewall leaves to the host's owner, ""
    if there is none. `rules_of` has the rules of this chain, and of those that it leads to.
    """

    family: Family
    table: str
    name: str
    hook: Hook = Hook.FORWARD
    policy: FilterVerdict = FilterVerdict.ACCEPT
    legacy: bool = False
    user_chain: str = ""
    rules_of: RulesOf = field(default=_no_rules, compare=False, repr=False)

    def drops(self, packet: Packet) -> bool:
        """Tell whether this chain drops a packet, whatever is not known of it."""
        ends = _ChainEnds(self.rules_of, packet).of(self.name)
        if FilterVerdict.RETURN in ends:
            ends = ends - {FilterVerdict.RETURN} | {self.policy}
        return ends == {FilterVerdict.DROP}


class _ChainEnds:
    """How chains may end for one packet. Each is asked once, however many rules lead to it."""

    def __init__(self, rules_of: RulesOf, packet: Packet) -> None:
        self._rules_of, self._packet = rules_of, packet
        self._known = dict[str, set[FilterVerdict]]()

    def of(self, chain: str, depth: int = 0) -> set[FilterVerdict]:
        """ACCEPT, DROP, or RETURN if it has no verdict."""
        if depth > _JUMPS_MAX:  # chains that are changed while they are read can seem to be a loop
            return {FilterVerdict.ACCEPT}
        if chain not in self._known:
            self._known[chain] = self._follow(chain, depth)
        return self._known[chain]

    def _follow(self, chain: str, depth: int) -> set[FilterVerdict]:
        found = set[FilterVerdict]()
        for rule in self._rules_of(chain):
            matches, verdict, target = rule(self._packet)
            if matches is False or verdict is FilterVerdict.CONTINUE:
                continue
            calls = verdict in (FilterVerdict.JUMP, FilterVerdict.GOTO)
            ends = self.of(target, depth + 1) if calls else {verdict}
            goes_on = verdict is FilterVerdict.JUMP and FilterVerdict.RETURN in ends
            found |= ends - {FilterVerdict.RETURN} if goes_on else ends
            if matches and not goes_on:
                return found
        return found | {FilterVerdict.RETURN}


def forwarded_packets(links: Mapping[str, int], uplink: Interface | None, family: Family) -> list[Packet]:
    """The packets that a host must forward: to published ports, from tasks to the outside, and the answers to both.

    `links` has the numbers of the host's links, and `uplink` leads to the outside.
    """
    gateway, ingress = (
        Interface(each, links.get(each, 0)) for each in (names.GATEWAY_BRIDGE, names.INGRESS_BRIDGE)
    )
    packets = []
    for bridge in (gateway, ingress):
        packets.append(Packet(CtState.NEW, uplink, bridge, Nat.DESTINATION, family=family))
        packets.append(Packet(CtState.ESTABLISHED, bridge, uplink, Nat.DESTINATION, family=family))
    packets.append(Packet(CtState.NEW, gateway, uplink, family=family))
    packets.append(Packet(CtState.ESTABLISHED, uplink, gateway, Nat.SOURCE, family=family))
    return packets


def vxlan_packets(underlay: Interface | None, port: int) -> dict[Hook, Packet]:
    """A VXLAN packet from another node and one to it, by the hook that sees it. Neither is tracked."""
    packet = Packet(CtState.UNTRACKED, protocol="udp", port=port)
    return {
        Hook.INPUT: replace(packet, arrives_by=underlay),
        Hook.OUTPUT: replace(packet, leaves_by=underlay),
    }
