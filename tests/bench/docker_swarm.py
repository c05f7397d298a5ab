"""A real Docker Swarm to compare with: Debian's daemons, on hosts like those of a dev cluster."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from devcluster import cgroups
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.images import samples
from devcluster.paths import ClusterPaths, address_of, image_cache
from tests.bench.figures import DOCKER
from tests.bench.swarm import IMAGE, Swarm
from tests.bench.timing import TIMEOUT_S
from tests.support.clusters.dev_cluster import remove_cluster
from tests.support.docker_api.unix_http import ask
from tests.support.waiting import wait_until

_GOSSIP_PORT = "7946"


@contextmanager
def docker_swarm(config: DevClusterConfig, packages: Path) -> Iterator[Swarm]:
    """A swarm whose nodes have the image. It is removed afterwards."""
    with docker_hosts(config, packages) as swarm:
        load_image(swarm)
        for node in config.nodes:
            enter(swarm, node)
        swarm.reset()
        yield swarm


@contextmanager
def docker_hosts(config: DevClusterConfig, packages: Path) -> Iterator[Swarm]:
    """Running daemons, from a folder of `docker_packages`, that are in no swarm yet. They are removed afterwards."""
    paths = ClusterPaths(f"d{config.managers}{config.workers}x{os.getpid()}")
    boot = partial(_boot, paths, packages)
    try:
        Fabric(paths).build([_GOSSIP_PORT])
        for node in config.nodes:
            boot(node)
        for node in config.nodes:
            wait_until(
                f"dockerd on {node}", partial(_answers, paths, node), TIMEOUT_S, paths.log(node).read_text
            )
        yield Swarm(DOCKER, paths, config, partial(_socket, paths), boot)
    finally:
        remove_cluster(paths)


def load_image(hosts: Swarm) -> None:
    """Put the sample image on each host."""
    image = _image()
    for node in hosts.config.nodes:
        _post(hosts.paths, node, "/images/load", data=image)


def enter(swarm: Swarm, node: str) -> None:
    """Run `swarm init` on the first node, and `swarm join` on any other."""
    first, address = swarm.config.nodes[0], f"{address_of(node)}:2377"
    given: dict[str, object] = {"ListenAddr": address, "AdvertiseAddr": address}
    if node != first:
        token = swarm.get("/swarm")["JoinTokens"][
            "Manager" if node in swarm.config.manager_nodes else "Worker"
        ]
        given |= {"RemoteAddrs": [f"{address_of(first)}:2377"], "JoinToken": token}
    _post(swarm.paths, node, "/swarm/init" if node == first else "/swarm/join", given)


def _image() -> bytes:
    """The sample image as `docker save` would write it."""
    samples.write_all(image_cache())
    (sample,) = [each for each in samples.samples() if each.reference == IMAGE]
    with TemporaryDirectory() as made:
        source, target = f"oci:{image_cache() / sample.folder}:{sample.tag}", f"{made}/image.tar"
        subprocess.run(["skopeo", "copy", "--quiet", source, f"docker-archive:{target}:{IMAGE}"], check=True)
        return Path(target).read_bytes()


def _boot(paths: ClusterPaths, packages: Path, node: str) -> None:
    Fabric(paths).plug(node)
    group, home = paths.cgroup(node), paths.home(node)
    cgroups.create(group)
    home.mkdir(exist_ok=True)
    script = Path(__file__).with_name("docker_host.sh")
    subprocess.run(
        [
            sys.executable, "-m", "devcluster.launch", "--cgroup", group, "--net", paths.netns(node),
            "--hostname", node, "--log", paths.log(node), "--",
            "unshare", "--mount", "--propagation", "private", "bash", script, home, group, packages,
        ],
        check=True, stdout=subprocess.DEVNULL,
    )  # fmt: skip


def _answers(paths: ClusterPaths, node: str) -> bool:
    return ask(_socket(paths, node), "/_ping")[0].status == 200


def _socket(paths: ClusterPaths, node: str) -> Path:
    return paths.home(node) / "docker.sock"


def _post(paths: ClusterPaths, node: str, url: str, given: object = None, data: bytes | None = None) -> None:
    response, body = ask(_socket(paths, node), url, "POST", given=given, data=data)
    assert response.status == 200, body
