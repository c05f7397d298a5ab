"""One dev cluster for the whole run."""

import os
from collections.abc import Generator, Iterator

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support import campaign, traces
from tests.support.dev_cluster import DevCluster


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave the tests with the marker `campaign` to `make campaign`."""
    if not campaign.LONG:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("campaign")])
        items[:] = [item for item in items if not item.get_closest_marker("campaign")]


@pytest.fixture(scope="session")
def session_cluster() -> Iterator[DevCluster]:
    paths = ClusterPaths(f"e{os.getpid()}")
    config = DevClusterConfig(managers=1, workers=2)
    before = traces.of_machine()
    try:
        cluster.up(paths, config, lambda _step: None)
        yield DevCluster(paths, config)
    finally:
        cluster.down(paths)
    left = [each for kind, after in traces.of_machine().items() for each in after - before[kind]]
    assert not [each for each in left if paths.tag in each], "nothing is left"


@pytest.fixture
def dev(session_cluster: DevCluster) -> Iterator[DevCluster]:
    """The cluster, whole and empty."""
    session_cluster.power_on()
    yield session_cluster
    session_cluster.power_on()
    session_cluster.sweep()
    try:
        session_cluster.until("nothing of any task to be left", lambda: not session_cluster.remains())
    except pytest.fail.Exception:
        pytest.fail(
            "\n".join(
                ("left of tasks that are gone:", *session_cluster.remains(), session_cluster.log_tails())
            )
        )


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Show what the nodes have logged beside a test that fails on them."""
    report = yield
    cluster_used = getattr(item, "funcargs", {}).get("dev")
    if report.failed and isinstance(cluster_used, DevCluster):
        report.sections.append(("the end of each node's log", cluster_used.log_tails()))
    return report
