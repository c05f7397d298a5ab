"""Files, usage and ports of tasks on another node, by `covey` and by the real `docker`."""

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from devcluster.queries import TaskLine
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import odd_tree
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

LISTENS = "nc -ll -p 7777 -e wc -c & exec sleep 3600"


@pytest.fixture
def task(dev: DevCluster) -> TaskLine:
    """A task on a worker, to which managers have no connection but the one that its agent makes."""
    mounts = (
        "--mount=type=volume,source=data,target=/data",
        "--mount=type=tmpfs,target=/small,tmpfs-size=1m",
    )
    here = ("--constraint=node.hostname==w1", "--stop-signal=KILL")
    dev.create("box", *mounts, *here, dev.tools, "sh", "-c", LISTENS)
    dev.until("its port", lambda: ":7777" in dev.covey("exec", "box", "netstat", "-ltn"))
    return dev.running("box")[0]


def test_files(dev: DevCluster, task: TaskLine, tmp_path: Path) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    dev.covey("cp", "-a", str(tree), "box:/data")
    dev.covey("cp", "-a", f"box.1.{task.id}:/data/tree", str(tmp_path / "back"))
    assert odd_tree.describe(tmp_path / "back") == odd_tree.describe(tree)

    big = tmp_path / "big"
    big.write_bytes(os.urandom(2_000_000))
    for place, words in (
        ("/small", "No space left on device; free some space"),
        ("/sys", "Read-only file system; choose a folder"),
        ("/no/such/", "there is no folder"),
    ):
        assert words in dev.refused("cp", str(big), f"box:{place}")
    assert "box:/small/big does not exist" in dev.refused("cp", "box:/small/big", str(tmp_path)), (
        "no half file"
    )
    dev.covey("cp", "box:/small", str(tmp_path))
    assert not list((tmp_path / "small").iterdir())

    api = dev.paths.docker_socket("w1")
    there = (
        docker(api, "cp", str(big), f"{task.id}:/big"),
        docker(api, "cp", f"{task.id}:/big", f"{tmp_path}/again"),
    )
    assert [each.returncode for each in there] == [0, 0], there
    assert (tmp_path / "again").read_bytes() == big.read_bytes()
    refusal = docker(api, "cp", f"{task.id}:/nothing", str(tmp_path)).stderr
    # Older clients, such as Debian 12's, have words of their own for a 404.
    assert (
        "Could not find the file /nothing" in refusal
        or f"No such container:path: {task.id}:/nothing" in refusal
    )


def test_usage(dev: DevCluster, task: TaskLine) -> None:
    dev.create("other", "--constraint=node.hostname==w2", f"{dev.web}:1")
    figures = [
        json.loads(line) for line in dev.covey("stats", "--no-stream", "--format", "json").splitlines()
    ]
    assert [(each["name"], each["node"]) for each in figures] == [("box.1", "w1"), ("other.1", "w2")]
    assert all(each["memory_bytes"] > 0 < each["pids"] for each in figures)
    form = ("--no-stream", "--format", "{{.PIDs}} {{.MemUsage}}")
    shown = docker(dev.paths.docker_socket("w1"), "stats", *form, task.id)
    assert re.fullmatch(r"2 \d.*iB / \d.*GiB\n", shown.stdout), shown


@contextmanager
def forwarded(dev: DevCluster, *ports: str) -> Iterator[tuple[list[int], "subprocess.Popen[str]"]]:
    """`covey port-forward` to the task; the local ports on IPv4."""
    host = f"unix://{dev.paths.socket('m1')}"
    argv = [
        sys.executable,
        "-m",
        "cli",
        "-H",
        host,
        "port-forward",
        "--address=127.0.0.1",
        "box",
        *ports,
    ]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as command:
        try:
            assert command.stdout is not None
            lines = [command.stdout.readline() for _ in ports]
            yield [int(line.split()[2].rpartition(":")[2]) for line in lines], command
        finally:
            command.terminate()


def test_ports(dev: DevCluster, task: TaskLine) -> None:
    with forwarded(dev, ":7777", ":81") as ((counts, dead), command):
        with (
            socket.create_connection(("127.0.0.1", dead), timeout=30) as connection,
            pytest.raises(ConnectionError),
        ):
            connection.recv(1)
        assert command.stderr is not None
        assert f"nothing accepts connections to port 81 in task {task.id}" in command.stderr.readline()
        with socket.create_connection(("127.0.0.1", counts), timeout=30) as connection:
            connection.sendall(b"x" * 1_000_000)
            connection.shutdown(socket.SHUT_WR)  # the answer comes after that
            assert connection.makefile().read() == "1000000\n"
