"""Flows are stale if no endpoint answers them any more."""

from dataclasses import replace as with_
from ipaddress import IPv4Network

import pytest
from msgspec.structs import replace

from agent.network import stale_flows as sweeping
from agent.network.desired import NetworkFacts
from agent.network.stale_flows import Flow, StaleFlowFilter
from covey.model.states import EndpointState
from tests.support.networks.network_facts import ENDPOINT_ADDRESS, VIP, facts

VIPS = StaleFlowFilter("t1", frozenset({"10.1.0.100"}), (), frozenset({"10.1.0.2"}))
MESH = StaleFlowFilter("", frozenset(), (IPv4Network("10.255.0.0/16"),), frozenset({"10.255.0.2"}))


@pytest.mark.parametrize(
    ("sweep", "flow", "stale"),
    [
        (VIPS, Flow("10.1.0.100", "10.1.0.2"), False),
        (VIPS, Flow("10.1.0.100", "10.1.0.9"), True),
        (VIPS, Flow("10.1.0.100", "10.1.0.100"), True),  # sent before there was a rule
        (VIPS, Flow("10.1.0.9", "10.1.0.9"), False),  # by its own address: not ours to judge
        (VIPS, Flow("192.0.2.9", "192.0.2.9"), False),
        (MESH, Flow("192.0.2.1", "10.255.0.2"), False),
        (MESH, Flow("192.0.2.1", "10.255.0.9"), True),
        (MESH, Flow("10.255.0.9", "10.255.0.9"), False),
        (MESH, Flow("192.0.2.1", "192.0.2.1"), False),
    ],
)
def test_a_flow_is_stale_if_nobody_answers(sweep: StaleFlowFilter, flow: Flow, stale: bool) -> None:
    assert sweep.is_stale(flow) is stale


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_an_endpoint_inherits_no_connections_with_its_address(node: str) -> None:
    flow = Flow(VIP, ENDPOINT_ADDRESS)

    def stale(now: NetworkFacts) -> bool:
        look = sweeping.stale_flow_filter(now, "me", ["net"])
        assert look is not None
        return look.is_stale(flow)

    before = facts(None, "old", EndpointState.ACTIVE, node)
    then = before.own_table_index("net")
    assert not stale(before)
    joined = facts(before, "new", EndpointState.JOINING, node)
    assert sweeping.can_leave_stale_flows(then, joined.own_table_index("net"))
    assert stale(joined)
    assert not stale(facts(joined, "new", EndpointState.ACTIVE, node))
    assert not stale(facts(joined, "new", EndpointState.DRAINING, node))
    unknown = replace(joined.tables["net"], endpoints=())  # of who is here, whatever the table lacks
    assert stale(with_(joined, tables={"net": unknown})) is (node != "n1")
