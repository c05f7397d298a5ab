"""The dev cluster of a test, used by the commands that any user would type."""

import json
import os
import re
import subprocess
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TypeVar

import pytest

from covey.errors import CoveyError
from devcluster import cluster, cluster_config, members, nodes, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric, default_publish
from devcluster.paths import OUTSIDE, ClusterPaths, address_of, ipv6_of
from devcluster.queries import TaskLine
from tests.support import traces, warm_covey
from tests.support.waiting import TIMEOUT_S, wait_until

Row = dict[str, object]
ANSWER = re.compile(r"version=(\S+) task=(\S+) node=(\S+) client=(\S+)")
T = TypeVar("T")


def boot_hosts(paths: ClusterPaths, config: DevClusterConfig) -> None:
    """Boot the hosts of a dev cluster, which are in no cluster yet."""
    cluster_config.save(paths, config)
    Fabric(paths).build(default_publish)
    for node in config.nodes:
        nodes.boot(paths, node)
    for node in config.nodes:
        nodes.wait_for_answer(paths, node)


@dataclass
class DevCluster:
    """A dev cluster, and the questions that tests ask it."""

    paths: ClusterPaths
    config: DevClusterConfig

    @property
    def web(self) -> str:
        return f"{self.paths.registry}/demo/web"

    @property
    def tools(self) -> str:
        return f"{self.paths.registry}/demo/tools:1"

    def covey(self, *arguments: str, node: str = "", timeout_s: float = TIMEOUT_S) -> str:
        """What a command prints; without a node, on the first one whose manager listens."""
        node = node or next(iter(queries.managing(self.paths)), "m1")
        return cluster.covey(self.paths, node, *arguments, timeout_s=timeout_s, run=warm_covey.run)

    def refused(self, *arguments: str, node: str = "") -> str:
        """The words with which a command is refused."""
        with pytest.raises(CoveyError) as refused:
            self.covey(*arguments, node=node)
        return str(refused.value)

    def rows(self, *arguments: str) -> list[Row]:
        return list(json.loads(self.covey(*arguments, "--format", "json")))

    def tasks(self, service: str) -> list[TaskLine]:
        return queries.tasks(self.paths, service)

    def running(self, service: str) -> list[TaskLine]:
        return queries.running(self.paths, service)

    def spread(self, service: str) -> Counter[str]:
        return Counter(task.node for task in self.running(service))

    def exec(self, member: str, *program: str) -> str:
        """What a program prints in a member's network; empty if it fails."""
        argv, variables = cluster.inside(self.paths, member, program)
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=30, check=False, env=os.environ | variables
        )
        return done.stdout.strip() if done.returncode == 0 else ""

    def curl(self, node: str, port: int, member: str = OUTSIDE, *, ipv6: bool = False) -> str:
        host = f"[{ipv6_of(node)}]" if ipv6 else address_of(node)
        return self.exec(member, "curl", "-s", "-g", "--max-time", "3", f"http://{host}:{port}/")

    def answers(self, node: str, port: int, *, ipv6: bool = False) -> bool:
        return bool(ANSWER.search(self.curl(node, port, ipv6=ipv6)))

    def until(self, what: str, check: Callable[[], T], timeout_s: float = TIMEOUT_S) -> T:
        """`wait_until`, with the nodes' logs beside a failure."""
        return wait_until(what, check, timeout_s, self.log_tails)

    def remains(self) -> list[str]:
        """All that stands on the nodes because of tasks."""
        return [f"{node}: {each}" for node in self.config.nodes for each in traces.remains(self.paths, node)]

    def log_tails(self) -> str:
        """The end of each node's log."""
        return "\n".join(
            f"--- {node}\n{members.log_tail(self.paths, node, 30)}" for node in self.config.nodes
        )

    def power_on(self) -> None:
        """Every node up, healed and ready, whatever the test before did."""
        for node in self.config.nodes:
            nodes.boot(self.paths, node)
            Fabric(self.paths).heal(node)
        for node in self.config.nodes:
            nodes.wait_for_answer(self.paths, node)
        self.until("all nodes ready", lambda: queries.ready(self.paths) >= set(self.config.nodes))
        self.until("all agents to answer", lambda: queries.answering(self.paths) >= set(self.config.nodes))

    def connected(self) -> bool:
        """Whether all agents have called. Nodes are ready to the managers for a while before that."""
        with suppress(CoveyError):
            return f"No problems on {len(self.config.nodes)} nodes" in self.covey("system", "audit")
        return False

    def sweep(self) -> None:
        """No services and no networks of a test before."""
        for service in queries.services(self.paths):
            self.covey("service", "rm", service)
        self.until("all networks to go", self._no_network)

    def replace_ingress(self, *options: str) -> None:
        """Have another ingress network, while no service publishes ports."""

        def made() -> bool:
            with suppress(CoveyError):  # until the old one has gone
                self.covey("network", "create", "--ingress", *options, "ingress")
                return True
            return False

        self.covey("network", "rm", "-f", "ingress")
        self.until("the old ingress network to go", made)

    def _no_network(self) -> bool:
        """Have every network go that may; one that others have their settings from may after those."""
        for network in queries.networks(self.paths):
            with suppress(CoveyError):
                self.covey("network", "rm", network)
        return not queries.networks(self.paths)
