"""Scaling: which slots open, and which end."""

import pytest

from covey.model.objects import Task
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.states import TaskState
from manager.orchestrator import orchestrator
from tests.support.planners.planner_cluster import PlannerCluster


def started(replicas: int, nodes: int) -> tuple[PlannerCluster, str]:
    cluster = PlannerCluster()
    for n in range(nodes):
        cluster.node(f"n{n}")
    service_id = cluster.create(ServiceSpec(name="web", mode=ServiceMode(replicas=replicas)))
    cluster.run(1)
    return cluster, service_id


def slots(tasks: list[Task]) -> list[int]:
    return [task.slot for task in tasks]


def test_a_slot_is_not_used_again_before_its_last_task_has_ended() -> None:
    cluster, service_id = started(3, nodes=1)
    cluster.silent = {"n0"}
    cluster.scale(service_id, 1)
    cluster.plan()
    cluster.scale(service_id, 3)
    cluster.plan()
    assert slots(cluster.live(service_id)) == [1, 4, 5]
    cluster.silent = set()
    cluster.run(1)
    cluster.scale(service_id, 4)
    cluster.plan()
    assert slots(cluster.live(service_id)) == [1, 2, 4, 5]


def test_scaling_down_begins_with_the_fullest_nodes_and_the_highest_slots() -> None:
    cluster, service_id = started(5, nodes=2)
    assert cluster.spread(service_id) == {"n0": 3, "n1": 2}
    cluster.scale(service_id, 4)
    cluster.plan()
    assert slots(cluster.live(service_id)) == [1, 2, 3, 4]
    assert cluster.spread(service_id) == {"n0": 2, "n1": 2}
    cluster.scale(service_id, 2)
    cluster.plan()
    assert cluster.spread(service_id) == {"n0": 1, "n1": 1}


def test_what_does_not_run_goes_first() -> None:
    cluster, service_id = started(3, nodes=3)
    first = cluster.live(service_id)[0]
    cluster.report(first, TaskState.FAILED)
    cluster.plan()
    cluster.scale(service_id, 2)
    cluster.plan()
    assert slots(cluster.live(service_id)) == [2, 3]


def test_a_task_that_no_agent_ever_saw_is_forgotten_at_once() -> None:
    cluster = PlannerCluster()
    service_id = cluster.create(ServiceSpec(name="web", mode=ServiceMode(replicas=2)))
    cluster.plan()
    cluster.scale(service_id, 0)
    cluster.plan()
    assert cluster.tasks(service_id) == []


def test_scaled_away_tasks_are_forgotten_when_they_have_ended() -> None:
    cluster, service_id = started(2, nodes=1)
    cluster.scale(service_id, 1)
    cluster.plan()
    assert sorted(t.desired_state for t in cluster.tasks(service_id)) == [TaskState.RUNNING, TaskState.REMOVE]
    cluster.run(1)
    assert len(cluster.tasks(service_id)) == 1


def test_a_service_that_takes_many_passes_is_looked_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.leader.leader.PLANNER_PASS_OBJECTS_MAX", 10)
    looks, build = list[int](), orchestrator.build_service_context
    monkeypatch.setattr(
        orchestrator,
        "build_service_context",
        lambda plan, *rest: looks.append(plan.now_ms) or build(plan, *rest),
    )
    cluster, service_id = started(1, nodes=2)
    looks.clear()
    cluster.narrow = True
    cluster.scale(service_id, 30)
    cluster.plan()
    assert slots(cluster.live(service_id)) == list(range(1, 31))
    assert cluster.spread(service_id) == {"n0": 15, "n1": 15}
    assert len(looks) == 1


def test_a_service_that_changes_before_all_its_slots_are_open_gets_no_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("manager.leader.leader.PLANNER_PASS_OBJECTS_MAX", 10)
    cluster, service_id = started(1, nodes=2)
    cluster.narrow = True
    cluster.scale(service_id, 30)

    def scale_down() -> None:
        if len(cluster.live(service_id)) > 10:
            cluster.between = None
            cluster.scale(service_id, 7)

    cluster.between = scale_down
    cluster.plan()
    assert cluster.between is None
    assert slots(cluster.live(service_id)) == list(range(1, 8))
