"""The samples of etcd and Redis Cluster under writes, along docs/how-to/run-clustered-software.md."""

import http.client
import json
import re
import secrets
import socket
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from covey.io import netns
from devcluster import nodes
from devcluster.paths import CHECKOUT, OUTSIDE, address_of
from tests.apps.sample import SAMPLES, Sample, traffic, warnings_in
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(2400)]
GUIDE = CHECKOUT / "docs" / "how-to" / "run-clustered-software.md"
PATCH_S = 180  # longer than other replicas wait for their data


class Store(Sample):
    """A sample with its port published. Clients connect to the node `entry`."""

    def __init__(self, dev: DevCluster, sample: str, folder: Path, name: str, port: int) -> None:
        super().__init__(dev, SAMPLES / sample / "stack.yml", folder / sample, "")
        self.name, self.service, self.entry = name, f"{name}_{name}", "m1"
        self.port = 8000 + port // 1000  # dev clusters filter other ports
        self.acknowledged = list[str]()
        self.edit("stack.yml", "    healthcheck:", f'    ports: ["{self.port}:{port}"]\n    healthcheck:')
        self.deploy()

    def deploy(self) -> None:
        assert warnings_in(self.covey("stack", "deploy", "-c", "stack.yml", self.name)) == []

    @contextmanager
    def connection(self) -> Iterator[socket.socket]:
        with netns.socket_inside(self.dev.paths.netns(OUTSIDE), socket.AF_INET, socket.SOCK_STREAM) as made:
            made.settimeout(20)
            made.connect((address_of(self.entry), self.port))
            yield made

    def write(self) -> None:
        self.put(key := f"k{secrets.token_hex(8)}")
        self.acknowledged.append(key)

    def put(self, key: str) -> None:
        raise NotImplementedError

    def stored(self) -> set[str]:
        raise NotImplementedError

    def until_written(self) -> None:
        wanted = len(self.acknowledged) + 10
        self.dev.until(f"writes to {self.name}", lambda: len(self.acknowledged) >= wanted)

    def on_each(self, *command: str) -> list[str]:
        return [self.dev.covey("exec", f"{self.service}.{slot}", *command) for slot in (1, 2, 3)]

    def task_on(self, node: str) -> str:
        (found,) = (task.id for task in self.dev.running(self.service) if task.node == node)
        return found


class Etcd(Store):
    def put(self, key: str) -> None:
        self._call("put", key=key, value=key)

    def stored(self) -> set[str]:
        return {
            b64decode(each["value"]).decode() for each in self._call("range", key="k", range_end="l")["kvs"]
        }

    def _call(self, method: str, **fields: str) -> Any:
        body = json.dumps({name: b64encode(value.encode()).decode() for name, value in fields.items()})
        with self.connection() as made, closing(http.client.HTTPConnection("etcd")) as connection:
            connection.sock = made
            connection.request("POST", f"/v3/kv/{method}", body)
            with connection.getresponse() as response:
                if response.status != 200:
                    raise http.client.HTTPException(f"{time.strftime('%X')} {response.read()!r}")
                return json.load(response)


class Redis(Store):
    def put(self, key: str) -> None:
        """A redirection names an overlay address, which is out of reach. But the next connection gets another member."""
        answer = b""
        for _ in range(9):
            with self.connection() as made, made.makefile("rb") as answers:
                made.sendall(f"SET {key} 1\r\n".encode())
                if not (answer := answers.readline()).startswith(b"-MOVED"):
                    break
        if answer != b"+OK\r\n":
            raise ConnectionError(answer)

    def stored(self) -> set[str]:
        def is_whole() -> bool:
            return all(
                each.count(" connected") == 3 and "fail" not in each
                for each in self.on_each("redis-cli", "cluster", "nodes")
            )

        self.dev.until("each member to reach all others", is_whole)
        return {key for each in self.on_each("redis-cli", "--scan") for key in each.split()}


Stores = tuple[Etcd, Redis]


@pytest.fixture
def stores(dev: DevCluster, tmp_path: Path) -> Stores:
    dev.covey("network", "create", "backend")
    return Etcd(dev, "etcd", tmp_path, "etcd", 2379), Redis(dev, "redis-cluster", tmp_path, "redis", 6379)


@contextmanager
def writes(stores: Stores, what: str, *, keeps_quorum: bool = False) -> Iterator[None]:
    """Write before, during and after a block. Then all members must serve, and have each acknowledged write."""
    print(f"\n=== {what}")
    etcd, redis = stores
    with traffic({redis.write: 0.3}, may_lose=True), traffic({etcd.write: 0.3}, may_lose=not keeps_quorum):
        for each in stores:
            each.until_written()
        yield
        for each in stores:
            each.dev.until_ready(each.service)
            each.until_written()
    for each in stores:
        assert set(each.acknowledged) - each.stored() == set()
        print(f"{each.name} has all {len(each.acknowledged)} acknowledged writes")


def test_all_nodes_are_patched_in_turn(dev: DevCluster, stores: Stores) -> None:
    (loop,) = re.findall(r"(?s)\n(set -e\n.*?)```", GUIDE.read_text())
    script = (
        f'PATH={Path(sys.executable).parent}:$PATH\npatch_and_reboot() {{ echo "patch $1"; read _; }}\n{loop}'
    )
    patched, pipe = list[str](), subprocess.PIPE
    with (
        writes(stores, "maintenance", keeps_quorum=True),
        subprocess.Popen(
            ["timeout", "1800", "sh", "-c", script],
            env=stores[0].variables,
            stdin=pipe,
            stdout=pipe,
            stderr=subprocess.STDOUT,
            text=True,
        ) as shell,
    ):
        for line in shell.stdout:
            print(time.strftime("%X"), line, end="", flush=True)
            assert "quorum" not in line
            if line.startswith("patch "):
                patched.append(node := line.split()[1])
                for each in stores:
                    each.entry = "w1" if node == "m1" else "m1"
                stores[0].until_written()
                nodes.power_loss(dev.paths, node)
                time.sleep(PATCH_S)
                nodes.boot(dev.paths, node)
                print(file=shell.stdin, flush=True)
        assert shell.wait() == 0
    assert sorted(patched) == sorted(dev.config.nodes)


def test_both_return_from_outages_by_themselves(dev: DevCluster, stores: Stores) -> None:
    etcd, redis = stores
    addresses = redis.on_each("hostname", "-i")
    with writes(stores, "stop and start"):
        etcd.covey("service", "stop", etcd.service, redis.service)
        etcd.covey("service", "start", etcd.service, redis.service)
    with writes(stores, "power loss"):
        for node in dev.config.nodes:
            nodes.power_loss(dev.paths, node)
        dev.power_on()
    with writes(stores, "remove and deploy"):
        for each in stores:
            each.covey("stack", "rm", each.name)
            each.deploy()
    assert redis.on_each("hostname", "-i") == addresses


def test_updates_keep_the_quorum(stores: Stores) -> None:
    for order in ("stop-first", "start-first"):
        with writes(stores, order, keeps_quorum=True):
            for each in stores:
                # With the limit, the old task would have to stop first for lack of room.
                room = ("--replicas-max-per-node", "0") * (order == "start-first")
                each.covey("service", "update", "--force", "--update-order", order, *room, each.service)
    with writes(stores, "stop and start, with the addresses that start-first has brought"):
        for verb in ("stop", "start"):
            stores[1].covey("service", verb, stores[1].service)


def test_etcd_regains_a_lost_quorum_without_a_restart(dev: DevCluster, stores: Stores) -> None:
    etcd = stores[0]
    tasks = {node: etcd.task_on(node) for node in ("m1", "w1")}
    drain = ("node", "update", "--availability", "drain")
    with writes(stores, "a second drain is cancelled", keeps_quorum=True):
        etcd.covey(*drain, "w2")
        assert "etcd_etcd with 1 of 3" in etcd.covey(*drain, "--detach", "--drain-deadline", "10m", "w1")
        dev.until(
            "the wait", lambda: "all other replicas are ready" in etcd.covey("service", "why", etcd.service)
        )
        etcd.until_written()
        for node in ("w1", "w2"):
            etcd.covey("node", "update", "--availability", "active", node)
    assert etcd.task_on("w1") == tasks["w1"]
    with writes(stores, "two members are lost"):
        for node in ("w1", "w2"):
            nodes.power_loss(dev.paths, node)
        dev.until(
            "the last one to fail",
            lambda: any("unhealthy" in task.error for task in dev.tasks(etcd.service)),
            300,
        )
        dev.power_on()
    assert etcd.task_on("m1") == tasks["m1"]
