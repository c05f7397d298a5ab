"""Opens the sockets behind a container's 127.0.0.11, and those to upstream servers."""

import errno
import fcntl
import os
import socket
import struct
from dataclasses import dataclass
from pathlib import Path

from covey import limits
from covey.io import netns

from ..feed import Upstream
from .redirect import is_redirected, redirect_port_53

_LISTEN_BACKLOG = 16
_SIOCGIFINDEX = 0x8933
_IFREQ = struct.Struct("16si20x")  # the name and the index of an interface; see netdevice(7)
_NON_BLOCKING_UDP = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
_NON_BLOCKING_TCP = socket.SOCK_STREAM | socket.SOCK_NONBLOCK


@dataclass(frozen=True, slots=True)
class ListeningSockets:
    """A container's two sockets. `namespace` identifies the network namespace in which they were opened."""

    udp: socket.socket
    tcp: socket.socket
    namespace: tuple[int, int]

    @property
    def udp_port(self) -> int:
        """The port to which 127.0.0.11:53/udp is redirected."""
        return int(self.udp.getsockname()[1])

    @property
    def tcp_port(self) -> int:
        """The port to which 127.0.0.11:53/tcp is redirected."""
        return int(self.tcp.getsockname()[1])

    def close(self) -> None:
        """Close both sockets. The redirect rules stay until the container's namespace is removed."""
        self.udp.close()
        self.tcp.close()


def namespace_at(path: Path) -> tuple[int, int]:
    """Identify the namespace that is mounted at `path`. Raises OSError if there is none."""
    status = os.stat(path)
    return status.st_dev, status.st_ino


def listen(path: Path, udp_port: int = 0, tcp_port: int = 0) -> ListeningSockets:
    """Open both sockets inside the namespace at `path`, and redirect 127.0.0.11:53 to them.

    The given ports are used again if they are free, or belong to the previous DNS process: conntrack still sends
    earlier clients there. Raises OSError if the namespace does not exist, or its loopback is down.
    """
    if not netns.exists(path):
        raise FileNotFoundError(errno.ENOENT, "no network namespace", str(path))
    namespace = namespace_at(path)
    udp = _bound(path, _NON_BLOCKING_UDP, udp_port)
    try:
        tcp = _bound(path, _NON_BLOCKING_TCP, tcp_port)
        try:
            tcp.listen(_LISTEN_BACKLOG)
            listening = ListeningSockets(udp, tcp, namespace)
            redirect_dns(path, listening)
        except BaseException:
            tcp.close()
            raise
    except BaseException:
        udp.close()
        raise
    return listening


def redirect_dns(path: Path, listening: ListeningSockets) -> None:
    """Redirect 127.0.0.11:53 of the namespace at `path` to these sockets. Raises OSError with the kernel's reason."""
    redirect_port_53(path, listening.udp_port, listening.tcp_port)


def redirect_problem(path: Path, listening: ListeningSockets) -> str:
    """Why 127.0.0.11:53 of the namespace at `path` is not redirected to these sockets; empty if it is."""
    try:
        if namespace_at(path) != listening.namespace:
            return "its sockets are open in another namespace"
        redirected = is_redirected(path, listening.udp_port, listening.tcp_port)
    except OSError as error:
        return str(error)
    return "" if redirected else "its nftables rules are missing or wrong"


def _bound(path: Path, kind: int, port: int) -> socket.socket:
    sock = netns.socket_inside(path, socket.AF_INET, kind)
    try:
        if kind & socket.SOCK_STREAM:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # So that the next DNS process can open it beside us.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        try:
            sock.bind((limits.dns_address, port))
        except OSError as error:
            if error.errno != errno.EADDRINUSE or not port:
                raise
            sock.bind((limits.dns_address, 0))
    except BaseException:
        sock.close()
        raise
    return sock


def send_query(path: Path | None, upstream: Upstream, data: bytes) -> socket.socket:
    """Send `data` to `upstream` from a fresh UDP socket of the namespace at `path` (None: the node's own).

    The socket is connected: the kernel accepts only packets of this server, and reports refusals.
    """
    sock = netns.socket_inside(path, _family(upstream), _NON_BLOCKING_UDP)
    try:
        sock.connect(socket_address(sock, upstream))
        sock.send(data)
    except BaseException:
        sock.close()
        raise
    return sock


def stream_socket(path: Path | None, upstream: Upstream) -> socket.socket:
    """Open an unconnected TCP socket towards `upstream`."""
    return netns.socket_inside(path, _family(upstream), _NON_BLOCKING_TCP)


def socket_address(sock: socket.socket, upstream: Upstream) -> tuple[str, int] | tuple[str, int, int, int]:
    """Return what `sock` connects to. The zone of `fe80::1%eth0` is an interface in the namespace of that socket.

    Raises OSError if there is no such interface.
    """
    address, _, zone = upstream.address.partition("%")
    if not zone or sock.family != socket.AF_INET6:
        return address, upstream.port
    if zone.isdecimal() and len(zone) < 10:
        return address, upstream.port, 0, int(zone)
    _, index = _IFREQ.unpack(fcntl.ioctl(sock, _SIOCGIFINDEX, _IFREQ.pack(zone.encode(), 0)))
    return address, upstream.port, 0, index


def _family(upstream: Upstream) -> int:
    return socket.AF_INET6 if ":" in upstream.address else socket.AF_INET
