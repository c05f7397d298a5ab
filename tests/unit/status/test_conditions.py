"""Which conditions of nodes count, where they show, and whom a change of them leaves alone."""

import pytest
from msgspec.structs import replace

from covey import limits
from covey.model.nodes.conditions import PATH_BLOCKED, PATH_MTU, bounded, first_texts, in_effect
from covey.model.objects import Node, NodeCondition, NodeDescription, NodeNetworking, NodeStatus
from covey.model.states import NodeState
from manager.control.diagnostics.explainer import explain
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.network_table import is_probed
from manager.scheduler.node_set import NodeSet
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.support.planners.cluster_objects import change, two_nodes_one_service


def node(number: int, *conditions: NodeCondition, state: NodeState = NodeState.READY) -> Node:
    description = NodeDescription(
        f"host{number}", networking=NodeNetworking(answers_probes=True), conditions=conditions
    )
    return Node(f"n{number}", description=description, status=NodeStatus(state))


def put(tables: Tables, *nodes: Node) -> Commit:
    known = {each.id: each.meta for each in tables.all(Node)}
    return change(tables, *(replace(each, meta=known.get(each.id, each.meta)) for each in nodes))


def to(number: int, kind: str = PATH_BLOCKED) -> NodeCondition:
    return NodeCondition(kind, "cause", "remedy", f"n{number}")


@pytest.mark.parametrize(
    ("nodes", "places"),
    [
        ([node(1, to(2)), node(2, to(1))], ["host1 to host2", "host2 to host1"]),
        ([node(1, to(2)), node(2)], []),  # it has died, and is not down yet
        ([node(1, to(2)), node(2, to(1), state=NodeState.DOWN)], []),
        ([node(1, to(2, PATH_MTU))], []),  # it was removed
        ([node(1, to(2, PATH_MTU)), node(2)], ["host1 to host2"]),
        ([node(1, to(2)), node(2, *map(to, range(3, 3 + limits.node_broken_paths_max)))], ["host1 to host2"]),
        ([node(1, NodeCondition("of-a-later-release"))], ["host1"]),
    ],
)
def test_which_conditions_count(nodes: list[Node], places: list[str]) -> None:
    assert [each.place for each in in_effect(nodes)] == places


def test_lists_are_bounded_and_printable() -> None:
    kept = bounded([NodeCondition("kind", "\x1b" + "x" * 999, "remedy")] * 99)
    assert len(kept) == limits.node_conditions_max
    assert kept[0].cause == " " + "x" * (limits.node_condition_chars_max - 1)
    assert "10 more conditions" in first_texts(in_effect([node(1, *kept)]))[-1]


def test_why_names_the_paths_from_and_to_the_nodes_of_the_tasks() -> None:
    tables = two_nodes_one_service()
    put(tables, node(2, to(1, PATH_MTU), to(3, PATH_MTU)), node(3))
    assert list(explain(tables, "web").advice) == ["host2 to host1: cause; remedy"]


def test_why_leaves_out_a_disk_that_some_task_of_the_node_lacks() -> None:
    tables = two_nodes_one_service()
    put(tables, node(1, NodeCondition("mount-missing", "cause", "remedy")))
    assert not explain(tables, "web").advice


def test_a_change_of_conditions_makes_no_work_for_scheduler_and_dispatcher() -> None:
    tables, nodes, dirty = two_nodes_one_service(), NodeSet(), DirtySet()
    put(tables, node(1))
    nodes.observe_node("n1", node(1))
    version = nodes.version
    nodes.observe_node("n1", node(1, to(2)))
    dirty.add(tables, put(tables, node(1, to(2))))
    assert nodes.version == version
    assert not dirty


def test_peers_are_told_not_to_probe_a_node_that_is_down() -> None:
    tables, dirty = two_nodes_one_service(), DirtySet()
    put(tables, node(1))
    down = replace(node(1), status=NodeStatus(NodeState.DOWN))
    dirty.add(tables, put(tables, down))
    assert dirty.networks.keys() == {"net"}
    assert is_probed(node(1))
    assert not is_probed(down)
