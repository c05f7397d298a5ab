"""Retries requests while a new leader is elected, and changes that conflict with another one."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from typing import TypeVar

from covey import limits
from covey.errors import AlreadyExists, Conflict, Interrupted, NotLeader, Unavailable, Unreachable
from covey.io.waiting import Poll
from covey.model.names import unused_name

_FAILOVER_RETRY_MS = 100

_Result = TypeVar("_Result")


# After these errors, a change was certainly not made.
NOT_DONE = (NotLeader, Unreachable)


async def retry_unavailable(
    call: Callable[[], Awaitable[_Result]],
    retry_on: tuple[type[Unavailable], ...] = (Unavailable,),
    timeout_s: float = limits.failover_timeout_s,
) -> _Result:
    """Retry a call until the timeout if it fails with one of the errors in `retry_on`, for which a retry must be safe.

    If a manager reports that there is no leader, it has already waited, so the call is not repeated.
    """
    poll = Poll(_FAILOVER_RETRY_MS / 1000, timeout_s)
    while True:
        try:
            return await call()
        except retry_on as error:
            if not await poll.again():
                # this message was meant for another manager, and has no remedy
                if isinstance(error, NotLeader):
                    raise Unavailable(
                        f"no manager was leader for long enough within {timeout_s:g} s, so "
                        "nothing was changed; check `covey cluster status`, then try again"
                    ) from error
                raise


async def change_once(call: Callable[[], Awaitable[_Result]]) -> _Result:
    """Make a change that is not safe to repeat. It is retried only if it was certainly not made."""
    try:
        return await retry_unavailable(call, NOT_DONE)
    except Interrupted as error:
        raise Interrupted(
            f"{error}; it is not known whether the change was made, so check before trying again"
        ) from error


async def retry_on_conflict(act: Callable[[], Awaitable[_Result]]) -> _Result:
    """Read, change and write; retry a limited number of times if something else wrote in between.

    Managers write too: during an update, the version of a service changes without any user.
    """
    for _ in range(limits.conflict_retries_max):
        try:
            return await act()
        except Conflict:
            await asyncio.sleep(limits.conflict_retry_ms / 1000)
    return await act()


async def under_free_name(
    name: str,
    list_names: Callable[[], Awaitable[Collection[str]]],
    create: Callable[[str], Awaitable[_Result]],
) -> _Result:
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
