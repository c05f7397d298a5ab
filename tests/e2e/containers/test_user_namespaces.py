"""Services and single containers with `--userns private`."""

import os
from pathlib import Path

import pytest

from covey.io.user_namespaces import FIRST_ID
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]


def test_a_service_is_switched_to_a_user_namespace_and_back(dev: DevCluster, tmp_path: Path) -> None:
    def inside(script: str) -> list[str]:
        return dev.covey("exec", "web", "sh", "-c", script).split()

    dev.covey("network", "create", "net")
    dev.create(
        "web", "--userns=private", "--network=net", "--publish=8080:80", "--mount=source=files,target=/files",
        "--health-cmd=test -d /sys/class/net/eth0", "--health-interval=1s", f"{dev.web}:1",
    )  # fmt: skip
    assert inside("cat /proc/self/uid_map; unshare -U true || echo refused")[1::2] == [
        str(FIRST_ID),
        "refused",
    ]
    assert "200" in inside(r"printf 'GET / HTTP/1.0\r\n\r\n' | nc web 80")
    assert all("version=1" in dev.curl(node, 8080) for node in dev.config.nodes)
    (tmp_path / "given").write_text("text")
    os.chown(tmp_path / "given", 7, 8)
    dev.covey("cp", "--archive", str(tmp_path / "given"), "web:/files/kept")
    for folder in ("/files", "/etc", "/dev/shm"):
        dev.covey("cp", str(tmp_path / "given"), f"web:{folder}/plain")
        assert inside(f"stat -c %u:%g {folder}/plain") == ["0:0"]
    dev.covey("cp", "--archive", "web:/files/kept", str(tmp_path / "taken"))
    assert ((tmp_path / "taken").stat().st_uid, (tmp_path / "taken").stat().st_gid) == (7, 8)
    os.chown(tmp_path / "given", 1234567890, 8)
    refusal = dev.refused("cp", "--archive", str(tmp_path / "given"), "web:/files/high")
    assert "has no user or group 1234567890" in refusal
    assert inside("ls -A /files") == ["kept", "plain"]
    assert str(FIRST_ID) in dev.covey("top", "web").split()
    dev.until_audit_is_clean()

    dev.covey("service", "update", "--userns=host", "web")
    assert inside("cat /proc/self/uid_map")[1] == "0"
    assert inside("stat -c %u:%g /files/kept /files/plain") == ["7:8", "0:0"]


@pytest.mark.campaign
def test_single_containers_keep_their_files_and_can_join_such_a_task(dev: DevCluster, tmp_path: Path) -> None:
    script = "echo run >>/runs; chown 7:8 /runs; wc -l </runs"
    assert dev.covey("run", "--name=once", "--userns=private", dev.tools, "sh", "-c", script).split() == ["1"]
    assert dev.covey("start", "--attach", "once").split() == ["2"]
    dev.covey("cp", "--archive", "once:/runs", str(tmp_path / "runs"))
    assert (tmp_path / "runs").stat().st_uid == 7

    dev.create("idle", "--userns=private", "--network=none", dev.tools)
    assert dev.covey("run", "--rm", "--like=idle", "cat", "/proc/self/uid_map").split()[1] == str(FIRST_ID)
    assert dev.covey(
        "run", "--rm", "--network=container:idle", dev.tools, "ls", "/sys/class/net"
    ).split() == ["lo"]


@pytest.mark.campaign
def test_why_names_a_file_system_that_cannot_do_it(dev: DevCluster) -> None:
    mount = "--mount=type=bind,source=/proc/sys,target=/settings,readonly"
    dev.covey("service", "create", "--detach", "--name=odd", "--userns=private", mount, dev.tools)
    dev.until("the reason", lambda: "needs idmapped mounts" in dev.covey("service", "why", "odd"))


@pytest.mark.campaign
def test_such_a_task_reads_the_cluster_by_the_read_only_socket(dev: DevCluster) -> None:
    dev.until_gateways_answer()
    mount = "--mount=type=bind,source=/var/run/docker-read-only.sock,target=/docker.sock"
    ask = ("curl", "-sS", "--unix-socket", "/docker.sock", "http://docker/nodes")
    assert '"m1"' in dev.covey(
        "run", "--rm", "--userns=private", "--constraint=node.role==manager", mount, dev.tools, *ask
    )
