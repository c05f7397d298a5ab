"""Reserves the host's ports that are forwarded to tasks, so that no other program gets one unnoticed.

The firewall forwards such a port before any socket sees a packet. Nothing but a reservation tells a program that its
port is in use, or us that we would take the port of a program. A reservation is a socket that is bound, but neither
listens nor is read: other programs cannot bind the port, and while nothing is forwarded its clients are refused as if
there were no socket (UDP packets are ignored).
"""

import errno
import logging
import socket
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from covey.errors import FailedPrecondition
from covey.io.process import process_with_socket

from ..firewall import family_of
from ..host_problems import port_taken, port_text

_log = logging.getLogger(__name__)
_KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
_TABLES = {"tcp": ("tcp", "tcp6"), "udp": ("udp", "udp6")}
_LISTENING = {"tcp": "0A", "udp": "07"}
_ownerless = deque[tuple[int, str]](maxlen=16)
"""Ports and inodes of the kernel's UDP sockets. A search for their owner reads every descriptor on the host, in vain."""


class HostPorts:
    """The ports of this host that tasks have. A program that has one as well is named in a log line and in `remarks`."""

    def __init__(self) -> None:
        self._reservations = PortReservations()
        self._shared: dict[str, str] = {}  # by port, the remark on it

    @property
    def remarks(self) -> tuple[str, ...]:
        """One for each port that is forwarded although a program has it, too."""
        return tuple(self._shared.values())

    def reserve(self, keys: Iterable[str]) -> None:
        """Reserve the ports that a task publishes in host mode; raises `FailedPrecondition` if a program has one."""
        for key, program in self._reservations.reserve(keys).items():
            raise FailedPrecondition(
                f"port {port_text(key)} of this node is taken by {program}: stop that program, or publish another port"
            )

    def reserve_forwarded(self, forwarded: Iterable[str]) -> None:
        """Reserve exactly what is forwarded now. The mesh takes its ports on every node, even from a program."""
        problems = {
            key: port_taken(key, program)
            for key, program in self._reservations.reserve_exactly(forwarded).items()
        }
        for key in problems.keys() - self._shared:
            _log.error("%s: %s", problems[key].subject, problems[key].text)
        self._shared = {key: str(problem) for key, problem in problems.items()}

    def close(self) -> None:
        """Release all ports."""
        self._reservations.close()


class PortReservations:
    """Reserved ports by the keys of firewall maps: `tcp 8080`, or `tcp 8080 192.0.2.1` on one address.

    `tcp 8080 ::` is all of IPv6. A program that listens there commonly has IPv4 too, and prevents both reservations.

    Other protocols are not reserved, nor are addresses that this host does not have.
    """

    def __init__(self) -> None:
        self._sockets: dict[str, socket.socket] = {}

    def reserve(self, keys: Iterable[str]) -> dict[str, str]:
        """Reserve all of these or none; returns the programs that have some of them, by key."""
        new = [key for key in keys if key not in self._sockets]
        taken = {key: program for key in new if (program := self._reserve(key))}
        for key in new if taken else ():
            if key in self._sockets:
                self._sockets.pop(key).close()
        return taken

    def reserve_exactly(self, keys: Iterable[str]) -> dict[str, str]:
        """Reserve these and release all others; returns the programs that have some of these, by key."""
        wanted = set(keys)
        for key in self._sockets.keys() - wanted:
            self._sockets.pop(key).close()
        return {key: program for key in sorted(wanted) if (program := self._reserve(key))}

    def close(self) -> None:
        """Release all ports."""
        self.reserve_exactly(())

    def _reserve(self, key: str) -> str:
        """Reserve a port; returns the program that has it instead, "" if none has."""
        protocol, port, *address = key.split()
        own = address[0] if address else ""
        if key in self._sockets or protocol not in _KINDS or not _is_here(own):
            return ""
        reserved = _bind(protocol, own, int(port), reuse=False)
        if reserved is None:
            if program := port_owner(protocol, int(port)):
                return program
            # Connections that a program has left behind are in the way for a minute, though nobody has the port.
            reserved = _bind(protocol, own, int(port), reuse=True)
        if reserved is not None:
            self._sockets[key] = reserved
        return ""


def _is_here(address: str) -> bool:
    with socket.socket(family_of(address), socket.SOCK_DGRAM) as tried:
        try:
            tried.bind((address, 0))
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise
            return False
    return True


def _bind(protocol: str, address: str, port: int, *, reuse: bool) -> socket.socket | None:
    """Bind a port, with `reuse` also beside closed connections; then let no other socket be bound beside this one."""
    opened = socket.socket(family_of(address), _KINDS[protocol])
    try:
        if opened.family == socket.AF_INET6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuse)
        opened.bind((address, port))
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, False)
    except OSError as error:
        opened.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return None
    return opened


def port_owner(protocol: str, port: int) -> str:
    """The program that listens on a port in the thread's own namespace, "" if none does."""
    for table in _TABLES[protocol]:
        path = Path(f"/proc/thread-self/net/{table}")
        for line in path.read_text().splitlines()[1:] if path.exists() else ():
            fields = line.split()
            listens = int(fields[1].rpartition(":")[2], 16) == port and fields[3] == _LISTENING[protocol]
            if not listens or (port, fields[9]) in _ownerless:
                continue
            if program := _program_of(fields[9]):
                return program
            if protocol == "udp":
                _ownerless.append((port, fields[9]))
    return ""


def _program_of(inode: str) -> str:
    """The process that has a socket. The kernel's own sockets (VXLAN's) belong to none, and can be shared."""
    if pid := process_with_socket({f"socket:[{inode}]"}):
        with suppress(OSError):  # it ended while we looked
            return f"{Path(f'/proc/{pid}/comm').read_text(errors='replace').strip()} (pid {pid})"
    return ""
