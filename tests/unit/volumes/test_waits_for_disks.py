"""Scaling a service of which some tasks wait for a disk of their node."""

import pytest

from covey.model.objects import Task
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import Mount
from covey.model.states import MountKind, TaskState
from tests.support.planners.data_cluster import DataCluster


class WithoutDiskOnC(DataCluster):
    def _next(self, task: Task) -> TaskState | None:
        waits = (
            task.node_id == "c" and task.status.state is TaskState.PREPARING and task.desired_state.wants_up
        )
        return None if waits else super()._next(task)


@pytest.mark.parametrize(("replicas", "running"), [(4, 4), (12, 10)])
@pytest.mark.parametrize("election", [False, True])
def test_scaling_prefers_the_nodes_that_have_the_disk(replicas: int, running: int, election: bool) -> None:
    cluster = WithoutDiskOnC()
    id = cluster.deploy("web", "", Mount(MountKind.BIND, "/mnt/disk", "/data"))
    cluster.scale(id, 6)
    cluster.run(2)
    for task in (each for each in cluster.live(id) if each.node_id == "c"):
        cluster.write(lambda draft, task=task: draft.put(with_error(task, "waits", TaskReason.AWAITS_MOUNT)))
    if election:
        cluster.new_leader()
    cluster.run(1)
    assert len(cluster.running(id)) == 4
    cluster.scale(id, replicas)
    cluster.run(3)
    assert len(cluster.running(id)) == running
