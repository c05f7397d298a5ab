"""Waits for standard input and output, which can be pipes, terminals, files or devices."""

import asyncio
import errno
import os
import select
import stat
from collections.abc import Callable

_UNWATCHED_PERIOD_S = 0.01


def is_ready(fd: int, *, writing: bool) -> bool:
    """Return whether `fd` can be read or written now. On macOS, poll(2) does not work for terminals."""
    return any(select.select([] if writing else [fd], [fd] if writing else [], [], 0))


async def wait_ready(fd: int, *, writing: bool) -> bool:
    """Wait until `fd` can be read or written. Returns False if that is always so, as for files."""
    if stat.S_ISREG(os.fstat(fd).st_mode):  # kqueue accepts a file, but never reports its end
        return False
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    add: Callable[[int, Callable[[], None]], object] = loop.add_writer if writing else loop.add_reader
    try:
        add(fd, ready.set)
    except OSError as error:
        # Both epoll and kqueue refuse devices such as /dev/null, and kqueue also /dev/tty.
        if error.errno not in (errno.EPERM, errno.EINVAL, errno.ENODEV):
            raise
        if not os.isatty(fd):
            return False
        while not is_ready(fd, writing=writing):  # noqa: ASYNC110  no event announces it
            await asyncio.sleep(_UNWATCHED_PERIOD_S)
        return True
    try:
        await ready.wait()
    finally:
        (loop.remove_writer if writing else loop.remove_reader)(fd)
    return True
