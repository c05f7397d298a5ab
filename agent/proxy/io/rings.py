"""Follows a ring of HAProxy's log, by the runtime API. The work is bounded, however many requests there are."""

import asyncio
import re
import socket
from collections.abc import AsyncGenerator
from contextlib import suppress
from pathlib import Path

from covey import limits

from ..request_log import LogBatch

RING_PAUSE_S = 0.25
RING_READ_BYTES = 4 << 20  # more than a socket holds

_DROPPED = re.compile(r"(\d+) events? dropped")


async def follow_ring(path: Path, ring: str) -> AsyncGenerator[LogBatch, None]:
    """Yield the new lines after each pause, even if there are none, until cancelled.

    The first batch is empty, and comes once lines are being collected. An HAProxy that starts later is followed from its
    first line.
    """
    options = "-w -n"
    while True:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
            inode = _ask(connection, path, f"set timeout cli 2000000;show events {ring} {options}\n")
            options, rest = "-w", b""
            yield LogBatch([])
            await asyncio.sleep(RING_PAUSE_S)
            # A process that has been replaced would go on for its open requests.
            while inode and (data := _receive(connection)) is not None:
                whole, _, rest = (rest + data).rpartition(b"\n")
                yield _batch(whole)
                if _inode(path) != inode:
                    break
                await asyncio.sleep(RING_PAUSE_S)


def _inode(path: Path) -> tuple[int, int] | None:
    with suppress(FileNotFoundError):
        found = path.stat()
        return found.st_ino, found.st_mtime_ns
    return None


def _ask(connection: socket.socket, path: Path, command: str) -> tuple[int, int] | None:
    """Return what tells this HAProxy's socket from the next one's; None if none listens."""
    try:
        connection.connect(str(path))
        connection.send(command.encode())
    except OSError:
        return None
    return _inode(path)


def _receive(connection: socket.socket) -> bytes | None:
    """Return what has arrived; None once HAProxy has closed the connection."""
    try:
        return connection.recv(RING_READ_BYTES) or None
    except BlockingIOError:
        return b""
    except ConnectionError:
        return None


def _batch(data: bytes) -> LogBatch:
    most = round(limits.proxy_log_lines_per_s * RING_PAUSE_S)
    lines = data.decode(errors="replace").split("\n") if data else []
    dropped = sum(int(found[1]) for line in lines if line[:1].isdigit() and (found := _DROPPED.match(line)))
    return LogBatch(lines[:most], dropped + len(lines[most:]))
