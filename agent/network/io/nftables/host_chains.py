"""Reads the filter chains of other programs on this host, which are in nf_tables as well if made by iptables-nft."""

import struct
from functools import lru_cache, partial

from covey import limits

from ... import names
from ...firewall import FAMILIES, Family, Hook
from ...packet_filter import DOCKER_USER, FilterChain, FilterRule, FilterVerdict, Outcome, Packet
from ..netlink import NetlinkChannel, attribute_list, attributes, decoding, string, text
from .evaluation import ElementSet, Expression, Sets, evaluate
from .messages import ANY_FAMILY, BODY_OFFSET, GETCHAIN, GETRULE, GETSET, GETSETELEM, message
from .readback import dump_entries

_WITH_ADDRESSES = (Family.INET, *FAMILIES)
_HOOKS = {int(hook): hook for hook in Hook}
_POLICIES = {0: FilterVerdict.DROP, 1: FilterVerdict.ACCEPT}
_SET_RANGES, _SET_CONCATENATED = 4, 0x80
_ENDS_RANGE, _OTHER_KEYS = 1, 2  # flags of elements


class HostChains:
    """The chains of other programs. Rules and sets are read when a packet comes to them, and only once."""

    def __init__(self, channel: NetlinkChannel) -> None:
        self._channel = channel
        self._rules_read = 0
        self._rules = lru_cache(maxsize=None)(self._read_rules)
        self._set = lru_cache(maxsize=None)(self._read_set)

    @decoding()
    def base_chains(self) -> list[FilterChain]:
        """The base chains that see packets of IPv4 or IPv6, except for those of a single link (the hook `ingress`)."""
        entries = [
            (Family(body[0]), attributes(body[BODY_OFFSET:]))
            for _, body in self._channel.dump(message(GETCHAIN, b"", family=ANY_FAMILY))
            if body[0] in _WITH_ADDRESSES
        ]
        known = {(family, string(each[1]), string(each[3])) for family, each in entries}
        found = list[FilterChain]()
        for family, each in entries:
            table = string(each[1])
            hook = _HOOKS.get(int.from_bytes(attributes(each[4])[1], "big")) if 4 in each else None
            if hook is not None and not names.table_is_ours(table):
                found.append(
                    FilterChain(
                        family,
                        table,
                        string(each[3]),
                        hook,
                        _POLICIES[int.from_bytes(each.get(5, b"\1"), "big")],
                        user_chain=DOCKER_USER if (family, table, DOCKER_USER) in known else "",
                        rules_of=partial(self._rules, family, table),
                    )
                )
        return found

    @decoding()
    def _read_rules(self, family: Family, table: str, chain: str) -> tuple[FilterRule, ...]:
        entries = dump_entries(self._channel, GETRULE, text(1, table) + text(2, chain), family)
        found = [each for each in entries if (string(each[1]), string(each[2])) == (table, chain)]
        self._rules_read += len(found)
        if self._rules_read > limits.firewall_rules_max:
            return (_unknown,)
        sets = partial(self._set, family, table)
        return tuple(partial(_evaluate, _expressions(each.get(4, b"")), sets) for each in found)

    def _read_set(self, family: Family, table: str, name: str) -> ElementSet | None:
        """Read a set; None if its keys are written in a way that is not understood."""
        known = dump_entries(self._channel, GETSET, text(1, table), family)
        found = next((each for each in known if (string(each[1]), string(each[2])) == (table, name)), None)
        flags = int.from_bytes(found.get(3, b""), "big") if found is not None else 0
        if found is None or flags & _SET_CONCATENATED:
            return None
        elements: dict[bytes, bytes | None] = {}
        for answer in dump_entries(self._channel, GETSETELEM, text(1, table) + text(2, name), family):
            for each in (attributes(entry) for _, entry in attribute_list(answer.get(3, b""))):
                own_flags = int.from_bytes(each.get(3, b""), "big")
                if own_flags & _OTHER_KEYS:
                    return None
                key = attributes(each[1])[1]
                if not own_flags & _ENDS_RANGE:
                    elements[key] = attributes(each.get(2, b"")).get(2, b"")
                else:  # unless the next range begins there
                    elements.setdefault(key, None)
        return ElementSet(int.from_bytes(found[5], "big"), elements, bool(flags & _SET_RANGES))


def _expressions(encoded: bytes) -> tuple[Expression, ...]:
    entries = (attributes(entry) for _, entry in attribute_list(encoded))
    return tuple((string(each[1]), attributes(each.get(2, b""))) for each in entries)


def _evaluate(rule: tuple[Expression, ...], sets: Sets, packet: Packet) -> Outcome:
    try:
        return evaluate(rule, packet, sets)
    except (LookupError, ValueError, struct.error):  # a newer kernel or iptables may write it in another way
        return _unknown(packet)


def _unknown(_packet: Packet) -> Outcome:
    """What a rule does that is not understood, or not read."""
    return Outcome(None, FilterVerdict.ACCEPT)
