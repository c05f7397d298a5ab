"""Connection tracking: lists a namespace's entries, and deletes stale ones.

By ctnetlink (linux/netfilter/nfnetlink_conntrack.h). To delete an entry, its original tuple and its id are sent as the
kernel wrote them: the tuple alone could match a newer entry. A listing walks the table of all namespaces, which takes 9
ms if it has 262,144 buckets, even if there are few entries.
"""

import errno
import socket
from collections.abc import Iterable

from ..firewall import family_of
from ..stale_flows import Flow
from .netlink import (
    NLM_F_ACK,
    NLM_F_REQUEST,
    NetlinkChannel,
    NetlinkMessage,
    attribute,
    attributes,
    decoding,
    nested,
)

_SUBSYSTEM = 1 << 8
_GET, _DELETE, _GET_STATS = 1, 2, 5
_STATS_ENTRIES = 1
_BODY = bytes((socket.AF_UNSPEC, 0, 0, 0))  # both families in one walk
_TUPLE_ORIGINAL, _TUPLE_REPLY = 1, 2
_PROTOCOL_STATE, _ID = 4, 12
_PROTOCOL_TCP, _TCP_STATE = 1, 1
_TIME_WAIT, _CLOSE = 7, 8
_TUPLE_IP, _TUPLE_PROTOCOL = 1, 2
_SOURCE_PORT, _DESTINATION_PORT = 2, 3
_STATUS, _STATUS_MASK = 3, 26
_DESTINATION_NAT = (1 << 5).to_bytes(4, "big")
_SOURCE: dict[int, int] = {socket.AF_INET: 1, socket.AF_INET6: 3}
_DESTINATION: dict[int, int] = {socket.AF_INET: 2, socket.AF_INET6: 4}


def entries(channel: NetlinkChannel, *, only_translated: bool = False) -> list[bytes]:
    """The entries of the channel's namespace, as the kernel wrote them. Decoding takes several times as long.

    With `only_translated`, the kernel leaves out those without destination NAT. Before Linux 5.15 it lists all.
    """
    wanted = (
        attribute(_STATUS, _DESTINATION_NAT) + attribute(_STATUS_MASK, _DESTINATION_NAT)
        if only_translated
        else b""
    )
    return [body for _, body in channel.dump(NetlinkMessage(_SUBSYSTEM | _GET, 0, _BODY + wanted))]


@decoding()
def open_flows(listed: Iterable[bytes]) -> list[Flow]:
    """Decode entries, except those of closed connections, which must not be deleted.

    The kernel sends a new connection from the same port through the rules anyway. And if one came since the listing,
    its entry would be deleted instead.
    """
    found = []
    for body in listed:
        family, entry = body[0], attributes(body[len(_BODY) :])
        if family not in _SOURCE or (state := _tcp_state(entry)) in (_TIME_WAIT, _CLOSE):
            continue
        sent = attributes(attributes(entry[_TUPLE_ORIGINAL])[_TUPLE_IP])
        answer = attributes(attributes(entry[_TUPLE_REPLY])[_TUPLE_IP])
        found.append(
            Flow(
                socket.inet_ntop(family, sent[_DESTINATION[family]]),
                socket.inet_ntop(family, answer[_SOURCE[family]]),
                entry[_TUPLE_ORIGINAL],
                entry.get(_ID, b""),
                is_tcp=state is not None,
            )
        )
    return found


@decoding()
def original_ends(flow: Flow, family: int) -> tuple[bytes, bytes, bytes, bytes]:
    """The source and destination ports of a TCP flow as its client sees them, and then the addresses."""
    original = attributes(flow.original)
    ports, sent = attributes(original[_TUPLE_PROTOCOL]), attributes(original[_TUPLE_IP])
    return ports[_SOURCE_PORT], ports[_DESTINATION_PORT], sent[_SOURCE[family]], sent[_DESTINATION[family]]


def _tcp_state(entry: dict[int, bytes]) -> int | None:
    """The state of a TCP connection; None for other protocols."""
    tcp = attributes(attributes(entry.get(_PROTOCOL_STATE, b"")).get(_PROTOCOL_TCP, b""))
    return tcp[_TCP_STATE][0] if _TCP_STATE in tcp else None


def count(channel: NetlinkChannel) -> int:
    """How many flows the namespace tracks, without a walk of the table."""
    answer = channel.ask(NetlinkMessage(_SUBSYSTEM | _GET_STATS, 0, _BODY))
    return int.from_bytes(attributes(answer[len(_BODY) :]).get(_STATS_ENTRIES, b""), "big")


def forget(channel: NetlinkChannel, gone: Iterable[Flow]) -> None:
    """Delete the entries of these flows."""
    failures = channel.batch(
        [
            NetlinkMessage(
                _SUBSYSTEM | _DELETE,
                NLM_F_REQUEST | NLM_F_ACK,
                bytes((family_of(flow.destination), 0, 0, 0))
                + nested(_TUPLE_ORIGINAL, flow.original)
                + attribute(_ID, flow.id),
            )
            for flow in gone
        ]
    )
    for failure in failures:
        if failure.number != errno.ENOENT:  # it ended by itself
            raise OSError(failure.number, str(failure))
