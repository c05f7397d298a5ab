"""Runs the process of a batch, and removes what killed ones have left."""

import os
import re
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from devcluster import cluster_lock, sweep
from tests.everything import recorder
from tests.everything.cpu import ClusterMeter
from tests.support.runs import leftovers

_SAMPLE_S = 0.5
_STOP_S = 300


def run(
    argv: Sequence[str], variables: Mapping[str, str], log: Path, lock: int, stop: threading.Event
) -> tuple[int, Counter[str]]:
    """Return the exit code, and the CPU seconds of clusters by test file.

    The process gets SIGINT, and removes its clusters, when `stop` is set or the runner dies. It holds `lock` until then.
    """
    with log.open("ab") as output:
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "INT", *argv],
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            pass_fds=[lock],
            process_group=0,  # a second Ctrl-C would interrupt its cleanup
        )
    (pid_file := log.with_name(f"{process.pid}.pid")).touch()
    meter, seconds, stopped_s = ClusterMeter(process.pid), Counter[str](), 0.0
    while process.poll() is None:
        if stop.is_set() and not stopped_s:
            os.killpg(process.pid, signal.SIGINT)
            stopped_s = time.monotonic()
        elif stopped_s and time.monotonic() > stopped_s + _STOP_S:
            os.killpg(process.pid, signal.SIGKILL)
        if added := meter.added_seconds():
            seconds[recorder.load(log.with_suffix(".json")).current] += added
        with suppress(subprocess.TimeoutExpired):
            process.wait(_SAMPLE_S)
    _remove_clusters(pid_file)
    return process.returncode, seconds


def remove_leftovers(folder: Path) -> None:
    """Call it while no batch runs."""
    for pid_file in folder.glob("*.pid"):
        _remove_clusters(pid_file)
    if os.geteuid() == 0 and "PYTEST_VERSION" not in os.environ:  # in a test, that is the outer run's job
        leftovers.sweep()


def _remove_clusters(pid_file: Path) -> None:
    """Tests end the names of their clusters with their process id. A developer's own clusters stay."""
    for paths in sweep.leftover_clusters() if os.geteuid() == 0 else ():
        if re.search(rf"\D{pid_file.stem}$", paths.name):
            with cluster_lock.locked(paths):
                sweep.remove(paths)
            print(f"removed the leftover cluster {paths.name}", flush=True)
    pid_file.unlink()
