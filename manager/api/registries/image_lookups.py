"""Asks registries which image a tag stands for, as seldom as the answers allow."""

# shell: waits for registries

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any

from covey.images.registry import PlatformsByDigest, ResolvedImage
from covey.io.waiting import result_of, within
from covey.model.images.reference import Reference
from covey.model.specs import RegistryAuth

IMAGE_LOOKUP_JOINED_S = 0.1  # how long a lookup waits for one of the same image; more requests share it then
IMAGE_LOOKUP_GAP_S = 0.02  # likewise for the next request, if the last lookup answered several
# Images of which a manager remembers the platforms, and what their tags stood for.
IMAGE_PLATFORMS_KNOWN_MAX = 1_000

AskRegistry = Callable[[Reference, RegistryAuth | None, PlatformsByDigest], Awaitable[ResolvedImage]]
"""Look up an image. The platforms of images that were looked up before are known, and new ones are added."""

AskDigest = Callable[[Reference, RegistryAuth | None], Awaitable[str]]
"""Say which digest a tag has now, if the registry says it at once; otherwise nothing."""

_Key = tuple[Reference, RegistryAuth | None]


class _Lookup:
    """A lookup, and how many requests share it."""

    task: asyncio.Task[ResolvedImage]

    def __init__(self, expected: int) -> None:
        self.requests = 0
        self._expected = expected
        self._complete = asyncio.Event()

    def join(self) -> None:
        """Add a request."""
        self.requests += 1
        if self.requests >= self._expected:
            self._complete.set()

    async def gather(self) -> None:
        """Wait until as many requests are there as are expected, or no more come."""
        seen = 0
        with suppress(TimeoutError):
            async with asyncio.timeout(IMAGE_LOOKUP_JOINED_S):
                while seen < self.requests and not self._complete.is_set():
                    seen = self.requests
                    await within(IMAGE_LOOKUP_GAP_S, self._complete.wait())


class ImageLookups:
    """Looks up images, for requests that come at the same time with one lookup.

    A lookup answers the requests that came before it began. Later ones need a newer answer, as another image may have
    been pushed since. If a tag still stands for the same image, a HEAD request is enough.

    Clients that create many services at once ask again as soon as they are answered. So a lookup waits a moment for as
    many requests as the last one answered. These go on together, and also share writes to the log, messages between
    managers, and plans, which together take more processor time than all else.
    """

    def __init__(self, ask: AskRegistry, ask_digest: AskDigest) -> None:
        self._ask = ask
        self._ask_digest = ask_digest
        self._answers: dict[_Key, ResolvedImage] = {}  # the last ones
        self._platforms: PlatformsByDigest = {}
        self._next: dict[_Key, _Lookup] = {}  # not begun, so others can join
        self._running: dict[_Key, _Lookup] = {}  # the latest that has begun
        self._shared: dict[_Key, int] = {}  # how many requests the last one answered, if several

    async def resolve(self, image: Reference, login: RegistryAuth | None) -> ResolvedImage:
        """Return what a tag stands for now. Raises what the registry's lookup raises."""
        key = image, login
        lookup = self._next.get(key)
        if lookup is None:
            lookup = self._next[key] = _Lookup(self._shared.pop(key, 1))
            lookup.task = asyncio.create_task(self._look_up(key, lookup), name="image lookup")
            lookup.task.add_done_callback(partial(self._forget, key, lookup))
        lookup.join()
        return await result_of(lookup.task)  # whoever gives up does not end it for the others

    async def _look_up(self, key: _Key, lookup: _Lookup) -> ResolvedImage:
        if (before := self._running.get(key)) is not None:
            await asyncio.wait([before.task], timeout=IMAGE_LOOKUP_JOINED_S)
        await lookup.gather()
        self._running[key] = self._next.pop(key)
        if lookup.requests > 1:
            self._shared[key] = lookup.requests
        found = self._answers.pop(key, None)
        if found is None or await self._ask_digest(*key) != found.digest:
            found = await self._ask(*key, self._platforms)
        if found.platforms:
            self._answers[key] = found
        _drop_oldest(self._platforms)
        _drop_oldest(self._answers)
        _drop_oldest(self._shared)
        return found

    def _forget(self, key: _Key, lookup: _Lookup, task: asyncio.Task[ResolvedImage]) -> None:
        for lookups in (self._next, self._running):
            if lookups.get(key) is lookup:
                del lookups[key]
        if not task.cancelled():
            task.exception()  # else the event loop complains if nobody waits any more


def _drop_oldest(known: dict[Any, Any]) -> None:
    while len(known) > IMAGE_PLATFORMS_KNOWN_MAX:
        del known[next(iter(known))]
