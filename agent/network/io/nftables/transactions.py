"""Encodes an operation on a table as one transaction, which the kernel applies as a whole or not at all."""

import struct
from collections.abc import Iterator, Mapping
from functools import lru_cache
from ipaddress import ip_network
from itertools import count

from covey import limits

from ... import names
from ...firewall import (
    Balance,
    Chain,
    DnatTarget,
    Drop,
    Family,
    InSubnets,
    KeyKind,
    NftRule,
    NftTable,
    VerdictMap,
    VmapJump,
    family_of,
)
from ...ops import EditTable, RemoveTable, ReplaceTable
from ..netlink import (
    NLM_F_APPEND,
    NetlinkChannel,
    NetlinkFailure,
    NetlinkMessage,
    address_text,
    attribute,
    nested,
    packed_address,
    string,
    text,
    u32_big,
)
from . import userdata
from .expressions import (
    LINK_NAME_BYTES,
    PROTOCOL_NUMBERS,
    encode,
    link_name_bytes,
    mac_bytes,
    target_bytes,
    vmap,
)
from .messages import (
    BEGIN,
    DELCHAIN,
    DELRULE,
    DELSETELEM,
    DELTABLE,
    END,
    NEWCHAIN,
    NEWRULE,
    NEWSET,
    NEWSETELEM,
    NEWTABLE,
    create,
    message,
)

SET_ANONYMOUS, SET_CONSTANT, SET_INTERVAL, SET_MAP, SET_TIMEOUT, SET_EVAL = 1, 2, 4, 8, 0x10, 0x20
JUMP = -3
_ENDS_INTERVAL = 1
_TABLE_OWNER = 2

_DATA_VERDICT = 0xFFFFFF00
_TYPE_ADDRESS = {Family.IPV4: 7, Family.IPV6: 8}  # only for `nft list`: the kernel does not use these numbers
_TYPE_INTEGER, _TYPE_MAC, _TYPE_PROTOCOL, _TYPE_PORT, _TYPE_LINK = 4, 9, 12, 13, 41
_ADDRESS_BYTES = {Family.IPV4: 4, Family.IPV6: 16}
_KEYS = {  # type, bytes
    KeyKind.PORT: (_TYPE_PROTOCOL << 6 | _TYPE_PORT, 8),
    KeyKind.VNI: (_TYPE_INTEGER, 3),
    KeyKind.MAC: (_TYPE_MAC, 6),
    KeyKind.LINK: (_TYPE_LINK, LINK_NAME_BYTES),
}
_KEY_USERDATA = {KeyKind.VNI: userdata.VNI_KEYS, KeyKind.LINK: userdata.HOST_ORDER_KEYS}
_ELEMENTS_PER_MESSAGE = 1_000  # an attribute has at most 64 KiB


def commit(channel: NetlinkChannel, step: ReplaceTable | EditTable | RemoveTable) -> list[NetlinkFailure]:
    """Apply one operation in a transaction; return what the kernel refused."""
    return channel.transaction(BEGIN, encode_operation(step), END)


def is_supported(channel: NetlinkChannel, table: NftTable) -> bool:
    """Tell whether the kernel takes a table. One transaction creates and removes it, so nobody sees it."""
    steps = *encode_operation(ReplaceTable("", table)), *encode_operation(RemoveTable("", table.name))
    return not channel.transaction(BEGIN, steps, END)


def encode_operation(step: ReplaceTable | EditTable | RemoveTable) -> list[NetlinkMessage]:
    """The messages of one operation."""
    match step:
        case RemoveTable(_, name):
            return [message(DELTABLE, text(1, name), family=names.table_family(name))]
        case ReplaceTable(_, table):
            return list(_replace(table))
        case EditTable():
            return list(_edit(step))


def key_bytes(kind: KeyKind, key: str) -> bytes:
    """A map's key as the kernel has it."""
    if kind is KeyKind.ADDRESS:
        return packed_address(key)
    if kind is KeyKind.VNI:
        return int(key).to_bytes(3, "big")
    if kind is KeyKind.MAC:
        return mac_bytes(key)
    if kind is KeyKind.LINK:
        return link_name_bytes(key)
    protocol, port = key.split()
    return bytes((PROTOCOL_NUMBERS[protocol], 0, 0, 0)) + struct.pack(">H", int(port)) + b"\0\0"


def key_text(kind: KeyKind, key: bytes) -> str:
    """A map's key as we write it."""
    if kind is KeyKind.ADDRESS:
        return address_text(key)
    if kind is KeyKind.VNI:
        return str(int.from_bytes(key[:3], "big"))
    if kind is KeyKind.MAC:
        return key[:6].hex(":")
    if kind is KeyKind.LINK:
        return string(key)
    names = {number: name for name, number in PROTOCOL_NUMBERS.items()}
    return f"{names.get(key[0], key[0])} {int.from_bytes(key[4:6], 'big')}"


def _replace(table: NftTable) -> Iterator[NetlinkMessage]:
    name, family = text(1, table.name), table.family
    yield create(NEWTABLE, name, family=family)  # so that the next message finds one to remove
    yield message(DELTABLE, name, family=family)
    yield create(NEWTABLE, name + (u32_big(2, _TABLE_OWNER) if table.is_owned else b""), family=family)
    numbers = count(1)
    for chain in table.all_chains():
        yield _chain(table, chain)
    for dynamic_set in table.dynamic_sets:
        yield _dynamic_set(table, dynamic_set, next(numbers))
    for each in table.maps:
        yield _map(table, each, next(numbers))
        yield from _elements(NEWSETELEM, table, each.name, each.kind, each.elements)
    for chain in table.all_chains():
        yield from _rules(table, chain, numbers)


def _edit(step: EditTable) -> Iterator[NetlinkMessage]:
    table = step.table
    numbers = count(1)
    # chains may jump to each other: all are there before any rule, and all are empty before any goes
    yield from (_chain(table, chain) for chain in step.put)
    for chain in step.put:
        yield message(DELRULE, text(1, table.name) + text(2, chain.name), family=table.family)
        yield from _rules(table, chain, numbers)
    kinds = {each.name: each.kind for each in table.maps}
    for name, keys in step.unset.items():
        gone = dict.fromkeys(keys, "")
        yield from _elements(DELSETELEM, table, name, kinds[name], gone)
    for name, elements in step.set.items():
        yield from _elements(NEWSETELEM, table, name, kinds[name], elements)
    for name in step.drop:
        yield message(DELRULE, text(1, table.name) + text(2, name), family=table.family)
    for name in step.drop:
        yield message(DELCHAIN, text(1, table.name) + text(3, name), family=table.family)


def _chain(table: NftTable, chain: Chain) -> NetlinkMessage:
    body = text(1, table.name) + text(3, chain.name)
    if chain.base is not None:
        link = text(3, chain.base.link) if chain.base.link else b""
        body += nested(4, u32_big(1, chain.base.hook), u32_big(2, chain.base.priority), link)
        body += text(7, chain.base.kind)
    return create(NEWCHAIN, body, family=table.family)


def _map(table: NftTable, each: VerdictMap, number: int) -> NetlinkMessage:
    kind, size = _KEYS.get(each.kind) or (_TYPE_ADDRESS[table.family], _ADDRESS_BYTES[table.family])
    return create(
        NEWSET,
        text(1, table.name)
        + text(2, each.name)
        + u32_big(3, SET_MAP if each.verdicts else 0)
        + u32_big(4, kind)
        + u32_big(5, size)
        + (u32_big(6, _DATA_VERDICT) + u32_big(7, 0) if each.verdicts else b"")
        + u32_big(10, number)
        + (attribute(13, _KEY_USERDATA[each.kind]) if each.kind in _KEY_USERDATA else b""),
        family=table.family,
    )


def _dynamic_set(table: NftTable, name: str, number: int) -> NetlinkMessage:
    """A set of addresses that packets fill: elements expire, and its size is limited."""
    return create(
        NEWSET,
        text(1, table.name)
        + text(2, name)
        + u32_big(3, SET_TIMEOUT | SET_EVAL)
        + u32_big(4, _TYPE_ADDRESS[table.family])
        + u32_big(5, _ADDRESS_BYTES[table.family])
        + nested(9, u32_big(1, limits.vxlan_unknown_senders_max))
        + u32_big(10, number),
        family=table.family,
    )


def _elements(
    kind: int, table: NftTable, name: str, keys: KeyKind, elements: Mapping[str, str]
) -> Iterator[NetlinkMessage]:
    """Messages that add elements, or remove them (with empty chain names)."""
    packed = []
    for key, chain in elements.items():
        inner = nested(1, attribute(1, key_bytes(keys, key)))
        if chain:
            inner += nested(2, nested(2, u32_big(1, JUMP), text(2, chain)))
        packed.append(nested(1, inner))
    make = create if kind == NEWSETELEM else message
    for first in range(0, len(packed), _ELEMENTS_PER_MESSAGE):
        some = nested(3, *packed[first : first + _ELEMENTS_PER_MESSAGE])
        yield make(kind, text(1, table.name) + text(2, name) + some, family=table.family)


def _rules(table: NftTable, chain: Chain, numbers: Iterator[int]) -> Iterator[NetlinkMessage]:
    """The messages for a chain's rules with their comments, each after the anonymous map that it uses."""
    # Only the targets of chains that are jumped to change while packets pass.
    rules = chain.rules if chain.base else [each for rule in chain.rules for each in _with_fallback(rule)]
    for place, rule in enumerate(rules, 1):
        number = next(numbers)
        for statement in rule:
            if isinstance(statement, Balance):
                yield from _targets(table, statement, number)
            elif isinstance(statement, InSubnets):
                yield from _intervals(table, statement.subnets, number)
        yield create(
            NEWRULE,
            text(1, table.name)
            + text(2, chain.name)
            + nested(4, _bytecode(table, rule, number))
            + attribute(7, userdata.of_rule(chain.digest, place, len(rules))),
            NLM_F_APPEND,
            table.family,
        )


def _with_fallback(rule: NftRule) -> tuple[NftRule, ...]:
    """Add a rule that drops what a balancing rule matched but did not translate.

    A packet that is in the old rule while a transaction replaces it finds the old rule's map empty. If it went on,
    conntrack would keep its connection untranslated, and the connection would fail. A dropped SYN is sent again.
    The added rule is no part of the digest, so chains of earlier releases stay until they change.
    """
    return (rule, (*rule[:-1], Drop())) if isinstance(rule[-1], Balance) else (rule,)


def _bytecode(table: NftTable, rule: NftRule, number: int) -> bytes:
    kinds = {each.name: each.kind for each in table.maps}
    code = b""
    for statement in rule:
        if isinstance(statement, VmapJump):
            code += vmap(statement.map, kinds[statement.map], table.family)
        else:
            code += encode(statement, number, table.family)
    return code


def _intervals(table: NftTable, subnets: str, number: int) -> Iterator[NetlinkMessage]:
    """The anonymous set of some subnets: for each interval, its first address and the one after its last."""
    family = family_of(subnets)
    size, bounds = _ADDRESS_BYTES[family], list[int]()
    for first, length in sorted(
        (int(each[0]), each.num_addresses) for each in map(ip_network, subnets.split())
    ):
        if bounds and first <= bounds[-1]:  # the kernel refuses intervals that overlap
            bounds[-1] = max(bounds[-1], first + length)
        else:
            bounds += first, first + length
    head = text(1, table.name) + text(2, "__set%d")
    flags = u32_big(3, SET_ANONYMOUS | SET_CONSTANT | SET_INTERVAL)
    keys = u32_big(4, _TYPE_ADDRESS[family]) + u32_big(5, size)
    yield create(NEWSET, head + flags + keys + u32_big(10, number), family=table.family)
    packed = [
        nested(
            1,
            nested(1, attribute(1, bound.to_bytes(size, "big"))),
            u32_big(3, _ENDS_INTERVAL if place % 2 else 0),
        )
        for place, bound in enumerate(bounds)
        if bound < 1 << 8 * size  # an interval that has the highest address has no end
    ]
    for start in range(0, len(packed), _ELEMENTS_PER_MESSAGE):
        some = nested(3, *packed[start : start + _ELEMENTS_PER_MESSAGE])
        yield create(NEWSETELEM, head + u32_big(4, number) + some, family=table.family)


def _targets(table: NftTable, balance: Balance, number: int) -> Iterator[NetlinkMessage]:
    """The anonymous map from a number to a target."""
    total, family = len(balance.targets), table.family
    with_port = bool(balance.targets[0].port)
    kind, size = _TYPE_ADDRESS[family], _ADDRESS_BYTES[family]
    yield create(
        NEWSET,
        text(1, table.name)
        + text(2, "__map%d")
        + u32_big(3, SET_ANONYMOUS | SET_CONSTANT | SET_MAP)
        + u32_big(4, _TYPE_INTEGER)
        + u32_big(5, 4)
        + u32_big(6, kind << 6 | _TYPE_PORT if with_port else kind)
        + u32_big(7, size + 4 if with_port else size)
        + nested(9, u32_big(1, total))
        + u32_big(10, number)
        + attribute(13, userdata.HOST_ORDER_KEYS),
        family=family,
    )
    start = 0 if balance.by_client else balance.start
    keys, values = _packed_elements(balance.targets)
    packed = [key + value for key, value in zip(keys, (*values[start:], *values[:start]), strict=True)]
    head = text(1, table.name) + text(2, "__map%d") + u32_big(4, number)
    for first in range(0, total, _ELEMENTS_PER_MESSAGE):
        some = nested(3, *packed[first : first + _ELEMENTS_PER_MESSAGE])
        yield create(NEWSETELEM, head + some, family=family)


@lru_cache(maxsize=64)  # all tasks that call a service get the same elements, each in another order
def _packed_elements(targets: tuple[DnatTarget, ...]) -> tuple[tuple[bytes, ...], tuple[bytes, ...]]:
    """The elements from a number to a target, each in two parts: up to the end of its key, and the rest.

    All have the same layout, so one is encoded and cut around key and value: there may be a thousand.
    """
    value = target_bytes(targets[0])
    sample = nested(1, nested(1, attribute(1, bytes(4))), nested(2, attribute(1, value)))
    before, between = sample[:12], sample[16 : len(sample) - len(value)]
    keys = tuple([before + struct.pack("=I", place) for place in range(len(targets))])
    return keys, tuple([between + target_bytes(to) for to in targets])
