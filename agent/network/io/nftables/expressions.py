"""Encodes statements as expressions, the bytecode of nf_tables.

The kernel runs the expressions of a rule in order, on 16 registers of four bytes (8 to 23). One that loads writes a
register, or four with an IPv6 address. One that compares ends the rule if it does not match. The attributes of each are
its NFTA_* enumeration in nf_tables.h.
"""

import socket
import struct
from functools import lru_cache
from ipaddress import ip_network
from typing import NamedTuple

from covey import limits

from ...firewall import (
    Accept,
    AddSourceToSet,
    Balance,
    ClientAddress,
    ConnectionMatch,
    ConntrackStatement,
    Count,
    CtInvalid,
    CtMarkUnset,
    DestAddress,
    DestInSet,
    DestIsLocal,
    DestPort,
    DestPortInSet,
    DnatTarget,
    Drop,
    Family,
    HasSocket,
    Iifkind,
    Iifname,
    InSubnets,
    IsDnatted,
    IsMidstream,
    IsOriginal,
    IsReply,
    IsSyn,
    IsTcp,
    IsUdp,
    Jump,
    KeyKind,
    LinkMatch,
    Masquerade,
    Nfproto,
    Notrack,
    Oifname,
    OifnamePrefix,
    OriginalDest,
    Reject,
    RejectCode,
    RestoreMark,
    SenderStatement,
    ServerJump,
    SetCtMarkFromSourceMac,
    SetDestMacFromMark,
    SourceAddress,
    SourceInSet,
    Statement,
    TcpReset,
    VmapJump,
    VniInSet,
    family_of,
)
from ...frame_statements import (
    ArpSender,
    DeliverLocally,
    DestMac,
    DestMacInSet,
    EtherType,
    FrameStatement,
    IsIcmp,
    IsNeighbourAdvertisement,
    IsNeighbourSolicitation,
    SourceMacIsNot,
    SourceMacNotInSet,
)
from ..netlink import attribute, nested, packed_address, text, u8, u32_big

REGISTER = 8  # NFT_REG32_00
NEXT_REGISTER = 9
_AFTER_IPV6 = 12  # the first one after an IPv6 address
VERDICT_REGISTER = 0

PROTOCOL_NUMBERS = {"tcp": 6, "udp": 17, "sctp": 132}
VNI_OFFSET = 8 + 4  # after the UDP header and VXLAN's flags (RFC 7348, 5)

_EQUAL, _UNEQUAL, _AT_MOST = 0, 1, 3
_LINK_HEADER, _NETWORK_HEADER, _TRANSPORT_HEADER = 0, 1, 2
_MAC_DESTINATION, _MAC_SOURCE, _MAC_NUMBER = 0, 6, 2  # a MAC address ends in its endpoint's number
_DESTINATION_PORT_OFFSET = 2
_LOOKUP_INVERTED = 1
_UPDATE = 1
_META_IIFNAME, _META_OIFNAME, _META_NFPROTO, _META_L4PROTO = 6, 7, 15, 16
_META_MARK, _META_PKTTYPE, _META_IIFKIND, _PACKET_HOST = 3, 19, 26, 0
_MAC_BYTES, _ETHER_TYPE_OFFSET, _ARP_SENDER_OFFSET = 6, 12, 14
_ICMP = {4: 1, 6: 58}
_SOLICITATION, _ADVERTISEMENT, _TARGET_OFFSET = 135, 136, 8
_TCP_FLAGS_OFFSET, _SYN = 13, 2
_CT_STATE, _STATE_INVALID, _STATE_NEW = 0, 1, 8
_CT_DIRECTION, _REPLY = 1, 1
_CT_MARK, _CT_PROTOCOL, _CT_PROTO_DST, _ORIGINAL = 3, 10, 12, 0
_CT_STATUS, _IPS_DST_NAT = 2, 1 << 5
_FIB_RESULT_ADDRTYPE, _FIB_DADDR, _RTN_LOCAL = 3, 2, 2
_NAT_DNAT = 1
_SOCKET_TRANSPARENT = 0
_NF_DROP, _NF_ACCEPT, _NFT_JUMP = 0, 1, 0xFFFFFFFD
_REJECT_BY_ICMP, _REJECT_BY_RESET = 0, 1
LINK_NAME_BYTES = 16


class _Layout(NamedTuple):
    """Where the addresses of a family are: in the packet's header, and in its conntrack entry."""

    number: int
    source: int
    destination: int
    bytes: int
    after: int  # the first register after an address
    tracked: int  # NFT_CT_DST_IP, NFT_CT_DST_IP6
    tracked_source: int  # NFT_CT_SRC_IP, NFT_CT_SRC_IP6


_LAYOUT = {
    Family.IPV4: _Layout(socket.AF_INET, 12, 16, 4, NEXT_REGISTER, 20, 19),
    Family.IPV6: _Layout(socket.AF_INET6, 8, 24, 16, _AFTER_IPV6, 22, 21),
}
_REJECT_CODES = {
    Family.IPV4: {code: int(code) for code in RejectCode},
    Family.IPV6: {RejectCode.HOST_UNREACHABLE: 3, RejectCode.PORT_UNREACHABLE: 4},  # RFC 4443, 3.1
}


def expression(name: str, *data: bytes) -> bytes:
    """One expression, as an element of a rule's list."""
    return nested(1, text(1, name), nested(2, *data))


def encode(statement: Statement, map_id: int, family: Family = Family.IPV4) -> bytes:
    """The expressions of one statement. `map_id` is the number of the rule's own map or set in the transaction."""
    if isinstance(statement, FrameStatement):
        return _of_frame(statement)
    if isinstance(statement, ConnectionMatch):
        return _match_connection(statement, map_id, family)
    if isinstance(statement, ConntrackStatement):
        return _of_connection(statement, family)
    match statement:
        case Nfproto(wanted):
            return _meta(_META_NFPROTO, REGISTER) + _compare(bytes((wanted,)))
        case SourceAddress(cidr, negated):
            return _address(_LAYOUT[family_of(cidr)].source, cidr, negated)
        case DestAddress(cidr, negated):
            return _address(_LAYOUT[family_of(cidr)].destination, cidr, negated)
        case Iifname() | Oifname() | Iifkind() | OifnamePrefix():
            return _of_link(statement)
        case DestInSet() | DestPort() | DestPortInSet() | HasSocket():
            return _to_destination(statement, family)
        case IsTcp():
            return _l4proto("tcp")
        case IsSyn():
            flags = _payload(_TRANSPORT_HEADER, _TCP_FLAGS_OFFSET, 1, REGISTER)
            return flags + _mask(bytes((_SYN,))) + _compare(bytes((_SYN,)))
        case IsUdp():
            return _l4proto("udp")
        case SourceInSet() | VniInSet() | AddSourceToSet() | Count():
            return _of_sender(statement, family)
        case Jump(chain):
            return _verdict(_NFT_JUMP, text(2, chain))
        case DestIsLocal():
            return _address_type() + _compare(struct.pack("=I", _RTN_LOCAL))
        case Reject(code):
            said = _REJECT_CODES[family][code]
            return expression("reject", u32_big(1, _REJECT_BY_ICMP), u8(2, said))
        case TcpReset():
            return expression("reject", u32_big(1, _REJECT_BY_RESET))
        case Masquerade():
            return expression("masq")
        case Drop() | Accept():
            return _verdict(_NF_DROP if isinstance(statement, Drop) else _NF_ACCEPT)
        case Balance():
            has_ports = bool(statement.targets[0].port)
            return _balance(len(statement.targets), statement.by_client, has_ports, map_id, family)
        case VmapJump():
            raise AssertionError("a jump by a map needs the map's kind: use `vmap`")


def _of_link(statement: LinkMatch) -> bytes:
    """Go on only with packets that arrive or leave by certain links."""
    match statement:
        case Iifname(name, negated):
            return _meta(_META_IIFNAME, REGISTER) + _compare(link_name_bytes(name), negated)
        case Oifname(name, negated):
            return _meta(_META_OIFNAME, REGISTER) + _compare(link_name_bytes(name), negated)
        case Iifkind(kind):
            return _meta(_META_IIFKIND, REGISTER) + _compare(link_name_bytes(kind))
        case OifnamePrefix(prefix):
            return _meta(_META_OIFNAME, REGISTER) + _compare(prefix.encode())


def _to_destination(statement: DestInSet | DestPort | DestPortInSet | HasSocket, family: Family) -> bytes:
    """Go on only with packets to this port, to the addresses or ports in the set, or to a socket that waits for them."""
    if isinstance(statement, DestInSet):
        return _destination(family) + expression("lookup", text(1, statement.set), u32_big(2, REGISTER))
    if isinstance(statement, HasSocket):  # without a socket, nothing can be loaded, and the rule ends
        # The comparison is always true. nft prints nothing of a value that is only loaded.
        always = expression("cmp", u32_big(1, REGISTER), u32_big(2, _AT_MOST), nested(3, attribute(1, b"\1")))
        return expression("socket", u32_big(1, _SOCKET_TRANSPARENT), u32_big(2, REGISTER)) + always
    if isinstance(statement, DestPortInSet):
        return _load_port() + expression("lookup", text(1, statement.set), u32_big(2, REGISTER))
    loaded = _payload(_TRANSPORT_HEADER, _DESTINATION_PORT_OFFSET, 2, REGISTER)
    return _l4proto(statement.protocol) + loaded + _compare(struct.pack(">H", statement.port))


def _address_type() -> bytes:
    """Load the type of the destination address, as the routing table sees it."""
    return expression("fib", u32_big(1, REGISTER), u32_big(2, _FIB_RESULT_ADDRTYPE), u32_big(3, _FIB_DADDR))


def _l4proto(protocol: str) -> bytes:
    """Go on only with packets of this transport protocol."""
    return _meta(_META_L4PROTO, REGISTER) + _compare(bytes((PROTOCOL_NUMBERS[protocol],)))


def vmap(name: str, kind: KeyKind, family: Family) -> bytes:
    """Jump to the chain that the map has for the packet's destination, or for the link that it arrived by."""
    match kind:
        case KeyKind.ADDRESS:
            key = _destination(family)
        case KeyKind.PORT:
            key = _load_port()
        case KeyKind.MAC:
            key = _load_mac(_MAC_DESTINATION)
        case KeyKind.LINK:
            key = _meta(_META_IIFNAME, REGISTER)
        case KeyKind.VNI:
            raise AssertionError(f"{name} is a set of VNIs, and no map")
    return key + _verdict_of(name)


def _destination(family: Family) -> bytes:
    layout = _LAYOUT[family]
    return _payload(_NETWORK_HEADER, layout.destination, layout.bytes, REGISTER)


def _load_port() -> bytes:
    """Load the transport protocol and destination port."""
    port = _payload(_TRANSPORT_HEADER, _DESTINATION_PORT_OFFSET, 2, NEXT_REGISTER)
    return _meta(_META_L4PROTO, REGISTER) + port


@lru_cache(maxsize=16_384)
def target_bytes(to: DnatTarget) -> bytes:
    """A target as a map's value: the address, and the port if it is to change."""
    packed = packed_address(to.address)
    return packed + struct.pack(">H", to.port) + b"\0\0" if to.port else packed


def _of_sender(statement: SenderStatement, family: Family) -> bytes:
    """Statements that filter VXLAN packets by sender and VNI, and count them."""
    match statement:
        case SourceInSet(name, negated):
            inverted = u32_big(5, _LOOKUP_INVERTED if negated else 0)
            return _sender(family) + expression("lookup", text(1, name), u32_big(2, REGISTER), inverted)
        case VniInSet(name):
            # without the reserved byte after it
            number = _payload(_TRANSPORT_HEADER, VNI_OFFSET, 3, REGISTER)
            return number + expression("lookup", text(1, name), u32_big(2, REGISTER))
        case AddSourceToSet(name):
            until = attribute(6, struct.pack(">Q", int(limits.dropped_sources_kept_s * 1000)))
            noted = text(1, name), u32_big(3, _UPDATE), u32_big(4, REGISTER), until
            return _sender(family) + expression("dynset", *noted)
        case Count():
            return expression("counter", attribute(1, bytes(8)), attribute(2, bytes(8)))


def _sender(family: Family) -> bytes:
    layout = _LAYOUT[family]
    return _payload(_NETWORK_HEADER, layout.source, layout.bytes, REGISTER)


def _of_connection(statement: ConntrackStatement, family: Family) -> bytes:
    """Statements of the routing mesh, on conntrack entries and marks."""
    match statement:
        case OriginalDest(protocol, port, address):
            return (
                _tracked(_CT_PROTOCOL, original=True)
                + _compare(bytes((PROTOCOL_NUMBERS[protocol],)))
                + _tracked(_CT_PROTO_DST, original=True)
                + _compare(struct.pack(">H", port))
                + (_sent_to(address, family) if address else b"")
            )
        case IsDnatted(negated):
            status = _tracked(_CT_STATUS) + _mask(struct.pack("=I", _IPS_DST_NAT))
            return status + _compare(bytes(4), negated=not negated)
        case CtInvalid():
            return _tracked(_CT_STATE) + _compare(struct.pack("=I", _STATE_INVALID))
        case CtMarkUnset():
            return _tracked(_CT_MARK) + _compare(bytes(4))
        case SetCtMarkFromSourceMac():
            number = _payload(_LINK_HEADER, _MAC_SOURCE + _MAC_NUMBER, 4, REGISTER)
            return number + expression("ct", u32_big(2, _CT_MARK), u32_big(4, REGISTER))
        case RestoreMark():
            marked = _tracked(_CT_MARK) + _compare(bytes(4), negated=True)
            return marked + expression("meta", u32_big(2, _META_MARK), u32_big(3, REGISTER))
        case SetDestMacFromMark():
            # this family has no `ct` expression, so the packet's own mark is used
            return _meta(_META_MARK, REGISTER) + _compare(bytes(4), negated=True) + _write_mac(_MAC_NUMBER, 4)
        case Notrack():
            return expression("notrack")


def _match_connection(statement: ConnectionMatch, set_id: int, family: Family) -> bytes:
    """Statements that ask who has connected to whom."""
    match statement:
        case IsOriginal():
            return _tracked(_CT_DIRECTION) + _compare(bytes((_ORIGINAL,)))
        case IsReply():
            return _tracked(_CT_DIRECTION) + _compare(bytes((_REPLY,)))
        case IsMidstream():
            is_new = _tracked(_CT_STATE) + _compare(struct.pack("=I", _STATE_NEW))
            flags = _payload(_TRANSPORT_HEADER, _TCP_FLAGS_OFFSET, 1, REGISTER)
            return is_new + _l4proto("tcp") + flags + _mask(bytes((_SYN,))) + _compare(b"\0")
        case ClientAddress(cidr):
            return _client(family) + _within(cidr)
        case InSubnets(subnets, of_client, negated):
            inverted = u32_big(5, _LOOKUP_INVERTED if negated else 0)
            key = (_client if of_client else _sender)(family_of(subnets))
            return key + expression(
                "lookup", text(1, "__set%d"), u32_big(2, REGISTER), u32_big(4, set_id), inverted
            )
        case ServerJump(name):
            answers = expression(
                "ct", u32_big(1, REGISTER), u32_big(2, _LAYOUT[family].tracked_source), u8(3, _REPLY)
            )
            return answers + _verdict_of(name)


def _client(family: Family) -> bytes:
    return _tracked(_LAYOUT[family].tracked_source, original=True)


def _of_frame(statement: FrameStatement) -> bytes:
    """Statements on Ethernet headers, and on the protocols that find MAC addresses."""
    match statement:
        case EtherType(kind):
            return _payload(_LINK_HEADER, _ETHER_TYPE_OFFSET, 2, REGISTER) + _compare(struct.pack(">H", kind))
        case SourceMacIsNot(mac):
            return _load_mac(_MAC_SOURCE) + _compare(mac_bytes(mac), negated=True)
        case DestMac(mac, negated):
            return _load_mac(_MAC_DESTINATION) + _compare(mac_bytes(mac), negated)
        case SourceMacNotInSet(name):
            inverted = u32_big(5, _LOOKUP_INVERTED)
            return _load_mac(_MAC_SOURCE) + expression(
                "lookup", text(1, name), u32_big(2, REGISTER), inverted
            )
        case DestMacInSet(name):
            return _load_mac(_MAC_DESTINATION) + expression("lookup", text(1, name), u32_big(2, REGISTER))
        case ArpSender(address):
            return _address(_ARP_SENDER_OFFSET, address, negated=False)
        case IsIcmp(version):
            return _meta(_META_L4PROTO, REGISTER) + _compare(bytes((_ICMP[version],)))
        case IsNeighbourSolicitation():
            return _icmpv6_type(_SOLICITATION)
        case IsNeighbourAdvertisement(""):
            return _icmpv6_type(_ADVERTISEMENT)
        case IsNeighbourAdvertisement():
            target = _payload(_TRANSPORT_HEADER, _TARGET_OFFSET, 16, REGISTER)
            return _icmpv6_type(_ADVERTISEMENT) + target + _compare(packed_address(statement.target))
        case DeliverLocally(mac):
            # The kernel has already noted that the frame is for another host, and IP would drop it.
            for_host = expression("meta", u32_big(2, _META_PKTTYPE), u32_big(3, REGISTER))
            written = _load(mac_bytes(mac)) + _write_mac(0, _MAC_BYTES)
            return written + _load(bytes((_PACKET_HOST,))) + for_host


def mac_bytes(mac: str) -> bytes:
    """A MAC address as it is in a frame."""
    return bytes.fromhex(mac.replace(":", ""))


def _load_mac(offset: int) -> bytes:
    return _payload(_LINK_HEADER, offset, _MAC_BYTES, REGISTER)


def _icmpv6_type(number: int) -> bytes:
    is_icmp = _of_frame(IsIcmp(6))
    return is_icmp + _payload(_TRANSPORT_HEADER, 0, 1, REGISTER) + _compare(bytes((number,)))


def _load(value: bytes) -> bytes:
    return expression("immediate", u32_big(1, REGISTER), nested(2, attribute(1, value)))


def _sent_to(address: str, family: Family) -> bytes:
    return _tracked(_LAYOUT[family].tracked, original=True) + _compare(packed_address(address))


def _tracked(key: int, *, original: bool = False) -> bytes:
    """Load a value of the conntrack entry; with `original`, that of the original direction."""
    direction = (u8(3, _ORIGINAL),) if original else ()
    return expression("ct", u32_big(1, REGISTER), u32_big(2, key), *direction)


def _write_mac(offset: int, length: int) -> bytes:
    """Write the register to the frame's destination address, which is in no checksum."""
    where = u32_big(2, _LINK_HEADER), u32_big(3, _MAC_DESTINATION + offset), u32_big(4, length)
    return expression("payload", u32_big(5, REGISTER), *where, u32_big(6, 0), u32_big(7, 0), u32_big(8, 0))


@lru_cache(maxsize=256)  # the rules of all tasks that call a service differ only in their maps
def _balance(total: int, by_client: bool, has_ports: bool, map_id: int, family: Family) -> bytes:
    """Choose a number by round robin or by a hash of the client's address, look up its target, and translate."""
    layout = _LAYOUT[family]
    port = (u32_big(5, layout.after),) if has_ports else ()
    if by_client:
        hashed = u32_big(1, REGISTER), u32_big(2, REGISTER), u32_big(3, layout.bytes), u32_big(4, total)
        chosen = _payload(_NETWORK_HEADER, layout.source, layout.bytes, REGISTER)
        chosen += expression("hash", *hashed, u32_big(5, 0), u32_big(6, 0), u32_big(7, 0))
    else:
        counted = u32_big(1, REGISTER), u32_big(2, total), u32_big(3, 0), u32_big(4, 0)
        chosen = expression("numgen", *counted)
    return (
        chosen
        + expression(
            "lookup", text(1, "__map%d"), u32_big(2, REGISTER), u32_big(3, REGISTER), u32_big(4, map_id)
        )
        + expression("nat", u32_big(1, _NAT_DNAT), u32_big(2, layout.number), u32_big(3, REGISTER), *port)
    )


def _verdict(code: int, *chain: bytes) -> bytes:
    return expression(
        "immediate", u32_big(1, VERDICT_REGISTER), nested(2, nested(2, u32_big(1, code), *chain))
    )


def _verdict_of(name: str) -> bytes:
    return expression("lookup", text(1, name), u32_big(2, REGISTER), u32_big(3, VERDICT_REGISTER))


def _address(offset: int, cidr: str, negated: bool) -> bytes:
    size = _LAYOUT[family_of(cidr)].bytes
    return _payload(_NETWORK_HEADER, offset, size, REGISTER) + _within(cidr, negated)


def _within(cidr: str, negated: bool = False) -> bytes:
    """Go on only if the address in the register is in `cidr` (or, negated, is not)."""
    net = ip_network(cidr)
    masked = _mask(net.netmask.packed) if net.prefixlen < net.max_prefixlen else b""
    return masked + _compare(net.network_address.packed, negated)


def _mask(mask: bytes) -> bytes:
    """Keep only these bits of the register."""
    registers = u32_big(1, REGISTER), u32_big(2, REGISTER), u32_big(3, len(mask))
    return expression(
        "bitwise", *registers, nested(4, attribute(1, mask)), nested(5, attribute(1, bytes(len(mask))))
    )


def _payload(base: int, offset: int, length: int, register: int) -> bytes:
    return expression(
        "payload", u32_big(1, register), u32_big(2, base), u32_big(3, offset), u32_big(4, length)
    )


def _meta(key: int, register: int) -> bytes:
    return expression("meta", u32_big(1, register), u32_big(2, key))


def _compare(value: bytes, negated: bool = False) -> bytes:
    how = _UNEQUAL if negated else _EQUAL
    return expression("cmp", u32_big(1, REGISTER), u32_big(2, how), nested(3, attribute(1, value)))


def link_name_bytes(name: str) -> bytes:
    """The name of a link as the kernel has it."""
    return name.encode().ljust(LINK_NAME_BYTES, b"\0")
