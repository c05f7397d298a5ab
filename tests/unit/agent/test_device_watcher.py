"""A node says when the GPUs that it offers cannot be passed in, and an update then keeps the task that has one."""

import json
from pathlib import Path

from agent.device_watcher import DeviceWatcher
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Task
from covey.model.specs import GenericResource, ResourceRequirements, Resources, ServiceSpec, TaskSpec
from tests.support.planners.planner_cluster import PlannerCluster

GPU = GenericResource("gpu", "example.com/gpu=0", 1)


def test_an_update_waits_while_the_cdi_file_is_stale(tmp_path: Path) -> None:
    watcher = DeviceWatcher(NodeConfig("/s", "/r", generic_resources=(GPU,), cdi_spec_dirs=(str(tmp_path),)))
    cluster = PlannerCluster()
    cluster.node("w1", cpus=4, memory=8 << 30)

    def report(path: str) -> None:
        devices = [{"name": "0", "containerEdits": {"deviceNodes": [{"path": path}]}}]
        file = {"cdiVersion": "0.6.0", "kind": "example.com/gpu", "devices": devices}
        (tmp_path / "gpu.json").write_text(json.dumps(file))
        watcher.check()
        cluster.describe("w1", generic=(GPU,), conditions=watcher.conditions())

    report("/dev/null")
    wanted = ResourceRequirements(reservations=Resources(generic=(GenericResource("gpu", count=1),)))
    spec = ServiceSpec(name="train", task=TaskSpec(resources=wanted))
    service = cluster.create(spec)
    cluster.run(1)
    (old,) = cluster.running(service)
    report("/dev/nosuch")
    cluster.update(service, lambda same: same, force=True)
    cluster.run(30)
    assert [task.id for task in cluster.running(service)] == [old.id]
    (waiting,) = [task for task in cluster.tables.all(Task) if not task.node_id]
    assert "/dev/nosuch does not exist; hint: load the driver, or write the file again" in waiting.status.err
    report("/dev/null")
    cluster.run(30)
    assert [task.id for task in cluster.running(service)] == [waiting.id]
