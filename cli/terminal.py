"""The terminal or the files that `covey` was started with, as streams for a program elsewhere."""

import asyncio
import errno
import os
import stat
import termios
import tty
from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager

from covey import limits
from covey.io.standard_streams import is_ready, wait_ready

_STDIN = 0
_WRITE_BYTES = 4096  # as much as a pipe takes without waiting once it takes anything (PIPE_BUF, pipe(7))


def is_terminal(fd: int) -> bool:
    """Return whether a file descriptor is a terminal."""
    return os.isatty(fd)


def terminal_size() -> tuple[int, int]:
    """Return the rows and columns of our terminal."""
    for fd in (1, _STDIN, 2):
        try:
            size = os.get_terminal_size(fd)
        except OSError:
            continue
        return size.lines, size.columns
    return 24, 80


@contextmanager
def raw_terminal() -> Iterator[None]:
    """Pass each key on as it is typed, Ctrl-C included. Restores the terminal after the block, whatever happens."""
    before = termios.tcgetattr(_STDIN)
    tty.setraw(_STDIN, termios.TCSANOW)
    try:
        yield
    finally:
        termios.tcsetattr(_STDIN, termios.TCSADRAIN, before)


async def read_input() -> AsyncGenerator[bytes, None]:
    """Yield what comes from stdin, until its end."""
    waits = True
    while True:
        if waits:
            waits = await wait_ready(_STDIN, writing=False)
        try:
            data = os.read(_STDIN, limits.archive_message_bytes)
        except BlockingIOError:
            continue
        except OSError as error:
            if error.errno != errno.EIO:  # the terminal is gone
                raise
            return
        if not data:
            return
        yield data
        if not waits:
            await asyncio.sleep(0)


async def write_output(data: bytes, *, stderr: bool = False) -> None:
    """Write to stdout or stderr. Waits while nobody reads there, and handles signals meanwhile."""
    fd = 2 if stderr else 1
    left = memoryview(data)
    most = len(left) if stat.S_ISREG(os.fstat(fd).st_mode) else _WRITE_BYTES
    while left:
        if not is_ready(fd, writing=True):
            await wait_ready(fd, writing=True)
        try:
            left = left[os.write(fd, left[:most]) :]
        except BlockingIOError:  # somebody else has set it so
            await wait_ready(fd, writing=True)
