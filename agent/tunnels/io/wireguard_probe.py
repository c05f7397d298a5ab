"""Finds out which WireGuard works on this host, by sending a packet through a tunnel between two scratch namespaces."""

import errno
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Interface
from pathlib import Path

from agent.network import ops
from agent.network.io.apply_plan import apply_plan
from agent.network.io.netns_channels import NetnsChannels
from agent.network.io.port_reservations import port_owner
from agent.network.state import Address, Link, LinkKind
from covey import limits
from covey.errors import CoveyError
from covey.io import netns

from .. import names
from ..key_rotation import KeyPair
from ..plan import SetPeer
from ..state import Guard
from . import guard_table, keys, links
from .devices import IMPLEMENTATIONS
from .wireguard import TunnelFault, WireGuard
from .wireguard_go import PROGRAM, WireGuardGo

_IPV6 = Path("/proc/sys/net/ipv6")
_ENDS = ("tunnel-a", "tunnel-b")
# TEST-NET-1 (RFC 5737): addresses that nobody has; they never leave the namespaces
_UNDERLAY = (
    "192.0.2.1/24",
    "192.0.2.2/24",
)
_PREFIX = "fd00::/48"
_INSIDE = ("fd00::1", "fd00::2")
_PORT = 9
_SAID = b"a packet of Covey's probe of tunnels"


def find_wireguard(
    directory: Path, node_id: str, mtu: int = limits.tunnel_underlay_mtu_min
) -> tuple[WireGuard | None, str]:
    """Return the first implementation that delivers a packet, or None and the reason why there is none.

    `directory` is for scratch namespaces, `mtu` is the underlay's (0 if unknown). If an earlier agent has left running
    tunnels here, they show what works.
    """
    if not _IPV6.exists():
        return (
            None,
            "this kernel runs without IPv6, which tunnels need for their addresses; boot without ipv6.disable=1",
        )
    if 0 < mtu < limits.tunnel_underlay_mtu_min:
        least = limits.tunnel_underlay_mtu_min
        return (
            None,
            f"the interface to other nodes has an MTU of {mtu}, and encrypted networks need "
            f"{least}; raise its MTU",
        )
    for port in range(limits.tunnel_port, limits.tunnel_port + names.GENERATIONS_MAX):
        if program := _taken(port):
            return None, f"UDP port {port} is taken by {program}; stop that program, and restart coveyd"
    left = set(names.devices(node_id)).intersection(links.names())
    for kind in IMPLEMENTATIONS:
        wireguard = kind()
        if any(wireguard.read(name) is not None for name in left):
            return wireguard, ""
        wireguard.close()
    refusals = []
    for kind in IMPLEMENTATIONS:
        ends = kind(), kind()  # one for each namespace
        try:
            _pass_a_packet(directory, node_id, ends)
        except (CoveyError, OSError) as error:
            refusals.append(f"{ends[0].kind}: {str(error)[: limits.program_error_chars_max]}")
        else:
            return kind(), ""
    return None, (
        "WireGuard does not work on this host; use a kernel with CONFIG_WIREGUARD, or install "
        f"the package wireguard-go ({'; '.join(refusals)})"
    )


def _taken(port: int) -> str:
    """What else on this host has the port of a tunnel; "" if it is free, or running tunnels of an earlier agent have
    it.
    """
    existing = [name for name in links.names() if names.is_device(name)]
    program = port_owner("udp", port)
    if program:
        ours = {f"{PROGRAM} (pid {WireGuardGo().server(name)})" for name in existing}
        return "" if program in ours else program
    if not existing and not _is_free(port):
        return "the kernel, for another WireGuard device perhaps (ip -d link show type wireguard)"
    return ""


def _is_free(port: int) -> bool:
    for family in (socket.AF_INET, socket.AF_INET6):
        with socket.socket(family, socket.SOCK_DGRAM) as tried:
            if family == socket.AF_INET6:
                tried.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            try:
                tried.bind(("", port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    return False
    return True


def _pass_a_packet(directory: Path, node_id: str, ends: tuple[WireGuard, WireGuard]) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    channels = NetnsChannels(directory)
    # 15 bytes, the most there may be; all namespaces share the directory of wireguard-go's sockets
    devices = [f"{names.device(node_id, slot)}p" for slot in range(2)]
    pairs = [keys.make(generation) for generation in (0, 1)]
    try:
        for end in _ENDS:
            netns.delete(directory / end)
        apply_plan(channels, _underlay())
        for place in (0, 1):
            netns.call_inside(directory / _ENDS[place], partial(_open, ends[place], devices, pairs, place))
        _exchange(directory)
    finally:
        with ThreadPoolExecutor(2) as both:  # the kernel takes 40 ms to remove a device
            list(both.map(_close, [directory / end for end in _ENDS], ends, devices))
        channels.close()
        for end in _ENDS:
            netns.delete(directory / end)


def _underlay() -> list[ops.NetworkOperation]:
    second = Link("u1", LinkKind.VETH, peer=(_ENDS[0], "u0"))
    return [
        *(ops.CreateNetns(end) for end in _ENDS),
        ops.CreateLink(_ENDS[0], Link("bridge", LinkKind.BRIDGE)),
        ops.CreateLink(_ENDS[0], Link("u0", LinkKind.VETH, master="bridge", peer=(_ENDS[1], "u1")), second),
        ops.SetLink(_ENDS[1], second),
        ops.AddAddress(_ENDS[0], Address("bridge", _UNDERLAY[0])),
        ops.AddAddress(_ENDS[1], Address("u1", _UNDERLAY[1])),
    ]


def _open(wireguard: WireGuard, devices: list[str], pairs: list[KeyPair], place: int) -> None:
    """Set up one end of the tunnel, in its namespace."""
    name, other = devices[place], 1 - place
    # the guard must let tunnels through
    guard_table.put(Guard((name,), _PREFIX, limits.vxlan_port, (1,)))
    wireguard.create(name)
    wireguard.set_key(name, pairs[place].private_key, limits.tunnel_port)
    endpoint = f"{IPv4Interface(_UNDERLAY[other]).ip}:{limits.tunnel_port}"
    wireguard.set_peers(name, [SetPeer(name, pairs[other].public_key, endpoint, _INSIDE[other], new=True)])
    links.bring_up(name, 1280)
    links.set_address(name, _INSIDE[place], present=True)
    links.set_route(name, _INSIDE[other], present=True)


def _close(namespace: Path, wireguard: WireGuard, name: str) -> None:
    with suppress(CoveyError, OSError):
        netns.call_inside(namespace, partial(wireguard.remove, name))
        wireguard.close()


def _exchange(directory: Path) -> None:
    receiver = netns.socket_inside(directory / _ENDS[1], socket.AF_INET6, socket.SOCK_DGRAM)
    sender = netns.socket_inside(directory / _ENDS[0], socket.AF_INET6, socket.SOCK_DGRAM)
    with receiver, sender:
        receiver.bind((_INSIDE[1], _PORT))
        receiver.settimeout(0.1)
        until = time.monotonic() + limits.tunnel_probe_s
        while time.monotonic() < until:
            sender.sendto(_SAID, (_INSIDE[1], _PORT))
            with suppress(TimeoutError):
                if receiver.recv(2 * len(_SAID)) == _SAID:
                    return
    raise TunnelFault(f"no packet arrived within {limits.tunnel_probe_s:g} s")
