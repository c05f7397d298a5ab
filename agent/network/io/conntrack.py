"""Connection tracking: lists a namespace's entries, and deletes stale ones.

By ctnetlink (linux/netfilter/nfnetlink_conntrack.h). To delete an entry, its original tuple and its id are sent as the
kernel wrote them: the tuple alone could match a newer entry. A listing walks the table of all namespaces, which takes 9
ms if it has 262,144 buckets, even if there are few entries.
"""

import errno
import logging
import socket
from collections.abc import Callable

from ..firewall import family_of
from ..stale_flows import Flow, StaleFlowFilter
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
from .netns_channels import NetnsChannels

_log = logging.getLogger(__name__)

_SUBSYSTEM = 1 << 8
_GET, _DELETE, _GET_STATS = 1, 2, 5
_STATS_ENTRIES = 1
_BODY = bytes((socket.AF_UNSPEC, 0, 0, 0))  # both families in one walk
_TUPLE_ORIGINAL, _TUPLE_REPLY = 1, 2
_PROTOCOL_STATE, _ID = 4, 12
_PROTOCOL_TCP, _TCP_STATE = 1, 1
_TIME_WAIT, _CLOSE = 7, 8
_TUPLE_IP = 1
_SOURCE: dict[int, int] = {socket.AF_INET: 1, socket.AF_INET6: 3}
_DESTINATION: dict[int, int] = {socket.AF_INET: 2, socket.AF_INET6: 4}


@decoding()
def flows(channel: NetlinkChannel) -> list[Flow]:
    """Every flow that the channel's namespace tracks."""
    found = []
    for _, body in channel.dump(NetlinkMessage(_SUBSYSTEM | _GET, 0, _BODY)):
        family, entry = body[0], attributes(body[len(_BODY) :])
        if family not in _SOURCE:
            continue
        sent = attributes(attributes(entry[_TUPLE_ORIGINAL])[_TUPLE_IP])
        answer = attributes(attributes(entry[_TUPLE_REPLY])[_TUPLE_IP])
        found.append(
            Flow(
                socket.inet_ntop(family, sent[_DESTINATION[family]]),
                socket.inet_ntop(family, answer[_SOURCE[family]]),
                entry[_TUPLE_ORIGINAL],
                entry.get(_ID, b""),
                _tcp_state(entry) in (_TIME_WAIT, _CLOSE),
            )
        )
    return found


def _tcp_state(entry: dict[int, bytes]) -> int | None:
    """The state of a TCP connection; None for other protocols."""
    tcp = attributes(attributes(entry.get(_PROTOCOL_STATE, b"")).get(_PROTOCOL_TCP, b""))
    return tcp[_TCP_STATE][0] if _TCP_STATE in tcp else None


def count(channel: NetlinkChannel) -> int:
    """How many flows the namespace tracks, without a walk of the table."""
    answer = channel.ask(NetlinkMessage(_SUBSYSTEM | _GET_STATS, 0, _BODY))
    return int.from_bytes(attributes(answer[len(_BODY) :]).get(_STATS_ENTRIES, b""), "big")


def forget(channel: NetlinkChannel, stale: Callable[[Flow], bool]) -> int:
    """Delete the entries of flows that are `stale`; return how many there were."""
    if not count(channel):
        return 0
    gone = [flow for flow in flows(channel) if stale(flow)]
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
    return len(gone)


def forget_stale(channels: NetnsChannels, each: StaleFlowFilter) -> None:
    """Delete the stale entries of one namespace, and log how many, or why not."""
    where = each.netns or "the node"
    try:
        gone = forget(channels.netfilter(each.netns), each.is_stale)
    except OSError as error:
        _log.error("cannot delete conntrack entries of %s for endpoints that are gone: %s", where, error)
        return
    if gone:
        _log.info("deleted %d conntrack entries of %s for endpoints that are gone", gone, where)
