"""The CPU time and the memory of cgroups and processes."""

import os
from pathlib import Path

from covey.io.process import stat_after_name
from devcluster import cgroups


def cgroup_cpu_s(group: str) -> float:
    """Return the CPU seconds of a cgroup's processes, including those that have ended; 0 if it does not exist."""
    trees = cgroups.cgroup_trees()
    if v1 := next((tree for tree in trees if "cpuacct" in tree.controllers), None):
        return int(_read(v1.root / group / "cpuacct.usage") or 0) / 1e9
    stat = _read(next(tree for tree in trees if tree.unified).root / group / "cpu.stat")
    return int(stat.split("usage_usec ")[1].split()[0]) / 1e6 if stat else 0.0


def process_cpu_s(pid: int) -> float:
    """Return the CPU seconds of a process, without its children."""
    fields = stat_after_name(pid)
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def pss_mb(pid: int) -> float:
    """Return a process's memory, with shared pages divided among those that share them; 0 if it has ended."""
    text = _read(Path(f"/proc/{pid}/smaps_rollup"))
    return int(text.split("\nPss:")[1].split()[0]) * 1024 / 1e6 if text else 0.0


def command(pid: int) -> str:
    """Return the name of a process's program, or "" if it has ended."""
    return _read(Path(f"/proc/{pid}/comm")).strip()


def _read(file: Path) -> str:
    try:
        return file.read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
