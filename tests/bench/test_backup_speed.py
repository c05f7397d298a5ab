"""Backups of large and small volumes, beside restic alone on the same directory and to the same disk."""

import os
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path

import pytest

from covey.io.process import parent_of
from covey.io.trees import remove_tree
from devcluster import members
from devcluster.cluster_config import DevClusterConfig
from tests.bench.bench_cluster import dev_cluster
from tests.bench.costs import command, pss_mb
from tests.bench.figures import COVEY, QUICK, REPEATS, Benchmark
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.backups import PASSWORD, plain_restic

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

MB = 1_000_000
SIZE_MB = 300 if QUICK else 3_000
FOLDERS = SIZE_MB // 10
SMALL_SERVICES = 9
PLAIN = "`restic` alone"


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
    """Return the seconds, and the peak memory of the agent with its helpers, and of the agent's restic."""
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


@pytest.fixture(scope="module")
def destination(dev: DevCluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("backups")
    (folder / "secret").write_text(f"RESTIC_REPOSITORY={folder}/covey\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.covey("secret", "create", "backups", str(folder / "secret"))
    dev.decline_default_backups()
    dev.covey("backup", "destination", "backups")
    return folder / "covey"


def create(dev: DevCluster, name: str, node: str = "w1") -> Path:
    """Create a service with a volume that is saved only on request, and return its directory."""
    options = ("--mount", f"source={name},target=/data", "--constraint", f"node.hostname=={node}")
    dev.create(name, *options, "--backup", "@yearly keep-last=9", dev.tools)
    return dev.paths.state(node) / f"volumes/{name}/data"


def test_small_volumes_are_saved(dev: DevCluster, destination: Path, table: Benchmark) -> None:
    table.workload = (
        f"{SMALL_SERVICES} services on two nodes have a volume of 100 kB each. One `covey backup run` saves them all to "
        "a directory of the same machine. Nearly all the time is restic's, which derives a key at each call."
    )
    names = [f"small{number}" for number in range(SMALL_SERVICES)]
    for number, name in enumerate(names):
        (create(dev, name, ("m1", "w1")[number % 2]) / "file").write_bytes(os.urandom(100_000))
    (agent,) = members.processes_of_module(dev.paths, "w1", "agent")
    save = partial(dev.covey, "backup", "run", *names, timeout_s=900)
    table.add(f"{SMALL_SERVICES} first backups", COVEY, "s", timed(save, agent)[0])
    for _ in range(REPEATS):
        table.add(f"{SMALL_SERVICES} further backups", COVEY, "s", timed(save, agent)[0])
        table.add("`covey backup ls`", COVEY, "s", timed(partial(dev.covey, "backup", "ls"), agent)[0])
        one_call = partial(plain_restic, destination / "catalog", "snapshots")
        table.add("one call of restic", PLAIN, "s", timed(one_call, agent)[0])


def like_a_child_of(agent: int) -> list[str]:
    """Return the words that give a command the same share of a busy machine's processors as the agent's restic has."""
    lines = (line.split(":", 2) for line in Path(f"/proc/{agent}/cgroup").read_text().splitlines())
    groups = {controller: path for _, controllers, path in lines for controller in controllers.split(",")}
    group = f"/cpu{groups['cpu']}" if "cpu" in groups else groups[""]
    return ["sh", "-c", 'echo $$ > "$0" && exec nice "$@"', f"/sys/fs/cgroup{group}/cgroup.procs"]


def fill(files: Path, per_folder: int) -> None:
    """Write the whole size: as small files in many folders, or without `per_folder` as three large ones."""
    for number in range(FOLDERS):
        if per_folder:
            (files / str(number)).mkdir()
            for each in range(per_folder):
                (files / f"{number}/{each}").write_bytes(os.urandom(10 * MB // per_folder))
        else:
            with (files / str(number % 3)).open("ab") as file:
                file.write(os.urandom(10 * MB))


def change(files: Path, step: int) -> None:
    """Add 1 kB to each folder, or change 1 MB of a large file."""
    if (files / "0").is_dir():
        for folder in files.iterdir():
            (folder / f"new{step}").write_bytes(os.urandom(1000))
    else:
        with (files / "0").open("r+b") as file:
            file.seek((step + 1) * 10 * MB)
            file.write(os.urandom(MB))


@pytest.mark.parametrize("per_folder", [200, 0], ids=["many", "few"])
def test_a_large_volume_is_saved(
    dev: DevCluster, destination: Path, table: Benchmark, tmp_path: Path, per_folder: int
) -> None:
    what = f"{SIZE_MB:,} MB in {FOLDERS * per_folder or 3:,} files"
    table.workload = (
        f"A volume with {what} of random data, saved to a directory of the same machine. Then "
        + (
            f"each of its {FOLDERS} folders gets a file of 1 kB"
            if per_folder
            else "1 MB of one file is changed"
        )
        + ". Covey's time is that of `covey backup run`, which also marks the backup as whole and checks the series. "
        "`restic` alone runs in the same cgroup, and keeps its cache."
    )
    files = create(dev, service := f"large{per_folder}")
    name = dev.covey("backup", "run", service).partition(":")[0]
    (agent,) = members.processes_of_module(dev.paths, "w1", "agent")
    env = os.environ | {"RESTIC_REPOSITORY": str(tmp_path / "plain"), "RESTIC_PASSWORD": PASSWORD}
    assert plain_restic(tmp_path / "plain", "init").returncode == 0
    plain = [*like_a_child_of(agent), "restic", "--quiet", f"--cache-dir={tmp_path}/cache", "backup", files]
    ways: dict[str, tuple[Path, Callable[[], object]]] = {
        COVEY: (destination / name, lambda: dev.covey("backup", "run", service, timeout_s=1800)),
        PLAIN: (tmp_path / "plain", lambda: subprocess.run(plain, env=env, check=True, timeout=1800)),
    }
    fill(files, per_folder)
    os.sync()
    for column, (_, save) in ways.items():
        took_s, own_mb, restic_mb = timed(save, agent)
        table.add(f"{what}, all new", column, "s", took_s)
        if column == COVEY:
            table.add(f"{what}: memory of the agent and its helpers", column, "MB", own_mb)
            table.add(f"{what}: memory of restic", column, "MB", restic_mb)
    for step in range(REPEATS):
        change(files, step)
        for column, (repository, save) in ways.items():
            before_mb = stored_mb(repository)
            table.add(f"{what}, small changes", column, "s", timed(save, agent)[0])
            table.add(f"{what}, small changes: sent", column, "MB", stored_mb(repository) - before_mb)
    for each in (tmp_path / "plain", *files.iterdir()):  # so that the disk need not hold both tests
        remove_tree(each)
    dev.covey("backup", "rm", name, timeout_s=600)
