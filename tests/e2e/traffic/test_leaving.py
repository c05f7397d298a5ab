"""A task that must stop waits for its open connections, also when its agent is killed meanwhile."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from devcluster import cluster
from devcluster.nodes import kill_process
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.traces import Process
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


@contextmanager
def connected(dev: DevCluster, port: int) -> Iterator[None]:
    """A connection through w1's published port, which stays idle."""
    script = f"exec 3<>/dev/tcp/{address_of('w1')}/{port} && echo open && read"
    argv, variables = cluster.inside(dev.paths, OUTSIDE, ("bash", "-c", script))
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(argv, **pipes, env=os.environ | variables) as client:  # type: ignore[call-overload]
        try:
            assert client.stdout.readline() == b"open\n"
            yield
        finally:
            client.kill()


def served(dev: DevCluster, *publish: str, drain: str) -> Process:
    """The service `web` with one task, on w1; its container."""
    here = ("--constraint", "node.hostname==w1", "--drain-time", drain)
    dev.create("web", *here, *publish, f"{dev.web}:1")
    (task,) = dev.running("web")
    return traces.containers(dev.paths, "w1")[task.id]


def lives_on(process: Process, for_s: float) -> bool:
    time.sleep(for_s)
    return process.lives


@pytest.mark.parametrize("mode", ["ingress", in_campaign("host")])
def test_a_connection_is_waited_for_also_by_the_next_agent(dev: DevCluster, mode: str) -> None:
    web = served(dev, "--publish", f"published=8085,target=80,mode={mode}", drain="5m")
    dev.until("the port to answer", lambda: dev.answers("w1", 8085))
    with connected(dev, 8085):
        dev.covey("service", "scale", "--detach", "web=0")
        dev.until("new connections to be refused", lambda: not dev.answers("w1", 8085))
        assert lives_on(web, 1)
        kill_process(dev.paths, "w1", "agent")
        dev.until_agents_answer()
        assert lives_on(web, 3)
        assert not dev.answers("w1", 8085), "the next agent opens nothing again"
    began = time.monotonic()
    dev.until("the container's end", lambda: not web.lives)
    print(f"ended {time.monotonic() - began:.1f} s after its last connection")
    dev.until("the task's end", lambda: dev.running("web") == [])


@pytest.mark.campaign
def test_the_wait_ends_with_the_drain_time(dev: DevCluster) -> None:
    web = served(dev, "--publish", "8086:80", drain="1s")
    dev.until("the port to answer", lambda: dev.answers("w1", 8086))
    with connected(dev, 8086):
        dev.covey("service", "scale", "--detach", "web=0")
        dev.until("the container's end", lambda: not web.lives)


def test_without_connections_nothing_is_waited_for(dev: DevCluster) -> None:
    web = served(dev, "--publish", "8087:80", drain="5m")
    began = time.monotonic()
    dev.covey("service", "scale", "--detach", "web=0")
    dev.until("the container's end", lambda: not web.lives)
    print(f"ended {time.monotonic() - began:.1f} s after it was told to")
