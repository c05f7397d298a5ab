"""`covey volume use`: which slots go to the copy that is named."""

import pytest

from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.states import Availability, NodeState, TaskState
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster

SHORT = "data-wait=1s"


def fail_over(cluster: MovingCluster, node: str = "c") -> None:
    cluster.set_node(node, NodeState.DOWN)
    cluster.run(3)
    cluster.set_node(node, NodeState.READY)
    cluster.run(1)


def test_a_slot_goes_back_and_forth_and_its_tasks_never_overlap() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", SHORT)
    fail_over(cluster)
    cluster.crash(id)  # the task that started empty is history
    cluster.run(6)
    assert cluster.where(id) == ["a"]
    cluster.holds = lambda task, state: state is TaskState.SHUTDOWN
    done = cluster.use("c")
    assert (done.service_ids, [(each.node_id, each.superseded) for each in done.left]) == (
        [id],
        [("a", True)],
    )
    assert cluster.where(id) == []
    cluster.holds = lambda task, state: False
    cluster.run(6)
    (task,) = cluster.running(id)
    assert (task.node_id, task.missing_data, cluster.location("c").left_by) == ("c", None, ())
    assert cluster.use("c") == ([], [])
    assert cluster.running(id) == [task]
    cluster.use("a")
    cluster.run(6)
    assert cluster.where(id) == ["a"]


@pytest.mark.parametrize("nodes", ["bc", "abc"])
def test_of_several_replicas_only_the_one_that_left_returns(nodes: str) -> None:
    cluster = MovingCluster()
    cluster.only("b", "c")
    id = cluster.deploy("db", f"replicas=2 {SHORT}")
    cluster.only(*nodes)
    fail_over(cluster)
    assert cluster.where(id) == ["b", nodes[0]]
    first = cluster.running(id)[0]
    cluster.use("c")
    assert (cluster.where(id), cluster.running(id)[0]) == (["b", "c"], first)
    assert not cluster.location("b").superseded


def test_all_volumes_of_the_slot_return_with_the_services_that_share_them() -> None:
    cluster = MovingCluster()
    db = cluster.deploy_on_c("db", SHORT, mount("data"), mount("wal"))
    fail_over(cluster)
    app = cluster.deploy("app", "", mount("wal"))
    reader = cluster.deploy("reader", "", mount("data", read_only=True))
    done = cluster.use("c")
    assert [each.name for each in done.left] == ["data", "wal"]
    assert [cluster.where(id) for id in (db, app, reader)] == [["c"], ["c"], ["c"]]


def test_a_renamed_service_goes_to_the_copy_that_it_left_under_its_earlier_name() -> None:
    cluster = MovingCluster()
    old = cluster.deploy_on_c("db", SHORT)
    fail_over(cluster)
    cluster.remove(old)
    cluster.run(3)
    new = cluster.deploy("renamed", SHORT)
    fail_over(cluster, "a")
    assert cluster.where(new) == ["b"]
    assert cluster.use("c").service_ids == [new]
    assert cluster.where(new) == ["c"]


def test_a_move_can_be_undone_also_while_the_service_is_stopped() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.stop(id)
    cluster.run(1)
    assert cluster.use("c").service_ids == []
    cluster.stop(id, stopped=False)
    cluster.run(1)
    assert cluster.where(id) == ["c"]


def test_a_slot_returns_from_a_node_that_is_down() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.move("a")
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    cluster.use("c")
    assert cluster.where(id) == ["c"]


def test_for_a_restored_copy_the_slot_is_chosen_by_its_node() -> None:
    cluster = MovingCluster()
    cluster.only("b", "c")
    id = cluster.deploy("db", "replicas=2")
    cluster.only("a", "b", "c")
    cluster.volume("a", "data", used=True, restored_ns=1)
    with pytest.raises(InvalidArgument, match="on each of b, c; use --from"):
        cluster.use("a")
    with pytest.raises(InvalidArgument, match="no task has another copy of volume data on node a"):
        cluster.use("a", source="a")
    cluster.use("a", source="c")
    assert cluster.where(id) == ["b", "a"]


def test_a_copy_that_no_slot_has_becomes_the_one_that_later_services_follow() -> None:
    cluster = MovingCluster()
    for node in "ac":
        cluster.volume(node, "data", used=True)
    assert [each.node_id for each in cluster.use("c").left] == ["a"]
    assert cluster.where(cluster.deploy()) == ["c"]


def test_what_cannot_work_is_refused_and_the_task_goes_on() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", f"cpus=1 {SHORT}")
    fail_over(cluster)
    tasks = cluster.running(id)
    with pytest.raises(NotFound, match="no volume data on node b"):
        cluster.use("b")
    cluster.volume("b", "data")
    with pytest.raises(FailedPrecondition, match="is empty; to bring the data there: covey volume move"):
        cluster.use("b")
    cluster.set_node("c", availability=Availability.DRAIN)
    with pytest.raises(FailedPrecondition, match="node c is drained; hint: covey node update"):
        cluster.use("c")
    cluster.set_node("c", availability=Availability.ACTIVE)
    cluster.describe("c", nano_cpus=10**8)
    with pytest.raises(FailedPrecondition, match=r"node c cannot run db\.1 \(resources"):
        cluster.use("c")
    assert cluster.running(id) == tasks
    cluster.update(id, lambda spec: with_mounts(spec, mount("data"), mount("new")))
    cluster.run(8)
    with pytest.raises(FailedPrecondition, match=r"db\.1 also needs volume new, and node c has no copy"):
        cluster.use("c")
    cluster.begin("b")
    with pytest.raises(FailedPrecondition, match="is being moved to node b"):
        cluster.use("c")


def test_a_slot_is_not_sent_back_against_its_constraints() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.change(id, "constraint=node.hostname==a")
    cluster.run(8)
    assert cluster.where(id) == ["a"]
    with pytest.raises(FailedPrecondition, match=r"node c cannot run db\.1 \(constraint.*--constraint-rm"):
        cluster.use("c")


def test_a_slot_that_has_dropped_a_volume_does_not_follow_it_with_its_other_data() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", "", mount("data"), mount("old"))
    cluster.move("a")
    cluster.update(id, lambda spec: with_mounts(spec, mount("data")))
    cluster.wait(20)
    (task,) = cluster.running(id)
    done = cluster.use("c", "old")
    assert (done.service_ids, [each.name for each in done.left]) == ([], ["old"])
    assert cluster.running(id) == [task]
    assert not cluster.location("a").superseded


def test_replicas_that_share_a_volume_return_together_also_those_that_came_later() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    other = cluster.deploy("other")
    cluster.move("a")
    cluster.scale(id, 2)
    cluster.wait(20)
    assert cluster.where(id) == ["a", "a"]
    cluster.use("c")
    cluster.wait(20)
    assert (cluster.where(id), cluster.where(other)) == (["c", "c"], ["c"])
    assert cluster.location("a").superseded
