"""Contract tests for all implementations of the image store (`Images`).

The registry of a test bed has the image `web:1`, with `Cmd` `["sh"]`, and the same image as `same:1`.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Protocol

import pytest

from agent.images.images import Images
from covey.errors import InvalidArgument, NotFound, Unavailable


class Bed(Protocol):
    images: Images
    web: str

    def named(self, name: str) -> str:
        """A full reference to `name` in the bed's registry."""

    def stop_registry(self) -> None: ...

    def pulls(self) -> int:
        """How many pulls reached the registry."""


Case = Callable[[Bed], Awaitable[None]]
CASES: list[Case] = []


def case(function: Case) -> Case:
    CASES.append(function)
    return function


@case
async def an_image_comes_with_its_layers_and_settings(bed: Bed) -> None:
    image = await bed.images.ensure(bed.web)
    assert image.id
    assert image.layers
    assert image.config.cmd == ("sh",)


@case
async def a_local_image_needs_no_registry(bed: Bed) -> None:
    image = await bed.images.ensure(bed.web)
    bed.stop_registry()
    assert await bed.images.ensure(bed.web) == image
    with pytest.raises(Unavailable, match="other"):
        await bed.images.ensure(bed.named("other:1"))


@case
async def concurrent_requests_share_one_pull(bed: Bed) -> None:
    found = await asyncio.gather(*(bed.images.ensure(bed.web) for _ in range(8)))
    assert len({image.id for image in found}) == 1
    assert bed.pulls() == 1


@case
async def a_missing_image_is_named_in_the_error(bed: Bed) -> None:
    with pytest.raises(NotFound, match="nothing:9"):
        await bed.images.ensure(bed.named("nothing:9"))


@case
async def a_malformed_reference_is_refused(bed: Bed) -> None:
    with pytest.raises(InvalidArgument, match="UPPER"):
        await bed.images.ensure("UPPER/../case")


@case
async def a_removed_image_is_pulled_again(bed: Bed) -> None:
    image = await bed.images.ensure(bed.web)
    (listed,) = (await bed.images.list()).images
    assert (listed.id, listed.names) == (image.id, (bed.web,))
    assert tuple(layer.path for layer in listed.layers) == image.layers
    assert await bed.images.configuration(image.id)
    assert await bed.images.remove(listed)
    assert (await bed.images.list()).images == ()
    with pytest.raises(NotFound):
        await bed.images.configuration(image.id)
    assert (await bed.images.ensure(bed.web)).id == image.id
    assert bed.pulls() == 2


@case
async def an_image_stays_until_its_last_name_is_removed(bed: Bed) -> None:
    again = await bed.images.ensure(bed.web)
    await bed.images.ensure(bed.named("same:1"))
    (listed,) = (await bed.images.list()).images
    assert set(listed.names) == {bed.web, bed.named("same:1")}
    assert await bed.images.remove(listed, bed.web)
    (listed,) = (await bed.images.list()).images
    assert (listed.id, listed.names) == (again.id, (bed.named("same:1"),))
    assert await bed.images.remove(listed, bed.named("same:1"))
    assert (await bed.images.list()).images == ()


@case
async def a_pull_asks_the_registry_again(bed: Bed) -> None:
    await bed.images.ensure(bed.web)
    assert (await bed.images.pull(bed.web)).config.cmd == ("sh",)
    assert bed.pulls() == 2
