"""`covey service logs -f` and `docker service logs -f` print each line once, while agents, links and leaders fail."""

import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.managers import several_managers

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

# Five lines with each write, so that they have the same time; long enough for the log to be rotated every few seconds.
COUNT = (
    "trap exit TERM; n=0; while :; do "
    "printf '%0300d\\n' $n $((n+1)) $((n+2)) $((n+3)) $((n+4)) | cat; n=$((n+5)); sleep 0.1; done"
)


def test_lines_go_on_each_once(tmp_path: Path) -> None:
    with several_managers("l") as dev, ExitStack() as stack:
        options = (
            "--constraint",
            "node.hostname==w1",
            "--log-opt",
            "max-size=64k",
            "--log-opt",
            "max-file=50",
        )
        dev.create("count", *options, "--mount", "src=kept,dst=/kept", dev.tools, "sh", "-c", COUNT)
        dev.covey(
            "cluster", "client-certificate", "--role", "viewer", "--directory", str(tmp_path / "v"), "v"
        )
        follower = dev.followers()[0]
        follow = ("service", "logs", "-f", "--raw", "--tail", "3", "count")
        covey = (str(Path(sys.executable).with_name("covey")), "-H", f"tcp://{address_of(follower)}", *follow)
        readers = {
            tmp_path / "covey.out": cluster.inside(dev.paths, OUTSIDE, covey)[0],
            tmp_path / "docker.out": ("docker", "-H", f"unix://{dev.paths.docker_socket(follower)}", *follow),
        }
        environment = {
            "PATH": os.environ["PATH"],
            "COVEY_CERT_PATH": str(tmp_path / "v"),
            "HOME": str(tmp_path),
        }
        for path, argv in readers.items():
            output = stack.enter_context(path.open("wb"))
            stack.callback(stack.enter_context(subprocess.Popen(argv, stdout=output, env=environment)).kill)

        def numbers(path: Path) -> list[int]:
            return [int(line) for line in path.read_text().split("\n")[:-1]]

        def go_on(after: str) -> None:
            wanted = {path: len(numbers(path)) + 200 for path in readers}
            dev.until(f"lines after {after}", lambda: all(len(numbers(p)) > wanted[p] for p in readers), 120)
            for found in map(numbers, readers):
                assert found == list(range(found[0], found[0] + len(found))), after

        go_on("the start")
        dev.kill("w1", "agent")
        go_on("the agent's restart")
        dev.kill_manager(dev.leader())
        go_on("the leader's end")
        dev.kill_manager(follower)
        go_on("the end of the manager that was called")
        Fabric(dev.paths).cut("w1")  # its task waits for its data, and is not replaced
        dev.until("w1 to be down", lambda: "Down" in dev.covey("node", "ls"))
        Fabric(dev.paths).heal("w1")
        go_on("the cut")
