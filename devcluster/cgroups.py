"""The cgroup of a node in every cgroup hierarchy: how its processes are found and killed.

In cgroup v1, each controller has its own tree, and a process is in all of them; in v2, there is one tree. A
group is a path relative to the root of the tree, and is created in all of them.
"""

import errno
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from covey.errors import Unavailable
from covey.io.trees import walk_tree
from covey.io.waiting import Poll

_kill_timeout_s = 15.0
_poll_s = 0.02


@dataclass(frozen=True, slots=True)
class CgroupTree:
    """One cgroup tree."""

    root: Path
    unified: bool  # cgroup v2
    controllers: frozenset[str]  # of v1; empty for v2


@cache
def cgroup_trees() -> tuple[CgroupTree, ...]:
    """Return all cgroup trees that are mounted on this machine."""
    found: dict[Path, CgroupTree] = {}
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")[:-1]:
        fields, _, rest = line.partition(" - ")
        kind, _, options = rest.split(" ", 2)
        if kind in ("cgroup", "cgroup2"):
            root = Path(fields.split(" ")[4])
            controllers = frozenset(options.split(",")) if kind == "cgroup" else frozenset[str]()
            found[root] = CgroupTree(root, kind == "cgroup2", controllers)
    if not found:
        raise Unavailable("no cgroup hierarchy is mounted below /sys/fs/cgroup, and dev clusters need one")
    return tuple(found[root] for root in sorted(found))


def create(group: str) -> None:
    """Create `group` in every hierarchy where it is missing."""
    for hierarchy in cgroup_trees():
        folder = hierarchy.root
        for part in Path(group).parts:
            parent, folder = folder, folder / part
            folder.mkdir(exist_ok=True)
            if "cpuset" in hierarchy.controllers:
                _inherit_cpuset(parent, folder)


def _inherit_cpuset(parent: Path, folder: Path) -> None:
    """Copy the CPUs of the parent, because a new v1 cpuset has none and accepts no processes."""
    for name in ("cpuset.cpus", "cpuset.mems"):
        if not (folder / name).read_text().strip():
            (folder / name).write_text((parent / name).read_text())


def join(group: str) -> None:
    """Move the calling process, with all its threads, into `group`."""
    for hierarchy in cgroup_trees():
        (hierarchy.root / group / "cgroup.procs").write_text("0")


def _folders(group: str) -> Iterator[Path]:
    """Return the directories of `group` and all its subgroups in every hierarchy, the deepest first."""
    for hierarchy in cgroup_trees():
        top = hierarchy.root / group
        for folder in walk_tree(top, bottom_up=True):
            yield top / folder.path


def exists(group: str) -> bool:
    """Return whether any hierarchy has `group`."""
    return any((hierarchy.root / group).is_dir() for hierarchy in cgroup_trees())


def processes(group: str) -> set[int]:
    """Return the ids of all processes in `group` and its subgroups."""
    pids: set[int] = set()
    for folder in _folders(group):
        try:
            pids.update(map(int, (folder / "cgroup.procs").read_text().split()))
        except OSError as error:
            # the group has just been removed, or is a threaded one
            if error.errno not in (
                errno.ENOENT,
                errno.ENODEV,
                errno.EOPNOTSUPP,
            ):
                raise
    return pids - {0}


def kill(group: str) -> None:
    """Kill all processes in `group` and its subgroups, like a power loss.

    This repeats until none is left, because a process may start others before it is killed.
    """
    poll = Poll(_poll_s, _kill_timeout_s)
    while pids := processes(group):
        for hierarchy in cgroup_trees():
            at_once = hierarchy.root / group / "cgroup.kill"
            if hierarchy.unified and at_once.exists():
                at_once.write_text("1")
        for pid in pids:
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                continue
        _thaw(group)
        if not poll.again_blocking():
            raise Unavailable(
                f"processes {sorted(pids)} of cgroup {group} still run {_kill_timeout_s:g} s after they were killed"
            )


def _thaw(group: str) -> None:
    """Let paused containers go on. On cgroup v1 a frozen process does not even die."""
    for hierarchy in cgroup_trees():
        for folder in walk_tree(hierarchy.root / group) if "freezer" in hierarchy.controllers else ():
            with suppress(OSError):  # it has just been removed; if not, the caller reports its processes
                Path(hierarchy.root, group, folder.path, "freezer.state").write_text("THAWED")


def remove(group: str) -> None:
    """Remove `group` and its subgroups. Their processes must have ended, which the kernel may notice a moment later."""
    poll = Poll(_poll_s, _kill_timeout_s)
    while busy := [folder for folder in _folders(group) if not _removed(folder)]:
        if not poll.again_blocking():
            raise Unavailable(
                f"cannot remove cgroup {busy[0]}: it still has processes {sorted(processes(group))}"
            )


def _removed(folder: Path) -> bool:
    try:
        folder.rmdir()
    except OSError as error:
        if error.errno in (errno.EBUSY, errno.ENOTEMPTY):
            return False
        if error.errno != errno.ENOENT:
            raise
    return True
