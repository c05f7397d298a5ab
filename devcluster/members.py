"""Starts and stops programs as members of a dev cluster: nodes, and the registry."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path

from covey.errors import Unavailable
from covey.io.waiting import Poll
from covey.model.images.newer_images import CHECKS_VARIABLE

from . import cgroups, mounts
from .paths import CHECKOUT, ClusterPaths

_poll_s = 0.05


def start(paths: ClusterPaths, member: str, program: Sequence[str], net: Path | None = None) -> int:
    """Start `program` with the member's cgroup, hostname and network (or `net`), and return its process id."""
    group = f"{paths.cgroup(member)}/{own_group}"
    cgroups.create(group)
    argv = [
        sys.executable, "-m", "devcluster.launch", "--cgroup", group, "--net", str(net or paths.netns(member)),
        "--hostname", member, "--log", str(paths.log(member)), "--", *program,
    ]  # fmt: skip
    environment = os.environ | {CHECKS_VARIABLE: "off"}
    done = subprocess.run(
        argv, capture_output=True, text=True, timeout=30, cwd=CHECKOUT, env=environment, check=False
    )
    if done.returncode != 0:
        raise Unavailable(f"{member} cannot start {program[0]}: {done.stderr.strip()}")
    return int(done.stdout)


# On cgroup v2, a group with subgroups must have no processes of its own, so tasks get a group beside this one.
# The name is not `tasks`, because on v1 every group has a file with that name.
own_group = "system"
tasks_group = "containers"


def processes_of_member(paths: ClusterPaths, member: str) -> set[int]:
    """Return the ids of the member's own processes, without those of its tasks."""
    return cgroups.processes(f"{paths.cgroup(member)}/{own_group}")


def is_running(paths: ClusterPaths, member: str) -> bool:
    """Return whether the member has running processes of its own."""
    return bool(processes_of_member(paths, member))


def note(paths: ClusterPaths, member: str, text: str) -> None:
    """Add a line to the member's log, if that can be written."""
    with suppress(OSError), paths.log(member).open("a") as log:
        log.write(f"covey dev: {text}\n")


def note_signal(paths: ClusterPaths, member: str, pids: Collection[int], number: int) -> None:
    """Log a signal before it is sent, so that readers can tell an injected fault from a crash."""
    if pids:
        note(paths, member, f"sending {signal.Signals(number).name} to {' '.join(map(str, sorted(pids)))}")


def power_off(paths: ClusterPaths, member: str) -> None:
    """Kill all processes of the member and remove its mounts. As after a power loss, only its files on disk remain."""
    note_signal(paths, member, processes_of_member(paths, member), signal.SIGKILL)
    cgroups.kill(paths.cgroup(member))
    mounts.unmount_under(paths.home(member))
    cgroups.remove(paths.cgroup(member))


def processes_of_module(paths: ClusterPaths, member: str, module: str) -> list[int]:
    """Return the ids of the member's processes that run `python -m MODULE`.

    One that was just forked has its parent's command line until it runs its own program, and is left out.
    """
    found = dict[int, int]()  # with their parents
    for pid in sorted(processes_of_member(paths, member)):
        try:
            words = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")
            parent = int(Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()[1])
        except (FileNotFoundError, ProcessLookupError):
            continue
        if "-m" in words[:-1] and words[words.index("-m") + 1] == module:
            found[pid] = parent
    return [pid for pid, parent in found.items() if parent not in found]


def log_tail(paths: ClusterPaths, member: str, lines: int = 15) -> str:
    """Return the last lines of the member's log, for an error message."""
    log = paths.log(member)
    if not log.exists():
        return "(no log)"
    return "\n".join(log.read_text(errors="replace").splitlines()[-lines:]) or "(the log is empty)"


def wait_until(
    ready: Callable[[], bool], what: str, timeout_s: float, alive: Callable[[], bool] = lambda: True
) -> None:
    """Wait until `ready` returns True, for at most `timeout_s`, and only while `alive` returns True.

    Raises Unavailable with `what` this waited for.
    """
    poll = Poll(_poll_s, timeout_s)
    while not ready():
        if not alive():
            raise Unavailable(f"{what}: the process exited")
        if not poll.again_blocking():
            raise Unavailable(f"{what}: timed out after {timeout_s:g} s")
