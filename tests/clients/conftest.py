"""Tests with the real programs of other projects. Only `make clients` runs them.

A test asks for a program with `tests.support.docker_api.real_programs.program`, and for a cluster with the fixture `dev`.
Programs that work with single containers share a cluster of one node, the fixture `host`.

`make clients` runs the programs themselves. It first runs `make client-programs`, which installs them into `build/`
from PyPI, npm and, by `micromamba`, conda-forge.

If you have them elsewhere, name their folders in `COVEY_CLIENTS`, separated by colons; then nothing is installed.
`PATH` is searched last. A test whose program is missing fails. For Testcontainers, the first `python` in these folders
must have it, and one of them must contain its `node_modules`.

SeaweedFS is the S3 server of `test_lost_disks.py` and `test_lost_cluster.py`. `make campaign` skips these without it.

`test_like_dockerd.py` compares Covey with dockerd. `COVEY_COMPARED_SEQUENCES` sets the number of random sequences, and
`COVEY_E2E_SEED` repeats them.

`test_builds.py` compares builds with BuildKit's, for the buildah of Debian 12, Debian 13 and conda-forge.

`test_socket_io.py` is skipped without `node` and `npm`, and `test_migrate_swarm.py` if Docker's packages cannot be
downloaded.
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
