"""Takes over from a previous DNS process that is still running.

Containers keep running when coveyd ends, so their DNS server does, too. The new process opens its sockets beside the
old ones (SO_REUSEPORT), and only then ends the old process, so that queries are answered all the time.

The agent ends a server of another release in the same way (`feed_client.py`).
"""

import logging
import os
import re
import signal
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from covey import limits
from covey.io.process import open_pidfd, parent_of, process_with_socket, wait_readable
from covey.io.syscalls import pidfd_send_signal
from covey.io.waiting import within

log = logging.getLogger(__name__)

_CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid
_LISTENS = 0x10000  # __SO_ACCEPTCON, the flag of /proc/net/unix


class Predecessor:
    """The process that listens on our socket. Its pidfd makes sure that no other process is hit."""

    def __init__(self, pid: int, pidfd: int) -> None:
        self.pid = pid
        self._pidfd = pidfd

    async def end(self) -> None:
        """Ask the process to end, and kill it if it does not."""
        try:
            for number in (signal.SIGTERM, signal.SIGKILL):
                with suppress(ProcessLookupError):
                    pidfd_send_signal(self._pidfd, number)
                if await self._ended():
                    log.info("ended the previous DNS server, process %d", self.pid)
                    return
            log.error("the previous DNS server, process %d, did not exit, even when killed", self.pid)
        finally:
            self.close()

    def close(self) -> None:
        """Leave the process alone."""
        os.close(self._pidfd)

    async def _ended(self) -> bool:
        return await within(limits.child_stop_ms / 1000, wait_readable(self._pidfd))


def find_predecessor(path: Path) -> Predecessor | None:
    """The process that listens on the unix socket at `path`; None if there is none."""
    pid = _listener(path)
    if pid in (0, os.getpid()):
        return None
    try:
        pidfd = open_pidfd(pid)
    except ProcessLookupError:
        return None
    if _listener(path) != pid:  # it ended before the pidfd was opened, so the pid may mean another process
        os.close(pidfd)
        return None
    return Predecessor(pid, pidfd)


def find_child(path: Path, pid: int, parent: int) -> Predecessor | None:
    """The process `pid`, if it still listens at `path`, and is a child of `parent`."""
    found = find_predecessor(path)
    if found is None or (found.pid == pid and parent_of(pid) == parent):
        return found
    found.close()
    return None


def peer_pid(sock: socket.socket) -> int:
    """The pid of the process to which a unix socket is connected; 0 if it cannot be seen."""
    pid, _, _ = _CREDENTIALS.unpack(sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return int(pid)


def _listener(path: Path) -> int:
    """The pid of the process that listens there; 0 if there is none, or it cannot be seen."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as sock:
        try:
            sock.connect(str(path))
        except BlockingIOError:  # the process exists, but accepts no connections: it hangs
            return process_with_socket({f"socket:[{inode}]" for inode in _inodes(path)})
        except OSError:
            return 0  # no socket, or its owner is dead
        return peer_pid(sock)


def _inodes(path: Path) -> Iterator[str]:
    """The inodes of the listening sockets at a path."""
    # The names of other programs' sockets may have any bytes, also line breaks.
    line = rb"(?m)^\w+: \w+ \w+ ([0-9A-F]+) \w+ \w+ +(\d+) " + re.escape(bytes(path)) + b"$"
    for flags, inode in re.findall(line, Path("/proc/net/unix").read_bytes()):
        if int(flags, 16) & _LISTENS:
            yield inode.decode()
