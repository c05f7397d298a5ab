"""The earlier names of `covey.client.retry`, kept for programs that import them."""

from collections.abc import Awaitable, Callable, Collection
from typing import TypeVar

from covey import limits
from covey.errors import Unavailable

from . import retry

Result = TypeVar("Result")

NOT_DONE = retry.NOT_DONE


async def patiently(
    ask: Callable[[], Awaitable[Result]],
    passing: tuple[type[Unavailable], ...] = (Unavailable,),
    most_s: float = limits.failover_timeout_s,
) -> Result:
    """See `retry.retry_unavailable`."""
    return await retry.retry_unavailable(ask, passing, most_s)


async def retry_on_conflict(act: Callable[[], Awaitable[Result]]) -> Result:
    """See `retry.retry_on_conflict`."""
    return await retry.retry_on_conflict(act)


async def under_free_name(
    name: str,
    list_names: Callable[[], Awaitable[Collection[str]]],
    create: Callable[[str], Awaitable[Result]],
) -> Result:
    """See `retry.under_free_name`."""
    return await retry.under_free_name(name, list_names, create)
