"""The dev cluster that the tests of one process share."""

import os
import re
from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters import traces
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.commands import warm_covey
from tests.support.monitoring.dashboard import Dashboard, open_browser, run_dashboard

if TYPE_CHECKING:
    from playwright.sync_api import Page


@pytest.fixture(scope="session")
def session_cluster() -> Iterator[DevCluster]:
    paths = ClusterPaths(f"e{os.getpid()}")
    config = DevClusterConfig(managers=1, workers=2)
    before = traces.of_machine()
    try:
        cluster.up(paths, config, lambda _step: None)
        made = DevCluster(paths, config)
        made.until_agents_answer()
        made.until_gateways_answer()
        yield made
        issued = re.findall(r"got a certificate for (\S+),", paths.log("m1").read_text(errors="replace"))
    finally:
        remove_cluster(paths)
    left = [each for kind, after in traces.of_machine().items() for each in after - before[kind]]
    assert not [each for each in left if paths.tag in each], "nothing is left"
    assert not [host for host in issued if not host.endswith("acme.test")], (
        "a CA's certificate outlives its route, and later tests would not trust it: use a name in acme.test"
    )


@pytest.fixture
def dev(session_cluster: DevCluster) -> Iterator[DevCluster]:
    """One manager and two workers, all ready, without services, and with the settings of a new cluster."""
    settings = session_cluster.settings()
    yield session_cluster
    session_cluster.reset()
    session_cluster.restore_settings(settings)


@pytest.fixture
def btrfs_dev() -> Iterator[DevCluster]:
    """A cluster for this test alone: one manager and two workers, whose volumes are on Btrfs."""
    with btrfs_cluster() as made:
        yield made


@pytest.fixture
def quick_commands(monkeypatch: pytest.MonkeyPatch) -> None:
    """Have `dev.covey` return once all tasks run, without watching for two seconds whether they keep running."""
    monkeypatch.setenv(warm_covey.STABLE_MS, "100")


@pytest.fixture
def dashboard(dev: DevCluster) -> Iterator[Dashboard]:
    """`covey dashboard` on the manager of `dev`."""
    with run_dashboard(dev.paths.socket("m1")) as running:
        yield running


@pytest.fixture
def page(dashboard: Dashboard) -> Iterator["Page"]:
    """A tab of Chromium, in which `page.goto("nodes")` opens that page of `dashboard`."""
    with open_browser(dashboard.url) as tab:
        yield tab


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Show what the nodes have logged beside a test that fails on them."""
    report = yield
    fixtures = getattr(item, "funcargs", {})
    cluster_used = fixtures.get("dev") or fixtures.get("btrfs_dev")
    if report.failed and isinstance(cluster_used, DevCluster):
        report.sections.append(("the end of each node's log", cluster_used.log_tails()))
    return report
