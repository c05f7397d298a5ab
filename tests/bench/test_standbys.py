"""What a switch to a standby gives up, how long a move takes, and what a standby costs at rest."""

import os
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import members, nodes, queries
from tests.bench.costs import process_cpu_s
from tests.bench.figures import COVEY, QUICK, REPEATS, Benchmark
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.standbys import until_sent
from tests.support.data.writing_apps import PSQL, Ledger, create_app

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

MB = 1_000_000
SIZE_MB, FILE_BYTES = 50 if QUICK else 1_000, 250_000
REST_S, LOAD_S = (10, 12) if QUICK else (20, 30)
WITH, WITHOUT = "with a standby", "without"
_CLOCK = (
    'trap exit TERM; while read -r now _ </proc/uptime; do echo "$NODE $now" >>/data/times; sleep 0.05; done'
)


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    with btrfs_cluster(btrfs=("w1:4g", "w2:4g")) as made:
        yield made


def pause_of_move(dev: DevCluster, node: str) -> float:
    """Move the volume, and return the seconds between its last write on the old node and its first on the new one."""

    def lines() -> list[list[str]]:
        return [
            each.split() for each in (dev.paths.volumes(node) / "large/data/times").read_text().splitlines()
        ]

    dev.covey("volume", "move", "large", "--to", node, timeout_s=900)
    dev.until(f"a write on {node}", lambda: lines()[-1][0] == node)
    found = lines()
    last = max(number for number, each in enumerate(found) if each[0] != node)
    return float(found[last + 1][1]) - float(found[last][1])


def measure_rest(dev: DevCluster, table: Benchmark, column: str) -> None:
    (manager,) = members.processes_of_module(dev.paths, "m1", "manager")
    agents = [pid for node in ("w1", "w2") for pid in members.processes_of_module(dev.paths, node, "agent")]

    def counters() -> tuple[int, int, float]:
        devices = Path(f"/proc/{manager}/net/dev").read_text()
        received = int(devices.partition("eth0:")[2].split()[0])
        return queries.status(dev.paths).applied_index, received, sum(map(process_cpu_s, (manager, *agents)))

    before = counters()
    time.sleep(REST_S)
    entries, received, cpu_s = (now - then for now, then in zip(counters(), before, strict=True))
    table.add("at rest: log entries", column, "", entries)
    table.add("at rest: traffic to the leader", column, "kB/s", received / 1000 / REST_S)
    table.add("at rest: CPU of the leader and both agents", column, "% of a core", 100 * cpu_s / REST_S)


def test_a_large_volume_is_moved_and_rests(dev: DevCluster, table: Benchmark) -> None:
    table.workload = (
        f"A volume on Btrfs with {SIZE_MB} MB in random files of {FILE_BYTES // 1000} kB. Its service writes the time "
        f"20 times a second, and stops at once. It is moved between two workers, and then writes nothing for {REST_S} s."
    )

    dev.covey("volume", "create", "--node", "w1", "large")
    dev.covey("image", "pull", dev.tools)
    dev.create(
        *("clock", "--mount", "source=large,target=/data", "--env", "NODE={{.Node.Hostname}}"),
        *(dev.tools, "sh", "-c", _CLOCK),
    )
    for number in range(SIZE_MB * MB // FILE_BYTES):
        (dev.paths.volumes("w1") / f"large/data/{number}").write_bytes(os.urandom(FILE_BYTES))
    os.sync()
    table.add("pause of a move", WITHOUT, "s", pause_of_move(dev, "w2"))
    dev.covey("volume", "rm", "--force", "--node", "w1", "large")
    dev.covey("trash", "rm", "--all", "--force")
    dev.covey("service", "update", "--standby", "on", "clock")
    until_sent(dev, 600)
    os.sync()
    for node in ("w1", "w2", "w1")[:REPEATS]:
        table.add("pause of a move", WITH, "s", pause_of_move(dev, node))
    print(dev.covey("service", "timeline", "clock"))
    dev.covey("service", "update", "--args", "idle", "clock")
    until_sent(dev)
    measure_rest(dev, table, WITH)
    dev.covey("service", "update", "--standby", "off", "clock")
    dev.until_none("standbys", lambda: list(dev.paths.volumes("w2").glob(".standby/large")))
    measure_rest(dev, table, WITHOUT)


def test_a_busy_database_loses_its_node(dev: DevCluster, table: Benchmark) -> None:
    table.workload = (
        f"PostgreSQL under `pgbench --rate 50` at scale 2, with the default interval of 10 s. The lag is watched for "
        f"{LOAD_S} s. Then the node loses its power at the worst moment, when the next snapshot is due."
    )

    def lag_s() -> float:
        return max(each.lag_ns for each in dev.call(lambda client: client.list_standbys())) / 1e9

    def ask(columns: str) -> float:
        return float(
            dev.covey("exec", "postgres", *PSQL.split(), "-c", f"SELECT {columns} FROM pgbench_history")
        )

    dev.sweep()
    create_app(dev, "postgres", "w1", "--standby", "on")
    (ledger := Ledger(dev, "postgres")).check("w1")
    pgbench = ("postgres", "pgbench", "-U", "postgres", "postgres")
    dev.covey("exec", *pgbench, "--initialize", "--scale=2")
    dev.covey("exec", "--detach", *pgbench, "--no-vacuum", "--client=4", "--rate=50", "--time=900")
    until_sent(dev)
    lags, end_s = list[float](), time.monotonic() + LOAD_S
    while time.monotonic() < end_s:
        lags.append(lag_s())
        time.sleep(0.1)
    dev.until("the next snapshot to be due", lambda: lag_s() > 9.5)
    (standby,) = dev.call(lambda client: client.list_standbys())
    lost_s = time.time()
    nodes.power_loss(dev.paths, "w1")
    dev.until("a plan", lambda: dev.covey("service", "recover", "--plan", "postgres"))
    dev.covey("service", "recover", "postgres")
    ledger.give_up("w1", standby.equal_at_ns / 1e9)
    ledger.check("w2")
    table.add("transactions", COVEY, "/s", ask("count(*) / extract(epoch FROM max(mtime) - min(mtime))"))
    table.add("longest lag", COVEY, "s", max(lags))
    table.add("given up by the switch", COVEY, "s", lost_s - ask("extract(epoch FROM max(mtime))"))
