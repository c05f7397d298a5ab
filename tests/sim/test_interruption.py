"""`make sim` can be interrupted."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

from devcluster.paths import CHECKOUT

SLOW_SEEDS = """
import multiprocessing, os, signal, time
from tests.sim import __main__ as sim
signal.signal(signal.SIGINT, signal.default_int_handler)  # as in a terminal
multiprocessing.set_start_method("fork")  # so that the workers have the next line
sim.run_seed = lambda *_: os.write(1, b"running\\n") and time.sleep(1)
sim.run_parallel(30_000, 1, "")
"""


def test_ctrl_c_ends_all_workers() -> None:
    command = [sys.executable, "-c", SLOW_SEEDS]
    with subprocess.Popen(command, cwd=CHECKOUT, stdout=subprocess.PIPE, start_new_session=True) as run:
        try:
            for _ in range(len(os.sched_getaffinity(0)) + 1):
                assert run.stdout.readline() == b"running\n"
            os.killpg(run.pid, signal.SIGINT)
            run.communicate(timeout=30)  # the workers hold the pipe too
            assert run.returncode != 0
        finally:
            with suppress(ProcessLookupError):
                os.killpg(run.pid, signal.SIGKILL)
