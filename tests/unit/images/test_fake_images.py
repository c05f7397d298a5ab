"""The image store in memory passes the tests that all implementations pass."""

import asyncio

import pytest

from agent.images.images import ImageConfig, LocalImage
from tests.fakes.fake_images import FakeImages
from tests.support.images.images_contract import CASES, Case


class FakeBed:
    web = "registry.test/web:1"

    def __init__(self) -> None:
        image = LocalImage("one", ("/layer",), ImageConfig(cmd=("sh",)))
        self.images = FakeImages({self.web: image, self.named("same:1"): image})

    def named(self, name: str) -> str:
        return f"registry.test/{name}"

    def stop_registry(self) -> None:
        self.images.reachable = False

    def pulls(self) -> int:
        return len(self.images.pulls)


@pytest.mark.parametrize("case", CASES, ids=lambda each: each.__name__)
def test_contract(case: Case) -> None:
    async def main() -> None:
        await case(FakeBed())

    asyncio.run(main())
