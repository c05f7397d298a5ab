"""Each test has a cluster of its own."""

import os
from collections.abc import Iterator

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.apps.app_cluster import DevAppCluster
from tests.support.clusters.dev_cluster import remove_cluster


@pytest.fixture
def dev() -> Iterator[DevAppCluster]:
    """One manager and two workers."""
    made = DevAppCluster(ClusterPaths(f"a{os.getpid()}"), DevClusterConfig(managers=1, workers=2))
    try:
        cluster.up(made.paths, made.config, lambda _step: None)
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(made.paths)
