"""The addresses of this host's network interfaces."""

import array
import fcntl
import ipaddress
import socket
import struct
from pathlib import Path

from covey.model.address import join_host_port
from covey.model.nodes.node_config import NodeConfig

_SIOCGIFADDR = 0x8915
_LOOPBACK = "lo"
_ANY_PORT = 9  # to connect a UDP socket sends nothing, and only looks up the route
_IPV6_ADDRESSES = Path("/proc/thread-self/net/if_inet6")
_GLOBAL, _TEMPORARY_OR_UNUSABLE = 0x00, 0x01 | 0x08 | 0x20 | 0x40  # scope; flags of if_addr.h


def addresses_by_interface() -> dict[str, str]:
    """Return the first IPv4 address of every interface except loopback; without one, its first IPv6 address."""
    found = {}
    ipv6 = _ipv6_addresses(_IPV6_ADDRESSES.read_text()) if _IPV6_ADDRESSES.exists() else {}
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        for _, name in socket.if_nameindex():
            if name == _LOOPBACK:
                continue
            request = array.array("B", struct.pack("256s", name.encode()[:15]))
            try:
                fcntl.ioctl(control, _SIOCGIFADDR, request)
            except OSError:
                if name in ipv6:
                    found[name] = ipv6[name]
                continue
            found[name] = socket.inet_ntoa(request.tobytes()[20:24])
    return found


def is_local(address: str) -> bool:
    """Return whether this host has an address. To bind is no proof: with `ip_nonlocal_bind` any address will do."""
    return bool(address) and bool(_source(address, bound=True))


def is_neighbour(address: str) -> bool:
    """Return whether an IPv4 address is in a subnet of this host, so that no router is on the way to it."""
    return bool(_source(address, direct=True))


def source_towards(address: str) -> str:
    """Return the address from which this host sends to another; "" if it has no route."""
    return _source(address)


def _source(address: str, *, bound: bool = False, direct: bool = False) -> str:
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_DONTROUTE, direct)
        try:
            if bound:
                probe.bind((address, 0))
            probe.connect((address, _ANY_PORT))
        except OSError:
            return ""
        return str(probe.getsockname()[0])


def address_to_dial(config: NodeConfig, manager: str) -> str:
    """Return where this host reaches the manager with a control address.

    That differs only for its own manager: few NATs turn a host's packets back to it, and the address may be gone.
    """
    if manager != config.control_address:
        return manager
    own = (config.advertise_address, config.source_address)
    host = next(filter(is_local, own), "127.0.0.1") if config.listens_on_all else config.listen_address
    return join_host_port(host, config.control_port)


def _ipv6_addresses(listed: str) -> dict[str, str]:
    """Return the first lasting global IPv6 address of every interface. `listed` is the kernel's `if_inet6`."""
    found = dict[str, str]()
    for line in listed.splitlines():
        digits, _, _, scope, flags, name = line.split()
        if int(scope, 16) == _GLOBAL and not int(flags, 16) & _TEMPORARY_OR_UNUSABLE:
            found.setdefault(name, str(ipaddress.IPv6Address(int(digits, 16))))
    return found
