"""Makes the disks of a dev cluster's nodes slow: strace delays each sync of their managers and agents."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from devcluster import members
from devcluster.paths import ClusterPaths
from tests.support.waiting import wait_until


@contextmanager
def slow_syncs(paths: ClusterPaths, nodes: Sequence[str], delay_ms: int) -> Iterator[None]:
    """Delay the syncs of the processes that run now."""
    modules = ("manager", "agent")
    pids = [
        pid for node in nodes for each in modules for pid in members.processes_of_module(paths, node, each)
    ]
    options = f"-qqf -b execve -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter={delay_ms}ms"
    with subprocess.Popen(["strace", *options.split(), *(f"-p{pid}" for pid in pids)]) as tracer:
        try:
            attached = f"TracerPid:\t{tracer.pid}\n"
            wait_until(
                "strace", lambda: all(attached in Path(f"/proc/{pid}/status").read_text() for pid in pids)
            )
            yield
        finally:
            tracer.kill()
