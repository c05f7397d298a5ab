"""nftables rules as data: tables of chains of rules of statements.

The kernel keeps bytecode, from which the statements cannot be read back. So each rule has a comment with a digest of its
whole chain, and its place there. A chain is right if all its rules are there with the right digest. Elements of named
maps are read back as they are.

People save what `nft list ruleset` prints, and load it at boot. nft refuses the whole file for one rule that it cannot
read, so every table of a host's own namespace must load from that text.

A statement can be as large as "balance over these targets"; `io/nftables` encodes it as several expressions.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from functools import cached_property, lru_cache
from hashlib import blake2b
from typing import NamedTuple

from .delta_dict import DeltaDict
from .digest_text import digest_text, in_digests, members_in_digests
from .frame_statements import FrameStatement

ENCODING = 1  # raise when the encoder makes other bytecode of the same statements


@members_in_digests("Family", INET=1, IPV4=2, LINK=5, BRIDGE=7, IPV6=10)
class Family(IntEnum):
    """The family of a table (NFPROTO_*): it sees packets of IPv4, of IPv6, of both, (`LINK`, netdev) all frames of
    a link, or (`BRIDGE`) those of all bridges.
    """

    INET = 1
    IPV4 = 2
    LINK = 5
    BRIDGE = 7
    IPV6 = 10


FAMILIES = (Family.IPV4, Family.IPV6)
"""The families that addresses have."""


def family_of(address: str) -> Family:
    """The family of an address, or of a subnet."""
    return Family.IPV6 if ":" in address else Family.IPV4


@members_in_digests("Hook", PREROUTING=0, EGRESS=1, FORWARD=2, OUTPUT=3, POSTROUTING=4)
class Hook(IntEnum):
    """The hook that calls a base chain (NF_INET_*; `EGRESS` belongs to the family `LINK`)."""

    PREROUTING = 0
    EGRESS = 1
    INPUT = 1  # of the other families, which have their own numbers
    FORWARD = 2
    OUTPUT = 3
    POSTROUTING = 4


RAW, MANGLE, DSTNAT, FILTER, SRCNAT = -300, -150, -100, 0, 100
"""Priorities of base chains, by nft's names for them."""
BRIDGE_FILTER = -200  # before br_netfilter passes a frame to the tables of IPv4 and IPv6


class KeyKind(StrEnum):
    """The keys of a map: addresses, or transport protocol and destination port, or VNIs. In the family `BRIDGE`: names
    of the links that frames arrive by, or MAC addresses.
    """

    ADDRESS = "address"
    PORT = "port"
    VNI = "vni"
    LINK = "link"
    MAC = "mac"


@in_digests("OfFamily(family={})")
class Nfproto:
    """Match packets of this family. In a table of both (`INET`), a rule with addresses begins with it."""

    family: Family


@in_digests("FromAddress(cidr={}, negated={})")
class SourceAddress:
    """Match packets whose source is in `cidr` (or, negated, is not)."""

    cidr: str
    negated: bool = False


@in_digests("ToAddress(cidr={}, negated={})")
class DestAddress:
    """Match packets whose destination is in `cidr` (or, negated, is not)."""

    cidr: str
    negated: bool = False


@in_digests("InLink(name={}, negated={})")
class Iifname:
    """Match packets that arrived by the link of this name."""

    name: str
    negated: bool = False


@in_digests("OutLink(name={}, negated={})")
class Oifname:
    """Match packets that leave by the link of this name."""

    name: str
    negated: bool = False


@in_digests("Iifkind(kind={})")
class Iifkind:
    """Match packets that arrived by a link of this kind, such as `bridge`."""

    kind: str


@in_digests("OifnamePrefix(prefix={})")
class OifnamePrefix:
    """Match packets that leave by a link whose name begins with `prefix`."""

    prefix: str


@in_digests("ToPort(protocol={}, port={})")
class DestPort:
    """Match a transport protocol (`tcp`, `udp`) and destination port."""

    protocol: str
    port: int


@in_digests("OverTcp()")
class IsTcp:
    """Match TCP packets."""


@in_digests("IsSyn()")
class IsSyn:
    """Match the segment that opens a TCP connection. It must follow a match of TCP."""


@in_digests("ToThisHost()")
class DestIsLocal:
    """Match packets addressed to any local address of the namespace (`fib daddr type local`)."""


@in_digests("SentTo(protocol={}, port={}, address={})")
class OriginalDest:
    """Match packets of connections by their original destination: the port, and the address if one is given."""

    protocol: str
    port: int
    address: str = ""


@in_digests("OverUdp()")
class IsUdp:
    """Match UDP packets."""


@in_digests("Unmarked()")
class CtMarkUnset:
    """Match packets of connections without a conntrack mark."""


@in_digests("MarkBySender()")
class SetCtMarkFromSourceMac:
    """Set the connection's mark to the number of the endpoint that sent this frame: bytes 2 to 5 of its MAC address."""


@in_digests("TakeMark()")
class RestoreMark:
    """Copy the connection's mark, if it has one, to the packet. In a chain of kind `route`, the packet is then routed
    again.
    """


@in_digests("SendToMark()")
class SetDestMacFromMark:
    """Send a marked packet to the endpoint with that number: write it to bytes 2 to 5 of the destination MAC address."""


@in_digests("Translated(negated={})")
class IsDnatted:
    """Match packets of connections whose destination was translated (or, negated, was not)."""

    negated: bool = False


@in_digests("Invalid()")
class CtInvalid:
    """Match packets that conntrack assigns to no connection, such as TCP segments outside the window.

    Their addresses are not translated, even if they belong to a connection whose addresses are.
    """


@in_digests("IsOriginal()")
class IsOriginal:
    """Match packets that come from whoever opened their connection."""


@in_digests("IsReply()")
class IsReply:
    """Match packets that go back to whoever opened their connection."""


@in_digests("IsMidstream()")
class IsMidstream:
    """Match TCP segments of connections whose beginning conntrack has not seen."""


@in_digests("ClientAddress(cidr={})")
class ClientAddress:
    """Match packets, in both directions, of connections that were opened from an address in `cidr`."""

    cidr: str


@in_digests("InSubnets(subnets={}, of_client={}, negated={})")
class InSubnets:
    """Match packets from one of `subnets` (or, negated, from none); with `of_client`, of connections from there.

    The subnets are of one family, with spaces between them. They make one set, so many cost little more than one.
    """

    subnets: str
    of_client: bool = False
    negated: bool = False


@in_digests("ServerJump(map={})")
class ServerJump:
    """Jump to the chain that the named map has for the address that answers on the connection, if any."""

    map: str


@in_digests("HasSocket(compared)")
class HasSocket:
    """Match packets that a socket of this host waits for, in chains that see received packets."""


@in_digests("PortIn(set={})")
class DestPortInSet:
    """Match packets whose transport protocol and destination port are in the named set."""

    set: str


@in_digests("SenderIn(set={}, negated={})")
class SourceInSet:
    """Match packets whose source address is in the named set (or, negated, is not)."""

    set: str
    negated: bool = False


@in_digests("DestIn(set={})")
class DestInSet:
    """Match packets whose destination address is in the named set."""

    set: str


@in_digests("VniIn(set={}, typed)")
class VniInSet:
    """Match packets whose VNI is in the named set; a statement before this must have matched VXLAN's port."""

    set: str


@in_digests("NoteSender(set={})")
class AddSourceToSet:
    """Add the source address to the named set, where it stays for a while. If the set is full, the rule ends here."""

    set: str


@in_digests("Count()")
class Count:
    """Count the packet; `io/nftables/counters` reads the count."""


@in_digests("Dispatch(map={})")
class VmapJump:
    """Jump to the chain that the named map has for the packet, if any."""

    map: str


@in_digests("Jump(chain={})")
class Jump:
    """Continue with another chain, and return if that has no verdict."""

    chain: str


class DnatTarget(NamedTuple):
    """The new destination of a connection; port 0 keeps the port."""

    address: str
    port: int = 0


@dataclass(frozen=True, slots=True)
class Balance:
    """Send each new connection to the next of `targets` in turn, beginning with number `start`.

    The counter belongs to the rule and starts with it; different namespaces begin at different places, or
    a hundred clients with one connection each would all meet the same backend. With `by_client` it is the
    client's address that chooses, everywhere alike. If targets have ports, nft needs a `DestPort` before it.
    """

    targets: tuple[DnatTarget, ...]
    start: int = 0
    by_client: bool = False


@in_digests("Masquerade()")
class Masquerade:
    """Replace the source address by that of the link by which the packet leaves."""


@members_in_digests("RejectCode", HOST_UNREACHABLE=1, PORT_UNREACHABLE=3)
class RejectCode(IntEnum):
    """The ICMP code that the sender gets (destination unreachable); those of ICMPv6 follow from them."""

    HOST_UNREACHABLE = 1
    PORT_UNREACHABLE = 3


@in_digests("Reject(code={})")
class Reject:
    """Drop the packet, and tell the sender by ICMP."""

    code: RejectCode


@in_digests("Reset()")
class TcpReset:
    """Refuse a TCP connection by a reset.

    The client gets that at once. ICMP the kernel sends only now and then (icmp_ratelimit), and a client that connects
    tries on after it (RFC 1122, 4.2.3.9).
    """


@in_digests("Drop()")
class Drop:
    """Drop the packet, and tell nobody."""


@in_digests("Untrack()")
class Notrack:
    """Keep the packet out of connection tracking; only in chains that come before that."""


@in_digests("Accept()")
class Accept:
    """Accept the packet: the chain ends."""


LinkMatch = Iifname | Oifname | Iifkind | OifnamePrefix
PacketMatch = (
    Nfproto
    | SourceAddress
    | DestAddress
    | LinkMatch
    | DestInSet
    | DestPort
    | DestPortInSet
    | HasSocket
    | IsTcp
    | IsSyn
    | IsUdp
    | DestIsLocal
)
SenderStatement = SourceInSet | VniInSet | AddSourceToSet | Count
ConntrackStatement = (
    OriginalDest
    | IsDnatted
    | CtInvalid
    | CtMarkUnset
    | SetCtMarkFromSourceMac
    | RestoreMark
    | SetDestMacFromMark
    | Notrack
)
ConnectionMatch = IsOriginal | IsReply | IsMidstream | ClientAddress | InSubnets | ServerJump
VerdictStatement = VmapJump | Jump | Balance | Masquerade | Reject | TcpReset | Drop | Accept
Statement = (
    PacketMatch | SenderStatement | ConntrackStatement | ConnectionMatch | FrameStatement | VerdictStatement
)
NftRule = tuple[Statement, ...]


@in_digests("Base(kind={}, hook={}, priority={}, link={})")
class BaseChain:
    """Where the kernel calls a base chain. `kind` is `filter`, `nat` or `route`; lower priorities come first.

    In the family `LINK`, the chain sees the frames of `link`.
    """

    kind: str
    hook: Hook
    priority: int
    link: str = ""


@dataclass(frozen=True)
class Chain:
    """A chain. With a `base` the kernel calls it, otherwise rules jump to it. It has at least one rule, for the
    digest.
    """

    name: str
    rules: tuple[NftRule, ...]
    base: BaseChain | None = None

    def __post_init__(self) -> None:
        assert self.rules, f"chain {self.name} has no rule to carry its digest"

    @cached_property
    def digest(self) -> str:
        """The digest in the comments of the chain's rules. That of a base chain begins with `base-`."""
        rules = [[_text(statement) for statement in rule] for rule in self.rules]
        said = f"({ENCODING}, {digest_text(self.base)}, {rules!r})".encode()
        return ("base-" if self.base else "") + blake2b(said, digest_size=8).hexdigest()


def _text(statement: Statement) -> str:
    """A statement as text; the long one by hand, for a digest is made for every namespace."""
    if isinstance(statement, Balance):
        how = "by client" if statement.by_client else statement.start
        return f"{how} {_targets_text(statement.targets)}"
    return digest_text(statement)


@lru_cache(maxsize=64)  # all tasks that call a service have the same targets
def _targets_text(targets: tuple[DnatTarget, ...]) -> str:
    return ",".join([f"{to.address}:{to.port}" for to in targets])


class ChainDigests(Mapping[str, str]):
    """The digests of a table's chains by name, each computed when it is first asked for."""

    def __init__(self, chains: Mapping[str, Chain], bulk_chains: Mapping[str, Chain]) -> None:
        self.chains, self.bulk_chains = chains, bulk_chains

    def __getitem__(self, name: str) -> str:
        """The digest of the chain `name`."""
        chain = self.chains.get(name)
        return (self.bulk_chains[name] if chain is None else chain).digest

    def __iter__(self) -> Iterator[str]:
        """The names of the chains."""
        yield from self.chains
        yield from self.bulk_chains

    def __len__(self) -> int:
        """How many chains there are."""
        return len(self.chains) + len(self.bulk_chains)

    def since(self, other: object) -> Collection[str] | None:
        """The chains that may differ from `other`; None if that is not known. See `DeltaDict.since`.

        To compare two chains takes less than to compute their digests.
        """
        if not isinstance(other, ChainDigests):
            return None
        bulk = self._bulk_since(other)
        if bulk is None:
            return None
        changed = [name for name, chain in self.chains.items() if other.chains.get(name) != chain]
        return {*bulk, *changed, *(other.chains.keys() - self.chains.keys())}

    def _bulk_since(self, other: "ChainDigests") -> Collection[str] | None:
        if not self.bulk_chains and not other.bulk_chains:
            return ()
        return self.bulk_chains.since(other.bulk_chains) if isinstance(self.bulk_chains, DeltaDict) else None


@dataclass(frozen=True, slots=True)
class NftTableState:
    """What can be read back of a table: the digest of each chain ("" if it is not ours), and the elements of each map."""

    chains: Mapping[str, str]
    maps: Mapping[str, Mapping[str, str]]


@dataclass(frozen=True, slots=True)
class VerdictMap:
    """A named map from keys of packets to chains. Keys are written `10.0.0.2` or `fd00::2`, `tcp 8080`, or `5001` for a
    VNI.

    Without `verdicts` it is a set: every value is "".
    """

    name: str
    kind: KeyKind
    elements: Mapping[str, str]
    verdicts: bool = True


@dataclass(frozen=True, slots=True)
class NftTable:
    """A table, which belongs to one part of Covey. No two have the same name, even in different families.

    `bulk_chains` are further chains by name, to which maps lead. There may be thousands of them, so it should be a
    `DeltaDict`. `dynamic_sets` are sets that packets fill (`AddSourceToSet`), so their elements are never compared.
    One that `is_owned` lasts as long as the netlink socket that has made it.
    """

    name: str
    chains: tuple[Chain, ...]
    maps: tuple[VerdictMap, ...] = ()
    family: Family = Family.IPV4
    dynamic_sets: tuple[str, ...] = ()
    bulk_chains: Mapping[str, Chain] = field(default_factory=dict[str, Chain])
    is_owned: bool = False

    def state(self) -> NftTableState:
        """What can be read back once the table is in the kernel."""
        by_name = {chain.name: chain for chain in self.chains}
        return NftTableState(
            ChainDigests(by_name, self.bulk_chains), {each.name: each.elements for each in self.maps}
        )

    def all_chains(self) -> Iterator[Chain]:
        """All chains."""
        yield from self.chains
        yield from self.bulk_chains.values()

    def chain(self, name: str) -> Chain:
        """The chain of this name; raises KeyError if there is none."""
        if name in self.bulk_chains:
            return self.bulk_chains[name]
        for chain in self.chains:
            if chain.name == name:
                return chain
        raise KeyError(name)
