"""Retries requests while a new leader is elected, and changes that something else has overtaken."""

import time
from collections.abc import Awaitable, Callable, Collection
from typing import TypeVar

from covey import limits
from covey.errors import AlreadyExists, Conflict, NotLeader, Unavailable, Unreachable
from covey.model.names import unused_name
from covey.wire import event_loop

_FAILOVER_RETRY_MS = 100

Result = TypeVar("Result")


# After these errors, a change was certainly not made.
NOT_DONE = (NotLeader, Unreachable)


async def patiently(
    ask: Callable[[], Awaitable[Result]],
    passing: tuple[type[Unavailable], ...] = (Unavailable,),
    most_s: float = limits.failover_timeout_s,
) -> Result:
    """Repeat a call for a limited time if it fails with one of the errors in `passing`, for which this is safe.

    If a manager reports that there is no leader, it has already waited, so the call is not repeated.
    """
    deadline = time.monotonic() + most_s
    while True:
        try:
            return await ask()
        except passing as error:
            if time.monotonic() >= deadline:
                # this message was meant for another manager, and has no remedy
                if isinstance(error, NotLeader):
                    raise Unavailable(
                        f"no manager was leader for long enough within {most_s:g} s, so "
                        "nothing was changed; check `covey cluster status`, then try again"
                    ) from error
                raise
        await _sleep(_FAILOVER_RETRY_MS)


async def retry_on_conflict(act: Callable[[], Awaitable[Result]]) -> Result:
    """Read, change and write; retry a limited number of times if something else wrote in between.

    Managers write too: during an update, the version of a service changes without any user.
    """
    for _ in range(limits.conflict_retries_max):
        try:
            return await act()
        except Conflict:
            await _sleep(limits.conflict_retry_ms)
    return await act()


async def under_free_name(
    name: str,
    list_names: Callable[[], Awaitable[Collection[str]]],
    create: Callable[[str], Awaitable[Result]],
) -> Result:
    """Create something whose name no user has chosen. If it is taken, number it.

    Others who do the same may take that one first, so this is repeated a limited number of times.
    """
    free = name
    for _ in range(limits.conflict_retries_max):
        try:
            return await create(free)
        except AlreadyExists:
            free = unused_name(name, await list_names())
    return await create(free)


async def _sleep(duration_ms: float) -> None:
    await event_loop.needed()
    import asyncio  # here, because most commands never wait

    await asyncio.sleep(duration_ms / 1000)
