"""Finds out whether the host of the leader before this one is gone, as after a power cut.

Raft's silence alone does not tell: a manager that is frozen or short of processor time is silent too, and its agent
may be as slow. But their kernel still accepts or refuses a TCP connection. So the host is gone only if Raft's
connection fell silent without being closed, and no attempt to connect is answered. In every doubt it is not, and its
node keeps the time that a new leader gives to all. So it does after an election that outlasts the silent connection
(`RAFT_SILENCE_TIMEOUT_MS`): that may have been an outage of the whole network, from which hosts return one by one.
"""

# shell: tries to connect to a host, and waits

import asyncio
import errno
import math
from collections.abc import Callable

from covey import limits
from covey.io.waiting import cancel_and_wait
from covey.model.address import port_of

PROBE_PERIOD_S = 0.4  # TCP's own pauses grow, and would miss the end of a short outage


async def is_gone(address: str, silent_s: Callable[[], float | None], wait_s: float) -> bool:
    """Whether the host of the member at `address` gives no sign of life for `wait_s`.

    `silent_s` tells how long ago Raft last heard the member; None if there is no connection to it.
    """
    before_s = silent_s()
    if before_s is None or before_s * 1000 < limits.raft_election_ticks * limits.raft_tick_ms / 2:
        return False  # it has closed the connection, or handed the lead over
    if await _may_answer(address, wait_s):
        return False
    after_s = silent_s()
    return after_s is None or after_s >= wait_s


async def _may_answer(address: str, wait_s: float) -> bool:
    """Try to connect, again and again. Attempts are counted, not seconds, so a stall of this process costs none."""
    answered, attempts = asyncio.Event(), list[asyncio.Task[None]]()
    try:
        for _ in range(math.ceil(wait_s / PROBE_PERIOD_S)):
            attempts.append(asyncio.create_task(_connect(address, answered)))
            await asyncio.sleep(PROBE_PERIOD_S)
            if answered.is_set():
                return True
        return False
    finally:
        await cancel_and_wait(*attempts, reraise=True)


async def _connect(address: str, answered: asyncio.Event) -> None:
    host = address.rpartition(":")[0].strip("[]")
    try:
        _, writer = await asyncio.open_connection(host, port_of(address))
        writer.close()
    except OSError as error:
        # Any other error is a refusal by the host, or a problem of this one.
        if error.errno in (errno.EHOSTUNREACH, errno.ETIMEDOUT):
            return
    answered.set()
