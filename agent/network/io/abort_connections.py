"""Aborts the client's end of TCP connections, by sock_diag(7) (linux/inet_diag.h), as `ss --kill` does.

A reset only answers a segment. A client that waits for an answer sends none, and one that has retransmitted for a minute
waits about as long again before the next. The program gets ECONNABORTED at once instead.
"""

import errno
import socket
import struct
from collections.abc import Container, Iterable
from pathlib import Path

from ..stale_flows import Flow
from .conntrack import original_ends
from .netlink import NLM_F_ACK, NLM_F_REQUEST, NetlinkChannel, NetlinkMessage

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY, _SOCK_DESTROY = 20, 21
_REQUEST = struct.Struct("=BB6x2s2s16s16s4x")  # struct inet_diag_req_v2, as far as the cookie
_ENTRY = struct.Struct("=xB42x8s")  # the state and the cookie in struct inet_diag_msg
_ANY_COOKIE = b"\xff" * 8

_ESTABLISHED, _SYN_SENT, _FIN_WAIT1, _FIN_WAIT2 = 1, 2, 4, 5
# In the other states the server has closed the connection, and the client must still be able to read all that it sent.
_AWAITS_SERVER = (_ESTABLISHED, _FIN_WAIT1, _FIN_WAIT2)


def abort(namespace: Path | None, flows: Iterable[Flow], virtual_ips: Container[str]) -> None:
    """Abort the sockets of these TCP flows that still wait for their server.

    An attempt to connect to a virtual address goes on, since its next SYN reaches another task. Raises OSError, with
    EOPNOTSUPP if the kernel lacks CONFIG_INET_DIAG_DESTROY.
    """
    with NetlinkChannel(_NETLINK_SOCK_DIAG, namespace) as channel:
        doomed = list[NetlinkMessage]()
        for flow in flows:
            family = socket.AF_INET6 if ":" in flow.destination else socket.AF_INET
            request = _REQUEST.pack(family, socket.IPPROTO_TCP, *original_ends(flow, family))
            try:
                found = channel.ask(NetlinkMessage(_SOCK_DIAG_BY_FAMILY, 0, request + _ANY_COOKIE))
            except FileNotFoundError:
                continue  # the program has closed it
            state, cookie = _ENTRY.unpack_from(found)
            if state in _AWAITS_SERVER or (state == _SYN_SENT and flow.destination not in virtual_ips):
                doomed.append(NetlinkMessage(_SOCK_DESTROY, NLM_F_REQUEST | NLM_F_ACK, request + cookie))
        for failure in channel.batch(doomed):
            if failure.number not in (errno.ENOENT, errno.ESTALE):
                raise OSError(failure.number, str(failure))
