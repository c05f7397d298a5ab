"""Gives each benchmark its table, and prints it. With COVEY_BENCH_JSON=FILE, writes the run there after each test.

So a benchmark that fails, or a run that is interrupted, loses no other figures. The tables of files that are not part of
the run stay in FILE, and say which run they are from.
"""

import os
import platform
import re
import subprocess
import time
from collections.abc import Generator, Iterator
from datetime import UTC, datetime
from pathlib import Path

import msgspec
import pytest

from devcluster.cluster_config import DevClusterConfig
from tests.bench import figures, pages
from tests.bench.bench_cluster import dev_cluster
from tests.bench.docker_packages import current
from tests.bench.docker_swarm import docker_swarm
from tests.bench.figures import QUICK, SKIPPED, Benchmark, Run
from tests.bench.swarm import Swarm, covey_swarm

_HERE = Path(__file__).parent
_RUN = pytest.StashKey[Run]()
_BEGAN_S = pytest.StashKey[float]()
_TABLE = pytest.StashKey[Benchmark]()


@pytest.fixture
def table(request: pytest.FixtureRequest) -> Iterator[Benchmark]:
    """The table of this test, which sets its `workload` and adds figures."""
    benchmark = request.node.stash[_TABLE]
    yield benchmark
    print("", benchmark.workload, *figures.table(benchmark), sep="\n")


@pytest.fixture(scope="session")
def versions(request: pytest.FixtureRequest) -> dict[str, str]:
    """The programs of this run. A test adds those that it starts."""
    return request.config.stash[_RUN].versions


@pytest.fixture(scope="module")
def clusters(request: pytest.FixtureRequest, versions: dict[str, str]) -> Iterator[tuple[Swarm, Swarm]]:
    """Covey and Docker Swarm, each with the nodes of the module's `CLUSTER`."""
    config: DevClusterConfig = request.module.CLUSTER
    with dev_cluster(config) as paths, docker_swarm(config, current()) as docker:
        versions["Docker Engine"] = docker.get("/version")["Version"]
        both = covey_swarm(paths, config), docker
        for swarm in both:
            swarm.prepare()
        yield both


@pytest.fixture
def swarms(clusters: tuple[Swarm, Swarm]) -> tuple[Swarm, Swarm]:
    """Both clusters with all nodes ready and no services, whatever the test before has left."""
    for swarm in clusters:
        swarm.reset()
    return clusters


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    order = list(pages.SECTIONS)
    ours = [item for item in items if item.path.parent == _HERE]
    unlisted = {item.path.name for item in ours} - set(order)
    if unlisted:
        raise pytest.UsageError(f"add {', '.join(unlisted)} to SECTIONS in tests/bench/pages.py")
    if lacking := {
        e.path.name for e in ours if "clusters" in e.fixturenames and not hasattr(e.module, "CLUSTER")
    }:
        raise pytest.UsageError(f"define CLUSTER in {', '.join(lacking)}, for the fixture `clusters`")
    ours.sort(key=lambda item: order.index(item.path.name))
    items[:] = [*(item for item in items if item.path.parent != _HERE), *ours]
    run = config.stash[_RUN] = _new_run()
    config.stash[_BEGAN_S] = time.monotonic()
    for item in ours:
        item.stash[_TABLE] = Benchmark(item.path.name, item.name)
        run.benchmarks.append(item.stash[_TABLE])
    if (file := Path(os.environ.get("COVEY_BENCH_JSON", ""))).is_file():
        run.keep_others(pages.read(file))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    benchmark = item.stash[_TABLE]
    if call.when != "teardown" and call.excinfo:
        # Not the message, which pytest prints: it may name files of this machine, and the page is published.
        benchmark.problem = SKIPPED if report.skipped else f"it failed ({call.excinfo.typename})"
    elif call.when == "call":
        benchmark.problem = ""
    if file := os.environ.get("COVEY_BENCH_JSON"):
        run = item.config.stash[_RUN]
        run.minutes = round((time.monotonic() - item.config.stash[_BEGAN_S]) / 60, 1)
        text = msgspec.json.format(msgspec.json.encode(run), indent=1).decode()
        Path(file).write_text(re.sub(r'\{\s+"row".*?\]\s+\}', _one_line, text, flags=re.DOTALL) + "\n")
    return report


def _one_line(figure: re.Match[str]) -> str:
    return msgspec.json.format(figure[0], indent=0)


def _new_run() -> Run:
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)
    system = platform.freedesktop_os_release()["PRETTY_NAME"].partition(" (")[0]
    return Run(
        date=datetime.now(UTC).date().isoformat(),
        commit=_first_match(r"\S+", "git", "describe", "--always", "--dirty", "--exclude=*"),
        machine=f"{os.cpu_count()} cores, {memory_gib:.0f} GiB, {system}",
        load=round(os.getloadavg()[0], 1),
        quick=QUICK,
        versions={
            "Linux": platform.release().partition("-")[0],
            "Python": platform.python_version(),
            **{
                name: _first_match(r"\d+\.[\d.]*\d", name, "--version") for name in ("conmon", "runc", "etcd")
            },
        },
    )


def _first_match(pattern: str, *command: str) -> str:
    """Return the first match in a command's output. A source archive has no commit, and etcd is optional."""
    try:
        output = subprocess.run(command, capture_output=True, text=True, check=False, cwd=_HERE).stdout
    except FileNotFoundError:
        output = ""
    found = re.search(pattern, output)
    return found[0] if found else "unknown"
