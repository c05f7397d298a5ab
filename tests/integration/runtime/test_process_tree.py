"""Kills real processes whose parent is slow to wait for them, as on a busy host. Their group acts as the cgroup."""

import asyncio
import subprocess
import sys
from types import SimpleNamespace

import pytest

from agent.runtime.oci import cgroups
from agent.runtime.oci.io import process_tree

pytestmark = pytest.mark.programs
_SLOW_PARENT = """
import os, subprocess, sys, time
child = subprocess.Popen(["sh", "-c", sys.argv[1]])
os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
until = time.process_time() + 0.5
while time.process_time() < until:
    pass
print("waits", flush=True)
child.wait()
"""


@pytest.mark.parametrize("child", ["echo; exec sleep 60", "sleep 60 & echo; wait"], ids=["killed", "exits"])
def test_a_busy_parent_gets_to_wait_for_its_child(child: str, monkeypatch: pytest.MonkeyPatch) -> None:
    argv = [sys.executable, "-c", _SLOW_PARENT, child]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, process_group=0) as parent:

        def living(*_: object) -> set[int]:
            listed = ["pgrep", "--runstates=R,S,D", f"--pgroup={parent.pid}"]
            return set(map(int, subprocess.run(listed, capture_output=True, check=False).stdout.split()))

        monkeypatch.setattr(cgroups, "processes", living)
        monkeypatch.setattr(cgroups, "kill", lambda *_: cgroups.kill_processes(living()))
        monkeypatch.setattr(process_tree, "_BUSY_S", 60)
        parent.stdout.readline()
        asyncio.run(process_tree.kill_process_tree(SimpleNamespace(v2=True), "command"))
        assert parent.stdout.read() == "waits\n"
