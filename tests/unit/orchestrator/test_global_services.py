"""Global services follow their nodes: joins, labels, availability, platforms."""

import pytest

from covey.model.objects import Node
from covey.model.specs import Placement, Platform, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import Availability, NodeState, ServiceModeKind, TaskState, UpdateState
from tests.support.planners.planner_cluster import PlannerCluster


def begun(**placement: object) -> tuple[PlannerCluster, str]:
    cluster = PlannerCluster()
    for name in ("n0", "n1"):
        cluster.node(name)
    task = TaskSpec(placement=Placement(**placement))
    service_id = cluster.create(
        ServiceSpec(name="agent", mode=ServiceMode(kind=ServiceModeKind.GLOBAL), task=task)
    )
    cluster.run(1)
    return cluster, service_id


def test_a_node_that_joins_gets_one_at_once() -> None:
    cluster, service_id = begun()
    cluster.node("later")
    cluster.plan()
    assert cluster.spread(service_id) == {"later": 1, "n0": 1, "n1": 1}


def test_a_node_that_gets_the_label_gets_one() -> None:
    cluster, service_id = begun(constraints=("node.labels.logs == yes",))
    assert cluster.spread(service_id) == {}
    cluster.set_node("n1", logs="yes")
    cluster.run(1)
    assert cluster.spread(service_id) == {"n1": 1}


def test_a_node_of_another_platform_stays_without() -> None:
    cluster, service_id = begun(platforms=(Platform("linux", "arm64"),))
    assert cluster.spread(service_id) == {}
    cluster.describe("n0", platform=Platform("linux", "aarch64"))
    cluster.run(1)
    assert cluster.spread(service_id) == {"n0": 1}


def test_a_paused_node_keeps_its_task_whatever_it_is_labelled_and_gets_none() -> None:
    cluster, service_id = begun(constraints=("node.labels.off != yes",))
    cluster.set_node("n0", availability=Availability.PAUSE, off="yes")
    cluster.node("later")
    cluster.set_node("later", availability=Availability.PAUSE)
    cluster.run(5)
    assert cluster.spread(service_id) == {"n0": 1, "n1": 1}
    for name in ("n0", "later"):
        cluster.set_node(name, availability=Availability.ACTIVE)
    cluster.run(1)
    assert cluster.spread(service_id) == {"later": 1, "n1": 1}


def test_a_task_that_fails_beside_its_successor_on_a_paused_node_is_not_meant_to_run_any_more() -> None:
    cluster, service_id = begun()
    old = next(task for task in cluster.live(service_id) if task.node_id == "n0")
    cluster.silent.add("n0")
    cluster.update(service_id, lambda spec: spec, force=True)
    cluster.run(20)
    assert [task.node_id for task in cluster.live(service_id)].count("n0") == 2
    cluster.set_node("n0", availability=Availability.PAUSE)
    cluster.report(old, TaskState.FAILED)
    cluster.silent.clear()
    cluster.run(5)
    (wanted,) = (t for t in cluster.tasks(service_id) if t.node_id == "n0" and t.desired_state.wants_up)
    assert wanted.status.state is TaskState.RUNNING


@pytest.mark.parametrize("how", ["drain", "down", "removed"])
def test_a_node_that_leaves_and_comes_back(how: str) -> None:
    cluster, service_id = begun()
    match how:
        case "drain":
            cluster.set_node("n0", availability=Availability.DRAIN)
        case "down":
            cluster.set_node("n0", NodeState.DOWN)
        case _:
            cluster.write(lambda draft: draft.delete(Node, "n0"))
    cluster.run(1)
    assert cluster.spread(service_id) == {"n1": 1}, "nowhere else, for each node has its own"
    if how == "removed":
        cluster.node("n0")
    cluster.set_node("n0", NodeState.READY, Availability.ACTIVE)
    cluster.run(1)
    assert cluster.spread(service_id) == {"n0": 1, "n1": 1}
    assert len(cluster.running(service_id)) == 2


def test_a_node_of_which_nothing_is_known_for_the_moment_keeps_its_task() -> None:
    cluster, _ = begun()
    commits = cluster.commits
    cluster.set_node("n0", NodeState.UNKNOWN)
    cluster.run(5)
    assert cluster.commits == commits


def test_a_node_that_comes_back_during_a_paused_update_runs_what_it_ran_before() -> None:
    cluster, service_id = begun()
    first = cluster.revision(service_id).id
    (lost,) = (task for task in cluster.tasks(service_id) if task.node_id == "n1")
    cluster.fails = lambda task: None if task.revision_id == first else TaskState.REJECTED
    cluster.set_node("n1", NodeState.DOWN)
    cluster.update(service_id, lambda spec: spec, force=True)
    cluster.run(1)
    assert cluster.service(service_id).update_status.state is UpdateState.PAUSED
    cluster.report(lost, TaskState.FAILED, "lost: the host restarted")
    cluster.set_node("n1", NodeState.READY)
    cluster.run(6)
    (task,) = (task for task in cluster.running(service_id) if task.node_id == "n1")
    assert task.revision_id == first
