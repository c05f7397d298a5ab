"""Answers of the kernel that are unusual, or that a newer one may give."""

import errno
import struct
from collections.abc import Callable
from typing import Any

import pytest

from agent.network.firewall import Family, Hook
from agent.network.io import conntrack, dump
from agent.network.io.netlink import HEADER, NLMSG_ERROR, NetlinkMessage, attribute, nested, text, u32_big
from agent.network.io.nftables import readback
from agent.network.io.nftables.evaluation import evaluate
from agent.network.io.nftables.host_chains import HostChains
from agent.network.io.nftables.messages import message
from agent.network.packet_filter import CtState, FilterChain, FilterRule, FilterVerdict, Outcome, Packet
from tests.fakes.fake_netlink import FakeNetlinkChannel, answer

PACKET = Packet(CtState.NEW)


def test_a_chain_of_the_ingress_hook_is_left_out() -> None:
    def chain(name: str, hook: int) -> NetlinkMessage:
        return message(0, text(1, "t") + text(3, name) + nested(4, u32_big(1, hook)), family=Family.INET)

    channel = FakeNetlinkChannel([answer(chain("early", 5), chain("forward", 2))])
    assert [(each.name, each.hook) for each in HostChains(channel).base_chains()] == [
        ("forward", Hook.FORWARD)
    ]


def flows(channel: Any) -> object:
    return conntrack.open_flows(conntrack.entries(channel))


@pytest.mark.parametrize("read", [dump.links, dump.link_routes, flows, readback.list_tables])
@pytest.mark.parametrize(
    "given",
    [
        answer(NetlinkMessage(16, 0, b"\2")),
        answer(NetlinkMessage(16, 0, b"\2" + bytes(15))),
        answer(NetlinkMessage(NLMSG_ERROR, 0, b"")),
        answer(NetlinkMessage(NLMSG_ERROR, 0, struct.pack("=i", -(2**31)))),
        bytes(HEADER.size),
    ],
    ids=["cut", "no attributes", "cut error", "no error number", "no length"],
)
def test_an_answer_that_is_not_understood_is_a_failed_request(
    read: Callable[[Any], object], given: bytes
) -> None:
    with pytest.raises(OSError, match="the kernel's answer") as raised:
        read(FakeNetlinkChannel([given]))
    assert raised.value.errno == errno.EBADMSG


def test_no_more_is_read_than_registers_have() -> None:
    one = (1).to_bytes(4, "big")
    rule = [("bitwise", {1: one, 2: one, 3: b"\x7f" * 8}), ("cmp", {1: one, 2: one, 3: attribute(1, one)})]
    assert evaluate(rule, PACKET, lambda _: None).matches is None


def jump(chain: str) -> FilterRule:
    return lambda _: Outcome(None, FilterVerdict.JUMP, chain)


def test_a_chain_is_asked_once_however_many_rules_lead_to_it() -> None:
    asked = list[str]()

    def rules_of(name: str) -> list[FilterRule]:
        asked.append(name)
        return [jump(name + "+")] * 3 if len(name) < 8 else []

    assert FilterChain(Family.IPV4, "t", "c", policy=FilterVerdict.DROP, rules_of=rules_of).drops(PACKET)
    assert len(asked) == 8


def test_chains_that_seem_to_be_a_loop_drop_nothing() -> None:
    chain = FilterChain(
        Family.IPV4, "t", "c", policy=FilterVerdict.DROP, rules_of=lambda name: [jump(name)] * 3
    )
    assert not chain.drops(PACKET)
