"""Finds a text, such as a secret, wherever the nodes of a dev cluster may have left it."""

import subprocess
from contextlib import suppress
from pathlib import Path

from devcluster import cgroups
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.waiting import TIMEOUT_S


def places_with(dev: DevCluster, text: str) -> set[str]:
    """Where the text is on the nodes: files below their directories, and command lines and environments."""
    argv = ["grep", "-rlF", "--devices=skip", "-e", text, str(dev.paths.root)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=2 * TIMEOUT_S, check=False)
    found = set(done.stdout.splitlines())
    for pid in cgroups.processes(dev.paths.cluster_cgroup):
        for name in ("cmdline", "environ"):
            path = Path(f"/proc/{pid}/{name}")
            with suppress(FileNotFoundError, ProcessLookupError):
                if text.encode() in path.read_bytes():
                    found.add(str(path))
    return found
