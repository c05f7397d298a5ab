"""The images of a stack are looked up, each once."""

import asyncio

from covey.images.registry import ResolvedImage
from covey.model.images.reference import Reference
from covey.model.specs import RegistryAuth
from manager.control.services.spec_checker import SpecChecker
from manager.store.tables import Tables
from tests.support.stacks.stack_store import service


def test_each_image_is_looked_up_once() -> None:
    asked = list[str]()

    async def resolve(image: Reference, _login: RegistryAuth | None) -> ResolvedImage:
        asked.append(image.familiar)
        await asyncio.sleep(0)
        return ResolvedImage(f"digest of {image.familiar}")

    async def look_up() -> list[str]:
        specs = SpecChecker(Tables(), resolve).asking_once()  # type: ignore[arg-type]
        wanted = [service(str(number), f"web:{number % 2}") for number in range(6)]
        found = await asyncio.gather(*(specs.with_digest(spec, resolve=True) for spec in wanted))
        return [spec.task.container.image_digest for spec, _ in found]

    assert asyncio.run(look_up()) == ["digest of web:0", "digest of web:1"] * 3
    assert sorted(asked) == ["web:0", "web:1"]
