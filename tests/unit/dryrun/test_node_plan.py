"""What the plan for a change of a node says, and that it is what then happens."""

from collections.abc import Sequence
from itertools import chain
from random import Random

import pytest
from msgspec.structs import replace

from covey.client.plan_digests import plan_digest
from covey.client.views import NodePlan, PlanAction
from covey.errors import Conflict
from covey.model.objects import Node
from covey.model.specs import ContainerSpec, Mount, Placement, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import Availability, MountKind, ServiceModeKind, TaskState
from covey.model.volume_moves import PlannedMove
from covey.wire.codec import from_message
from covey.wording.plan import node_plan_lines, node_plan_warnings
from manager.control.dryrun.node_plan import after_moves, plan_node_update
from manager.control.nodes import update_node
from manager.control.volumes.move_plan import plan_drain
from manager.store.tables import Tables
from tests.support.planners.counted_lines import counted_lines
from tests.support.planners.data_cluster import DataCluster
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.planner_cluster import PlannerCluster

TASK = TaskSpec(ContainerSpec(image="web:1"))
WEB = ServiceSpec("web", task=TASK, mode=ServiceMode(replicas=6))
AGENT = ServiceSpec("agent", task=TASK, mode=ServiceMode(kind=ServiceModeKind.GLOBAL))
PINNED = ServiceSpec("pinned", task=replace(TASK, placement=Placement(constraints=("node.hostname==a",))))


def running(*specs: ServiceSpec) -> PlannerCluster:
    cluster = PlannerCluster()
    for name in "abc":
        cluster.node(name)
    for spec in specs:
        cluster.create(spec)
    cluster.run(5)
    return cluster


def plan_of(
    cluster: PlannerCluster,
    name: str,
    availability: Availability,
    behind: int = 0,
    moves: Sequence[PlannedMove] = (),
) -> NodePlan:
    node = cluster.tables.get(Node, name)
    spec = replace(node.spec, availability=availability)
    objects = chain.from_iterable(rows.values() for rows in cluster.tables.objects().values())
    answer = plan_node_update(
        Tables(cluster.tables.index, objects),
        after_moves(moves, lambda draft: update_node(draft, name, node.meta.version - behind, spec)),
        Random(1),
        cluster.now_ns(),
        lambda: False,
    )
    return from_message(answer, NodePlan)


def steps(plan: NodePlan) -> list[tuple[str, str, str]]:
    return sorted((each.name, s.action.name, s.node_name) for each in plan.services for s in each.tasks.steps)


def test_a_drain_is_planned_as_it_happens() -> None:
    cluster = running(WEB, AGENT, PINNED)
    leaving = {task.id for id in ("svc-web", "svc-agent") for task in cluster.live(id) if task.node_id == "b"}
    plan = plan_of(cluster, "b", Availability.DRAIN)
    assert steps(plan) == [
        ("agent", "STOP", "b"),
        ("web", "CREATE", "a"),
        ("web", "CREATE", "c"),
        *[("web", "STOP", "b")] * 2,
    ]
    all_steps = [step for each in plan.services for step in each.tasks.steps]
    assert {step.task_id for step in all_steps if step.action is PlanAction.STOP} == leaving
    assert not node_plan_warnings(plan)
    cluster.set_node("b", availability=Availability.DRAIN)
    cluster.run(10)
    assert cluster.spread("svc-web") == {"a": 3, "c": 3}


def test_a_task_that_no_other_node_takes_is_told() -> None:
    plan = plan_of(running(PINNED), "a", Availability.DRAIN)
    assert "  wait   pinned.1 would stay pending: " in list(node_plan_lines(plan))[1]
    assert node_plan_warnings(plan) == [
        "pinned would have no running task",
        "1 task on a would be stopped after 1m, at the drain deadline, although no replacement is ready",
    ]


def test_an_active_node_gets_global_and_pending_tasks_and_no_others() -> None:
    cluster = running(WEB, AGENT, PINNED)
    cluster.set_node("a", availability=Availability.DRAIN, deadline_s=0)
    cluster.run(10)
    assert steps(plan_of(cluster, "a", Availability.ACTIVE)) == [
        ("agent", "CREATE", "a"),
        ("pinned", "CREATE", "a"),
    ]
    nothing = plan_of(cluster, "b", Availability.PAUSE)
    assert list(node_plan_lines(nothing)) == ["No tasks would be created or stopped."]


def test_a_node_that_has_changed_is_refused() -> None:
    with pytest.raises(Conflict):
        plan_of(running(), "a", Availability.DRAIN, behind=1)


def test_a_database_is_planned_to_stop_once_the_others_have_left() -> None:
    cluster = DataCluster()
    cluster.only("a")
    db = cluster.deploy()
    cluster.create(WEB)
    cluster.run(2)
    cluster.only("a", "b")
    plan = plan_of(cluster, "a", Availability.DRAIN)
    assert ("db", "STOP", "a") in steps(plan)
    assert not any("deadline" in each for each in node_plan_warnings(plan))
    cluster.set_node("a", availability=Availability.DRAIN)
    cluster.run(3)
    assert not cluster.running(db)


def test_the_digest_tells_which_services_stop_but_not_which_tasks_or_where_they_go() -> None:
    cluster = running(WEB)
    shown = plan_digest(plan_of(cluster, "a", Availability.DRAIN))
    cluster.node("d")
    cluster.report(next(each for each in cluster.live("svc-web") if each.node_id == "b"), TaskState.FAILED)
    cluster.run(20)
    assert plan_digest(plan_of(cluster, "a", Availability.DRAIN)) == shown
    cluster.create(PINNED)
    cluster.run(2)
    assert plan_digest(plan_of(cluster, "a", Availability.DRAIN)) != shown


def test_with_moves_of_volumes_tasks_follow_their_data_and_no_harm_is_foreseen() -> None:
    cluster = MovingCluster()
    db = cluster.deploy_on_c()
    assert any("db" in each for each in node_plan_warnings(plan_of(cluster, "c", Availability.DRAIN)))
    (move,) = plan_drain(cluster.tables, "c", {})
    plan = plan_of(cluster, "c", Availability.DRAIN, moves=[move])
    assert [each for each in steps(plan) if each[0] == "db"] == [
        ("db", "CREATE", move.to_node_id),
        ("db", "STOP", "c"),
    ]
    assert [each.tasks.warnings for each in plan.services if each.name == "db"] == [()]
    assert cluster.where(db) == ["c"]
    cluster.complete(cluster.begin_planned(move))
    assert cluster.where(db) == [move.to_node_id]


def test_the_plan_of_ten_times_as_many_moves_is_little_more_than_ten_times_the_work() -> None:
    def lines(services: int) -> int:
        cluster = MovingCluster()
        for number in range(services):
            cluster.deploy_on_c(f"db{number}", "", *[Mount(MountKind.VOLUME, f"data{number}", "/data")])
        with counted_lines() as count:
            moves = plan_drain(cluster.tables, "c", {})
            plan_of(cluster, "c", Availability.DRAIN, moves=moves)
        assert len(moves) == services
        return count.lines

    assert lines(30) < 15 * lines(3)
