"""A dev cluster whose nodes have their volumes on Btrfs, as standby copies need."""

import itertools
import os
from collections.abc import Iterator
from contextlib import contextmanager

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster

_numbers = itertools.count(1)


@contextmanager
def btrfs_cluster(
    managers: int = 1, workers: int = 2, btrfs: tuple[str, ...] = ("2g",)
) -> Iterator[DevCluster]:
    """Start a cluster, and remove it afterwards. `btrfs` has the values of `covey dev up --btrfs`."""
    paths = ClusterPaths(f"bt{os.getpid()}-{next(_numbers)}")
    config = DevClusterConfig(managers, workers, btrfs=btrfs)
    try:
        cluster.up(paths, config, lambda _step: None)
        made = DevCluster(paths, config)
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(paths)
