"""Requests that come at the same time share a lookup, and none gets an answer that is older than itself."""

import asyncio

import pytest

from covey.errors import Unavailable
from covey.images.registry import PlatformsByDigest, ResolvedImage
from covey.model.images.reference import Reference, parse
from covey.model.specs import Platform, RegistryAuth
from manager.api.registries.image_lookups import ImageLookups

WEB = parse("web:1")


class Registry:
    """Answers once it is told to; the digest says how many images had been pushed when it was asked."""

    def __init__(self) -> None:
        self.pushed = self.asked = 0
        self.answers = asyncio.Event()
        self.failure: Exception | None = None
        self.short_answer = ""

    async def ask(
        self, _image: Reference, _login: RegistryAuth | None, _known: PlatformsByDigest
    ) -> ResolvedImage:
        self.asked += 1
        found = ResolvedImage(f"image {self.pushed}", (Platform("linux", "amd64"),))
        await self.answers.wait()
        if self.failure is not None:
            raise self.failure
        return found

    async def ask_digest(self, _image: Reference, _login: RegistryAuth | None) -> str:
        return self.short_answer


async def settle() -> None:
    """Let everything run that can."""
    for _ in range(10):
        await asyncio.sleep(0)


def test_requests_share_a_lookup_that_has_not_begun() -> None:
    async def run() -> None:
        registry = Registry()
        lookups = ImageLookups(registry.ask, registry.ask_digest)
        first = asyncio.gather(*(lookups.resolve(WEB, None) for _ in range(5)))
        await settle()
        assert registry.asked == 1
        registry.pushed = 1
        later = [asyncio.ensure_future(lookups.resolve(WEB, None)) for _ in range(5)]
        other = asyncio.ensure_future(lookups.resolve(WEB, RegistryAuth("me", "secret")))
        await settle()
        assert registry.asked == 2, "only the one with another login has begun"
        later.pop().cancel()  # the others get their answer all the same
        registry.answers.set()
        assert {found.digest for found in await first} == {"image 0"}
        assert {found.digest for found in await asyncio.gather(*later, other)} == {"image 1"}
        assert registry.asked == 3

    asyncio.run(run())


def test_a_lookup_waits_for_those_that_shared_the_last_one(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        registry = Registry()
        registry.answers.set()
        lookups = ImageLookups(registry.ask, registry.ask_digest)

        def ask(requests: int) -> "asyncio.Future[list[ResolvedImage]]":
            return asyncio.gather(*(lookups.resolve(WEB, None) for _ in range(requests)))

        await ask(3)
        monkeypatch.setattr("manager.api.registries.image_lookups.IMAGE_LOOKUP_GAP_S", 60.0)
        monkeypatch.setattr("manager.api.registries.image_lookups.IMAGE_LOOKUP_JOINED_S", 60.0)
        first = ask(1)
        await settle()
        assert registry.asked == 1, "two more are expected"
        await asyncio.gather(first, ask(2))
        assert registry.asked == 2
        monkeypatch.setattr("manager.api.registries.image_lookups.IMAGE_LOOKUP_GAP_S", 0.0)
        await ask(1)  # no more come
        monkeypatch.setattr("manager.api.registries.image_lookups.IMAGE_LOOKUP_GAP_S", 60.0)
        await ask(1)  # one alone is not made to wait again
        assert registry.asked == 4

    asyncio.run(asyncio.wait_for(run(), 30))


def test_a_failure_is_told_to_all_and_not_remembered() -> None:
    async def run() -> None:
        registry = Registry()
        registry.failure = Unavailable("the registry does not answer")
        registry.answers.set()
        lookups = ImageLookups(registry.ask, registry.ask_digest)
        failed = await asyncio.gather(*(lookups.resolve(WEB, None) for _ in range(2)), return_exceptions=True)
        assert failed == [registry.failure] * 2
        registry.failure = None
        assert (await lookups.resolve(WEB, None)).digest == "image 0"

    asyncio.run(run())


def test_a_short_answer_is_enough_while_a_tag_stays() -> None:
    async def run() -> None:
        registry = Registry()
        registry.answers.set()
        lookups = ImageLookups(registry.ask, registry.ask_digest)
        first = await lookups.resolve(WEB, None)
        registry.short_answer = first.digest
        assert await lookups.resolve(WEB, None) == first
        assert registry.asked == 1
        registry.pushed, registry.short_answer = 1, "image 1"
        assert (await lookups.resolve(WEB, None)).digest == "image 1"
        registry.short_answer = ""  # the registry does not say
        assert (await lookups.resolve(WEB, None)).digest == "image 1"
        assert registry.asked == 3

    asyncio.run(run())
