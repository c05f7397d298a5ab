"""Each test has a cluster of its own."""

import os
from collections.abc import Iterator

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster

pytest.register_assert_rewrite("tests.apps.sample", "tests.apps.shop")


@pytest.fixture
def dev() -> Iterator[DevCluster]:
    """One manager and two workers."""
    made = DevCluster(ClusterPaths(f"a{os.getpid()}"), DevClusterConfig(managers=1, workers=2))
    try:
        cluster.up(made.paths, made.config, lambda _step: None)
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(made.paths)
