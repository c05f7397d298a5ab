"""A dev cluster with etcd servers beside its registry."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

from devcluster import cgroups, cluster, cluster_config, namespaces, nodes, registry
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, REGISTRY, ClusterPaths, address_of
from tests.support.clusters.dev_cluster import remove_cluster
from tests.support.clusters.managers import SeveralManagers
from tests.support.commands import warm_covey
from tests.support.waiting import TIMEOUT_S


def endpoint(number: int) -> str:
    """The address of a server, on a port that the fabric lets through."""
    return f"{address_of(REGISTRY)}:{31379 + 2 * number}"


def peer_url(number: int) -> str:
    return f"http://{address_of(REGISTRY)}:{31380 + 2 * number}"


ENDPOINT = endpoint(0)


class ManagersOnEtcd(SeveralManagers):
    """A dev cluster, and etcd servers by number."""

    @cached_property
    def etcds(self) -> "dict[int, subprocess.Popen[bytes]]":
        return {}

    def covey_output(self, *arguments: str, node: str) -> str:
        """All that a command prints, warnings and errors too."""
        environment = os.environ | {"COVEY_HOST": f"unix://{self.paths.socket(node)}"}
        done = warm_covey.run(arguments, environment, TIMEOUT_S)
        return done.stdout + done.stderr

    def etcd_data(self, number: int = 0) -> Path:
        return self.paths.home(REGISTRY) / f"etcd{number}"

    def start_etcd(self, number: int = 0, *options: str, joining: int | None = None) -> None:
        """Start a server, alone or as a new member beside the server `joining`, and wait until it answers."""
        url, peer = f"http://{endpoint(number)}", peer_url(number)
        argv = ["etcd", "--name", f"e{number}", "--data-dir", str(self.etcd_data(number))]
        argv += ["--log-level", "error", "--logger", "zap", "--bcrypt-cost", "4"]
        argv += ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer]
        members = ",".join(f"e{each}={peer_url(each)}" for each in (number, joining) if each is not None)
        argv += ["--initial-advertise-peer-urls", peer, "--initial-cluster", members]
        argv += ["--initial-cluster-state", "new" if joining is None else "existing", *options]
        with (self.paths.home(REGISTRY) / "etcd.log").open("ab") as log:
            inside = namespaces.command(self.paths.netns(REGISTRY), argv)
            self.etcds[number] = subprocess.Popen(inside, stdout=log, stderr=log)
        group = f"{self.paths.cluster_cgroup}/etcd"  # so that it ends with the cluster, whoever removes that
        cgroups.create(group)
        for tree in cgroups.cgroup_trees():
            (tree.root / group / "cgroup.procs").write_text(str(self.etcds[number].pid))
        self.until("etcd to answer", lambda: self.ask_etcd("maintenance/status", number).get("leader"))

    def kill_etcd(self, number: int = 0) -> None:
        if (process := self.etcds.pop(number, None)) is not None:
            process.kill()
            process.wait()

    def save_etcd(self, to: Path) -> None:
        """Copy the data of server 0, which is off meanwhile."""
        self.kill_etcd()
        shutil.copytree(self.etcd_data(), to)
        self.start_etcd()

    def restore_etcd(self, saved: Path) -> None:
        self.kill_etcd()
        shutil.rmtree(self.etcd_data())
        shutil.copytree(saved, self.etcd_data())
        self.start_etcd()

    def ask_etcd(self, path: str, number: int = 0, token: str = "", **request: object) -> dict[str, Any]:
        """Send a request to a server's JSON interface."""
        url, login = (
            f"http://{endpoint(number)}/v3/{path}",
            ("-H", f"Authorization: {token}") if token else (),
        )
        return dict(
            json.loads(self.exec(REGISTRY, "curl", "-s", "-m", "10", *login, "-d", json.dumps(request), url))
        )


@contextmanager
def first_host(name: str, managers: int = 2, workers: int = 1) -> Iterator[ManagersOnEtcd]:
    """Boot m1, which is in no cluster yet; everything is removed afterwards."""
    paths = ClusterPaths(f"{name}{os.getpid()}"[:20])
    dev = ManagersOnEtcd(paths, DevClusterConfig(managers=managers, workers=workers))
    try:
        fabric = Fabric(paths)
        fabric.build(dev.config.publish)
        fabric.plug(OUTSIDE)
        cluster_config.save(paths, dev.config)
        registry.start(paths)
        nodes.boot(paths, "m1")
        nodes.wait_for_answer(paths, "m1")
        yield dev
    finally:
        for number in list(dev.etcds):
            dev.kill_etcd(number)
        remove_cluster(paths)


def form_cluster(dev: ManagersOnEtcd, *options: str) -> None:
    """Start etcd, create a cluster in it, and let the other hosts join."""
    dev.start_etcd()
    cluster.covey(
        dev.paths,
        "m1",
        "init",
        "--advertise-addr",
        address_of("m1"),
        "--store",
        f"etcd://{ENDPOINT}",
        *options,
    )
    cluster.up(dev.paths, dev.config, lambda _step: None)
