"""Puts the events of several sources into one order."""

# shell: waits for whichever source has the next event

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager

from covey.io.waiting import cancel_and_wait

from .events import DockerEvent

_EVENTS_WAITING = 8

EventSource = AsyncGenerator[DockerEvent | None, None]
"""Yields past events in their order, then None, and then new ones as they happen. Later None are ignored."""

# None: a source has ended; an exception: it has failed.
_Arrivals = asyncio.Queue[DockerEvent | Exception | None]


async def in_order(sources: Sequence[EventSource], *, past: bool) -> EventSource:
    """Merge sources into one. Past events are in order; new ones come as they happen. Ends when one source does.

    Unless past events are wanted, no source is waited for.
    """
    heads = [await anext(each, None) for each in sources] if past else []
    while any(heads):
        first = min(
            (place for place, head in enumerate(heads) if head is not None),
            key=lambda place: getattr(heads[place], "time_ns", 0),
        )
        yield heads[first]
        heads[first] = await anext(sources[first], None)
    yield None
    async with _arriving(sources) as arriving:
        while (event := await arriving.get()) is not None:
            if isinstance(event, Exception):
                raise event
            yield event


@asynccontextmanager
async def _arriving(sources: Sequence[EventSource]) -> AsyncIterator[_Arrivals]:
    """Read all sources at once. If nobody takes the events, the sources wait."""
    arriving: _Arrivals = asyncio.Queue(_EVENTS_WAITING)

    async def read(source: EventSource) -> None:
        try:
            async with aclosing(source):
                async for event in source:
                    if event is not None:
                        await arriving.put(event)
        except Exception as error:  # noqa: BLE001  `in_order` raises it
            await arriving.put(error)
        else:
            await arriving.put(None)

    readers = [asyncio.create_task(read(each)) for each in sources]
    try:
        yield arriving
    finally:
        await cancel_and_wait(*readers)
