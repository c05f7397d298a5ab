"""The user data of rules and sets: entries of type, length and value that the kernel only keeps (libnftnl/udata.h).

nft needs that of a set to print it so that it can be loaded again. That of a rule says which chain it was made for.
"""

import struct

from ..netlink import string
from .expressions import VNI_OFFSET

_COMMENT = 0
_ORIGINAL = 0xC0  # a type that nft does not know, so it does not print it
_OURS, _RELEASED = "coveyd", "covey"  # rules of releases up to 0.2.0 have no entry `_ORIGINAL`

_KEY_BYTE_ORDER, _KEY_TYPEOF = 0, 3
_HOST_ORDER, _NETWORK_ORDER = 1, 2
_PAYLOAD, _TRANSPORT_HEADER = 7, 3  # by nft's own numbers


def _entry(kind: int, value: bytes) -> bytes:
    return bytes((kind, len(value))) + value


def _number(kind: int, value: int) -> bytes:
    return _entry(kind, struct.pack("=I", value))


def _raw_payload(base: int, offset_bits: int, length_bits: int) -> bytes:
    """An expression such as `@th,96,24`. The first two numbers would name a protocol and its field."""
    fields = b"".join(_number(*each) for each in enumerate((0, 0, base, offset_bits, length_bits)))
    return _number(0, _PAYLOAD) + _entry(1, fields)


HOST_ORDER_KEYS = _number(_KEY_BYTE_ORDER, _HOST_ORDER)
"""For a map from the results of `numgen` or `jhash`, or from names of links. Without it, nft prints 1 as 16777216."""

VNI_KEYS = _number(_KEY_BYTE_ORDER, _NETWORK_ORDER) + _entry(
    _KEY_TYPEOF, _raw_payload(_TRANSPORT_HEADER, 8 * VNI_OFFSET, 24)
)
"""For a set of VNIs. nft has no type of 24 bits, so the set is declared by the expression that looks it up."""


def of_rule(digest: str, place: int, total: int) -> bytes:
    """The user data of rule number `place` in a chain of `total` rules."""
    return _entry(_COMMENT, f"{_OURS} {digest} {place}/{total}\0".encode()) + _entry(_ORIGINAL, b"")


def digest_of_rule(userdata: bytes, place: int, total: int) -> str:
    """The digest of a rule that we put at this place; "" for any other rule.

    Also for a copy that nft has loaded from its own listing. That has our comment, but may do something else: nft
    1.0.6 turns the seed 0 of a hash into a random one.
    """
    entries, offset = dict[int, bytes](), 0
    while offset + 2 <= len(userdata):
        end = offset + 2 + userdata[offset + 1]
        entries[userdata[offset]] = userdata[offset + 2 : end]
        offset = end
    match string(entries.get(_COMMENT, b"")).split():
        case [word, digest, position] if position == f"{place}/{total}":
            return digest if word == _RELEASED or (word == _OURS and _ORIGINAL in entries) else ""
        case _:
            return ""
