"""A task whose volume has vanished from its node waits, until one of the usual things ends the wait."""

import pytest
from msgspec.structs import replace

from covey.model.data_waits import waits_for_ever
from covey.model.states import NodeState, TaskState
from tests.support.planners.data_cluster import DataCluster, mount


def lose(cluster: DataCluster, *ids: str) -> None:
    """Let node c lose the volume and its tasks."""
    cluster.volume("c", "data", used=True, lost=True)
    for task in (each for id in ids for each in cluster.running(id) if each.node_id == "c"):
        cluster.report(task, TaskState.FAILED)
    cluster.wait(8)


def set_wait(cluster: DataCluster, id: str, seconds: int) -> None:
    task = cluster.revision(id).spec.task
    task = replace(task, placement=replace(task.placement, data_wait_ns=seconds * 10**9))
    cluster.update(id, lambda spec: replace(spec, task=task))


@pytest.mark.parametrize("words", ["", "mode=global"])
@pytest.mark.parametrize("end", ["return", "empty", "timeout"])
def test_the_task_waits(words: str, end: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", words) if words else cluster.deploy_on_c()
    lose(cluster, id)
    cluster.new_leader()
    cluster.wait(200)
    (task,) = cluster.waiting(id)
    assert (waits_for_ever(task), bool(task.silence)) == (True, False)
    lost = cluster.location("c").id
    assert "volume data have vanished from node c" in task.status.err
    if end == "return":
        cluster.volume("c", "data", used=True, lost=False)
    elif end == "empty":
        cluster.start_empty(id)
    else:
        set_wait(cluster, id, 30)
    cluster.wait(34)
    has_it = any(lost in each.volume_ids for each in cluster.running(id))
    assert (len(cluster.running(id)), has_it, cluster.waiting(id)) == (3 if words else 1, end == "return", [])


def test_files_that_are_restored_on_another_node_change_no_binding() -> None:
    cluster = DataCluster()
    lose(cluster, id := cluster.deploy_on_c())
    cluster.volume("a", "data", used=True)
    cluster.wait(20)
    assert (cluster.where(id), len(cluster.waiting(id))) == ([], 1)


def test_the_wait_outlasts_an_outage_and_a_stop() -> None:
    cluster = DataCluster()
    lose(cluster, id := cluster.deploy_on_c())
    for state in (NodeState.DOWN, NodeState.READY):
        cluster.set_node("c", state)
        cluster.wait(10)
        assert ["vanished" in each.status.err for each in cluster.waiting(id)] == [True]
    cluster.stop(id)
    cluster.wait(4)
    cluster.start_empty(id)
    cluster.wait(10)
    assert (len(cluster.where(id)), bool(cluster.binding().replaced_id)) == (1, True)


def test_a_short_wait_does_not_give_up_the_data_of_another_service() -> None:
    cluster = DataCluster()
    db, reader = cluster.deploy_on_c(), cluster.deploy("reader", "", mount("data", read_only=True))
    set_wait(cluster, reader, 5)
    lose(cluster, db, reader)
    cluster.wait(60)
    assert len(cluster.waiting(db) + cluster.waiting(reader)) == 2
