"""Everyday commands leave no file open in the processes of a node, also if they are interrupted."""

import fcntl
import socket
import subprocess
import sys
import termios
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO

import pytest

from devcluster import members
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker
from tests.support.processes.descriptors import open_files

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

PROCESSES = (("w1", "agent"), ("w1", "gateway"), ("m1", "manager"))
# Without a lookup at the registry, after which the manager keeps the connection for a while.
ON_W1 = ("--constraint=node.hostname==w1", "--no-resolve-image")
# A log and a file that are larger than the buffers on their way, and a port.
BOX = (
    "yes $(seq -s, 1000) | head -c 9000000; head -c 30000000 /dev/urandom >/big;"
    "nc -ll -p 7777 -e cat & exec sleep 3600"
)


def counted(dev: DevCluster) -> Counter[tuple[str, str]]:
    return Counter(
        (module, file)
        for node, module in PROCESSES
        for pid in members.processes_of_module(dev.paths, node, module)
        for file in open_files(pid).elements()
    )


@contextmanager
def interrupted(dev: DevCluster, *arguments: str) -> Iterator[IO[bytes]]:
    """Yield the output of a command, and kill the command after the block."""
    argv = [sys.executable, "-m", "cli", "-H", f"unix://{dev.paths.socket('m1')}", *arguments]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as command:
        try:
            assert command.stdout is not None
            yield command.stdout
        finally:
            command.kill()


def has_output(pipe: IO[bytes]) -> bool:
    return fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)) != bytes(4)


def test_commands_leave_no_file_open(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("box", *ON_W1, "--stop-signal=KILL", "--log-opt=max-size=20m", dev.tools, "sh", "-c", BOX)
    dev.until("its port", lambda: ":7777" in dev.covey("exec", "box", "netstat", "-ltn"))
    task = dev.running("box")[0].id
    dev.covey("stats", "--since=1m")  # an agent opens the file of its history when it first needs it
    docker(dev.paths.docker_socket("w1"), "logs", "--tail=1", task)  # a gateway keeps one connection to it
    before = counted(dev)
    assert {module for module, _ in before} == {module for _, module in PROCESSES}

    with ExitStack() as running:
        unread = [
            running.enter_context(interrupted(dev, *each.split()))
            for each in (
                "service logs --follow box",
                "service logs --follow --tail 1 box",
                "exec box yes",
                "cp box:/big -",
                "stats --format json",
            )
        ]
        said = running.enter_context(interrupted(dev, "port-forward", "--address=127.0.0.1", "box", ":7777"))
        port = int(said.readline().split()[2].rpartition(b":")[2])
        connection = running.enter_context(socket.create_connection(("127.0.0.1", port), timeout=30))
        connection.sendall(b"x")
        assert connection.recv(1) == b"x"
        dev.until("output of all commands", lambda: all(map(has_output, unread)))

        assert "999,1000" in dev.covey("service", "logs", "--tail=2", "box")
        assert dev.covey("exec", "box", "echo", "here") == "here\n"
        dev.refused("exec", "box", "no-such-program")
        dev.covey("cp", "box:/etc/hosts", str(tmp_path))
        dev.covey("cp", str(tmp_path / "hosts"), "box:/copy")
        dev.refused("cp", "box:/nothing", str(tmp_path))
        assert "999,1000" in docker(dev.paths.docker_socket("w1"), "logs", "--tail=2", task).stdout
        assert dev.covey("run", "--rm", *ON_W1, dev.tools, "echo", "once") == "once\n"
        assert counted(dev) - before, "what runs is seen"

    dev.until_none("files that were left open", lambda: counted(dev) - before)
