"""Follows the change feed across restarts of managers and lost connections."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing

from covey.errors import CoveyError, Unavailable
from covey.model.objects import ClusterVersion

from .cluster import ClusterClient, connect
from .host import Host
from .views import StateChange

Changes = AsyncGenerator[StateChange, None]


async def follow_changes(
    choose_host: Callable[[], Host],
    watch: Callable[[ClusterClient, ClusterVersion | None], Awaitable[Changes]],
    retry: Callable[[CoveyError | None], Awaitable[bool]],
    silence_s: float | None = None,
) -> Changes:
    """Yield the changes of one connection after another.

    `watch` opens the feed on each connection, and gets the last version that came, to resume after it. When a
    connection has closed, `retry` gets the error, or None if the feed ended. It pauses and returns True, returns False
    to end this, or raises. A feed that sends nothing for `silence_s` counts as lost.
    """
    after: ClusterVersion | None = None
    while True:
        try:
            async with connect(choose_host()) as cluster, aclosing(await watch(cluster, after)) as changes:
                while (change := await _next(changes, silence_s)) is not None:
                    after = change.version or after
                    yield change
        except CoveyError as error:
            again = await retry(error)
        else:
            again = await retry(None)
        if not again:
            return


async def _next(changes: Changes, silence_s: float | None) -> StateChange | None:
    try:
        async with asyncio.timeout(silence_s):
            return await anext(changes, None)
    except TimeoutError:
        raise Unavailable("the manager's change feed has stopped responding") from None
