"""Finds the TCP servers in a namespace and the connections to them, by sock_diag(7) (linux/inet_diag.h).

The kernel filters by state, so the many sockets in TIME_WAIT cost nothing. A check takes half a millisecond, most of it
for opening a netlink socket in the namespace. That is not kept open, since it would keep the namespace alive.
"""

import asyncio
import socket
import struct
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from covey.statemachine.backoff import Backoff

from ..networks import Listener, NetworkFault
from .netlink import NetlinkChannel, NetlinkMessage, decoding

CONNECTIONS_CHECK_MS_MIN = 10  # between two checks of the connections of a stopping task; longer each time
CONNECTIONS_CHECK_MS_MAX = 100

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_REQUEST = struct.Struct("=BBBxI48x")  # struct inet_diag_req_v2, for any socket
_ENTRY = struct.Struct("=4x2s2s16s16s")  # struct inet_diag_msg as far as the addresses

_ESTABLISHED, _SYN_RECV, _FIN_WAIT1, _CLOSE_WAIT, _LAST_ACK, _LISTEN, _CLOSING = 1, 3, 4, 8, 9, 10, 11
# in FIN_WAIT2 and TIME_WAIT the server has closed the connection, and the client has acknowledged every byte
_BUSY = (_ESTABLISHED, _SYN_RECV, _FIN_WAIT1, _CLOSE_WAIT, _LAST_ACK, _CLOSING)


@dataclass(frozen=True, slots=True)
class Connection:
    """The two ends of a TCP socket that is not closed."""

    local: IPv4Address | IPv6Address
    local_port: int
    remote: IPv4Address | IPv6Address

    @property
    def inside(self) -> bool:
        """Tell whether both ends are in the namespace, so that no client waits."""
        return self.remote == self.local or _plain(self.remote).is_loopback


def listeners(pid: int) -> tuple[Listener, ...]:
    """The listening sockets in the network namespace of process `pid`; none if the process has ended."""
    try:
        with NetlinkChannel(_NETLINK_SOCK_DIAG, Path(f"/proc/{pid}/ns/net")) as channel:
            return tuple(Listener(_plain(e.local), e.local_port) for e in _sockets(channel, (_LISTEN,)))
    except (FileNotFoundError, ProcessLookupError):
        return ()
    except OSError as error:
        raise NetworkFault(f"cannot read on which ports process {pid} listens: {error}") from error


async def wait_drained(pid: int) -> None:
    """Return once no client outside is connected to a server in the namespace of process `pid`.

    The pauses between checks grow, so that a short wait ends soon and a long one costs little. A port counts to the end
    once a server has listened on it, even if it no longer does.
    """
    ports: set[int] = set()
    backoff_ms = Backoff(CONNECTIONS_CHECK_MS_MIN, CONNECTIONS_CHECK_MS_MAX)
    try:
        while await asyncio.to_thread(inbound_connections, pid, ports):  # noqa: ASYNC110  no event tells
            await asyncio.sleep(backoff_ms.take() / 1000)
    except (FileNotFoundError, ProcessLookupError):
        pass  # the process has ended, and its connections with it
    except OSError as error:
        raise NetworkFault(f"cannot read which connections process {pid} has: {error}") from error


def inbound_connections(pid: int, ports: set[int]) -> list[Connection]:
    """The connections from outside to `ports` in the network namespace of process `pid`, in whatever state
    they still carry a request or an answer. The ports that are listened on now are added to `ports` first.

    Raises FileNotFoundError or ProcessLookupError if there is no such process.
    """
    with NetlinkChannel(_NETLINK_SOCK_DIAG, Path(f"/proc/{pid}/ns/net")) as channel:
        ports.update(each.local_port for each in _sockets(channel, (_LISTEN,)))
        found = [each for each in _sockets(channel, _BUSY) if each.local_port in ports] if ports else []
    return [each for each in found if not each.inside]


@decoding()
def _sockets(channel: NetlinkChannel, states: tuple[int, ...]) -> list[Connection]:
    mask, found = sum(1 << state for state in states), list[Connection]()
    for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        asked = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, mask)
        for _, body in channel.dump(NetlinkMessage(_SOCK_DIAG_BY_FAMILY, 0, asked)):
            port, _, local, remote = _ENTRY.unpack_from(body)
            kind = IPv4Address if size == 4 else IPv6Address
            found.append(Connection(kind(local[:size]), int.from_bytes(port, "big"), kind(remote[:size])))
    return found


def _plain(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    """The IPv4 address in a mapped address of an IPv6 socket; other addresses as they are."""
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return address if mapped is None else mapped
