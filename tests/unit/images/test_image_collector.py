"""The collector removes what nothing needs, and looks again at what is needed before each removal."""

import asyncio
from pathlib import Path

from agent.images.collection import CollectionPolicy
from agent.images.image_collector import CollectorSettings, ImageCollector
from agent.images.images import PresentImage
from tests.fakes.fake_images import FakeImages

AT_ONCE = CollectionPolicy(age_min_ns=0, age_max_ns=1)


def test_only_images_that_nothing_needs_go(tmp_path: Path) -> None:
    images, in_use, mounted = FakeImages(anything=True), set[str](), set[str]()

    async def work() -> None:
        settings = CollectorSettings(AT_ONCE, tmp_path, tmp_path / "uses.json", lambda: mounted)
        collector = ImageCollector(images, settings, lambda: in_use)
        for name in ("old:1", "by-name:1", "by-id:1", "by-mount:1"):
            await images.ensure(name)
        in_use.update({"by-name:1", "id-by-id:1"})
        mounted.add("/layers/by-mount:1")
        await collector.look()
        assert await collector.collect()
        assert set(images.here) == {"by-name:1", "by-id:1", "by-mount:1"}
        again = ImageCollector(images, settings, lambda: in_use)
        assert again.last_used_ns == collector.last_used_ns
        assert again.last_used_ns.keys() >= {"id-by-name:1", "id-by-id:1", "id-by-mount:1"}

    asyncio.run(work())


def test_an_image_that_comes_into_use_meanwhile_stays(tmp_path: Path) -> None:
    in_use = set[str]()

    class SlowImages(FakeImages):
        async def remove(self, image: PresentImage, name: str = "") -> bool:
            in_use.add("b:1")  # a task is assigned while the first image is being removed
            return await super().remove(image, name)

    images = SlowImages(anything=True)

    async def work() -> None:
        collector = ImageCollector(images, CollectorSettings(AT_ONCE, tmp_path), lambda: in_use)
        for name in ("b:1", "c:1"):
            await images.ensure(name)
        await collector.look()
        await collector.collect()
        assert set(images.here) == {"b:1"}

    asyncio.run(work())


def test_a_record_that_cannot_be_read_makes_all_images_new(tmp_path: Path) -> None:
    record = tmp_path / "uses.json"
    record.write_text("{")
    settings = CollectorSettings(CollectionPolicy(), tmp_path, record)
    assert ImageCollector(FakeImages(), settings, frozenset).last_used_ns == {}


def test_a_use_in_the_future_counts_as_now(tmp_path: Path) -> None:
    images, record = FakeImages(anything=True), tmp_path / "uses.json"
    record.write_text(f'{{"id-old:1": {2**62}}}')

    async def work() -> None:
        await images.ensure("old:1")
        collector = ImageCollector(images, CollectorSettings(AT_ONCE, tmp_path, record), frozenset)
        assert await collector.collect()
        assert not images.here

    asyncio.run(work())
