"""A real Docker Swarm to compare with: Debian's daemons, on hosts like those of a dev cluster.

The packages are unpacked into a folder and not installed, so that they do not change what Covey finds on the machine.
"""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from devcluster import cgroups, cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.images import samples
from devcluster.paths import CHECKOUT, ClusterPaths, address_of, image_cache
from tests.bench.figures import DOCKER
from tests.bench.swarm import IMAGE, Swarm
from tests.bench.timing import TIMEOUT_S
from tests.support.docker_api.unix_http import ask
from tests.support.waiting import wait_until

_PACKAGES = (
    "docker.io", "containerd", "iptables", "libip4tc2", "libip6tc2", "libxtables12", "libnftnl11", "libmnl0",
    "libnetfilter-conntrack3", "libnfnetlink0",
)  # fmt: skip
_FOLDER = CHECKOUT / "build" / "docker"
_GOSSIP_PORT = "7946"


@contextmanager
def docker_swarm(config: DevClusterConfig) -> Iterator[Swarm]:
    """A swarm whose nodes have the image. It is removed afterwards."""
    with docker_hosts(config) as swarm:
        load_image(swarm)
        for node in config.nodes:
            enter(swarm, node)
        swarm.reset()
        yield swarm


@contextmanager
def docker_hosts(config: DevClusterConfig) -> Iterator[Swarm]:
    """Running daemons that are in no swarm yet. They are removed afterwards."""
    paths = ClusterPaths(f"d{config.managers}{config.workers}x{os.getpid()}")
    boot = partial(_boot, paths, _variables(unpacked()))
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
        cluster.down(paths)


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


def unpacked() -> Path:
    """Return the folder with Debian's Docker, which is downloaded the first time."""
    if not _FOLDER.exists():
        _FOLDER.parent.mkdir(exist_ok=True)
        with TemporaryDirectory(dir=_FOLDER.parent) as made:
            subprocess.run(
                ["apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *_PACKAGES],
                cwd=made,
                check=True,
            )
            root = Path(made) / "root"
            for package in sorted(Path(made).glob("*.deb")):
                subprocess.run(["dpkg", "-x", package, root], check=True)
            for command in ("iptables", "ip6tables"):  # what Debian chooses where they are installed
                (root / "usr/sbin" / command).unlink(missing_ok=True)
                (root / "usr/sbin" / command).symlink_to("xtables-nft-multi")
            root.rename(_FOLDER)
    return _FOLDER


def _variables(root: Path) -> dict[str, str]:
    libraries = next(root.glob("usr/lib/*/xtables"))
    return {
        "PATH": f"{root}/usr/sbin:{root}/usr/bin:{os.environ['PATH']}",
        "LD_LIBRARY_PATH": str(libraries.parent),
        "XTABLES_LIBDIR": str(libraries),
        "DOCKER_SERVICE_PREFER_OFFLINE_IMAGE": "1",  # else each task asks a registry for it first
    }


def _image() -> bytes:
    """The sample image as `docker save` would write it."""
    samples.write_all(image_cache())
    (sample,) = [each for each in samples.samples() if each.reference == IMAGE]
    with TemporaryDirectory() as made:
        source, target = f"oci:{image_cache() / sample.folder}:{sample.tag}", f"{made}/image.tar"
        subprocess.run(["skopeo", "copy", "--quiet", source, f"docker-archive:{target}:{IMAGE}"], check=True)
        return Path(target).read_bytes()


def _boot(paths: ClusterPaths, variables: dict[str, str], node: str) -> None:
    Fabric(paths).plug(node)
    group, home = paths.cgroup(node), paths.home(node)
    cgroups.create(group)
    home.mkdir(exist_ok=True)
    script = Path(__file__).with_name("docker_host.sh")
    subprocess.run(
        [
            sys.executable, "-m", "devcluster.launch", "--cgroup", group, "--net", paths.netns(node),
            "--hostname", node, "--log", paths.log(node), "--",
            "unshare", "--mount", "--propagation", "private", "bash", script, home, group,
        ],
        env=os.environ | variables, check=True, stdout=subprocess.DEVNULL,
    )  # fmt: skip


def _answers(paths: ClusterPaths, node: str) -> bool:
    return ask(_socket(paths, node), "/_ping")[0].status == 200


def _socket(paths: ClusterPaths, node: str) -> Path:
    return paths.home(node) / "docker.sock"


def _post(paths: ClusterPaths, node: str, url: str, given: object = None, data: bytes | None = None) -> None:
    response, body = ask(_socket(paths, node), url, "POST", given=given, data=data)
    assert response.status == 200, body
