"""Tests that the next run removes the leftovers of a killed one, but nothing of one that is still running."""

import subprocess
import sys
from pathlib import Path

import pytest

from covey.io.user_namespaces import STAGED_ROOT, staging_directory
from devcluster import cgroups, mounts, sweep
from devcluster.paths import ClusterPaths
from tests.support.runs import leftovers

pytestmark = pytest.mark.root

_KILLED = """
import os, signal, subprocess, tempfile
from pathlib import Path
from covey.io import netns
from devcluster import cgroups
from tests.support.runs import leftovers
name = leftovers.prefix()
folder = Path(tempfile.mkdtemp(prefix=f"{name}-"))
netns.create(folder / "space")
cgroups.create(f"{name}r0")
pid = os.posix_spawn("/bin/sh", ["sh", "-c", "exec sleep 600 >/dev/null 2>&1"], os.environ)
for tree in cgroups.cgroup_trees():
    (tree.root / f"{name}r0" / "cgroup.procs").write_text(str(pid))
works = ["sh", "-c", 'exec tail -f "$0" >/dev/null 2>&1', str(folder / "file")]
(folder / "file").touch()
program = os.posix_spawn("/bin/sh", works, os.environ)
print(folder, f"{name}r0", pid, program, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_leftovers_of_a_killed_run_are_removed() -> None:
    mine = f"{leftovers.prefix()}kept"
    cgroups.create(mine)
    try:
        root = Path(__file__).parents[3]
        done = subprocess.run(
            [sys.executable, "-c", _KILLED], capture_output=True, text=True, timeout=60, cwd=root, check=False
        )
        folder, group, pid, program = done.stdout.split()
        assert Path(f"/proc/{pid}").exists(), done.stderr
        assert mounts.mounted_under(Path(folder))
        found = leftovers.sweep()
        assert {f"control group {group}", f"process {program}", folder} <= set(found)
        assert not Path(f"/proc/{program}/exe").exists()
        assert not Path(folder).exists()
        assert not mounts.mounted_under(Path(folder))
        assert not cgroups.exists(group)
        assert cgroups.exists(mine)
        assert not {f"control group {group}", f"process {program}", folder} & set(leftovers.sweep())
    finally:
        cgroups.remove(mine)


def test_a_clone_is_cleaned_before_it_has_its_packages() -> None:
    """`make clean` falls back to the system's Python; -S hides every installed package."""
    argv = [sys.executable, "-S", "-c", "import devcluster.sweep"]
    subprocess.run(argv, timeout=60, cwd=Path(__file__).parents[3], check=True)


def test_a_cleared_cluster_leaves_no_staging_directory() -> None:
    place = ClusterPaths(f"{leftovers.prefix()}s")
    (bundle := place.state("w1") / "containers" / "abc").mkdir(parents=True)
    (staging_directory(bundle) / STAGED_ROOT).mkdir(parents=True)
    sweep.remove(place)
    assert not staging_directory(bundle).exists()
