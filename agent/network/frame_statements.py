"""Statements of firewall rules on Ethernet frames, and on the protocols that find MAC addresses. See `firewall`."""

from enum import IntEnum

from .digest_text import in_digests, members_in_digests


@members_in_digests("FrameKind", IPV4=0x0800, ARP=0x0806, IPV6=0x86DD)
class FrameKind(IntEnum):
    """What an Ethernet frame contains (EtherType)."""

    IPV4 = 0x0800
    ARP = 0x0806
    IPV6 = 0x86DD


@in_digests("EtherType(kind={})")
class EtherType:
    """Match frames of this kind, without a VLAN tag. In the family `BRIDGE`, a rule with addresses begins with it."""

    kind: FrameKind


@in_digests("SourceMacIsNot(mac={})")
class SourceMacIsNot:
    """Match frames from any other MAC address."""

    mac: str


@in_digests("DestMac(mac={}, negated={})")
class DestMac:
    """Match frames to this MAC address (or, negated, to any other). A packet that is routed has that of its arrival."""

    mac: str
    negated: bool = False


@in_digests("SourceMacNotInSet(set={})")
class SourceMacNotInSet:
    """Match frames whose source MAC address is not in the named set."""

    set: str


@in_digests("DestMacInSet(set={})")
class DestMacInSet:
    """Match frames whose destination MAC address is in the named set."""

    set: str


@in_digests("ArpSender(address={})")
class ArpSender:
    """Match ARP packets that speak for this IPv4 address."""

    address: str


@in_digests("IsIcmp(version={})")
class IsIcmp:
    """Match packets of ICMP for this version of IP: 4 or 6."""

    version: int


@in_digests("IsNeighbourSolicitation()")
class IsNeighbourSolicitation:
    """Match packets that ask for the MAC address of an IPv6 address (RFC 4861, 4.3)."""


@in_digests("IsNeighbourAdvertisement(target={})")
class IsNeighbourAdvertisement:
    """Match packets that tell the MAC address of the IPv6 address `target`, or of any (RFC 4861, 4.4)."""

    target: str = ""


@in_digests("DeliverLocally(mac={})")
class DeliverLocally:
    """Hand a frame to this host, whose bridge has the address `mac`, whoever it was for. The host then routes it."""

    mac: str


FrameStatement = (
    EtherType
    | SourceMacIsNot
    | DestMac
    | SourceMacNotInSet
    | DestMacInSet
    | ArpSender
    | IsIcmp
    | IsNeighbourSolicitation
    | IsNeighbourAdvertisement
    | DeliverLocally
)
