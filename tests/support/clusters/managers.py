"""A dev cluster of several managers."""

import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from covey.client.views import ManagerStatus
from covey.errors import FailedPrecondition, Unavailable
from covey.model.states import NodeRole
from devcluster import cluster, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import ClusterPaths
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster, Row, remove_cluster
from tests.support.clusters.traces import Process
from tests.support.commands import warm_covey
from tests.support.waiting import TIMEOUT_S

MANAGERS = ("m1", "m2", "m3")


@contextmanager
def several_managers(
    name: str, managers: int = 3, workers: int = 1, btrfs: tuple[str, ...] = ()
) -> Iterator["SeveralManagers"]:
    """A new cluster, which is removed afterwards."""
    paths = ClusterPaths(f"{name}{os.getpid()}"[:20])
    config = DevClusterConfig(managers=managers, workers=workers, btrfs=btrfs)
    try:
        cluster.up(paths, config, lambda _step: None)
        made = SeveralManagers(paths, config)
        made.until_these_vote(set(config.manager_nodes))
        yield made
    finally:
        remove_cluster(paths)


class SeveralManagers(DevCluster):
    """A dev cluster with several managers."""

    def leader(self) -> str:
        """The node that leads; waits until there is one."""
        return self.until("a leader", lambda: queries.leader(self.paths))

    def followers(self) -> list[str]:
        leader = self.leader()
        return [node for node in queries.managing(self.paths) if node != leader]

    def status(self, node: str) -> Row:
        """The output of `covey cluster status`, whose exit code must agree. Raises Unavailable if nobody answers."""
        environment = os.environ | {"COVEY_HOST": f"unix://{self.paths.socket(node)}"}
        done = warm_covey.run(["cluster", "status", "--format", "json"], environment, TIMEOUT_S)
        if not done.stdout:
            raise Unavailable(done.stderr)
        (status,) = json.loads(done.stdout)
        assert done.returncode == (0 if status["has_quorum"] else 1)
        return dict(status)

    def managers(self) -> dict[str, ManagerStatus]:
        """The managers by name, as one that answers knows them; none while none does."""
        try:
            return {each.hostname: each for each in queries.status(self.paths).managers}
        except (Unavailable, FailedPrecondition):
            return {}

    def voters(self) -> set[str]:
        return {name for name, each in self.managers().items() if each.voter}

    def until_these_vote(self, wanted: set[str]) -> None:
        """Wait for exactly these voters; the manager that is asked may be a little behind."""
        self.until(f"{sorted(wanted)} to be the voters", lambda: self.voters() == wanted)

    def until_managers_answer(self) -> None:
        """Wait until each manager knows a leader. One that is still starting is a voter all the same."""
        self.until(
            "all managers to know a leader",
            lambda: all(queries.leader(self.paths, node) for node in self.config.manager_nodes),
        )

    def roles(self) -> dict[str, NodeRole]:
        try:
            return queries.roles(self.paths)
        except (Unavailable, FailedPrecondition):
            return {}

    def kill_manager(self, node: str) -> None:
        """`kill -9` of a manager's process, which its coveyd starts again."""
        self.kill(node, "manager")

    def processes(self, service: str) -> dict[str, Process]:
        """The containers of a service, by their tasks."""
        there = traces.all_containers(self.paths, self.config.nodes)
        return {task.id: there[task.id] for task in self.running(service)}

    def writes(self, node: str = "") -> bool:
        """Whether a change is accepted: a service without tasks is made, or changed."""
        try:
            if "probe" in queries.services(self.paths):
                label = f"at={os.urandom(4).hex()}"
                self.covey("service", "update", "-d", "--label-add", label, "probe", node=node)
            else:
                create = ("service", "create", "-d", "--name", "probe", "--replicas", "0", f"{self.web}:1")
                self.covey(*create, node=node)
        except Unavailable:
            return False
        return True

    def reset(self) -> None:
        """Also undo blocked links, promotions and demotions."""
        Fabric(self.paths).unblock()
        super().reset()
        wanted = set(self.config.manager_nodes)
        for node, role in self.roles().items():
            if (role is NodeRole.MANAGER) != (node in wanted):
                self.covey("node", "promote" if node in wanted else "demote", node, timeout_s=120)
        self.until_these_vote(wanted)
        self.until_managers_answer()

    def set_address(self, node: str, address: str, remove: str = "") -> None:
        """Add an address to a node, and remove `remove`. With a primary address, the kernel removes all others."""
        if remove:
            self.exec(node, "ip", "address", "del", f"{remove}/16", "dev", "eth0")
        self.exec(node, "ip", "address", "replace", f"{address}/16", "dev", "eth0")
        assert address in self.exec(node, "ip", "-brief", "address", "show", "eth0")

    def wipe(self, node: str, *parts: str) -> None:
        """Delete a folder of the state of a node that is off."""
        shutil.rmtree(self.paths.state(node).joinpath(*parts))
