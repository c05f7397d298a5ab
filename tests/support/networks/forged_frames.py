"""Frames as a task with its default capabilities can forge them, for the test bed's own namespaces."""

import socket
import struct
from ipaddress import ip_address
from pathlib import Path

from covey.io import netns

_ICMPV6 = 58


def mac_of(ipv4: str) -> bytes:
    """The MAC address of the endpoint with this IPv4 address."""
    return b"\x02\x42" + socket.inet_aton(ipv4)


def checksum(data: bytes) -> bytes:
    data += bytes(len(data) % 2)
    total: int = sum(struct.unpack(f">{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return struct.pack(">H", 0xFFFF - total or 0xFFFF)


def _packet(source: str, to: str, protocol: int, body: bytes, checksum_at: int) -> bytes:
    """An IP packet of either family, after its EtherType."""
    addresses = ip_address(source).packed + ip_address(to).packed
    summed = checksum(addresses + struct.pack(">HH", protocol, len(body)) + body)
    body = body[:checksum_at] + summed + body[checksum_at + 2 :]
    if ":" in to:
        return b"\x86\xdd" + struct.pack(">IHBB", 6 << 28, len(body), protocol, 255) + addresses + body
    head = struct.pack(">BBHHHBB", 0x45, 0, 20 + len(body), 1, 0, 64, protocol)
    return b"\x08\x00" + head + checksum(head + addresses) + addresses + body


def udp(source: tuple[str, int], to: tuple[str, int], payload: bytes) -> bytes:
    body = struct.pack(">HHHH", source[1], to[1], 8 + len(payload), 0) + payload
    return _packet(source[0], to[0], socket.IPPROTO_UDP, body, 6)


def claim(address: str, mac: bytes, source: str, to: str) -> bytes:
    """Tell `to` that `address` is at `mac`: by ARP, or by a neighbour advertisement from `source` that overrides."""
    if ":" in address:
        body = struct.pack(">BBHI", 136, 0, 0, 0x6000_0000) + ip_address(address).packed + b"\x02\x01" + mac
        return _packet(source, to, _ICMPV6, body, 2)
    head = struct.pack(">HHBBH", 1, 0x0800, 6, 4, 1)
    return b"\x08\x06" + head + mac + socket.inet_aton(address) + bytes(6) + socket.inet_aton(to)


def send_frame(task: Path, interface: str, source: bytes, to: bytes, packet: bytes) -> None:
    """Send a frame by an interface of a task."""
    with netns.socket_inside(task, socket.AF_PACKET, socket.SOCK_RAW) as sender:
        sender.sendto(to + source + packet, (interface, 0))
