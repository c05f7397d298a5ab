"""Runs the bytecode of a rule on a packet of which not everything is known.

Registers have four bytes each; None stands for a value that is not known. The attributes of each expression are its
NFTA_* enumeration in nf_tables.h. Rules of iptables-nft also have matches of the older kind (xt), of which only the
common ones are understood.
"""

import struct
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import lru_cache

from ...firewall import Family
from ...packet_filter import NO_MATCH, CtState, FilterVerdict, Nat, Outcome, Packet
from ..netlink import attributes, string
from .expressions import PROTOCOL_NUMBERS

_META_IIF, _META_OIF, _META_IIFNAME, _META_OIFNAME = 4, 5, 6, 7
_META_ETHERTYPE, _META_NFPROTO, _META_L4PROTO = 1, 15, 16
_ETHERTYPES = {Family.IPV4: b"\x08\x00", Family.IPV6: b"\x86\xdd"}
_NETWORK_HEADER, _TRANSPORT_HEADER = 1, 2
_PROTOCOL_OFFSET = {Family.IPV4: 9, Family.IPV6: 6}
_CT_STATE, _CT_STATUS = 0, 2
_LOOKUP_INVERTED = 1
_VERDICTS = {
    0: FilterVerdict.DROP,
    1: FilterVerdict.ACCEPT,
    -1: FilterVerdict.CONTINUE,
    -3: FilterVerdict.JUMP,
    -4: FilterVerdict.GOTO,
    -5: FilterVerdict.RETURN,
}
_WITHOUT_EFFECT = {"counter", "log", "last", "notrack", "dup", "target"}
_XT_STATE, _XT_SNAT, _XT_DNAT, _XT_UNTRACKED = 1, 1 << 6, 1 << 7, 1 << 8
_XT_CONNTRACK_FLAGS = 146  # in struct xt_conntrack_mtinfo2, after the addresses and ports
_XT_PORTS_BYTES = {"tcp": 12, "udp": 9}
_ANY_PORT = 0, 0xFFFF
_LINK_NAME_BYTES = 16
_REGISTERS_BYTES = 64

Expression = tuple[str, dict[int, bytes]]


@dataclass(frozen=True, slots=True)
class ElementSet:
    """A set, or a map of verdicts, by key; a set's verdicts are empty.

    With `ranges`, an element holds for all keys up to the next one, and None for a verdict ends a range.
    """

    key_bytes: int
    elements: dict[bytes, bytes | None]
    ranges: bool = False

    def find(self, key: bytes) -> bytes | None:
        """The verdict of a key; None if it is not there."""
        if not self.ranges:
            return self.elements.get(key)
        return self.elements.get(max((each for each in self.elements if each <= key), default=b""))


Sets = Callable[[str], ElementSet | None]
"""Reads a set by its name; None if it cannot be understood."""


def evaluate(rule: Iterable[Expression], packet: Packet, sets: Sets) -> Outcome:
    """What a rule does with a packet."""
    run = _Run(packet, sets)
    certain = True
    for name, given in rule:
        matches = run.step(name, given)
        if matches is False:
            return NO_MATCH
        certain = certain and matches is True
    return run.outcome if certain else run.outcome._replace(matches=None)


class _Run:
    """One packet in one rule."""

    def __init__(self, packet: Packet, sets: Sets) -> None:
        self.packet, self.sets = packet, sets
        self.known = _known_values(packet)
        self.registers: dict[int, bytes] = {}
        self.outcome = Outcome(True)

    def step(self, name: str, given: dict[int, bytes]) -> bool | None:
        """Run one expression; tell whether the packet matches so far, None if that is not known."""
        match name:
            case "meta" | "payload" | "ct":
                if 1 in given:  # else it changes the packet
                    what = [_number(given[each]) for each in (2, 3, 4) if each in given]
                    self._load(given[1], self.known.get((name, *what)))
            case "bitwise":
                self._load(given[2], self._masked(given))
            case "cmp":
                wanted = attributes(given[3])[1]
                return _compare(self._read(given[1], len(wanted)), _number(given[2]), wanted)
            case "lookup":
                return self._look_up(given)
            case "immediate" if not _number(given[1]):
                self._decide(attributes(given[2])[2])
            case "reject":
                self.outcome = Outcome(True, FilterVerdict.DROP)
            case "target" if string(given[1]) == "REJECT":
                self.outcome = Outcome(True, FilterVerdict.DROP)
            case "match":
                return _xt_match(self.packet, string(given[1]), _number(given[2]), given[3])
            case _ if name not in _WITHOUT_EFFECT:
                self.registers.clear()
                return None
            case _:
                pass
        return True

    def _load(self, register: bytes, value: bytes | None) -> None:
        """Load a value, each four bytes of it into a register. If it is not known, nor is what follows."""
        first = _place(register)
        for place in [each for each in self.registers if each >= first]:
            del self.registers[place]
        for offset in range(0, len(value or b""), 4):
            self.registers[first + offset // 4] = (value or b"")[offset : offset + 4].ljust(4, b"\0")

    def _read(self, register: bytes, length: int) -> bytes | None:
        if length > _REGISTERS_BYTES:
            return None
        first = _place(register)
        parts = [self.registers.get(first + offset // 4) for offset in range(0, length, 4)]
        known = [each for each in parts if each is not None]
        return b"".join(known)[:length] if len(known) == len(parts) else None

    def _masked(self, given: dict[int, bytes]) -> bytes | None:
        value = self._read(given[1], _number(given[3]))
        if value is None or 4 not in given or 5 not in given:  # a shift
            return None
        mask, xor = attributes(given[4])[1], attributes(given[5])[1]
        return bytes((byte & mask[place]) ^ xor[place] for place, byte in enumerate(value))

    def _look_up(self, given: dict[int, bytes]) -> bool | None:
        known = _place(given[2]) in self.registers  # else a set of many addresses need not be read
        found = self.sets(string(given[1])) if known else None
        key = self._read(given[2], found.key_bytes) if found is not None else None
        if found is None or key is None:
            if 3 in given:
                self.outcome = Outcome(None, FilterVerdict.ACCEPT)  # a map of verdicts has some that accept
            return None
        value = found.find(key)
        if value:
            self._decide(value)
        return (value is not None) is not bool(_number(given.get(5, b"\0")) & _LOOKUP_INVERTED)

    def _decide(self, verdict: bytes) -> None:
        given = attributes(verdict)
        action = _VERDICTS.get(_number(given[1]))
        if action is None:  # a program decides (queue)
            self.outcome = Outcome(None, FilterVerdict.ACCEPT)
        else:
            self.outcome = Outcome(True, action, string(given.get(2, b"")))


def _number(value: bytes) -> int:
    return int.from_bytes(value, "big", signed=True)


def _place(register: bytes) -> int:
    """The index of a register; numbers below 8 are registers of 16 bytes, which are the same memory."""
    number = _number(register)
    return number - 8 if number >= 8 else (number - 1) * 4


@lru_cache(maxsize=64)
def _known_values(packet: Packet) -> dict[tuple[str, *tuple[int, ...]], bytes]:
    """What is known of a packet, by the name of the expression that loads it and the numbers that say what it loads."""
    protocol = bytes((PROTOCOL_NUMBERS[packet.protocol],))
    found: dict[tuple[str, *tuple[int, ...]], bytes] = {
        ("meta", _META_ETHERTYPE): _ETHERTYPES[packet.family],
        ("meta", _META_NFPROTO): bytes((packet.family,)),
        ("meta", _META_L4PROTO): protocol,
        ("payload", _NETWORK_HEADER, _PROTOCOL_OFFSET[packet.family], 1): protocol,
        ("ct", _CT_STATE): struct.pack("=I", packet.state),
        ("ct", _CT_STATUS): struct.pack("=I", packet.nat),
    }
    if packet.port:
        found["payload", _TRANSPORT_HEADER, 2, 2] = struct.pack(">H", packet.port)
    links = (packet.arrives_by, _META_IIF, _META_IIFNAME), (packet.leaves_by, _META_OIF, _META_OIFNAME)
    for link, by_index, by_name in links:
        if link is not None:
            found["meta", by_index] = struct.pack("=I", link.number)
            found["meta", by_name] = link.name.encode().ljust(_LINK_NAME_BYTES, b"\0")
    return found


def _compare(value: bytes | None, how: int, wanted: bytes) -> bool | None:
    """Compare by the operator with this number (NFT_CMP_*)."""
    if value is None:
        return None
    below, same = value < wanted, value == wanted
    return (same, not same, below, below or same, not (below or same), not below)[how]


def _xt_match(packet: Packet, name: str, revision: int, info: bytes) -> bool | None:
    """A match of iptables; one that is not understood may match or not."""
    if name == "comment":
        return True
    if name == "conntrack" and revision >= 2:
        return _xt_conntrack(packet, info)
    if name == packet.protocol and packet.port:
        sources, ports = struct.unpack_from("=HH", info), struct.unpack_from("=HH", info, 4)
        simple = sources == _ANY_PORT and not any(info[8 : _XT_PORTS_BYTES[name]])
        return ports[0] <= packet.port <= ports[1] if simple else None
    return None


def _xt_conntrack(packet: Packet, info: bytes) -> bool | None:
    """The option `--ctstate`. Whether other conditions of the same match are met is not known."""
    asked, inverted, states = struct.unpack_from("=HHH", info, _XT_CONNTRACK_FLAGS)
    if not asked & _XT_STATE:
        return None
    own = _XT_UNTRACKED if packet.state is CtState.UNTRACKED else int(packet.state)
    own |= _XT_SNAT if packet.nat & Nat.SOURCE else 0
    own |= _XT_DNAT if packet.nat & Nat.DESTINATION else 0
    if bool(states & own) is bool(inverted & _XT_STATE):
        return False
    return True if asked == _XT_STATE else None
