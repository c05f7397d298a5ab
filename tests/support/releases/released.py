"""The code of a release, taken from git, for nodes of an older version."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from covey.client import daemon
from covey.io import syscalls
from devcluster import nodes
from devcluster.paths import ClusterPaths
from tests.support.commands import warm_covey

ROOT = Path(__file__).parents[3]
V0_1 = "ae3156d0b0017004f05a2f95f8f46728faca170f"
V0_2 = "e8c6c04a84b1bed1cb21968fb201e7275cbc6303"
V0_3 = "8469a1e30c9fd1ffd26aaf08e3f80de44cad556b"
V0_4 = "2484bc4195b561178ab83639513cb272af6e9e9d"
V0_5 = "02c5448b1249df877cf99bf0fde69725bf29ab0a"
V0_6 = "51fd08112c182a50fe933143cdd36d7c53ba019d"
V0_7 = "6f5ba217ac1cfac3bd35756e44366a5d0c88fe22"
V0_8 = "b30155c0b3a06176bbef57cdc3240866524d6df9"
LATEST = V0_8
LEVELS = {V0_1: 1, V0_2: 2, V0_3: 3, V0_4: 4, V0_5: 5, V0_6: 6, V0_7: 7, V0_8: 8}
# Up to 0.3.0, releases took their versions from the installation.
REPORTED = {
    V0_1: "0.1.0",
    V0_2: "0.1.0",
    V0_3: "0.2.0",
    V0_4: "0.4.0",
    V0_5: "0.5.0.dev0",
    V0_6: "0.6.0",
    V0_7: "0.7.0",
    V0_8: "0.8.0",
}
EACH_RELEASE = [
    pytest.param(commit, id=commit[:7], marks=() if commit == LATEST else pytest.mark.campaign)
    for commit in LEVELS
]
"""Cases of a test: the latest release in `make extended`, the others in `make campaign`."""
EACH_OLD_RELEASE = [
    pytest.param(commit, id=commit[:7], marks=() if level == LEVELS[LATEST] - 1 else pytest.mark.campaign)
    for commit, level in LEVELS.items()
    if commit != LATEST
]
"""The same for the releases that are no longer supported."""
RESTART = """
import sys
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.locked_managers import restart
restart(DevCluster(ClusterPaths(sys.argv[1]), DevClusterConfig()), sys.argv[2])
"""
"""A script that restarts the coveyd of a node, given the names of the cluster and the node."""
_PACKAGES = ("covey", "manager", "agent", "gateway", "node")  # compiled once, as `make setup` does
# 0.1.0 needs these functions, which some builds of Python lack.
_LEND_CALLS = """
import signal
os.memfd_create = memfd_create
os.pidfd_open = lambda pid, flags=0: pidfd_open(pid)
signal.pidfd_send_signal = pidfd_send_signal
"""

_settings = nodes.settings


def _known_settings(commit: str, paths: ClusterPaths, node: str) -> dict[str, object]:
    """Leave out the settings that a release does not know."""
    new = ["allow", "cdi-spec-dir"] if LEVELS[commit] < 3 else []
    if commit == V0_1:
        new += ["docker-socket", "replace-docker-socket", "metrics-address", "image-gc-high-threshold"]
    return {name: value for name, value in _settings(paths, node).items() if name not in new}


def is_in_clone(commit: str) -> bool:
    """False in a shallow clone, in a source archive, and without git."""
    if shutil.which("git") is None:
        return False
    argv = ["git", "cat-file", "-e", f"{commit}^{{commit}}"]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, timeout=60, check=False).returncode == 0


def require(commit: str) -> None:
    """Skip the test unless git has this commit."""
    if not is_in_clone(commit):
        pytest.skip(
            f"the released commit is not in this clone, so the upgrade from {commit[:7]} is not tested; "
            "it needs git and the whole history (git fetch --unshallow)"
        )


class Release:
    """The code of a commit in a folder. Python finds it before the checkout's where `variables` are set."""

    def __init__(self, folder: Path, commit: str = LATEST) -> None:
        """Unpack it; without that commit in the clone, the test is skipped and says what to do."""
        require(commit)
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True).stdout
        folder.mkdir()
        subprocess.run(["tar", "x", "-C", str(folder)], input=archive, check=True)
        self.commit = commit
        self.level = LEVELS[commit]
        self.version = REPORTED[commit]
        self.folder = folder
        (installed := folder / f"covey-{self.version}.dist-info").mkdir()
        (installed / "METADATA").write_text(f"Name: covey\nVersion: {self.version}\n")
        if commit == V0_1:
            (folder / "sitecustomize.py").write_text(Path(syscalls.__file__).read_text() + _LEND_CALLS)
        self.variables = {"PYTHONPATH": str(folder)}
        self.run("-m", "compileall", "-qq", *(str(folder / package) for package in _PACKAGES))
        used = self.run("-c", "import node; print(node.__file__)")
        assert used.startswith(str(folder)), f"Python took {used}"

    def run(self, *words: str, **variables: str) -> str:
        """Run the release's Python with arguments; return what it prints."""
        return subprocess.run(
            [sys.executable, "-P", *words],
            env={**os.environ, **self.variables, **variables},
            capture_output=True,
            text=True,
            check=True,
            timeout=60,
        ).stdout

    @contextmanager
    def for_new_nodes(self) -> Iterator[None]:
        """Have coveyds that are started meanwhile, and their processes, run this code."""
        with pytest.MonkeyPatch.context() as patch:
            for name, value in self.variables.items():
                patch.setenv(name, value)
            patch.setattr(nodes, "settings", partial(_known_settings, self.commit))
            patch.setattr(daemon, "OLDEST_LEVEL", 0)  # the checkout's client creates the cluster
            yield

    @contextmanager
    def as_command(self) -> Iterator[None]:
        """Have `DevCluster.covey` run this release's command. The checkout's changes no cluster that is too old."""

        def run(
            arguments: Sequence[str], environment: Mapping[str, str], timeout_s: float
        ) -> subprocess.CompletedProcess[str]:
            argv = [sys.executable, "-P", "-m", "covey.cli", *arguments]
            variables = {**environment, **self.variables}
            return subprocess.run(
                argv, env=variables, capture_output=True, text=True, timeout=timeout_s, check=False
            )

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(warm_covey, "run", run)
            yield

    def runs(self, pid: int) -> bool:
        """Tell whether a process was started with this code; also of one that has just ended."""
        try:
            started_with = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
        except (FileNotFoundError, ProcessLookupError):
            return True
        return f"PYTHONPATH={self.folder}".encode() in started_with
