"""A node whose data address has another IP version than all others is down, and says why."""

import pytest
from msgspec.structs import replace

from covey.model.objects import ClusterVersion, Node, NodeDescription
from covey.model.states import NodeState
from manager.dispatcher.events import EndSession, Registered, StartSession, WriteNode
from manager.dispatcher.sessions import Sessions
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, two_nodes_one_service


def registered(tables: Tables, address: str) -> list[object]:
    sessions = Sessions(tables)
    said = NodeDescription(hostname="host1", data_address=address)
    return list(sessions.step(Registered("s", "n1", "192.0.2.9", said, ClusterVersion())))


def test_a_node_with_another_ip_version_than_all_others_is_down() -> None:
    tables = two_nodes_one_service()
    written, ended = registered(tables, "fd00::1")
    assert isinstance(written, WriteNode)
    assert written.state is NodeState.DOWN
    assert written.description is None, "no table is to have it"
    assert isinstance(ended, EndSession)
    assert ended.reason == written.message
    assert "fd00::1 is IPv6, but all other nodes use IPv4" in ended.reason
    assert "--data-path-addr" in ended.reason


@pytest.mark.parametrize("address", ["192.0.2.1", ""])
def test_nodes_with_the_same_ip_version_are_accepted(address: str) -> None:
    assert any(isinstance(each, StartSession) for each in registered(two_nodes_one_service(), address))


@pytest.mark.parametrize("other", ["fd00::2", ""])
def test_the_first_node_may_have_any_address(other: str) -> None:
    tables = two_nodes_one_service()
    node = tables.get(Node, "n2")
    assert node is not None
    change(tables, replace(node, description=replace(node.description, data_address=other)))
    assert any(isinstance(each, StartSession) for each in registered(tables, "fd00::1"))


def test_nodes_that_are_down_do_not_count() -> None:
    tables = two_nodes_one_service()
    node = tables.get(Node, "n2")
    assert node is not None
    change(tables, replace(node, status=replace(node.status, state=NodeState.DOWN)))
    assert any(isinstance(each, StartSession) for each in registered(tables, "fd00::1"))
