"""Reads the packet counters of rules, and the senders that rules have recorded."""

import socket
from collections import Counter
from dataclasses import dataclass

from ...desired.underlay import UNKNOWN_SENDER_CHAIN, UNKNOWN_SENDERS
from ...firewall import Family
from ...names import GATEWAY_TABLE, UNDERLAY_TABLE
from ..netlink import NetlinkChannel, attribute_list, attributes, decoding, string, text
from .messages import GETRULE, GETSETELEM
from .readback import dump_entries


@dataclass(frozen=True, slots=True)
class DroppedVxlan:
    """How many VXLAN packets were dropped since the table was created: from unknown senders, and from tasks here.

    `senders` are the unknown ones of lately. The sender's address of packets from tasks means nothing.
    """

    from_unknown: int = 0
    senders: tuple[str, ...] = ()
    from_tasks: int = 0


@decoding()
def read_dropped_vxlan(channel: NetlinkChannel) -> DroppedVxlan:
    """Read how many VXLAN packets were dropped, and from whom; zero if the tables are not there."""
    found = count_packets(channel, UNDERLAY_TABLE) + count_packets(channel, GATEWAY_TABLE)
    packets = found.pop(UNKNOWN_SENDER_CHAIN, 0)
    forged = found.total()
    if not packets:
        return DroppedVxlan(from_tasks=forged)
    asked = text(1, UNDERLAY_TABLE) + text(2, UNKNOWN_SENDERS)
    senders = [
        attributes(attributes(element)[1])[1]
        for answer in dump_entries(channel, GETSETELEM, asked)
        for _, element in attribute_list(answer.get(3, b""))
    ]
    return DroppedVxlan(packets, tuple(sorted(map(socket.inet_ntoa, senders))), forged)


@decoding()
def count_packets(channel: NetlinkChannel, table: str, family: Family = Family.IPV4) -> Counter[str]:
    """How many packets the rules of a table have counted, by chain; empty if there is no table."""
    found = Counter[str]()
    for rule in dump_entries(channel, GETRULE, text(1, table), family):
        if string(rule[1]) == table:
            found[string(rule[2])] += _packets(rule.get(4, b""))
    return found


def _packets(expressions: bytes) -> int:
    """How many packets a rule has counted."""
    found = 0
    for _, each in attribute_list(expressions):
        expression = attributes(each)
        if string(expression[1]) == "counter":
            found += int.from_bytes(attributes(expression[2])[2], "big")
    return found
