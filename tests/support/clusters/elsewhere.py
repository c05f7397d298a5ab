"""Runs `covey` and `docker` on a machine outside a dev cluster, with a client certificate."""

import os
import subprocess
import sys
from pathlib import Path

from devcluster import cluster
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster

BIN = Path(sys.executable).parent


class Elsewhere:
    """A machine outside the cluster, with the files of a person."""

    def __init__(self, dev: DevCluster, directory: Path) -> None:
        self.dev = dev
        self.directory = directory
        self.covey_host = f"tcp://{address_of('m1')}"

    def run(
        self, *program: str, certificate: str = "anna", given: str = ""
    ) -> subprocess.CompletedProcess[str]:
        argv, _ = cluster.inside(self.dev.paths, OUTSIDE, program)
        path = str(self.directory / certificate)
        environment = {
            "PATH": f"{self.directory}:{BIN}:{os.environ['PATH']}",
            "HOME": str(self.directory),
            "COVEY_HOST": self.covey_host,
            "COVEY_CERT_PATH": path,
            "DOCKER_HOST": f"tcp://{address_of('m1')}:2376",
            "DOCKER_TLS_VERIFY": "1",
            "DOCKER_CERT_PATH": path,
            "DOCKER_CONFIG": str(self.directory / "docker"),
        }
        return subprocess.run(
            argv, input=given, capture_output=True, text=True, timeout=60, env=environment, check=False
        )


# It takes ssh's arguments, and runs the command on the node that is named as host.
FAKE_SSH = """#!/bin/sh
while [ "$1" != -- ]; do shift; done
[ "$2" = m1 ] || { echo "ssh: cannot resolve $2" >&2; exit 255; }
shift 3
COVEY_HOST=unix://SOCKET exec COVEY "$@"
"""
