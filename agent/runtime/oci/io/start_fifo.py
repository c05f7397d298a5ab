"""Starts containers that runc has created. `runc start` does the same, but takes 6 to 8 ms of processor time."""

import asyncio
import os
from pathlib import Path

from agent.runtime.oci.runtime_errors import ENDED_BEFORE_START
from covey import limits
from covey.errors import Unavailable
from covey.io.process import wait_readable


async def start_by_fifo(fifo: Path, pidfd: int) -> str:
    """Have a container run its command; returns why it did not, or nothing.

    The container's first process waits until somebody opens the fifo, writes one byte to it, and goes on. Without the
    fifo, the container counts as started. `pidfd` is that of this process; -1 if it has ended.
    """
    if pidfd < 0:
        return ENDED_BEFORE_START
    process, reader = os.dup(pidfd), os.open(fifo, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        os.unlink(fifo)
        async with asyncio.timeout(limits.container_create_timeout_s):
            await wait_readable(reader, process)
        # Its process may also have ended after its start.
        return "" if os.read(reader, 1) else ENDED_BEFORE_START
    except TimeoutError:
        timeout = f"{limits.container_create_timeout_s:g} s"
        raise Unavailable(
            f"container {fifo.parent.name} did not start within {timeout}; check the node's load"
        ) from None
    finally:
        os.close(reader)
        os.close(process)
