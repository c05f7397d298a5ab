"""What many volumes cost while nothing writes to them, each with a standby and a schedule of backups."""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from covey.model.quantity import counted
from covey.model.standbys import StandbyStatus
from devcluster import members
from tests.bench.costs import process_cpu_s
from tests.bench.figures import QUICK, Benchmark
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

SERVICES = (2, 20) if QUICK else (20, 200)
REST_S = 12 if QUICK else 60  # stamps are raised once a minute
LOOKS = 3 if QUICK else 10
LOOK_S = 3.1  # between two listings, which cost the leader too; ten meet each phase of the interval


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    with btrfs_cluster(btrfs=("w1:4g", "w2:4g")) as made:
        yield made


def standbys(dev: DevCluster) -> list[StandbyStatus]:
    time.sleep(LOOK_S)
    return dev.call(lambda client: client.list_standbys())


def are_sent(dev: DevCluster, volumes: int, since_ns: int) -> bool:
    return sum(each.equal_at_ns >= since_ns for each in standbys(dev)) == volumes


def deploy(dev: DevCluster, file: Path, services: int) -> int:
    """Deploy services, of which every second has two volumes. Returns the number of volumes, once all are sent."""
    volumes = {number: [f"{each}{number}" for each in "ab"[: 1 + number % 2]] for number in range(services)}
    lines = ["services:"]
    for number, names in volumes.items():
        lines += [
            f"  s{number}:",
            f"    image: {dev.tools}",
            f"    command: [sh, -c, 'touch {' '.join(f'/{each}/file' for each in names)}; exec idle']",
            f"    volumes: [{', '.join(f'{each}:/{each}' for each in names)}]",
            "    deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role==worker]}}",
            "    x-standby: true",
            "    x-backup: '@yearly keep-last=1'",
        ]
    names = [name for each in volumes.values() for name in each]
    file.write_text("\n".join([*lines, "volumes:", *(f"  {name}:" for name in names)]))
    dev.covey("stack", "deploy", "--detach", "--compose-file", str(file), "idle", timeout_s=300)
    for _ in range(3):  # the first copy, the last change, and a pass that finds none
        dev.until("all standbys", partial(are_sent, dev, len(names), time.time_ns()), 900)
    return len(names)


def measure_rest(dev: DevCluster, table: Benchmark, column: str) -> None:
    groups = {
        "CPU of the leader": members.processes_of_module(dev.paths, "m1", "manager"),
        "CPU of both agents": [
            pid for node in ("w1", "w2") for pid in members.processes_of_module(dev.paths, node, "agent")
        ],
    }

    def cpu_s() -> list[float]:
        return [sum(map(process_cpu_s, pids)) for pids in groups.values()]

    before = cpu_s()
    time.sleep(REST_S)
    for row, then, now in zip(groups, before, cpu_s(), strict=True):
        table.add(row, column, "% of a core", 100 * (now - then) / REST_S)
    lags_ns = [each.lag_ns for _ in range(LOOKS) for each in standbys(dev)]
    table.add("longest lag", column, "s", max(lags_ns) / 1e9)


def test_many_volumes_rest(dev: DevCluster, table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"{SERVICES[0]} and then {SERVICES[1]} services on two workers write nothing for {REST_S} s. Every second one "
        "has two volumes. Each volume has a standby with the default interval of 10 s, and a schedule of backups "
        "that is not due."
    )
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD=bench-{'x' * 20}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.covey("backup", "destination", "backups")
    dev.covey("image", "pull", dev.tools)
    for services in SERVICES:
        measure_rest(dev, table, counted(deploy(dev, tmp_path / "stack.yml", services), "volume"))
