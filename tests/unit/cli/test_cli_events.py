"""What people read of the cluster's changes."""

import pytest
from msgspec.structs import replace

from covey.client.views import ObjectChange, StateChange, StoredObject
from covey.model.objects import Node, NodeDescription, NodeStatus, Service, Task, TaskStatus
from covey.model.states import NodeState, TaskState
from covey.wording.events import ClusterEvent, EventReader, matches

WEB = Service("s", name="web", last_revision_number=1)
TASK = Task("t", service_id="s", slot=2, node_id="n")
NODE = Node("n", description=NodeDescription(hostname="w1"), status=NodeStatus(NodeState.READY))


def read(reader: EventReader, before: StoredObject | None, after: StoredObject | None) -> list[str]:
    events = reader.read(StateChange(at_ns=1, changes=(ObjectChange(before, after),)))
    return [str(event).partition(" ")[2] for event in events]


def test_events_name_services_nodes_and_what_has_changed() -> None:
    reader = EventReader({}, {"n": "w1"})
    service, node = StoredObject(service=WEB), StoredObject(node=NODE)
    assert read(reader, None, service) == ["service create web"]
    updated = StoredObject(service=replace(WEB, last_revision_number=2))
    assert read(reader, service, updated) == ["service update web (revision=2)"]
    failed = replace(TASK, status=TaskStatus(TaskState.FAILED, err="exit code 1", exit_code=1))
    assert read(reader, StoredObject(task=TASK), StoredObject(task=failed)) == [
        "task failed web.2 (node=w1, error=exit code 1, exit-code=1)"
    ]
    assert read(reader, StoredObject(task=failed), StoredObject(task=failed)) == []
    down = StoredObject(node=replace(NODE, status=NodeStatus(NodeState.DOWN)))
    assert read(reader, node, down) == ["node update w1 (state=down)"]
    assert read(reader, node, node) == [], "an audit or a heartbeat is no event"
    assert read(reader, updated, None) == ["service remove web"]


@pytest.mark.parametrize(
    ("wanted", "found"),
    [
        ([], True),
        ([("type", "task"), ("event", "failed")], True),
        ([("type", "node"), ("type", "task")], True),
        ([("name", "web"), ("node", "w1")], True),
        ([("type", "task"), ("event", "running")], False),
        ([("node", "w2")], False),
    ],
)
def test_filters(wanted: list[tuple[str, str]], found: bool) -> None:
    assert matches(ClusterEvent(1, "task", "failed", "t", "web.2", {"node": "w1"}), wanted) is found


def test_programs_read_the_same_keys() -> None:
    event = ClusterEvent(1, "task", "failed", "t", "web.2", {"node": "w1"})
    assert event.as_json() == {
        "time": "1970-01-01T00:00:00.000000001Z",
        "type": "task",
        "action": "failed",
        "id": "t",
        "name": "web.2",
        "attributes": {"node": "w1"},
    }
