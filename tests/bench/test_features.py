"""What the daily work on a stack costs through each interface, at a usual size and at ten times that."""

import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from devcluster import cluster
from tests.bench.costs import cgroup_cpu_s, process_cpu_s
from tests.bench.figures import QUICK, Benchmark
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.unix_http import get
from tests.support.monitoring.dashboard import Dashboard, run_dashboard

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


class Size(NamedTuple):
    services: int
    files: int
    lines: int
    subnets: int


USUAL = Size(1, 20, 200, 2) if QUICK else Size(10, 2_000, 20_000, 10)
SIZES = {"usual": USUAL, "ten times": Size(*(10 * each for each in USUAL))}
DEPLOY = "stack deploy -c FILE app"
READS = (
    *("cluster status", "system df", "system audit", "service ls", "volume ls", "trash ls", "image ls"),
    *("route ls", "route logs --no-follow --since 1h", "stats --since 1h --until 0s", "stack ps app"),
    *(f"{DEPLOY} --plan", DEPLOY, "stack history app", "stack rollback --plan app"),
    "node update --availability drain --move-volumes --plan w1",
    *("service logs app_files", "backup ls", "backup files app_files /data/0", "restore --plan app_files"),
)
CHANGES = (
    "service maintenance on app_s0",
    "service maintenance off app_s0",
    "service update --route-deny SUBNETS app_s0",
    "service update --route-rate-limit /login=10/m app_s0",
    "cluster backup --passphrase-file PASSPHRASE TARGET",
    "backup run app_files",
    "backup cp app_files /data/0/1 TARGET",
    "backup cp app_files /data TARGET",
    "restore --yes --from backup app_files",
)
PAGES = (
    *("", "map", "usage", "stacks/app", "stacks/app/releases/1", "services", "services/app_files", "routes"),
    *(
        "schedules",
        "volumes",
        "volumes/app_files",
        "images",
        "events",
        "services/app_files/logs/download?q=777",
    ),
)
DOCKER = ("/services?status=true", "/services/app_s0", "/tasks", "/volumes", "/system/df", "/containers/json")


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    with btrfs_cluster(btrfs=("w1:4g", "w2:4g")) as made:
        yield made


def stack_file(dev: DevCluster, size: Size) -> str:
    lines = ["services:"]
    for name in ("files", *(f"s{number}" for number in range(size.services))):
        lines += [
            f"  {name}:",
            f"    image: {dev.web}:1",
            f"    volumes: [{name}:/data]",
            "    deploy: {placement: {constraints: [node.role==worker]}, update_config: {monitor: 100ms}}",
            f"    x-route: http://{name}.test=80",
            "    x-standby: true",
            *(["    x-backup: '@yearly keep-last=3'"] if name == "files" else []),
        ]
    return "\n".join([*lines, "volumes:", "  files:", *(f"  s{number}:" for number in range(size.services))])


def grow(dev: DevCluster, folder: Path, size: Size) -> None:
    """Deploy the stack twice, so that it has an earlier release. Give one service files, a log and a backup."""
    deploy = ("stack", "deploy", "--accept-risk", "-c", str(folder / "FILE"), "app")
    for extra in ("", "    labels: {release: new}\n"):
        (folder / "FILE").write_text(stack_file(dev, size).replace("  s0:\n", f"  s0:\n{extra}", 1))
        dev.covey(*deploy, timeout_s=600)
    script = (
        f"for d in $(seq 0 {size.files // 20 - 1}); do mkdir -p /data/$d; for f in $(seq 20); do "
        f"echo $RANDOM $d $f >/data/$d/$f; done; done; seq {size.lines} >/proc/1/fd/1"
    )
    dev.covey("exec", "app_files", "sh", "-c", script, timeout_s=300)
    dev.covey("backup", "run", "app_files", timeout_s=300)
    since_ns = time.time_ns()

    def are_sent() -> bool:
        time.sleep(1)
        return all(each.equal_at_ns >= since_ns for each in dev.call(lambda client: client.list_standbys()))

    dev.until("all standbys", are_sent, 600)


def cpu_s(dev: DevCluster, dashboard: Dashboard) -> float:
    own = os.times()
    clients_s = own.children_user + own.children_system + process_cpu_s(dashboard.process.pid)
    return clients_s + sum(cgroup_cpu_s(dev.paths.cgroup(node)) for node in dev.config.nodes)


def works(dev: DevCluster, dashboard: Dashboard, folder: Path, size: Size) -> dict[str, Callable[[], object]]:
    """Return what is measured, by its row."""

    def command(line: str) -> None:
        subnets = [f"--route-deny=198.18.{number}.0/24" for number in range(size.subnets)]
        line = line.replace("--route-deny SUBNETS", " ".join(subnets)).replace(
            "TARGET", f"TARGET{time.time_ns()}"
        )
        words = [str(folder / each) if each.isupper() else each for each in line.split()]
        cluster.covey(dev.paths, "m1", *words, timeout_s=600)

    def page(path: str) -> None:
        assert dashboard.request(path)[0] == 200, path

    return {
        **{f"`covey {each}`": partial(command, each) for each in READS},
        **{f"dashboard: `/{each}`": partial(page, each) for each in PAGES},
        **{f"Docker's API: `{each}`": partial(get, dev.paths.docker_socket("m1"), each) for each in DOCKER},
        **{f"`covey {each}`": partial(command, each) for each in CHANGES},
    }


def test_features(dev: DevCluster, table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"One manager and two workers. A stack has {USUAL.services} services, each with a route, a volume and a standby. "
        f"One more has {USUAL.files:,} small files, a backup, and {USUAL.lines:,} lines in its log. A deny list gets "
        f"{USUAL.subnets} subnets. Then each number is ten times as large. The CPU time is that of all nodes, of the "
        "command and of the dashboard, with what they do at rest meanwhile."
    )
    (tmp_path / "PASSPHRASE").write_text("bench-" + "y" * 20)
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD=bench-{'x' * 20}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.covey("backup", "destination", "backups")
    for name, size in SIZES.items():
        grow(dev, tmp_path, size)
        with run_dashboard(dev.paths.socket("m1")) as dashboard:  # a new one, which has read nothing yet
            for row, work in works(dev, dashboard, tmp_path, size).items():
                before_s, began_s = cpu_s(dev, dashboard), time.monotonic()
                work()
                table.add(row, f"Time, {name}", "s", time.monotonic() - began_s)
                table.add(row, f"CPU time, {name}", "s", cpu_s(dev, dashboard) - before_s)
