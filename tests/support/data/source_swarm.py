"""A real Docker Swarm with data, from which tests migrate."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from devcluster.images import oci_layout
from tests.bench.docker_packages import unpacked
from tests.bench.docker_swarm import docker_swarm
from tests.bench.swarm import Swarm
from tests.support.data import postgres_image

PASSWORD, CONFIG = "no line end", b"\xff\0 no line end"


@contextmanager
def real_swarm(workers: int) -> Iterator[Swarm]:
    try:
        unpacked()
    except (OSError, subprocess.CalledProcessError):
        pytest.skip("this machine has no dockerd, and cannot download Debian's")
    with docker_swarm(DevClusterConfig(managers=1, workers=workers), unpacked()) as swarm:
        yield swarm


def docker(swarm: Swarm, *arguments: str, node: str = "m1", given: str = "") -> str:
    command = [unpacked() / "usr/bin/docker", "-H", f"unix://{swarm.socket_of(node)}", *arguments]
    done = subprocess.run(command, input=given, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def load_postgres(swarm: Swarm, folder: Path, *hosts: str) -> None:
    oci_layout.write(postgres_image.image(), folder / "layout", "1", compression=0)
    archive = f"docker-archive:{folder}/postgres.tar:local/postgres:1"
    subprocess.run(["skopeo", "copy", "--quiet", f"oci:{folder}/layout:1", archive], check=True)
    for node in hosts:
        docker(swarm, "load", "-i", str(folder / "postgres.tar"), node=node)


def source_of(swarm: Swarm, node: str, volume: str) -> Path:
    return swarm.paths.home(node) / "data" / "volumes" / volume / "_data"
