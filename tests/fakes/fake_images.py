"""An image store in memory, with a registry in memory."""

import asyncio
from collections.abc import AsyncGenerator, Mapping

from agent.images.images import (
    FetchImage,
    FindLogin,
    ImageConfig,
    ImageLayer,
    LocalImage,
    MakeRoom,
    PresentImage,
    StoreContents,
)
from covey.errors import NotFound, Unavailable
from covey.model.images.reference import parse
from covey.model.specs import RegistryAuth


class FakeImages:
    """Implements `Images`.

    `registry` has the images that can be pulled, by reference. With `reachable` False the registry does not answer;
    images that were pulled before are still found. `pulls` lists what was pulled, in order, and
    `logins` with which credentials.
    """

    def __init__(self, registry: Mapping[str, LocalImage] | None = None, *, anything: bool = False) -> None:
        self.registry: dict[str, LocalImage] = dict(registry or {})
        self.anything = anything
        self.reachable = True
        self.make_room: MakeRoom | None = None
        self.here: dict[str, LocalImage] = {}
        self.pulls: list[str] = []
        self.logins: list[RegistryAuth | None] = []

    async def ensure(self, reference: str, auth: RegistryAuth | FindLogin | None = None) -> LocalImage:
        """The image in `registry`. With `anything`, there is an image for every reference."""
        await asyncio.sleep(0)
        parse(reference)
        if reference in self.here:
            return self.here[reference]
        if not self.reachable:
            raise Unavailable(f"image {reference}: its registry does not answer; check the address")
        found = self.registry.get(reference)
        if found is None and self.anything:
            found = LocalImage(
                f"id-{reference}", (f"/layers/{reference}",), ImageConfig(cmd=("sleep", "3600"))
            )
        if found is None:
            raise NotFound(f"image {reference}: the registry has no such image or tag; check the name")
        self.logins.append(await auth() if callable(auth) else auth)
        self.pulls.append(reference)
        self.here[reference] = found
        return found

    async def ensure_from(self, reference: str, fetch: FetchImage) -> LocalImage:
        """As `ensure`: this store has no files to fetch."""
        return await self.ensure(reference)

    async def pull(self, reference: str, auth: RegistryAuth | None = None) -> LocalImage:
        """Get the image from `registry` again."""
        if self.reachable:
            self.here.pop(reference, None)
        return await self.ensure(reference, auth)

    def delay(self, reference: str) -> str:
        """This registry has no rate limit."""
        return ""

    async def list(self) -> StoreContents:
        """List what is here. Images have no size, but those in `registry` have layers."""
        names = dict[str, list[str]]()
        for reference, image in self.here.items():
            names.setdefault(image.id, []).append(parse(reference).pull_name)
        layers = {image.id: tuple(map(ImageLayer, image.layers)) for image in self.here.values()}
        return StoreContents(
            tuple(PresentImage(id, tuple(named), layers=layers[id]) for id, named in names.items())
        )

    async def configuration(self, image_id: str) -> bytes:
        """An empty configuration."""
        if all(image.id != image_id for image in self.here.values()):
            raise NotFound(f"there is no image {image_id} on this node")
        return b"{}"

    async def read_layer(self, layer: ImageLayer) -> AsyncGenerator[bytes, None]:
        """An empty archive."""
        yield bytes(1024)

    async def remove(self, image: PresentImage, name: str = "") -> bool:
        """Forget the image, or one name of it."""
        self.here = {
            each: known
            for each, known in self.here.items()
            if known.id != image.id or (name and parse(each).pull_name != name)
        }
        return True

    async def remove_leftovers(self) -> None:
        """Do nothing: there are no leftovers."""
