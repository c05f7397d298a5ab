"""nf_tables messages, of the IPv4 family by default, and those that begin and end a transaction."""

import struct

from ...firewall import Family
from ..netlink import NLM_F_CREATE, NLM_F_REQUEST, NetlinkMessage

NEWTABLE = 0
GETTABLE = 1
DELTABLE = 2
NEWCHAIN = 3
GETCHAIN = 4
DELCHAIN = 5
NEWRULE = 6
GETRULE = 7
DELRULE = 8
NEWSET = 9
GETSET = 10
NEWSETELEM = 12
GETSETELEM = 13
DELSETELEM = 14
GETGEN = 16

ANY_FAMILY = 0
FAMILY_NAMES = {1: "inet", 2: "ip", 3: "arp", 5: "netdev", 7: "bridge", 10: "ip6"}
BODY_OFFSET = 4  # struct nfgenmsg

_SUBSYSTEM = 10 << 8
_BATCH_BEGIN = 0x10
_BATCH_END = 0x11
_GENERIC = struct.Struct(">BBH")

BEGIN = NetlinkMessage(_BATCH_BEGIN, NLM_F_REQUEST, _GENERIC.pack(0, 0, 10))
END = NetlinkMessage(_BATCH_END, NLM_F_REQUEST, _GENERIC.pack(0, 0, 10))


def message(kind: int, body: bytes, flags: int = 0, family: int = Family.IPV4) -> NetlinkMessage:
    """One nf_tables message."""
    return NetlinkMessage(_SUBSYSTEM | kind, NLM_F_REQUEST | flags, _GENERIC.pack(family, 0, 0) + body)


def create(kind: int, body: bytes, flags: int = 0, family: int = Family.IPV4) -> NetlinkMessage:
    """One nf_tables message that creates something if it is not there."""
    return message(kind, body, NLM_F_CREATE | flags, family)
