"""Aborts HAProxy's connections to tasks that are gone, by sock_diag(7) (linux/inet_diag.h).

HAProxy then answers as if the task had reset them. Its own `shutdown sessions` would make clients send their requests
again, and would cut off answers that the task had sent completely.
"""

import errno
import pwd
import socket
import struct
from collections.abc import Collection

from agent.network.io.netlink import NetlinkChannel, NetlinkMessage, decoding

from ..config import USER

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY, _SOCK_DESTROY = 20, 21
_NLM_F_REQUEST = 1
_REQUEST = struct.Struct("=BBxxI48s")  # struct inet_diag_req_v2
_ENTRY = struct.Struct("=4x48s12xI")  # struct inet_diag_msg: the socket's id, and its user
_PEER = struct.Struct("!2xH16x4s")  # in the id

_ESTABLISHED, _FIN_WAIT1, _FIN_WAIT2 = 1, 4, 5
# The states in which the task has not closed its side.
_AWAITING = sum(1 << state for state in (_ESTABLISHED, _FIN_WAIT1, _FIN_WAIT2))


def abort_connections(addresses: Collection[str]) -> None:
    """Abort those to each `ADDRESS:PORT`. This blocks. Raises `OSError`, as on kernels without INET_DIAG_DESTROY."""
    user = pwd.getpwnam(USER).pw_uid

    def request(kind: int, flags: int, socket_id: bytes) -> NetlinkMessage:
        return NetlinkMessage(
            kind, flags, _REQUEST.pack(socket.AF_INET, socket.IPPROTO_TCP, _AWAITING, socket_id)
        )

    with NetlinkChannel(_NETLINK_SOCK_DIAG) as channel, decoding():
        entries = (
            _ENTRY.unpack_from(body) for _, body in channel.dump(request(_SOCK_DIAG_BY_FAMILY, 0, b""))
        )
        found = [each for each, owner in entries if owner == user and _peer(each) in addresses]
        for failure in channel.batch([request(_SOCK_DESTROY, _NLM_F_REQUEST, each) for each in found]):
            if failure.number not in (errno.ENOENT, errno.ESTALE):  # it has ended meanwhile
                raise OSError(failure.number, str(failure))


def _peer(socket_id: bytes) -> str:
    port, address = _PEER.unpack_from(socket_id)
    return f"{socket.inet_ntoa(address)}:{port}"
