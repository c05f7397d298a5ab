"""What the samples need of a cluster, and a dev cluster that offers it."""

import os
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from subprocess import CompletedProcess
from typing import Protocol

from covey.io import netns
from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.commands import warm_covey

COMMAND_S = 1000


class AppCluster(Protocol):
    """The first four methods are those of `DevCluster`. Sites get host names below `domain`."""

    domain: str

    def covey(self, *arguments: str, timeout_s: float = ...) -> str: ...
    def until(self, what: str, check: Callable[[], object]) -> object: ...
    def until_none(self, what: str, find: Callable[[], object]) -> None: ...
    def log_tails(self) -> str: ...

    def variables(self) -> dict[str, str]:
        """The environment of a team's commands."""

    def attempt(
        self, arguments: Sequence[str], variables: Mapping[str, str], folder: Path
    ) -> CompletedProcess[str]:
        """Run `covey`, which may fail."""

    def connect(self, port: int, timeout_s: float) -> socket.socket:
        """Connect to a node from outside the cluster."""

    def root_certificate(self) -> str:
        """What the clients of routes trust."""

    def backup_storage(self, folder: Path) -> str:
        """restic's variables, but for the password. The storage may be in `folder`."""


def connect_from(namespace: Path, address: tuple[str, int], timeout_s: float) -> socket.socket:
    made = netns.socket_inside(namespace, socket.AF_INET, socket.SOCK_STREAM)
    try:
        made.settimeout(timeout_s)
        made.connect(address)
    except OSError:
        made.close()
        raise
    return made


class DevAppCluster(DevCluster):
    """Commands go to m1, and clients to the node `entry`."""

    domain, entry = "localhost", "m1"

    def variables(self) -> dict[str, str]:
        return os.environ | cluster.exports(self.paths, "m1")

    def attempt(
        self, arguments: Sequence[str], variables: Mapping[str, str], folder: Path
    ) -> CompletedProcess[str]:
        return warm_covey.run(arguments, variables, COMMAND_S, folder)

    def connect(self, port: int, timeout_s: float) -> socket.socket:
        return connect_from(self.paths.netns(OUTSIDE), (address_of(self.entry), port), timeout_s)

    def root_certificate(self) -> str:
        return self.covey("route", "ca")

    def backup_storage(self, folder: Path) -> str:
        return f"RESTIC_REPOSITORY={folder}/backups\n"


@contextmanager
def own_cluster(workers: int) -> Iterator[DevAppCluster]:
    """Run a cluster with one manager."""
    made = DevAppCluster(ClusterPaths(f"a{os.getpid()}"), DevClusterConfig(managers=1, workers=workers))
    try:
        cluster.up(made.paths, made.config, lambda _step: None)
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(made.paths)
