"""Finds what is wrong with the network between the nodes.

Some network cards compute wrong checksums for packets inside a tunnel (checksum offload). The receiving kernel drops
such packets and counts them, and nobody else notices.

In clouds, the interface may have a larger MTU than the way to another node. The kernel learns that from the routers, if
they say so, and remembers it for some minutes.
"""

import socket
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from covey.io import netns

_COUNTERS = Path("/proc/thread-self/net")
_NAME = "InCsumErrors"
_IP_MTU = 14
_ANY_PORT = 9


class ChecksumErrors:
    """How many there were since this began, in all namespaces together."""

    def __init__(self) -> None:
        self.total = 0
        self._last: dict[Path, int] = {}

    def read(self, namespaces: Iterable[Path]) -> int:
        """Read the counters of these namespaces; return the total."""
        now = dict[Path, int]()
        for path in namespaces:
            with suppress(OSError):  # the task has gone
                now[path] = netns.call_inside(path, _errors_here)
        self.total += sum(count - self._last.get(path, count) for path, count in now.items())
        self._last = now
        return self.total


def _errors_here() -> int:
    """The errors of TCP and UDP in the thread's own namespace."""
    lines = [line.split() for line in (_COUNTERS / "snmp").read_text().splitlines()]
    counted = sum(
        int(values[names.index(_NAME)])
        for names, values in zip(lines[::2], lines[1::2], strict=True)
        if names[0] in ("Tcp:", "Udp:") and _NAME in names
    )
    ipv6 = _COUNTERS / "snmp6"
    rows = [line.split() for line in ipv6.read_text().splitlines()] if ipv6.exists() else []
    return counted + sum(int(value) for name, value in rows if name == f"Udp6{_NAME}")


def narrowest_path(peers: Iterable[str]) -> tuple[int, str] | None:
    """The smallest MTU of the paths to these IPv4 addresses, as the kernel knows it, and the address. Sends nothing."""
    found = list[tuple[int, str]]()
    for peer in (each for each in peers if ":" not in each):
        with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as opened:
            opened.connect((peer, _ANY_PORT))
            found.append((opened.getsockopt(socket.IPPROTO_IP, _IP_MTU), peer))
    return min(found, default=None)
