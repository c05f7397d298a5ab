"""Reads our firewall tables in a namespace, as far as they can be read back (`NftTableState`)."""

import errno
from collections.abc import Collection, Iterator

from ...firewall import Family, KeyKind, NftTableState
from ..netlink import NetlinkChannel, attribute_list, attributes, decoding, string, text
from .messages import (
    ANY_FAMILY,
    BODY_OFFSET,
    GETCHAIN,
    GETGEN,
    GETRULE,
    GETSET,
    GETSETELEM,
    GETTABLE,
    message,
)
from .transactions import SET_ANONYMOUS, SET_EVAL, key_text
from .userdata import digest_of_rule

_KINDS = {3: KeyKind.VNI, 4: KeyKind.ADDRESS, 8: KeyKind.PORT, 16: KeyKind.ADDRESS}  # by the bytes of a key
_BRIDGE_KINDS = {6: KeyKind.MAC, 16: KeyKind.LINK}
_UNREADABLE_BASE = "base-changed"  # equals no digest, but begins like that of a base chain


@decoding()
def read_tables(
    channel: NetlinkChannel, ours: Collection[str], family: Family = Family.IPV4
) -> dict[str, NftTableState]:
    """The tables of one family that are there, of those with the names `ours`."""
    present = sorted(name for number, name in list_tables(channel) if number == family and name in ours)
    if family is Family.LINK:
        return {name: NftTableState(_chains(channel, name, family), {}) for name in present}
    return {
        name: NftTableState(_chains(channel, name, family), _maps(channel, name, family)) for name in present
    }


@decoding()
def generation(channel: NetlinkChannel) -> int:
    """A number that rises by one with each transaction in the namespace, whoever makes it."""
    answer = channel.ask(message(GETGEN, b"", family=ANY_FAMILY))
    return int.from_bytes(attributes(answer[BODY_OFFSET:])[1], "big")


@decoding()
def list_tables(channel: NetlinkChannel) -> set[tuple[int, str]]:
    """Family (NFPROTO_*) and name of all tables, also those of other programs."""
    every = channel.dump(message(GETTABLE, b"", family=ANY_FAMILY))
    return {(body[0], string(attributes(body[BODY_OFFSET:])[1])) for _, body in every}


def dump_entries(
    channel: NetlinkChannel, kind: int, filter_: bytes, family: Family = Family.IPV4
) -> Iterator[dict[int, bytes]]:
    """The attributes of each entry of a listing; none if its table is gone."""
    try:
        entries = channel.dump(message(kind, filter_, family=family))
    except OSError as error:
        if error.errno == errno.ENOENT:  # gone since it was listed
            return
        raise
    for _, body in entries:
        yield attributes(body[BODY_OFFSET:])


def _chains(channel: NetlinkChannel, table: str, family: Family) -> dict[str, str]:
    every = dump_entries(channel, GETCHAIN, b"", family)
    base = {string(each[3]): 4 in each for each in every if string(each[1]) == table}
    said: dict[str, list[bytes]] = {name: [] for name in base}
    for rule in dump_entries(channel, GETRULE, text(1, table), family):
        if string(rule[1]) == table:
            said.setdefault(string(rule[2]), []).append(rule.get(7, b""))
    return {name: _digest(rules, base.get(name, False)) for name, rules in said.items()}


def _digest(rules: list[bytes], base: bool) -> str:
    """The digest in the user data of all rules of a chain, "" if a rule is missing, moved or added."""
    digests = {digest_of_rule(each, place, len(rules)) for place, each in enumerate(rules, 1)}
    agreed = digests.pop() if len(digests) == 1 else ""
    if base:
        return agreed if agreed.startswith("base-") else _UNREADABLE_BASE
    return agreed if not agreed.startswith("base-") else ""


def _maps(channel: NetlinkChannel, table: str, family: Family) -> dict[str, dict[str, str]]:
    """The maps of a table with their elements. One that we cannot have created gets a name that none of ours has."""
    found, kinds = {}, _BRIDGE_KINDS if family is Family.BRIDGE else _KINDS
    for each in dump_entries(channel, GETSET, text(1, table), family):
        flags = int.from_bytes(each.get(3, b""), "big")
        if string(each[1]) == table and not flags & (SET_ANONYMOUS | SET_EVAL):
            name, kind = string(each[2]), kinds.get(int.from_bytes(each[5], "big"))
            elements = _elements(channel, table, name, kind, family) if kind else None
            found[name if elements is not None else f"{name}, unknown"] = elements or {}
    return found


def _elements(
    channel: NetlinkChannel, table: str, name: str, kind: KeyKind, family: Family
) -> dict[str, str] | None:
    """The elements of a map; None if it has a default for other keys."""
    found = {}
    for answer in dump_entries(channel, GETSETELEM, text(1, table) + text(2, name), family):
        for _, element in attribute_list(answer.get(3, b"")):
            inner = attributes(element)
            if 1 not in inner:
                return None
            key = attributes(inner[1])[1]
            verdict = attributes(attributes(inner.get(2, b"")).get(2, b""))
            found[key_text(kind, key)] = string(verdict.get(2, b""))
    return found
