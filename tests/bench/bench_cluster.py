"""A dev cluster to measure on."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import remove_cluster


@contextmanager
def dev_cluster(config: DevClusterConfig, prefix: str = "b") -> Iterator[ClusterPaths]:
    """Start a dev cluster, and remove it afterwards."""
    paths = ClusterPaths(f"{prefix}{config.managers}{config.workers}x{os.getpid()}")
    try:
        cluster.up(paths, config, lambda _step: None)
        yield paths
    finally:
        remove_cluster(paths)
