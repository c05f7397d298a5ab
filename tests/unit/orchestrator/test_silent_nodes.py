"""What becomes of tasks on nodes that are down, until their replacements have a node."""

import pytest

from covey.model.objects import Node
from covey.model.services.service_counts import count_tasks
from covey.model.states import Availability, NodeState, TaskState
from tests.support.planners.data_cluster import DataCluster
from tests.support.planners.scenario import FRESH, spec_with

MODES = ["replicated", "global", "replicated-job"]


def pinned(mode: str) -> tuple[DataCluster, str]:
    cluster = DataCluster()
    cluster.finishes = lambda _task: False
    cluster.describe("c", boot_id="first")
    id = cluster.create(spec_with(FRESH, [f"mode={mode}", "constraint=node.hostname==c"]))
    cluster.run(1)
    return cluster, id


@pytest.mark.parametrize("mode", MODES)
def test_a_task_without_a_replacement_goes_on_when_its_node_returns(mode: str) -> None:
    cluster, id = pinned(mode)
    (before,) = cluster.running(id)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    assert count_tasks(cluster.revision(id), cluster.tasks(id), {}) == (0, int(mode != "global"), 0)
    cluster.new_leader()
    cluster.set_node("c", NodeState.READY)
    cluster.run(5)
    assert [(task.id, task.silence) for task in cluster.live(id)] == [(before.id, 0)]


@pytest.mark.parametrize("mode", MODES)
def test_it_is_replaced_at_once_if_the_node_has_booted(mode: str) -> None:
    cluster, id = pinned(mode)
    (before,) = cluster.running(id)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    cluster.set_node("c", NodeState.READY)
    cluster.describe("c", boot_id="second")
    cluster.run(1)
    (after,) = cluster.running(id)
    assert after.id != before.id


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("keeps_tasks", [False, True])
@pytest.mark.parametrize("act", ["stop", "remove", "drain", "remove the node"])
def test_people_can_end_it_meanwhile(act: str, keeps_tasks: bool, mode: str) -> None:
    cluster, id = pinned(mode)
    cluster.set_node("c", NodeState.DOWN, keeps_tasks=keeps_tasks)
    cluster.run(1)
    match act:
        case "stop":
            cluster.stop(id)
        case "remove":
            cluster.remove(id)
        case "drain":
            cluster.set_node("c", availability=Availability.DRAIN)
        case _:
            cluster.write(lambda draft: draft.delete(Node, "c"))
    cluster.run(1)
    assert not any(task.node_id and task.desired_state.wants_up for task in cluster.tasks(id))


def test_it_is_stopped_when_its_replacement_gets_a_node_later() -> None:
    cluster = DataCluster()
    cluster.only("c")
    id = cluster.create(FRESH)
    cluster.run(1)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    cluster.only("a")
    cluster.run(1)
    assert {task.node_id: task.desired_state for task in cluster.tasks(id)} == {
        "c": TaskState.SHUTDOWN,
        "a": TaskState.RUNNING,
    }


def test_waits_for_data_pause_in_a_mass_silence() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=20s")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(10)
    cluster.set_node("b", NodeState.DOWN, keeps_tasks=True)
    cluster.wait(60)
    cluster.set_node("b", NodeState.READY)
    cluster.run(9)
    assert cluster.waiting(id)
    cluster.run(3)
    assert cluster.where(id)


def test_a_task_that_went_on_is_not_restarted_against_its_policy() -> None:
    cluster = DataCluster()
    id = cluster.create(spec_with(FRESH, ["restart=none", "constraint=node.hostname==c"]))
    for state in (NodeState.READY, NodeState.DOWN, NodeState.READY):
        cluster.set_node("c", state)
        cluster.run(1)
    cluster.crash(id)
    cluster.run(1)
    cluster.new_leader()
    cluster.run(1)
    assert not cluster.live(id)


def test_an_update_in_a_mass_silence_does_not_pile_all_tasks_on_the_node_that_answers() -> None:
    cluster = DataCluster()
    id = cluster.create(spec_with(FRESH, ["replicas=3"]))
    cluster.run(1)
    for name in "bc":
        cluster.set_node(name, NodeState.DOWN, keeps_tasks=True)
    cluster.change(id, "image=web:2")
    cluster.run(10)
    assert cluster.service(id).update_status.state.in_progress
    for name in "bc":
        cluster.set_node(name, NodeState.READY)
    cluster.run(10)
    assert cluster.spread(id) == {"a": 1, "b": 1, "c": 1}
    assert {cluster.generation(task) for task in cluster.running(id)} == {2}
