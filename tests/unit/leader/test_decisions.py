"""The leader's log says what was decided, and why, in few lines."""

from msgspec.structs import replace

from covey.model.objects import Node, NodeStatus, Object, Service, TaskStatus, UpdateStatus
from covey.model.states import NodeState, TaskState, UpdateState
from manager.leader.decisions import describe_decisions
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service


def lines(tables: Tables, *objects: Object) -> list[str]:
    """What a commit of these objects says, whatever version the store has. Problems begin with `!`."""
    stored = [tables.get(type(each), each.id) for each in objects]
    current = [
        each if before is None else replace(each, meta=before.meta)
        for each, before in zip(objects, stored, strict=True)
    ]
    said = describe_decisions(tables, change(tables, *current))
    return [f"!{line}" if is_problem else line for is_problem, line in said]


def test_tasks_with_the_same_outcome_share_a_line() -> None:
    tables = two_nodes_one_service()
    why = TaskStatus(state=TaskState.PENDING, err="no node has disk=ssd")
    waiting = [replace(task(f"t{number}", ""), status=why) for number in range(2, 7)]
    assert lines(tables, *waiting) == [
        "!service web: task t2, t3, t4 and 2 more cannot be placed: no node has disk=ssd"
    ]
    assert lines(tables, *waiting) == [], "the reason is the same"
    assert lines(tables, *(replace(each, node_id="n2") for each in waiting[:2])) == [
        "service web: task t2, t3 assigned on host2"
    ]


def test_failures_have_their_reason() -> None:
    tables = two_nodes_one_service()
    failed = replace(task("t1", "n1"), status=TaskStatus(state=TaskState.FAILED, err="exit code 1"))
    assert lines(tables, task("t1", "n1", TaskState.RUNNING)) == []
    assert lines(tables, failed) == ["!service web: task t1 failed on host1: exit code 1"]
    assert lines(tables, failed) == []


def test_nodes_and_updates_change_their_state() -> None:
    tables = two_nodes_one_service()
    node, service = tables.get(Node, "n1"), tables.get(Service, "web")
    assert node is not None
    assert service is not None
    down = replace(node, status=NodeStatus(state=NodeState.DOWN, message="heartbeat failure"))
    paused = replace(service, update_status=UpdateStatus(state=UpdateState.PAUSED, message="task t2 failed"))
    assert lines(tables, down, paused) == [
        "!node host1 (n1) is down: heartbeat failure",
        "!service web: update paused: task t2 failed",
    ]
