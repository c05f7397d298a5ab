"""What was decided while a node was silent does no harm once it is back."""

import pytest

from covey.model.states import Availability, NodeState, TaskState
from manager.control.volumes.empty_start import start_empty
from tests.support.planners.data_cluster import DataCluster


@pytest.mark.parametrize("how", ["scale", "stop", "remove", "drain"])
def test_a_new_task_waits_for_the_one_that_ran_on_meanwhile(how: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    spec = cluster.revision(id).spec
    cluster.set_node("c", NodeState.DOWN)
    for away in (True, False):
        cluster.run(1)
        if how == "scale":
            cluster.scale(id, int(not away))
        elif how == "stop":
            cluster.stop(id, away)
        elif how == "drain":
            cluster.set_node("c", availability=Availability.DRAIN if away else Availability.ACTIVE)
        elif away:
            cluster.remove(id)
        else:
            id = cluster.create(spec, "again")
    cluster.wait(100)
    cluster.holds = lambda _task, state: state is TaskState.SHUTDOWN
    cluster.set_node("c", NodeState.READY)
    cluster.run(2)
    assert [task.status.state for task in cluster.live(id)] == [TaskState.READY]
    cluster.holds = lambda _task, _state: False
    cluster.run(1)
    assert cluster.where(id) == ["c"]


@pytest.mark.parametrize("keeps_tasks", [False, True])
def test_a_backup_that_was_restored_meanwhile_stands_in_no_longer(keeps_tasks: bool) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.only("c")
    cluster.set_node("c", NodeState.DOWN, keeps_tasks=keeps_tasks)
    cluster.volume("a", "data", used=True, restored_ns=1)
    cluster.run(1)
    cluster.set_node("c", NodeState.READY)
    cluster.run(1)
    cluster.only("a", "b", "c")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(1)
    assert (cluster.where(id), len(cluster.waiting(id))) == ([], 1)


def test_an_empty_start_that_found_no_node_does_not_count_for_a_later_drain() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.only("c")
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(1)
    cluster.write(lambda draft: start_empty(draft, id))
    cluster.run(1)
    cluster.set_node("c", NodeState.READY)
    cluster.run(1)
    cluster.only("a", "b", "c")
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    assert (cluster.where(id), len(cluster.waiting(id))) == ([], 1)
