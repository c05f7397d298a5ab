"""Removes the leftovers of killed test runs: cgroups, mounts, folders, and programs that use such a folder (etcd).

Tests name everything that they create with their run's `prefix`, `cvt<pid>`. So concurrent runs never touch each
other's resources, and the next run, or `make clean`, can recognize those of a dead process.
"""

import os
import re
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from covey.io.trees import remove_tree
from devcluster import cgroups, mounts
from tests.support.waiting import wait_until

_RUN = re.compile(r"cvt(\d+)\D.*|cvt(\d+)")
_PLACES = (Path("/tmp"), Path("/run"))
_FOLDER = re.compile(r"(?:/tmp|/run)/(cvt\d+[^/\0]*)")
RUN = "COVEY_TEST_RUN"


def prefix() -> str:
    """Return the prefix of all names that this test run creates."""
    return f"cvt{os.getpid()}"


def _dead(name: str) -> bool:
    """Whether `name` belongs to a test run whose process has exited."""
    match = _RUN.fullmatch(name)
    return match is not None and not Path(f"/proc/{match[1] or match[2]}").exists()


def _groups() -> Iterator[str]:
    found = {folder.name for tree in cgroups.cgroup_trees() for folder in tree.root.glob("cvt*/")}
    yield from sorted(name for name in found if _dead(name))


def _folders() -> Iterator[Path]:
    for place in _PLACES:
        yield from sorted(folder for folder in place.glob("cvt*") if _dead(folder.name))


def _programs() -> Iterator[int]:
    """Find the processes whose arguments name a folder of a dead test run."""
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            said = file.read_text(errors="replace")
        except OSError:
            continue  # it has ended
        if any(_dead(name) for name in _FOLDER.findall(said)) or _dead(_run_of(file.parent)):
            yield int(file.parent.name)


def _run_of(process: Path) -> str:
    """Return the test run of a wireguard-go process from its environment: its arguments name no folder."""
    try:
        said = (process / "environ").read_text(errors="replace").split("\0")
    except OSError:
        return ""
    return next((each.partition("=")[2] for each in said if each.startswith(f"{RUN}=")), "")


def _end(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
        wait_until(f"process {pid} to end", lambda: not Path(f"/proc/{pid}/exe").exists())


def sweep() -> list[str]:
    """Remove all leftovers, and return what was found. Needs root."""
    found = []
    for group in _groups():
        cgroups.kill(group)
        cgroups.remove(group)
        found.append(f"control group {group}")
    for pid in _programs():
        _end(pid)
        found.append(f"process {pid}")
    for folder in _folders():
        mounts.unmount_under(folder)
        remove_tree(folder)
        found.append(str(folder))
    return found


if __name__ == "__main__":
    if os.geteuid() == 0:
        sys.stdout.writelines(f"removed {each} of a test run\n" for each in sweep())
