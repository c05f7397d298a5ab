"""A scheduled backup of a large volume, beside `tar | restic` of the same files to the same disk."""

import os
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from covey.io.process import parent_of
from devcluster import members
from devcluster.cluster_config import DevClusterConfig
from tests.bench.bench_cluster import dev_cluster
from tests.bench.costs import command, pss_mb
from tests.bench.figures import COVEY, QUICK, REPEATS, Benchmark
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.backups import PASSWORD, plain_restic

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

MB = 1_000_000
FILE_MB = 10
SIZES_MB = (10, 60) if QUICK else (250, 1_000)
PLAIN = "`tar` piped to `restic`"
_PIPE = 'set -o pipefail; tar -C "$0" -c . | restic --no-cache backup --quiet --stdin'


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    config = DevClusterConfig(managers=1, workers=1)
    with dev_cluster(config) as place:
        made = DevCluster(place, config)
        made.until_agents_answer()
        yield made


def stored_mb(repository: Path) -> float:
    return sum(each.stat().st_size for each in repository.rglob("*") if each.is_file()) / MB


def timed(work: Callable[[], object], agent: int) -> tuple[float, float, float]:
    """Return the seconds, and the peak memory of the agent with its archiver, and of the agent's restic."""
    own = restic = 0.0
    began_s = time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(lambda: (work(), time.monotonic())[1])
        while not wait([done], timeout=0.25).done:
            pids = [int(each.name) for each in Path("/proc").glob("[0-9]*")]
            children = [pid for pid in pids if parent_of(pid) == agent]
            restic = max(restic, sum(pss_mb(pid) for pid in children if command(pid) == "restic"))
            own = max(
                own, pss_mb(agent) + sum(pss_mb(pid) for pid in children if command(pid).startswith("python"))
            )
    return done.result() - began_s, own, restic


def test_a_large_volume_is_saved(dev: DevCluster, table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"A volume with random files of {FILE_MB} MB, saved to a directory of the same machine. Covey's time is that of "
        "`covey backup run`, with marking the backup as whole. Then 1 MB in the middle of a file is changed."
    )
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/covey\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.covey("backup", "destination", "backups")
    dev.create(
        "app",
        "--mount",
        "source=large,target=/data",
        "--constraint",
        "node.hostname==w1",
        "--backup",
        "@yearly keep-last=9",
        dev.tools,
    )
    files, name = (
        dev.paths.state("w1") / "volumes/large/data",
        dev.covey("backup", "run", "app").partition(":")[0],
    )
    (agent,) = members.processes_of_module(dev.paths, "w1", "agent")
    env = os.environ | {"RESTIC_REPOSITORY": str(tmp_path / "plain"), "RESTIC_PASSWORD": PASSWORD}
    assert plain_restic(tmp_path / "plain", "init").returncode == 0
    ways: dict[str, tuple[Path, Callable[[], object]]] = {
        COVEY: (tmp_path / "covey" / name, lambda: dev.covey("backup", "run", "app", timeout_s=1800)),
        PLAIN: (
            tmp_path / "plain",
            lambda: subprocess.run(["bash", "-c", _PIPE, files], env=env, check=True, timeout=1800),
        ),
    }
    for size_mb in (size for size in SIZES_MB for _ in range(REPEATS)):
        for number in range(size_mb // FILE_MB):
            (files / str(number)).write_bytes(os.urandom(FILE_MB * MB))
        os.sync()
        for column, (_, save) in ways.items():
            took_s, own_mb, restic_mb = timed(save, agent)
            table.add(f"{size_mb} MB, all new", column, "s", took_s)
            if column == COVEY:
                table.add(f"{size_mb} MB: memory of agent and archiver", column, "MB", own_mb)
                table.add(f"{size_mb} MB: memory of restic", column, "MB", restic_mb)
        with (files / "0").open("r+b") as file:
            file.seek(FILE_MB * MB // 2)
            file.write(os.urandom(MB))
        for column, (repository, save) in ways.items():
            before_mb = stored_mb(repository)
            table.add(f"{size_mb} MB, 1 MB changed", column, "s", timed(save, agent)[0])
            table.add(f"{size_mb} MB, 1 MB changed: added", column, "MB", stored_mb(repository) - before_mb)
        for each in files.iterdir():
            each.unlink()
        dev.covey("backup", "rm", name, timeout_s=600)  # so that the disk need not hold all rounds
        ways[COVEY][1]()
        ways[PLAIN][1]()
        assert plain_restic(tmp_path / "plain", "forget", "--keep-last=1", "--prune").returncode == 0
