"""Real managers with thousands of stand-ins for agents (`stand_ins.py`), and what each step costs them.

    python -m tests.bench.large_cluster NODES TASKS [--managers 3] [--etcd] [--faults]

The services are shaped as people's are: ten replicas each, ten services on an overlay network, every tenth published.
"""

import argparse
import asyncio
import re
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.model.specs import (
    Autoscale,
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    Placement,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import NodeRole
from devcluster import cluster, members, namespaces, nodes, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.bench import stand_ins
from tests.bench.bench_cluster import dev_cluster
from tests.bench.costs import process_cpu_s, pss_mb
from tests.bench.figures import QUICK
from tests.bench.placing import REPLICAS, SERVICES_PER_NETWORK
from tests.bench.stand_ins import Counts, Order
from tests.support.clusters import managers_on_etcd
from tests.support.waiting import wait_until

T = TypeVar("T")

STEP_TIMEOUT_S = 600.0
REST_S = 4.0 if QUICK else 20.0
CLIENTS = 8
SOURCE_ADDRESSES = 1_000
HEARTBEATS = "alive"  # the kind of message that answers one
QUIET_S = 1.0
LISTING_PAUSE_S = 1.0


@dataclass
class Cost:
    """Of one step. `seconds` end when it is done; the rest includes what follows, until the cluster is quiet again."""

    seconds: float = 0.0
    cpu_s: float = 0.0  # of all managers together
    leader_cpu_s: float = 0.0
    leader_mb: float = 0.0
    stand_ins_cpu_s: float = 0.0
    totals: Counter[str] = field(default_factory=Counter)

    @property
    def messages(self) -> int:
        """In both directions, without heartbeats and their answers."""
        return self.totals["messages received"] + self.totals["messages sent"] - 2 * self.totals[HEARTBEATS]

    def __str__(self) -> str:
        return (
            f"{self.seconds:.1f} s; managers {self.cpu_s:.1f} CPU s, leader {self.leader_cpu_s:.1f} CPU s and "
            f"{self.leader_mb:.0f} MB; stand-ins {self.stand_ins_cpu_s:.1f} CPU s; {dict(self.totals)}"
        )


class LargeCluster:
    """The managers of a dev cluster, and the process of the stand-ins in its host `outside`."""

    def __init__(self, paths: ClusterPaths, managers: list[str], process: "subprocess.Popen[bytes]") -> None:
        self.paths, self.managers, self._all_managers = paths, list(managers), managers
        self.leader = wait_until("a leader", lambda: queries.leader(paths))
        self.nodes = self.tasks = 0
        self._process = process
        self._specs: list[ServiceSpec] = []

    def order(self, **fields: int | str) -> Counts:
        self._process.stdin.write(msgspec.json.encode(Order(**fields)) + b"\n")
        self._process.stdin.flush()
        answer = self._process.stdout.readline()
        assert answer, "the process of the stand-ins has ended"
        return msgspec.json.decode(answer, type=Counts)

    def ask(self, question: Callable[[ClusterClient], Awaitable[T]]) -> T:
        async def asked() -> T:
            async with connect(Host.parse(f"unix://{self.paths.socket(self.leader)}")) as client:
                return await question(client)

        return asyncio.run(asked())

    def join(self, count: int) -> Cost:
        """Until each has a session."""
        token = self.ask(lambda client: client.join_token(NodeRole.WORKER))
        self.nodes += count
        with self._step(lambda now: now.connected == self.nodes) as cost:
            self.order(join=count, token=token)
        return cost

    def rest(self) -> Cost:
        with self._step(lambda _: True, settle=False) as cost:
            time.sleep(REST_S)
        return cost

    def deploy(self, tasks: int) -> Cost:
        """Create networks and services one by one, until all their tasks run."""

        async def create(client: ClusterClient, numbers: Iterator[int]) -> None:
            for number in numbers:
                network = await client.create_network(NetworkSpec(name=f"n{number}"))
                for n in range(number * SERVICES_PER_NETWORK, (number + 1) * SERVICES_PER_NETWORK):
                    self._specs.append(spec := _service(n, network, f"{self.paths.registry}/demo/web:1"))
                    await client.create_service(spec)

        numbers = iter(range(tasks // (REPLICAS * SERVICES_PER_NETWORK)))
        self.tasks += tasks
        with self._step(lambda now: now.running == self.tasks) as cost:
            self.ask(lambda client: asyncio.gather(*(create(client, numbers) for _ in range(CLIENTS))))
        return cost

    def update_published_service(self) -> Cost:
        """Replace its tasks one at a time."""
        spec = next(each for each in self._specs if each.endpoint.ports)
        changed = replace(spec, task=replace(spec.task, container=replace(spec.task.container, args=("2",))))
        service = self.ask(lambda client: client.get_service(spec.name)).service
        started = self.order().totals["tasks started"] + REPLICAS
        with self._step(lambda now: now.totals["tasks started"] >= started) as cost:
            self.ask(lambda client: client.update_service(service.id, service.meta.version, changed))
        return cost

    def autoscale(self, services: int) -> Cost:
        """Let so many services scale themselves, by a target that their tasks meet; until samples come."""
        settings = Autoscale(max_replicas=2 * REPLICAS, connections=stand_ins.CONNECTIONS)

        async def change(client: ClusterClient) -> None:
            for created in self._specs[-services:]:
                detail = await client.get_service(created.name)
                service, spec = detail.service, detail.revision.spec
                await client.update_service(
                    service.id, service.meta.version, replace(spec, autoscale=settings)
                )

        with self._step(lambda now: now.totals.get("samples", 0) > 2 * services * REPLICAS) as cost:
            self.ask(change)
        return cost

    def kill_leader(self) -> Cost:
        """Cut its power; until all have a session with the next one."""
        sessions = self.order().totals["session_started"] + self.nodes
        dead = self.leader
        self.managers.remove(dead)

        def are_back(now: Counts) -> bool:
            return now.totals["session_started"] >= sessions and now.connected == self.nodes

        with self._step(are_back) as cost:
            nodes.power_loss(self.paths, dead)
            self.leader = wait_until("another leader", lambda: self._leader_but(dead))
        return cost

    def kill_nodes(self, count: int) -> Cost:
        """Let them fall silent at once; until their tasks run on the others."""
        self.nodes -= count
        with self._step(lambda now: now.running == self.tasks) as cost:
            self.order(silence=count)
        return cost

    def marked_down(self) -> set[str]:
        """Return the stand-ins that any leader has ever marked as down."""
        logs = "".join(self.paths.log(each).read_text() for each in self._all_managers)
        return set(re.findall(r"node (s\d+) \(\w+\) is down", logs))

    @contextmanager
    def listing_nodes(self, manager: str) -> Iterator[list[float]]:
        """Run `covey node ls` again and again. The list gets the seconds of each; one that fails is raised at the end."""
        seconds, ended = list[float](), threading.Event()

        def keep_listing() -> None:
            while not ended.wait(LISTING_PAUSE_S):
                began_s = time.monotonic()
                cluster.covey(self.paths, manager, "node", "ls")
                seconds.append(time.monotonic() - began_s)

        with ThreadPoolExecutor(1) as thread:
            listing = thread.submit(keep_listing)
            try:
                yield seconds
            finally:
                ended.set()
            listing.result()

    @property
    def follower(self) -> str:
        """A manager that does not lead, or else the only one."""
        return next((each for each in self.managers if each != self.leader), self.leader)

    def _leader_but(self, dead: str) -> str:
        leader = queries.leader(self.paths, self.managers[0])
        return "" if leader == dead else leader

    def pids(self) -> dict[str, int]:
        return {each: members.processes_of_module(self.paths, each, "manager")[0] for each in self.managers}

    @contextmanager
    def _step(self, is_done: Callable[[Counts], bool], settle: bool = True) -> Iterator[Cost]:
        cost, pids, before = Cost(), self.pids(), self.order()
        cpu_s = {each: process_cpu_s(pid) for each, pid in pids.items()}
        began_s = time.monotonic()
        yield cost
        wait_until("the step", lambda: is_done(self.order()), STEP_TIMEOUT_S, lambda: str(self.order()))
        cost.seconds = time.monotonic() - began_s
        if settle:
            wait_until("the cluster to be quiet", self._is_quiet, STEP_TIMEOUT_S)
        after = self.order()
        assert self.pids() == pids, "a manager has been restarted"
        used_s = {each: process_cpu_s(pid) - cpu_s[each] for each, pid in pids.items()}
        cost.cpu_s, cost.leader_cpu_s = sum(used_s.values()), used_s[self.leader]
        cost.leader_mb, cost.stand_ins_cpu_s = pss_mb(pids[self.leader]), after.cpu_s - before.cpu_s
        cost.totals = Counter(after.totals) - Counter(before.totals)

    def _is_quiet(self) -> bool:
        def received() -> int:
            totals = Counter(self.order().totals)
            return totals["messages received"] - totals[HEARTBEATS]

        before = received()
        time.sleep(QUIET_S)
        return received() == before


def _service(number: int, network: str, image: str) -> ServiceSpec:
    published = number % 10 == 0
    return ServiceSpec(
        name=f"v{number}",
        mode=ServiceMode(replicas=REPLICAS),
        task=TaskSpec(
            container=ContainerSpec(image=image),
            networks=(NetworkAttachmentSpec(target=network),),
            placement=Placement(constraints=("node.role == worker",)),
        ),
        endpoint=EndpointSpec(
            ports=(PortConfig(target_port=80, published_port=10_000 + number),) * published
        ),
    )


def _give_addresses(paths: ClusterPaths, managers: list[str]) -> None:
    """Let `outside` have the stand-ins' addresses, and join from them in turn: each address has a rate limit."""
    outside = paths.netns(OUTSIDE)
    namespaces.run(outside, ["ip", "route", "add", "local", stand_ins.SUBNET, "dev", "lo"])
    for each in managers:
        namespaces.run(
            paths.netns(each), ["ip", "route", "add", stand_ins.SUBNET, "via", address_of(OUTSIDE)]
        )
    sources = ", ".join(f"{n} : {stand_ins.address(n)}" for n in range(SOURCE_ADDRESSES))
    rules = f"""
        table ip stand_ins {{
            chain joins {{
                type nat hook postrouting priority srcnat;
                tcp dport {limits.bootstrap_port} snat to numgen inc mod {SOURCE_ADDRESSES} map {{ {sources} }}
            }}
        }}
    """
    namespaces.run(outside, ["nft", "-f", "-"], given=rules)


@contextmanager
def _managers(config: DevClusterConfig, etcd: bool) -> Iterator[ClusterPaths]:
    if etcd:
        with managers_on_etcd.first_host("large", config.managers, workers=0) as dev:
            managers_on_etcd.form_cluster(dev, "--plain-networks")  # stand-ins cannot encrypt
            yield dev.paths
    else:
        with dev_cluster(config) as paths:
            yield paths


@contextmanager
def large_cluster(managers: int = 1, etcd: bool = False, one_address: bool = False) -> Iterator[LargeCluster]:
    """Start the managers, and remove everything afterwards. With `one_address`, all join as from behind one NAT."""
    config = DevClusterConfig(managers=managers, workers=0)
    with _managers(config, etcd) as paths:
        if not one_address:
            _give_addresses(paths, config.manager_nodes)
        program = [sys.executable, "-m", stand_ins.__name__, address_of("m1")]
        command = namespaces.command(paths.netns(OUTSIDE), program)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                yield LargeCluster(paths, config.manager_nodes, process)
            finally:
                process.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure what a large cluster costs its managers.")
    parser.add_argument("nodes", type=int)
    parser.add_argument("tasks", type=int)
    parser.add_argument("--managers", type=int, default=1)
    parser.add_argument("--etcd", action="store_true")
    parser.add_argument(
        "--faults", action="store_true", help="kill a tenth of the nodes, and one of several managers"
    )
    asked = parser.parse_args()
    with large_cluster(asked.managers, asked.etcd) as large:
        print(
            f"leader: pid {large.pids()[large.leader]}, log {large.paths.log(large.leader)}",
            flush=True,
        )
        steps = {
            "join": lambda: large.join(asked.nodes),
            "deploy": lambda: large.deploy(asked.tasks),
            "rest": large.rest,
            "update": large.update_published_service,
            "a tenth of the services scale themselves": lambda: large.autoscale(
                asked.tasks // REPLICAS // 10
            ),
            "rest with them": large.rest,
        }
        if asked.faults and asked.managers > 1:
            steps["the leader dies"] = large.kill_leader
        if asked.faults:
            steps["a tenth of the nodes die"] = lambda: large.kill_nodes(asked.nodes // 10)
        for name, step in steps.items():
            print(f"{name}: {step()}", flush=True)
        print(f"{len(large.marked_down())} nodes were marked down")


if __name__ == "__main__":
    main()
