"""Devices and privileges, from the command and Docker's clients to a container, on nodes that allow them or do not."""

import json

import pytest
from msgspec.structs import replace

from covey.model.states import TaskState
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]


@pytest.mark.usefixtures("quick_commands")
def test_a_service_runs_where_and_while_it_is_allowed(dev: DevCluster) -> None:
    options = (
        "--device",
        "/dev/fuse",
        "--pid",
        "host",
        "--health-cmd",
        "test -c /dev/fuse",
        "--stop-grace-period",
        "0s",
    )
    dev.covey(
        "service",
        "create",
        "-d",
        "--name",
        "fs",
        *SHORT_DELAYS,
        *options,
        "--health-interval",
        "300ms",
        dev.tools,
    )
    why = ("service", "why", "fs")
    dev.until("the reason", lambda: "does not allow --pid host and --device /dev/fuse" in dev.covey(*why))
    job = ("--mode", "replicated-job", "--privileged", dev.tools, "mount", "-t", "tmpfs", "none", "/tmp")
    dev.covey("service", "create", "-d", "--name", "mounts", *job)
    dev.until("its reason", lambda: "does not allow --privileged" in dev.covey("service", "why", "mounts"))
    with dev.having("w2", allow=["privileged", "host-pid", "/dev/fuse", "/dev/nosuch"]):
        dev.until(
            "the job to complete",
            lambda: [(task.node, task.state) for task in dev.tasks("mounts")] == [("w2", TaskState.COMPLETE)],
        )
        dev.until_ready("fs")
        (old,) = dev.running("fs")
        assert old.node == "w2"
        assert "coveyd.toml" in dev.covey("exec", "fs", "sh", "-c", "true </dev/fuse && ps")
        refusal = dev.refused("service", "update", "--device-add", "/dev/nosuch", "fs")
        assert "device /dev/nosuch does not exist on this node; attach it" in refusal
        assert [task.id for task in dev.running("fs")] == [old.id]
        dev.covey("service", "update", "--device-rm", "/dev/nosuch", "fs")

        before = dev.call(lambda cluster: cluster.get_service("fs")).revision.spec.task.container
        shown(dev.paths.docker_socket("m1"), "service", "update", "-d", "--env-add", "A=1", "fs")
        after = dev.call(lambda cluster: cluster.get_service("fs")).revision.spec.task.container
        assert after == replace(before, env=("A=1",))
        dev.until_ready("fs")
    stopped = "node w2 no longer allows --pid host and --device /dev/fuse"
    dev.until("its task to stop", lambda: any(stopped in task.error for task in dev.tasks("fs")))


@pytest.mark.campaign
def test_a_reserved_gpu_is_passed_in_until_its_file_is_stale(dev: DevCluster) -> None:
    file = dev.paths.home("m1") / "cdi" / "gpu.json"
    file.parent.mkdir(exist_ok=True)
    device = {
        "name": "0",
        "containerEdits": {"deviceNodes": [{"path": "/dev/gpu0", "hostPath": "/dev/fuse"}]},
    }
    file.write_text(json.dumps({"cdiVersion": "0.6.0", "kind": "example.com/gpu", "devices": [device]}))
    api = dev.paths.docker_socket("m1")
    with dev.having(
        "m1", generic_resource=["gpu=example.com/gpu=0"], allow=["privileged", "host-ipc", "devices"]
    ):
        dev.until_gateways_answer()
        dev.until("the node's GPU", lambda: "example.com/gpu=0" in dev.covey("node", "inspect", "m1"))
        script = "true </dev/gpu0 && echo $DOCKER_RESOURCE_GPU"
        assert shown(api, "run", "--rm", "--gpus", "1", dev.tools, "sh", "-c", script) == [
            "example.com/gpu=0"
        ]
        options = ("--privileged", "--ipc=host", "--device=example.com/gpu=0", "--device=/dev/fuse:/dev/f:r")
        shown(api, "run", "--name=job", *options, dev.tools, "ls", "/dev/f", "/dev/gpu0")
        host = json.loads(docker(api, "container", "inspect", "job").stdout)[0]["HostConfig"]
        assert (host["Privileged"], host["IpcMode"], host["PidMode"]) == (True, "host", "")
        assert host["Devices"] == [
            {"PathOnHost": "/dev/fuse", "PathInContainer": "/dev/f", "CgroupPermissions": "r"}
        ]
        assert host["DeviceRequests"][0]["DeviceIDs"] == ["example.com/gpu=0"]

        dev.create("train", "--generic-resource", "gpu=1", dev.tools)
        (old,) = dev.running("train")
        file.write_text(file.read_text().replace("/dev/fuse", "/dev/nosuch"))
        stale = f"CDI file {file} is out of date"
        assert stale in dev.refused("run", "--rm", "--device", "example.com/gpu=0", dev.tools, "true")
        dev.until("the condition", lambda: stale in dev.covey("service", "why", "train"))
        dev.covey("service", "update", "-d", "--force", "train")
        dev.until("the new task to wait", lambda: any(stale in task.error for task in dev.tasks("train")))
        assert [task.id for task in dev.running("train")] == [old.id]
        file.write_text(file.read_text().replace("/dev/nosuch", "/dev/fuse"))
        dev.until("the update", lambda: {task.id for task in dev.running("train")} - {old.id})
