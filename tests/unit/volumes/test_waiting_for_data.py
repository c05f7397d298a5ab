"""A task waits for the node of its data, for as long as it is told to, and says so."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.data_reports import left_data
from covey.model.objects import Endpoint, MissingData, VolumeOperation
from covey.model.specs import ClusterSpec, DataWait
from covey.model.states import (
    Availability,
    DataState,
    EndpointState,
    NodeState,
    TaskState,
    UpdateState,
    VolumeState,
)
from manager.control.clusters import update_cluster
from manager.control.nodes import remove_node
from manager.scheduler.feasibility import check_feasibility
from manager.volumes import records
from manager.volumes.data_notes import left_notes
from tests.support.planners.data_cluster import DataCluster, mount, with_constraints, with_mounts
from tests.support.planners.moving_cluster import MovingCluster

AT_ONCE = ClusterSpec(data_wait=DataWait(0, 0))
PINNED = "cpus=1 constraint=node.labels.db!=no"
LEFT_ON_C = MissingData("data", "c", "c", DataState.EMPTY)

Obstacle = Callable[[DataCluster, bool], None]


def paused(cluster: DataCluster, on: bool) -> None:
    cluster.set_node("c", availability=Availability.PAUSE if on else Availability.ACTIVE)
    if on:
        cluster.crash("svc-db")


OBSTACLES: dict[str, Obstacle] = {
    "down": lambda cluster, on: cluster.set_node("c", NodeState.DOWN if on else NodeState.READY),
    "drained": lambda c, on: c.set_node("c", availability=Availability.DRAIN if on else Availability.ACTIVE),
    "paused": paused,
    "needs 1.0 cpus": lambda cluster, on: cluster.describe("c", nano_cpus=10**8 if on else 2 * 10**9),
    "needs node.labels.db": lambda cluster, on: cluster.set_node("c", db="no" if on else "yes"),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_a_single_task_waits_for_ever_and_names_the_ways_out(obstacle: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", PINNED)
    OBSTACLES[obstacle](cluster, True)
    cluster.wait(200)
    cluster.new_leader()
    cluster.wait(200)
    (task,) = cluster.live(id)
    assert task.missing_data == MissingData("data", "c", "c")
    assert task.status.err.startswith(f"waits for its data: volume data is on node c ({obstacle}")
    for way in ("covey volume move data", "covey service start --empty db"):
        assert way in task.status.err
    ruled_out = check_feasibility(cluster.tables, cluster.service(id), task).ruled_out
    assert {each.name: len(nodes) for each, nodes in ruled_out.items()}["volume"] == 2

    OBSTACLES[obstacle](cluster, False)
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data, task.status.err) == ("c", None, "")
    assert cluster.nodes_with() == ["c"]


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_after_its_wait_a_task_starts_empty_and_keeps_the_new_volume(obstacle: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", f"{PINNED} data-wait=20s")
    OBSTACLES[obstacle](cluster, True)
    cluster.run(19)
    assert "starts without it after 20s" in cluster.waiting(id)[0].status.err
    cluster.run(3)
    (task,) = cluster.running(id)
    assert (task.node_id, left_data(task)) == ("a", LEFT_ON_C)
    (note,) = left_notes(cluster.tables, cluster.service(id), cluster.tasks(id))
    assert "started with an empty volume data: its earlier data was on node c" in note
    assert cluster.location("c").state is VolumeState.OLD

    OBSTACLES[obstacle](cluster, False)
    cluster.crash(id)
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data) == ("a", None)


def test_a_task_that_runs_on_a_silent_node_gets_no_traffic_and_goes_on_untouched() -> None:
    cluster = DataCluster()
    cluster.network("back")
    id = cluster.deploy_on_c("db", "networks=back")
    (before,) = cluster.running(id)
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(3 * 86_400, step_ms=3_600_000)
    assert [each.state for each in cluster.tables.all(Endpoint)] == [EndpointState.DRAINING]
    cluster.set_node("c", NodeState.READY)
    cluster.plan()
    assert [each.state for each in cluster.tables.all(Endpoint)] == [EndpointState.ACTIVE]
    (after,) = cluster.tasks(id)
    assert replace(after, meta=before.meta) == before


@pytest.mark.parametrize("spec", [ClusterSpec(data_wait=DataWait()), ClusterSpec()])
def test_separate_replicas_wait_two_minutes(spec: ClusterSpec) -> None:
    cluster = DataCluster(spec)
    id = cluster.deploy("db", "replicas=2 sharing=separate")
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(116)
    assert len(cluster.waiting(id)) == 1
    cluster.wait(8)
    assert cluster.where(id) == ["c", "b"], "it avoids the volume of the other slot"
    assert left_data(cluster.running(id)[0]).state is DataState.EMPTY


@pytest.mark.parametrize("replicas", [1, 2])
@pytest.mark.parametrize("obstacle", ["down", "drained"])
def test_a_cluster_that_stores_no_wait_lets_nothing_start_empty(obstacle: str, replicas: int) -> None:
    cluster = DataCluster(ClusterSpec())
    cluster.only("c")
    id = cluster.deploy("db", f"replicas={replicas}")
    cluster.only("a", "b", "c")
    OBSTACLES[obstacle](cluster, True)
    cluster.wait(400)
    assert (len(cluster.waiting(id)), cluster.nodes_with()) == (replicas, ["c"])


def test_a_drain_completes_although_its_task_waits() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(1)
    assert all(task.status.state.terminal for task in cluster.tasks(id) if task.node_id)
    assert len(cluster.waiting(id)) == 1


def test_no_wait_runs_while_the_old_task_of_a_drain_does() -> None:
    cluster = DataCluster(AT_ONCE)
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.DRAIN, deadline_s=30)
    cluster.run(20)
    assert (cluster.where(id), cluster.homes()) == (["c"], {"": "c"})
    cluster.run(13)
    assert cluster.where(id) == ["a"]


@pytest.mark.parametrize("level", ["service", "cluster"])
def test_a_changed_wait_counts_for_tasks_that_wait_already(level: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(5)
    if level == "service":
        cluster.change(id, "data-wait=1s")
    else:
        cluster.set_cluster(spec=ClusterSpec(data_wait=DataWait(0, 0)))
    cluster.run(2)
    assert cluster.where(id) == ["a"]


def test_a_client_that_does_not_know_the_setting_keeps_it() -> None:
    cluster = DataCluster()
    cluster.write(lambda draft: update_cluster(draft, 1, ClusterSpec(task_history_per_slot=1)))
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(1)
    assert cluster.waiting(id)


def test_a_released_task_that_finds_no_other_node_returns_to_its_data() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=1s constraint=node.hostname==c")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(5)
    cluster.set_node("c", NodeState.READY)
    cluster.run(2)
    (task,) = cluster.running(id)
    assert (task.missing_data, cluster.binding().may_start_empty, cluster.homes()) == (None, False, {"": "c"})


@pytest.mark.parametrize("obstacle", ["none", "down", "drained"])
def test_a_change_of_its_own_constraints_sends_it_away_only_if_it_is_started_empty(obstacle: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    if obstacle in OBSTACLES:
        OBSTACLES[obstacle](cluster, True)
    cluster.run(1)
    cluster.change(id, "constraint=node.hostname==b")
    cluster.run(2)
    assert cluster.waiting(id)
    assert cluster.nodes_with() == ["c"]
    cluster.start_empty(id)
    cluster.run(8)
    (task,) = cluster.running(id)
    assert (task.node_id, left_data(task)) == ("b", LEFT_ON_C)


@pytest.mark.parametrize("replicas", [0, 1])
def test_a_constraint_that_the_node_satisfied_at_first_keeps_it_waiting(replicas: int) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.scale(id, replicas)
    cluster.update(id, lambda spec: with_constraints(spec, "node.labels.db!=no"))
    cluster.run(1)
    cluster.set_node("c", db="no")
    cluster.scale(id, 1)
    cluster.run(5)
    assert (cluster.nodes_with(), len(cluster.waiting(id))) == (["c"], 1)


@pytest.mark.parametrize("before", ["up", "down", "drained", "stopped"])
def test_after_the_removal_of_the_node_the_task_waits_until_it_is_started_empty(before: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    if before in OBSTACLES:
        OBSTACLES[before](cluster, True)
    cluster.stop(id, before == "stopped")
    cluster.run(2)
    cluster.write(lambda draft: remove_node(draft, "c", force=True))
    cluster.stop(id, stopped=False)
    cluster.run(2)
    assert "volume data was on node c, which was removed" in cluster.waiting(id)[0].status.err
    cluster.start_empty(id)
    cluster.run(2)
    (task,) = cluster.running(id)
    assert left_data(task) == LEFT_ON_C


@pytest.mark.parametrize("obstacle", ["down", "drained"])
def test_files_that_are_restored_elsewhere_end_the_wait_once_they_are_chosen(obstacle: str) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    OBSTACLES[obstacle](cluster, True)
    cluster.run(2)
    cluster.volume("b", "data", used=True, restored_ns=1)
    cluster.run(2)
    assert len(cluster.waiting(id)) == 1
    cluster.use("b")
    cluster.run(2)
    assert cluster.where(id) == ["b"]


@pytest.mark.parametrize("stopped", [False, True])
def test_files_that_nobody_has_chosen_never_stand_in(stopped: bool) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.stop(id, stopped)
    cluster.run(1)
    cluster.volume("b", "data", used=True, restored_ns=1)
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert cluster.where(id) == ["c"]
    cluster.set_node("c", NodeState.DOWN)
    cluster.report_volumes("b")
    cluster.run(5)
    assert (cluster.where(id), len(cluster.waiting(id))) == ([], 1)


def test_stopping_copying_and_moving_the_label_needs_the_choice_of_the_copy() -> None:
    cluster = MovingCluster()
    cluster.set_node("c", data="db")
    id = cluster.deploy("db", "constraint=node.labels.data==db")
    cluster.stop(id)
    cluster.run(1)
    cluster.volume("b", "data", used=True, restored_ns=1)
    cluster.set_node("c", data="")
    cluster.set_node("b", data="db")
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert len(cluster.waiting(id)) == 1
    cluster.use("b")
    assert cluster.where(id) == ["b"]


def test_services_that_share_a_volume_leave_it_for_the_same_node() -> None:
    cluster = DataCluster(AT_ONCE)
    one, two = cluster.deploy_on_c(), cluster.deploy("app")
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    assert cluster.where(one) == cluster.where(two) == ["a"]


def test_an_update_whose_volumes_are_on_two_nodes_leaves_the_old_task_running() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "start-deadline=5s")
    cluster.volume("b", "logs", used=True)
    cluster.update(id, lambda spec: with_mounts(spec, mount("data"), mount("logs")))
    cluster.run(7)
    status = cluster.service(id).update_status
    assert (cluster.where(id), status.state) == (["c"], UpdateState.PAUSED)
    assert "volume logs is on node b (but data is on c)" in status.message
    assert "covey volume move logs --to c --from b" in status.message


@pytest.mark.parametrize("wait", ["forever", "20s"])
def test_an_update_while_the_node_is_silent_fails_only_if_the_wait_has_no_end(wait: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", f"start-deadline=5s data-wait={wait}")
    (old,) = cluster.running(id)
    cluster.set_node("c", NodeState.DOWN)
    cluster.change(id, "image=web:2")
    cluster.run(30)
    state = cluster.service(id).update_status.state
    if wait == "forever":
        assert (state, [task.id for task in cluster.live(id)]) == (UpdateState.PAUSED, [old.id])
    else:
        assert (state, cluster.where(id)) == (UpdateState.COMPLETED, ["a"])


def test_a_node_that_is_removed_while_it_is_up_may_have_unreported_writes() -> None:
    cluster = DataCluster()
    cluster.writes = lambda _task, _mount: False
    id = cluster.deploy_on_c()
    with pytest.raises(FailedPrecondition, match="has its data in volume data on node c"):
        cluster.risks_of(lambda: cluster.remove_node("c"))
    lost = []
    cluster.write(lambda draft: lost.extend(remove_node(draft, "c", force=True)))
    cluster.run(2)
    assert [task.node_id for task in cluster.live(id)] == [""]
    assert [each.name for each in lost] == ["data"]


def test_a_volume_that_is_moved_has_no_task_and_no_wait_runs_out() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=0s")
    cluster.write(
        lambda draft: records.begin(draft, cluster.location("c"), VolumeOperation("m", to_node_id="b"))
    )
    cluster.run(10)
    (task,) = cluster.live(id)
    assert (task.node_id, task.status.err) == ("", "waits while volume data is moved to node b")
    cluster.write(lambda draft: records.cancel(draft, cluster.location("c")))
    cluster.run(1)
    assert cluster.where(id) == ["c"]


def test_starting_empty_is_said_again_if_the_first_attempt_never_started() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=0s")
    cluster.holds = lambda _task, state: state is TaskState.READY
    cluster.set_node("c", availability=Availability.DRAIN, deadline_s=0)
    cluster.run(1)
    cluster.remove(id)
    cluster.run(1)
    for name in "ab":
        cluster.report_volumes(name)
    cluster.holds = lambda _task, _state: False
    id = cluster.deploy()
    assert cluster.running(id)
    assert "its earlier data was on node c" in left_notes(cluster.tables, cluster.service(id), [])[0]


def test_a_slot_never_lands_on_an_old_copy() -> None:
    cluster = DataCluster()
    for name in "ac":
        cluster.volume(name, "data", used=True)
        cluster.write(lambda draft, name=name: records.supersede(draft, cluster.location(name), None))
    cluster.only("a")
    id = cluster.deploy()
    assert "data has other files there" in cluster.live(id)[0].status.err
    cluster.only("a", "b", "c")
    cluster.run(1)
    assert cluster.where(id) == ["b"]


def test_a_slot_that_is_sent_away_does_not_take_the_copy_of_one_that_was_scaled_away() -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", "replicas=2 sharing=separate data-wait=0s")
    cluster.scale(id, 1)
    cluster.run(1)
    cluster.set_node("a", availability=Availability.DRAIN)
    cluster.run(3)
    cluster.scale(id, 2)
    cluster.run(1)
    assert cluster.where(id) == ["c", "b"]
