"""The VXLAN devices that answer probes and receive the answers, in a namespace of their own; and the probes' packets.

The code relies on this behaviour of the kernel:

* It answers an ARP request from 0.0.0.0 (RFC 5227) without making a neighbour entry, and repeats the address that was
  asked for. All of 10.0.0.0/8 is local in the namespace, so that address can carry the number of the probe.
* A VXLAN device that learns sends the answer to the VTEP that the request came from. So it needs no list of nodes.
"""

import ctypes
import os
import socket
import struct
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path

from agent.network.io import rtnetlink as rt
from agent.network.io import sysctl
from agent.network.io.netlink import NetlinkChannel, NetlinkMessage
from agent.network.state import Address, Link, LinkKind, Vxlan
from covey import limits
from covey.io import netns

NUMBERS = 1 << 24
_LOCAL_SUBNET, _LOCAL_BASE = "10.0.0.1/8", 10 << 24
_LOOPBACK_INDEX = 1
_LEARNED_MAX = 16_384  # FDB entries of a device: one for each agent that probed it in the last 5 minutes
_ETH_P_ARP, _ARP_REQUEST = 0x0806, 1
_VXLAN = struct.Struct("!II")  # flags, VNI (RFC 7348, 5)
_VXLAN_HAS_VNI = 1 << 27
_ETHERNET = struct.Struct("!6s6sH")
_ARP = struct.Struct("!HHBBH6sI6sI")  # RFC 826
_ARP_SENDER_ADDRESS_AT, _ARP_TARGET_MAC_AT = 14, 18
_SO_ATTACH_FILTER, _IP_MTU_DISCOVER, _IP_PMTUDISC_DONT = 26, 10, 0
_LOAD_WORD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06  # classic BPF


class ProbeDevices:
    """The namespace with its devices. `mac` is this agent's address in probes: random, so that nobody can forge answers.

    The namespace is bound to `scratch` only while it is set up. All methods raise OSError if the kernel refuses.
    """

    def __init__(self, scratch: Path, vxlan_port: int, mac: bytes) -> None:
        self._port, self._mac = vxlan_port, mac
        self.local_vteps: dict[bool, str] = {}
        netns.delete(scratch)
        netns.create(scratch)
        with ExitStack() as opened:
            try:
                sysctl.write(scratch, _sysctls())
                self._namespace = netns.open_fd(scratch)
                opened.callback(os.close, self._namespace)
                self._inside = opened.enter_context(NetlinkChannel(socket.NETLINK_ROUTE, scratch))
                self._answers = opened.enter_context(
                    netns.socket_inside(
                        scratch, socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_ARP)
                    )
                )
            finally:
                netns.delete(scratch)
            self._answers.setblocking(False)
            _accept_only_answers_to(self._answers, mac)
            _apply(self._inside, rt.set_link(Link("lo", LinkKind.LOOPBACK), _LOOPBACK_INDEX, None))
            _apply(self._inside, rt.address(Address("lo", _LOCAL_SUBNET), _LOOPBACK_INDEX))
            self._opened = opened.pop_all()

    def set_devices(self, local_vteps: Mapping[bool, str]) -> None:
        """Have a device for each of these addresses, by whether it is the tunnel's, and no other."""
        for encrypted, vtep in list(self.local_vteps.items()):
            if local_vteps.get(encrypted) != vtep:
                _apply(self._inside, rt.remove_link(_device_name(encrypted)))
                del self.local_vteps[encrypted]
        for encrypted in sorted(local_vteps.keys() - self.local_vteps.keys()):
            vxlan = Vxlan(limits.path_probe_vni, local_vteps[encrypted], self._port)
            link = Link(_device_name(encrypted), LinkKind.VXLAN, vxlan=vxlan)
            with NetlinkChannel(socket.NETLINK_ROUTE) as outside:
                _apply(outside, rt.vxlan(link, self._namespace, learned_max=_LEARNED_MAX))
            try:
                _apply(self._inside, rt.bring_up(link.name))
            except OSError:
                _apply(self._inside, rt.remove_link(link.name))
                raise
            self.local_vteps[encrypted] = local_vteps[encrypted]

    def send(self, vtep: str, size: int, number: int, *, encrypted: bool) -> None:
        """Send a probe of `size` bytes inside VXLAN, as a device would: from any port, and routers may fragment it."""
        request = _ARP.pack(1, 0x0800, 6, 4, _ARP_REQUEST, self._mac, 0, bytes(6), _LOCAL_BASE + number)
        packet = (
            _VXLAN.pack(_VXLAN_HAS_VNI, limits.path_probe_vni << 8)
            + _ETHERNET.pack(b"\xff" * 6, self._mac, _ETH_P_ARP)
            + request.ljust(size, b"\0")
        )
        with socket.socket(socket.AF_INET6 if encrypted else socket.AF_INET, socket.SOCK_DGRAM) as sender:
            sender.setblocking(False)
            sender.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_DONT)
            sender.bind((self.local_vteps[encrypted], 0))
            sender.sendto(packet, (vtep, self._port))

    def answered(self) -> Iterator[int]:
        """Yield the numbers of the probes whose answers have arrived."""
        with suppress(BlockingIOError):
            while True:
                answer = self._answers.recv(_ARP.size)
                yield int.from_bytes(answer[_ARP_SENDER_ADDRESS_AT:_ARP_TARGET_MAC_AT]) % NUMBERS

    def close(self) -> None:
        """Remove the devices and the namespace."""
        try:
            # The kernel would remove them later, and keep their VNI from the next agent until then.
            self.set_devices({})
        finally:
            self._opened.close()


def _apply(channel: NetlinkChannel, message: NetlinkMessage) -> None:
    if failures := channel.batch([message]):
        raise OSError(failures[0].number, str(failures[0]))


def _device_name(encrypted: bool) -> str:
    return "tunnel" if encrypted else "plain"


def _sysctls() -> dict[str, str]:
    """A new namespace inherits these from the host, where they may be set not to answer."""
    settings = {f"net/ipv4/conf/{links}/arp_ignore": "0" for links in ("all", "default")}
    return settings | ({"net/ipv6/conf/default/disable_ipv6": "1"} if sysctl.has_ipv6() else {})


def _accept_only_answers_to(receiver: socket.socket, mac: bytes) -> None:
    """Filter in the kernel, so that the probes of a thousand other nodes cannot fill the socket's buffer."""
    program = (
        (_LOAD_WORD, 0, 0, _ARP_TARGET_MAC_AT + 2),
        (_JUMP_IF_EQUAL, 0, 1, int.from_bytes(mac[2:])),
        (_RETURN, 0, 0, _ARP.size),
        (_RETURN, 0, 0, 0),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *each) for each in program))
    receiver.setsockopt(
        socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code))
    )
