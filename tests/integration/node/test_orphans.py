"""Which processes coveyd takes for those of an earlier coveyd."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

from node import orphans
from tests.support.waiting import wait_until


def test_processes_of_another_installation_are_ended_but_not_those_of_another_node() -> None:
    own = f"test:{os.getpid()}"
    started = [
        subprocess.Popen(
            ["/before/python", seconds], executable=shutil.which("sleep"), env={orphans.VARIABLE: mark}
        )
        for mark, seconds in ((own, "600"), (own, "601"), (f"other-{own}", "600"))
    ]
    try:
        environment = Path(f"/proc/{started[0].pid}/environ")
        wait_until("the program to start", lambda: own.encode() in environment.read_bytes())
        assert orphans.end_orphans(own, [["/after/python", "600"]]) == [started[0].pid]
        assert [each.poll() for each in started] == [-signal.SIGTERM, None, None]
    finally:
        for each in started:
            each.kill()
            each.wait()
