"""The row of a task on a node that is down says when that task is given up, since it cannot report its end."""

import pytest
from msgspec.structs import replace

from covey.model.objects import ClusterVersion, Network, Node, NodeStatus, Task
from covey.model.states import NodeState, TaskState
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.network_table import network_table
from tests.support.planners.cluster_objects import change, two_nodes_one_service


@pytest.mark.parametrize("order", [1, -1])
def test_a_row_is_abandoned_once_its_node_is_down_and_its_task_is_to_stop(order: int) -> None:
    tables = two_nodes_one_service()
    down = replace(tables.get(Node, "n1"), status=NodeStatus(NodeState.DOWN))
    stopped = replace(tables.get(Task, "t1"), desired_state=TaskState.SHUTDOWN)
    seen = list[bool]()
    for each in (down, stopped)[::order]:
        (dirty := DirtySet()).add(tables, change(tables, each))
        rows = network_table(tables, tables.get(Network, "net"), ClusterVersion()).endpoints
        seen += [row.abandoned for row in rows if row.task_id == "t1"]
    assert seen == [False, True]
    assert "e1" in dirty.networks["net"].endpoints
