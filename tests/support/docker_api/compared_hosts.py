"""A host with dockerd and one with Covey, for the tests that compare them."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, ClusterPaths
from tests.bench.docker_packages import current
from tests.bench.docker_swarm import docker_hosts
from tests.support.clusters.dev_cluster import DevCluster, remove_cluster
from tests.support.docker_api.container_calls import image_archives
from tests.support.docker_api.unix_http import ask

SEQUENCES, CALLS = int(os.environ.get("COVEY_COMPARED_SEQUENCES", "4")), 40
ONE_HOST = DevClusterConfig(managers=1, workers=0)
Host = tuple[ClusterPaths, Path]  # with the socket of Docker's API


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Host]]:
    """One with dockerd and one with Covey, both with the images."""
    try:
        current()
    except (OSError, subprocess.CalledProcessError):
        pytest.skip("this machine has no dockerd, and cannot download Debian's")
    paths = ClusterPaths(f"l{os.getpid()}")
    with docker_hosts(ONE_HOST, current()) as docker, ExitStack() as stack:
        Fabric(docker.paths).plug(OUTSIDE)
        Fabric(docker.paths).publish(ONE_HOST.publish)
        stack.callback(remove_cluster, paths)
        cluster.up(paths, ONE_HOST, lambda _step: None)
        dev = DevCluster(paths, ONE_HOST)
        dev.until_agents_answer()
        dev.until_gateways_answer()
        both = [(docker.paths, docker.socket_of("m1")), (paths, paths.docker_socket("m1"))]
        for archive in image_archives(tmp_path_factory.mktemp("images")):
            for _, socket in both:
                _, answer = ask(socket, "/images/load", "POST", data=archive)
                assert b"Loaded image" in answer, answer
        yield both
