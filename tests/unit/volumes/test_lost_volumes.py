"""A task whose volume has vanished from its node waits there, until one of the usual things ends the wait."""

import pytest
from msgspec.structs import replace

from covey.model.data_waits import waits_for_ever
from covey.model.missing_data import gave_up_lost_data
from covey.model.reasons import TaskReason, with_error
from covey.model.states import NodeState, TaskState
from manager.control.volumes.empty_start import start_empty
from tests.support.planners.data_cluster import DataCluster, mount


def lose(cluster: DataCluster, *ids: str) -> None:
    """Let node c lose the volume and its tasks. Its agent says why the next ones do not start."""
    cluster.volume("c", "data", used=True, lost=True)
    for task in (each for id in ids for each in cluster.running(id) if each.node_id == "c"):
        cluster.report(task, TaskState.FAILED)
    cluster.wait(8)
    for task in (each for id in ids for each in cluster.live(id) if each.node_id == "c"):
        cluster.write(
            lambda draft, task=task: draft.put(with_error(task, "vanished", TaskReason.VOLUME_LOST))
        )
    cluster.run(1)


def set_wait(cluster: DataCluster, id: str, seconds: int) -> None:
    task = cluster.revision(id).spec.task
    task = replace(task, placement=replace(task.placement, data_wait_ns=seconds * 10**9))
    cluster.update(id, lambda spec: replace(spec, task=task))


@pytest.mark.parametrize("words", ["", "mode=global"])
@pytest.mark.parametrize("end", ["return", "empty", "timeout"])
def test_the_task_waits_on_its_node(words: str, end: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", words) if words else cluster.deploy_on_c()
    lose(cluster, id)
    cluster.new_leader()
    cluster.wait(200)
    (task,) = cluster.waiting(id)
    assert (task.node_id, waits_for_ever(task), bool(task.silence)) == ("c", True, False)
    assert "volume data have vanished from node c" in task.status.err
    if end == "return":
        cluster.volume("c", "data", used=True)
    elif end == "empty":
        cluster.write(lambda draft: start_empty(draft, id))
    else:
        set_wait(cluster, id, 30)
    cluster.wait(4)
    (task,) = (each for each in cluster.running(id) if each.node_id == "c")
    assert (gave_up_lost_data(task), cluster.waiting(id)) == (end != "return", [])


@pytest.mark.parametrize("fits", [True, False])
def test_it_follows_a_restore_on_another_node(fits: bool) -> None:
    cluster = DataCluster()
    lose(cluster, id := cluster.deploy_on_c())
    cluster.only("c", *["a"] * fits)
    cluster.volume("a", "data", used=True, restored_ns=1)
    cluster.wait(20)
    assert (cluster.where(id), len(cluster.waiting(id))) == ((["a"], 0) if fits else ([], 1))
    cluster.only("a", "c")
    cluster.wait(20)
    assert cluster.where(id) == ["a"]


def test_the_wait_outlasts_an_outage_and_a_stop() -> None:
    cluster = DataCluster()
    lose(cluster, id := cluster.deploy_on_c())
    for state in (NodeState.DOWN, NodeState.READY):
        cluster.set_node("c", state)
        cluster.wait(10)
        assert ["vanished" in each.status.err for each in cluster.waiting(id)] == [state is NodeState.READY]
    cluster.stop(id)
    cluster.wait(4)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.wait(10)
    assert list(map(gave_up_lost_data, cluster.running(id))) == [True]


def test_a_short_wait_does_not_give_up_the_data_of_another_service() -> None:
    cluster = DataCluster()
    db, reader = cluster.deploy_on_c(), cluster.deploy("reader", "", mount("data", read_only=True))
    set_wait(cluster, reader, 5)
    lose(cluster, db, reader)
    cluster.wait(60)
    assert len(cluster.waiting(db) + cluster.waiting(reader)) == 2
