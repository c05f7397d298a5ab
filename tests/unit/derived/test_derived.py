"""Whether a task serves, the state of a copy, and the revision that is only for reading."""

import pytest
from msgspec.structs import replace

from covey.model.nodes.conditions import EFFECT_UNREACHABLE
from covey.model.objects import (
    Node,
    NodeCondition,
    NodeDescription,
    NodeStatus,
    Revision,
    Service,
    Task,
    TaskStatus,
    Trial,
)
from covey.model.objects_by_id import ObjectsById
from covey.model.services.serving import is_healthy, serves
from covey.model.specs import Canary, ServiceSpec
from covey.model.states import HealthState, NodeState, SilenceState, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.draft import Draft
from manager.store.tables import Tables

READY = NodeStatus(NodeState.READY)
UNREACHABLE = NodeDescription(conditions=(NodeCondition("trouble", effect=EFFECT_UNREACHABLE),))
VIEW = ObjectsById(
    {
        Node: {
            "up": Node("up", status=READY),
            "silent": Node("silent", status=NodeStatus(NodeState.DOWN, keeps_tasks=True)),
            "unreachable": Node("unreachable", status=READY, description=UNREACHABLE),
        },
        Service: {"web": Service("web", unloaded=("2",))},
        Revision: {
            "plain": Revision("plain"),
            "preview": Revision("preview", spec=ServiceSpec(canary=Canary(preview="next"))),
        },
    }
)
TASK = Task(service_id="web", revision_id="plain", slot=1, node_id="up", status=TaskStatus(TaskState.RUNNING))


@pytest.mark.parametrize(
    ("change", "healthy", "serving"),
    [
        ({}, True, True),
        ({"canary": True}, True, True),
        ({"desired_state": TaskState.SHUTDOWN, "lingers": True}, True, True),
        ({"desired_state": TaskState.SHUTDOWN}, False, False),
        ({"status": TaskStatus(TaskState.STARTING)}, False, False),
        ({"status": TaskStatus(TaskState.RUNNING, health=HealthState.STARTING)}, False, False),
        ({"status": TaskStatus(TaskState.RUNNING, health=HealthState.UNHEALTHY)}, False, False),
        ({"silence": SilenceState.KEPT}, True, False),
        ({"node_id": "silent"}, True, False),
        ({"node_id": "unreachable"}, True, False),
        ({"node_id": "removed"}, True, False),
        ({"canary": True, "revision_id": "preview"}, True, False),
        ({"slot": 2}, True, False),
    ],
)
def test_a_task_serves_if_it_is_healthy_and_clients_reach_it(change, healthy, serving) -> None:
    task = replace(TASK, **change)
    assert (is_healthy(task), serves(VIEW, task)) == (healthy, serving)


def test_the_stable_revision_of_a_trial_cannot_be_stored_nor_a_changed_copy_of_it() -> None:
    stable = stable_revision(VIEW, Service("web", revision_id="preview", trial=Trial("plain")))
    assert stable.id == "plain"
    for revision in (stable, replace(stable, unpromoted=True)):
        with pytest.raises(AssertionError, match="only for reading"):
            Draft(Tables()).put(revision)
