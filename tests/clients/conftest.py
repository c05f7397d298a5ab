"""Tests with the real programs of other projects. Only `make clients` runs them.

A test asks for a program with `tests.support.docker_api.real_programs.program`, and for a cluster with the fixture `dev`.
Programs that work with single containers share a cluster of one node, the fixture `host`.
"""

import os
from collections.abc import Iterator

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.clients.single_host import HEALTH_CHECK, SingleHost, server_image
from tests.e2e.conftest import dev, pytest_runtest_makereport, session_cluster
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.data.database_image import push
from tests.support.docker_api.real_programs import search_path

__all__ = ["dev", "pytest_runtest_makereport", "session_cluster"]


@pytest.fixture(autouse=True)
def programs_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let `docker` and the like be those of `COVEY_CLIENTS`, also for the helpers that other tests share."""
    monkeypatch.setenv("PATH", search_path())


@pytest.fixture(scope="session")
def session_host() -> Iterator[SingleHost]:
    paths, config = ClusterPaths(f"one{os.getpid()}"), DevClusterConfig(managers=1, workers=0)
    try:
        cluster.up(paths, config, lambda _step: None)
        made = DevCluster(paths, config)
        image = push(paths, "clients/server", server_image())
        checked_image = push(paths, "clients/checked", server_image(Healthcheck=HEALTH_CHECK))
        made.until_agents_answer()
        made.until_gateways_answer()
        yield SingleHost(made, image, checked_image)
    finally:
        remove_cluster(paths)


@pytest.fixture
def host(session_host: SingleHost) -> Iterator[SingleHost]:
    """One node, without containers, networks or volumes."""
    yield session_host
    print(session_host.dev.log_tails())  # pytest shows it if the test has failed
    session_host.dev.reset()
