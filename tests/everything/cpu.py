"""The CPU time of a process of pytest: its own and its children's, and that of its clusters, which are no children."""

import os
from contextlib import suppress
from pathlib import Path

from covey.io.process import stat_after_name
from devcluster import cgroups
from devcluster.paths import checkout_digest


def own_seconds() -> float:
    """Of this process, its running children, and all processes that these have waited for."""
    ticks, own = 0, str(os.getpid())
    for pid in (each.name for each in Path("/proc").iterdir() if each.name.isdigit()):
        with suppress(FileNotFoundError, ProcessLookupError):
            fields = stat_after_name(int(pid))
            if own in (pid, fields[1]):
                ticks += sum(map(int, fields[11:15]))  # utime, stime, cutime, cstime: proc(5)
    return ticks / os.sysconf("SC_CLK_TCK")


class ClusterMeter:
    """Samples the cgroups that are named after a process. What one uses after its last sample is not counted."""

    def __init__(self, pid: int) -> None:
        self._patterns = (f"covey-dev-*[!0-9]{pid}-{checkout_digest()}", f"cvt{pid}", f"cvt{pid}[!0-9]*")
        self._seconds = dict[int, float]()  # by inode, since names are used again

    def added_seconds(self) -> float:
        before = sum(self._seconds.values())
        tree = max(cgroups.cgroup_trees(), key=lambda each: ("cpuacct" in each.controllers, each.unified))
        for group in (each for pattern in self._patterns for each in tree.root.glob(pattern)):
            with suppress(OSError):  # it has just been removed
                if tree.unified:
                    used = int((group / "cpu.stat").read_text().split()[1]) / 1e6  # usage_usec
                else:
                    used = int((group / "cpuacct.usage").read_text()) / 1e9
                self._seconds[group.stat().st_ino] = used
        return sum(self._seconds.values()) - before
