"""Finds and stops processes that a killed coveyd left behind, before new ones start.

They are recognised by their arguments, and by an environment variable with the device and inode of this
node's lock file. (Programs that they have started inherit the variable, but have other arguments.) The path of
their Python does not count, because an upgrade changes it. Pid files would not be reliable, because coveyd may
die between starting a process and writing its pid file.
"""

# shell: waits a bounded time for processes to end

import os
import select
import signal
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from covey import limits
from covey.errors import Unavailable
from covey.io.process import open_pidfd
from covey.io.syscalls import pidfd_send_signal

VARIABLE = "COVEYD_LOCK"


def node_mark(lock: int) -> str:
    """Identify a node by its open lock file."""
    status = os.fstat(lock)
    return f"{status.st_dev}:{status.st_ino}"


def find(own: str, commands: Sequence[Sequence[str]]) -> dict[int, int]:
    """Find processes that a coveyd marked `own` started with one of `commands`. Returns their pids and open pidfds.

    The caller closes the pidfds. Until then, they refer to the same process, even if its pid is used again.
    """
    found: dict[int, int] = {}
    for entry in Path("/proc").iterdir():
        if not entry.name.isdecimal() or int(entry.name) == os.getpid():
            continue
        try:
            pidfd = open_pidfd(int(entry.name))
        except ProcessLookupError:
            continue
        if _is_ours(entry, own, commands):
            found[int(entry.name)] = pidfd
        else:
            os.close(pidfd)
    return found


def _is_ours(process: Path, own: str, commands: Sequence[Sequence[str]]) -> bool:
    try:
        words = os.fsdecode((process / "cmdline").read_bytes()).rstrip("\0").split("\0")
        if not any(list(command[1:]) == words[1:] for command in commands):
            return False
        return f"{VARIABLE}={own}".encode() in (process / "environ").read_bytes().split(b"\0")
    except OSError:
        return False  # it has just ended


def end_orphans(own: str, commands: Sequence[Sequence[str]]) -> list[int]:
    """End all orphans, wait for that, and return their pids. This blocks, so run it in a thread.

    Raises `Unavailable` with those that SIGKILL does not end, because they hang in the kernel.
    """
    found = find(own, commands)
    try:
        for deadly, wait_ms in (
            (signal.SIGTERM, limits.child_stop_ms),
            (signal.SIGKILL, limits.child_stop_ms),
        ):
            for pidfd in found.values():
                with suppress(ProcessLookupError):
                    pidfd_send_signal(pidfd, deadly)
            if _wait(found.values(), wait_ms):
                return sorted(found)
    finally:
        for pidfd in found.values():
            os.close(pidfd)
    raise Unavailable(
        f"cannot stop the processes of an earlier coveyd: {', '.join(map(str, sorted(found)))}; reboot this host"
    )


def _wait(pidfds: Iterable[int], wait_ms: int) -> bool:
    waiting = select.poll()
    left = set(pidfds)
    for pidfd in left:
        waiting.register(pidfd, select.POLLIN)
    deadline = time.monotonic() + wait_ms / 1000
    while left and (rest := deadline - time.monotonic()) > 0:
        for pidfd, _ in waiting.poll(rest * 1000):
            waiting.unregister(pidfd)
            left.discard(pidfd)
    return not left
