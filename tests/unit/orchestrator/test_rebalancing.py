"""Rebalancing: tasks move to strictly better nodes, a few at a time, and then stay."""

from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.objects import Cluster, RebalanceRun, Task
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    Mount,
    Placement,
    PlacementRules,
    ResourceRequirements,
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    SpreadPreference,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import (
    Availability,
    MountKind,
    NodeState,
    RestartCondition,
    ServiceModeKind,
    TaskState,
    UpdateOrder,
)
from manager.control.clusters import update_cluster
from manager.control.rebalancing import plan_rebalance, request_rebalance
from manager.control.services.notes import rebalance_notes, service_notes
from tests.support.planners.planner_cluster import PlannerCluster

STOP_FIRST, START_FIRST = UpdateOrder.STOP_FIRST, UpdateOrder.START_FIRST


def spec(name: str = "web", replicas: int = 4, order: UpdateOrder = START_FIRST, **task: Any) -> ServiceSpec:
    return ServiceSpec(
        name=name,
        mode=ServiceMode(replicas=replicas),
        update=UpdateConfig(order=order, monitor_ns=200_000_000),
        task=TaskSpec(**{"container": ContainerSpec(image="web:1"), **task}),
    )


def reserving(cpus: int) -> ResourceRequirements:
    return ResourceRequirements(reservations=Resources(nano_cpus=cpus * 10**9))


def crowded(*specs: ServiceSpec, after_s: int = 0, nodes: int = 2) -> PlannerCluster:
    """All tasks run on n0; the other nodes have just come."""
    cluster = PlannerCluster(spec=ClusterSpec(rebalance_after_ns=after_s * 10**9 or None))
    cluster.node("n0", cpus=8)
    for each in specs:
        cluster.create(each)
    cluster.run(1)
    for number in range(1, nodes):
        cluster.node(f"n{number}", cpus=8)
    cluster.plan()
    return cluster


def stored(cluster: PlannerCluster) -> Cluster:
    return next(iter(cluster.tables.all(Cluster)))


def moves(cluster: PlannerCluster) -> list[Task]:
    return [task for task in cluster.tables.all(Task) if task.move is not None]


def rebalance(cluster: PlannerCluster, each_step=lambda: None) -> RebalanceRun:
    cluster.write(request_rebalance)
    for _ in range(300):
        cluster.run(0)
        each_step()
        if not stored(cluster).rebalance.in_progress:
            return stored(cluster).rebalance
        cluster.now_ms += 100
    raise AssertionError("rebalancing never ends")


def begin_a_move(cluster: PlannerCluster) -> Task:
    cluster.write(request_rebalance)
    cluster.plan()
    (task,) = moves(cluster)
    return task


def test_nothing_moves_unless_somebody_asks() -> None:
    cluster = crowded(spec())
    assert cluster.leader.wake_at_ms is None
    assert cluster.spread("svc-web") == {"n0": 4}


@pytest.mark.parametrize(("order", "serving"), [(START_FIRST, 5), (STOP_FIRST, 4)])
def test_tasks_move_one_by_one_and_a_second_run_moves_nothing(order: UpdateOrder, serving: int) -> None:
    cluster, running = crowded(spec(replicas=5, order=order), nodes=3), list[int]()
    run = rebalance(cluster, lambda: running.append(len(cluster.running("svc-web"))))
    assert cluster.spread("svc-web") == {"n0": 2, "n1": 2, "n2": 1}
    assert run.latest == ("web.5: n0 -> n1", "web.4: n0 -> n2", "web.3: n0 -> n1")
    assert min(running) == serving
    assert "stopped: rebalanced to n2" in {task.status.err for task in cluster.tasks("svc-web")}
    assert rebalance(cluster) == RebalanceRun(number=2)


def test_the_plan_is_what_a_run_does() -> None:
    specs = spec("a", 5), spec("b", 3, STOP_FIRST), spec("c", 1), spec("d", 1, STOP_FIRST)
    planned = plan_rebalance(crowded(*specs, nodes=3).tables, Random(1), 10**12, lambda: False)
    assert planned.moved > 3
    assert replace(planned, number=1) == rebalance(crowded(*specs, nodes=3))


def test_few_tasks_move_at_a_time_and_one_for_each_node_and_service() -> None:
    cluster, most = PlannerCluster(), list[int]()
    for number in range(4):
        cluster.node(f"a{number}", group=str(number))
        cluster.create(spec(f"s{number}", placement=Placement(constraints=(f"node.labels.group=={number}",))))
    cluster.run(1)
    for number in range(4):
        cluster.node(f"b{number}", group=str(number))

    def check() -> None:
        moving = [task for task in moves(cluster) if not task.move.ended]
        assert len({task.service_id for task in moving}) == len({t.node_id for t in moving}) == len(moving)
        most.append(len(moving))

    assert rebalance(cluster, check).moved == 8
    assert max(most) == limits.rebalance_moves_max


def test_a_node_that_has_just_joined_gets_one_task_at_a_time() -> None:
    cluster = crowded(*(spec(f"s{number}", 1) for number in range(5)))

    def check() -> None:
        assert sum(not task.move.ended for task in moves(cluster)) <= 1

    assert rebalance(cluster, check).moved == 2


def test_a_large_task_does_not_move_for_ever() -> None:
    cluster = crowded(spec(replicas=1, resources=reserving(8)), nodes=3)
    assert rebalance(cluster) == RebalanceRun(number=1)


def test_no_task_is_stopped_only_to_return_to_its_node() -> None:
    cluster = crowded(
        spec("a", resources=reserving(2)), spec("b", placement=Placement(constraints=("node.id==n0",)))
    )
    cluster.describe("n1", nano_cpus=10**9)
    assert rebalance(cluster) == RebalanceRun(number=1)


def test_tasks_spread_over_labels_and_equal_values_trade_none() -> None:
    placement = Placement(preferences=(SpreadPreference("node.labels.zone"),))
    cluster = PlannerCluster()
    for name in ("b0", "b1", "b2"):
        cluster.node(name, zone="b")
    cluster.create(spec(replicas=3, placement=placement))
    cluster.run(1)
    for name in ("a0", "a1", "a2"):
        cluster.node(name, zone="a")
    assert rebalance(cluster).moved == 1
    assert rebalance(cluster).moved == 0


def test_tasks_on_full_nodes_count_for_the_spread_over_labels() -> None:
    placement = Placement(preferences=(SpreadPreference("node.labels.zone"),), max_replicas_per_node=1)
    cluster = PlannerCluster()
    for name in ("a0", "b0", "b1"):
        cluster.node(name, zone=name[0])
    cluster.create(spec("other", placement=Placement(constraints=("node.id==b1",))))
    cluster.run(1)
    cluster.create(spec(replicas=2, placement=placement))
    cluster.run(1)
    cluster.node("a1", zone="a")
    assert rebalance(cluster).moved == 0


@pytest.mark.parametrize(
    ("mount", "moved"),
    [
        (Mount(kind=MountKind.VOLUME, source="data", target="/d"), 0),
        (Mount(kind=MountKind.VOLUME, target="/d"), 0),
        (Mount(kind=MountKind.BIND, source="/srv", target="/d"), 0),
        (Mount(kind=MountKind.BIND, source="/srv", target="/d", read_only=True), 1),
    ],
)
def test_tasks_with_local_data_stay(mount: Mount, moved: int) -> None:
    run = rebalance(crowded(spec(replicas=2, container=ContainerSpec(image="db", mounts=(mount,)))))
    assert (run.moved, run.left_alone) == (
        moved,
        ("web: has a volume or a writable bind mount",) * (not moved),
    )


def test_packed_tasks_gather_but_do_not_move_to_an_equal_node() -> None:
    packed = {"placement": Placement(rules=PlacementRules(pack=True)), "resources": reserving(1)}
    cluster = crowded(spec(replicas=1, **packed), nodes=6)
    assert rebalance(cluster).moved == 0
    cluster.create(spec("big", 1, resources=reserving(4), placement=Placement(constraints=("node.id==n3",))))
    cluster.run(1)
    assert rebalance(cluster).latest == ("web.1: n0 -> n3",)


@pytest.mark.parametrize("rules", [PlacementRules(pack=True), PlacementRules(near=("cache",))])
def test_no_task_moves_away_from_tasks_that_would_follow_it(rules: PlacementRules) -> None:
    followers = spec(replicas=3, placement=Placement(rules=rules), resources=reserving(1))
    cluster = crowded(spec("cache", 1, resources=reserving(4)), followers)
    assert rebalance(cluster).latest == ()


def test_no_task_moves_to_a_node_that_is_full_of_packed_tasks() -> None:
    cluster = crowded(spec("a", 1), spec("b", 1))
    packed = Placement(constraints=("node.id==n1",), rules=PlacementRules(pack=True))
    cluster.create(spec(placement=packed, resources=reserving(1)))
    cluster.run(1)
    assert rebalance(cluster).latest == ()


@pytest.mark.parametrize("seed", range(30))
def test_a_second_run_moves_nothing_with_mixed_placement_rules(seed: int) -> None:
    rng, specs = Random(seed), [spec("s0", 2)]
    for number in range(1, rng.randint(2, 5)):
        other = (rng.choice(specs).name,)
        rules = None, PlacementRules(pack=True), PlacementRules(near=other), PlacementRules(away=other)
        resources = ResourceRequirements(reservations=Resources(nano_cpus=rng.randint(1, 4) * 10**8))
        placement = Placement(rules=rng.choice(rules))
        specs.append(spec(f"s{number}", rng.randint(1, 4), placement=placement, resources=resources))
    cluster = crowded(*specs, nodes=rng.randint(2, 5))
    rebalance(cluster)
    assert rebalance(cluster).latest == ()


def test_no_task_moves_to_one_that_avoids_it() -> None:
    cluster = crowded(spec())
    cluster.create(spec("shy", 1, placement=Placement(rules=PlacementRules(away=("web",)))))
    cluster.run(1)
    assert rebalance(cluster).moved == 0


def test_jobs_stay_and_so_does_an_only_task_that_would_stop_first() -> None:
    cluster = crowded(spec("a", 1, STOP_FIRST), spec("b", 1, STOP_FIRST))
    cluster.finishes = lambda task: False
    cluster.set_node("n1", availability=Availability.PAUSE)
    cluster.create(replace(spec("job"), mode=ServiceMode(ServiceModeKind.REPLICATED_JOB, max_concurrent=4)))
    cluster.run(1)
    cluster.set_node("n1", availability=Availability.ACTIVE)
    assert "start-first" in rebalance(cluster).left_alone[0]
    assert not moves(cluster)


@pytest.mark.parametrize("condition", [RestartCondition.ANY, RestartCondition.NONE])
@pytest.mark.parametrize("order", [START_FIRST, STOP_FIRST])
def test_a_replacement_that_fails_leaves_the_old_task(
    order: UpdateOrder, condition: RestartCondition
) -> None:
    cluster = crowded(spec(order=order, restart=RestartPolicy(condition=condition)))
    before = cluster.running("svc-web")
    cluster.fails = lambda task: TaskState.REJECTED if task.node_id == "n1" else None
    run = rebalance(cluster)
    assert (run.moved, run.failed) == (0, 1)
    assert cluster.live("svc-web") == before
    cluster.set_node("n0", NodeState.DOWN)
    cluster.fails = lambda task: None
    cluster.run(1)
    assert cluster.spread("svc-web") == {"n1": 4}


def test_a_replacement_that_never_starts_is_called_off() -> None:
    cluster = crowded(spec())
    before = cluster.running("svc-web")
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    begin_a_move(cluster)
    cluster.run(limits.rebalance_start_ms / 1000 + 60, step_ms=30_000)
    assert cluster.live("svc-web") == before
    assert "could not take over" in stored(cluster).rebalance.latest[0]


@pytest.mark.parametrize("what", ["update", "drain", "down"])
def test_a_move_gives_way(what: str) -> None:
    cluster = crowded(spec())
    task = begin_a_move(cluster)
    if what == "update":
        cluster.update("svc-web", lambda spec: spec, force=True)
    else:
        cluster.set_node("n1", *((NodeState.DOWN,) if what == "down" else (None, Availability.DRAIN)))
    cluster.run(0.2)
    assert cluster.tables.get(Task, task.id).move.error
    assert task.move.task_id in {each.id for each in cluster.running("svc-web")}
    assert len(moves(cluster)) == 1


def test_a_run_survives_new_leaders_and_refused_plans() -> None:
    cluster, rng = crowded(spec(replicas=6), nodes=3), Random(1)

    def touch() -> None:
        if rng.random() < 0.3:
            cluster.write(lambda draft: [draft.touch(each) for each in (stored(cluster), *moves(cluster))])

    cluster.interfere = touch
    run = rebalance(cluster, lambda: rng.random() < 0.2 and cluster.new_leader())
    assert cluster.refusals
    assert (run.moved, run.failed, len(moves(cluster))) == (4, 0, 4)


def test_the_setting_waits_for_a_node_that_flaps_and_then_rests() -> None:
    cluster = crowded(spec(), after_s=60)
    for _ in range(3):
        cluster.run(50, step_ms=10_000)
        cluster.set_node("n1", NodeState.DOWN)
        cluster.set_node("n1", NodeState.READY)
    cluster.run(55, step_ms=5_000)
    assert not moves(cluster)
    cluster.run(30, step_ms=1_000)
    assert cluster.spread("svc-web") == {"n0": 2, "n1": 2}
    assert cluster.leader.wake_at_ms is None
    (note,) = service_notes(cluster.tables, cluster.service("svc-web"), cluster.revision("svc-web"))
    assert "healthy for 1m" in note


def test_the_setting_comes_back_to_a_service_that_was_unsettled() -> None:
    cluster = crowded(spec(), after_s=5)
    cluster.holds = lambda task, state: state is TaskState.RUNNING
    cluster.scale("svc-web", 5)
    cluster.run(20, step_ms=1_000)
    assert (moves(cluster), cluster.leader.wake_at_ms) == ([], None)
    cluster.holds = lambda task, state: False
    cluster.run(20, step_ms=1_000)
    assert cluster.spread("svc-web") == {"n0": 3, "n1": 2}


def test_the_setting_does_not_try_a_bad_node_all_night() -> None:
    cluster = crowded(spec(), after_s=5)
    cluster.fails = lambda task: TaskState.FAILED if task.node_id == "n1" else None
    cluster.run(30, step_ms=1_000)
    assert (len(moves(cluster)), cluster.leader.wake_at_ms) == (1, None)


def test_updates_keep_the_setting_until_one_turns_it_off() -> None:
    cluster = crowded(spec(), after_s=5)

    def update(after_ns: int | None) -> int | None:
        wanted = ClusterSpec(rebalance_after_ns=after_ns)
        cluster.write(lambda draft: update_cluster(draft, stored(cluster).meta.version, wanted))
        return stored(cluster).spec.rebalance_after_ns

    assert update(None) == 5 * 10**9
    with pytest.raises(InvalidArgument, match="1s to 24h"):
        update(5)
    assert update(0) is None
    cluster.run(10, step_ms=1_000)
    assert not moves(cluster)


@pytest.mark.parametrize(("said", "why"), [(True, "its image declares a volume"), (None, "an older release")])
def test_tasks_stay_unless_their_node_says_that_the_image_declares_no_volume(
    said: bool | None, why: str
) -> None:
    cluster = crowded()
    cluster.image_volumes = lambda task: said
    cluster.set_node("n1", availability=Availability.PAUSE)
    cluster.create(spec())
    cluster.run(1)
    cluster.set_node("n1", availability=Availability.ACTIVE)
    run = rebalance(cluster)
    assert (run.moved, cluster.spread("svc-web"), why in run.left_alone[0]) == (0, {"n0": 4}, True)
    cluster.write(
        lambda draft: draft.put(replace(stored(cluster), spec=ClusterSpec(rebalance_after_ns=10**9)))
    )
    (note,) = rebalance_notes(cluster.tables, cluster.service("svc-web"), cluster.revision("svc-web").spec)
    assert why in note
