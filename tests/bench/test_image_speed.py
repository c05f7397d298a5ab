"""From an archive to tasks on three nodes: loaded into the cluster, and by way of a registry."""

import itertools
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from covey.identity import create_request, new_key
from covey.identity.remote_certificates import sign_server
from devcluster import cluster, members, paths
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import OUTSIDE
from tests.bench.bench_cluster import dev_cluster
from tests.bench.costs import cgroup_cpu_s, process_cpu_s
from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.elsewhere import Elsewhere
from tests.support.hosts.pki import HOUR_NS, Authority
from tests.support.images.image_archives import Files, noise, oci, old_docker, runnable, written
from tests.support.images.registry import Registry, registry

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

MB = 1_000_000
SIZE_MB = 20 if QUICK else 200
LAYERS = 4
LOADED, REGISTRY = "`covey image load`", "A registry with TLS"
FORMS: dict[str, tuple[Callable[..., Files], str]] = {
    "`docker save` archive": (old_docker, "docker-archive"),
    "OCI archive, compressed layers": (oci, "oci-archive"),
}
# The command, which then prints its peak memory. getrusage(2) would count that of the process that started it.
COVEY = """
import sys, cli.app
code = cli.app.run_command()
print(open("/proc/self/status").read())
sys.exit(code)
"""

_seeds = itertools.count()


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    config = DevClusterConfig(managers=1, workers=2)
    with dev_cluster(config) as place:
        made = DevCluster(place, config)
        made.until_agents_answer()
        yield made


@pytest.fixture
def peer(dev: DevCluster, tmp_path: Path) -> Iterator[Registry]:
    """A registry that speaks only TLS. The nodes of a dev cluster take any certificate from its address."""
    host, key, files = (
        paths.address_of(paths.REGISTRY),
        new_key(),
        (tmp_path / "cert.pem", tmp_path / "key.pem"),
    )
    signed = sign_server(Authority().root, create_request(key), [host], "c" * 25, time.time_ns(), HOUR_NS)
    files[0].write_bytes(signed)
    files[1].write_bytes(key)
    port, inside = paths.private_registry_port, dev.paths.netns(paths.REGISTRY)
    with registry(tmp_path / "registry", port=port, certificate=files, host=host, inside=inside) as running:
        yield running


def new_layers(size_mb: int) -> list[bytes]:
    return [noise(size_mb * MB // LAYERS, next(_seeds)) for _ in range(LAYERS)]


def load(dev: DevCluster, archive: str) -> str:
    """Return all that the command prints."""
    argv = [
        sys.executable,
        "-c",
        COVEY,
        "-H",
        f"unix://{dev.paths.socket('m1')}",
        "image",
        "load",
        "-i",
        archive,
    ]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def run_everywhere(dev: DevCluster, image: str) -> None:
    dev.covey("service", "create", "--detach", "--name", "large", "--mode", "global", image)

    def is_running() -> bool:
        return dev.call(lambda client: client.get_service("large")).running == len(dev.config.nodes)

    dev.until("a task on each node", is_running, 600)


def clear(dev: DevCluster) -> None:
    dev.sweep()
    dev.until_none("remains of tasks", dev.remains)
    dev.covey("image", "prune", "--all", "--force")


def by_load(dev: DevCluster, archive: str, _transport: str) -> str:
    load(dev, archive)
    return "large:1"


def by_registry(peer: Registry, dev: DevCluster, archive: str, transport: str) -> str:
    name = f"{peer.address}/large:{next(_seeds)}"
    push = (
        "skopeo",
        "copy",
        "--quiet",
        "--dest-tls-verify=false",
        f"{transport}:{archive}",
        f"docker://{name}",
    )
    subprocess.run(cluster.inside(dev.paths, "m1", push)[0], check=True, timeout=600)
    return name


def cpu_s(dev: DevCluster, peer: Registry) -> float:
    """That of all nodes, the registry, and the commands that have ended."""
    commands = os.times()
    nodes_s = sum(cgroup_cpu_s(dev.paths.cgroup(each)) for each in dev.config.nodes)
    return nodes_s + process_cpu_s(peer.pid) + commands.children_user + commands.children_system


def test_to_three_nodes(table: Benchmark, dev: DevCluster, peer: Registry, tmp_path: Path) -> None:
    table.workload = (
        f"From an archive with a new image of {SIZE_MB} MB ({LAYERS} layers that cannot be compressed) until a global "
        "service runs it on three nodes. Both ways use TLS. A load ends with a copy of the layers on each node. The "
        "registry is Debian's docker-registry, which has one copy; skopeo pushes to it, and compresses the layers if "
        "they are not."
    )
    for (row, (form, transport)), _ in itertools.product(FORMS.items(), range(REPEATS)):
        took_s, used_s = dict[str, float](), dict[str, float]()
        for column, deliver in ((LOADED, by_load), (REGISTRY, partial(by_registry, peer))):
            archive = written(tmp_path, form(runnable("large", "large:1", more=new_layers(SIZE_MB))))
            begun_s, before_s = time.monotonic(), cpu_s(dev, peer)
            run_everywhere(dev, deliver(dev, archive, transport))
            took_s[column], used_s[column] = time.monotonic() - begun_s, cpu_s(dev, peer) - before_s
            table.add(f"{row}: time", column, "s", took_s[column])
            table.add(f"{row}: CPU time", column, "s", used_s[column])
            clear(dev)
        table.add(f"{row}: time", "Ratio", "", took_s[LOADED] / took_s[REGISTRY])
        table.add(f"{row}: CPU time", "Ratio", "", used_s[LOADED] / used_s[REGISTRY])


def test_a_changed_layer(table: Benchmark, dev: DevCluster, tmp_path: Path) -> None:
    table.workload = (
        f"An image of {SIZE_MB} MB is loaded again with one more layer of 1 MB, from another machine. The bytes are "
        "those that its network interface sends."
    )
    base = new_layers(SIZE_MB)
    load(dev, written(tmp_path, old_docker(runnable("large", "large:1", more=base))))
    dev.covey("cluster", "client-certificate", "--directory", str(tmp_path / "anna"), "anna")

    def sent_bytes() -> int:
        lines = dev.exec(OUTSIDE, "cat", "/proc/self/net/dev").splitlines()[2:]
        return sum(int(line.partition(":")[2].split()[8]) for line in lines)

    for _ in range(REPEATS):
        archive = written(
            tmp_path, old_docker(runnable("large", "large:1", more=[*base, noise(MB, next(_seeds))]))
        )
        before, begun_s = sent_bytes(), time.monotonic()
        done = Elsewhere(dev, tmp_path).run("covey", "image", "load", "-i", archive)
        assert done.returncode == 0, done.stderr
        table.add("The second load", "Time", "s", time.monotonic() - begun_s)
        table.add("The second load", "Sent", "MB", (sent_bytes() - before) / MB)


def peak_mb(status: str) -> float:
    found = re.search(r"VmHWM:\s+(\d+) kB", status)
    assert found is not None
    return int(found[1]) * 1024 / MB


def test_memory(table: Benchmark, dev: DevCluster, tmp_path: Path) -> None:
    table.workload = (
        "Peak resident memory while an image is loaded and started on three nodes; of the largest agent."
    )
    processes = {
        column: [
            Path(f"/proc/{pid}")
            for node in dev.config.nodes
            for pid in members.processes_of_module(dev.paths, node, module)
        ]
        for column, module in (("Manager", "manager"), ("Agent", "agent"))
    }
    for size_mb in (SIZE_MB // 4, SIZE_MB * 2):
        archive = written(tmp_path, old_docker(runnable("large", "large:1", more=new_layers(size_mb))))
        for process in itertools.chain(*processes.values()):
            (process / "clear_refs").write_text("5")  # the peak begins anew
        table.add(f"{size_mb} MB", "`covey`", "MB", peak_mb(load(dev, archive)))
        run_everywhere(dev, "large:1")
        for column, each in processes.items():
            table.add(
                f"{size_mb} MB", column, "MB", max(peak_mb((one / "status").read_text()) for one in each)
            )
        clear(dev)
