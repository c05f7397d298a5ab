"""The interface of image stores, and what an image is once it is on this host."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Container
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from covey.model.specs import RegistryAuth

FindLogin = Callable[[], Awaitable[RegistryAuth | None]]
"""Finds the credentials for a pull."""


FetchImage = Callable[[Path, Container[str]], Awaitable[None]]
"""Fills a folder with an image as skopeo's `dir:` has it. It may leave out the layers whose digests it is given."""

MakeRoom = Callable[[], Awaitable[bool]]


class ImageHealthcheck(Struct, frozen=True):
    """The image's HEALTHCHECK. `test` starts with NONE, CMD or CMD-SHELL; 0 means not given.

    If it cannot be read, `problem` says why, and the other fields are empty.
    """

    test: tuple[str, ...] = ()
    interval_ns: int = 0
    timeout_ns: int = 0
    start_period_ns: int = 0
    start_interval_ns: int = 0
    retries: int = 0
    problem: str = ""


class ImageConfig(Struct, frozen=True):
    """How to run the image (the `config` of an OCI image configuration).

    `shell` runs its health check, if that is a shell command; empty means `/bin/sh -c`.
    """

    entrypoint: tuple[str, ...] = ()
    cmd: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    user: str = ""
    workdir: str = ""
    stop_signal: str = ""
    volumes: tuple[str, ...] = ()
    exposed_ports: tuple[str, ...] = ()
    labels: dict[str, str] = {}
    healthcheck: ImageHealthcheck | None = None
    shell: tuple[str, ...] = ()


class LocalImage(Struct, frozen=True):
    """An image on this host. `layers` are directories, the topmost first, as overlayfs wants them."""

    id: str
    layers: tuple[str, ...]
    config: ImageConfig = ImageConfig()


class ImageLayer(Struct, frozen=True, gc=False):
    """A layer on this host: its directory, and the size of its files."""

    path: str
    bytes: int = 0


class PresentImage(Struct, frozen=True):
    """An image on this host, as lists show it.

    `names` are references with a registry, and a tag or a digest. `digest` is that of its manifest. `layers` are as in
    `LocalImage`; other images may have some of them, too. `pulls` has a `repository_key` and a digest for each pull from
    a registry, the latest first; earlier releases recorded none.
    """

    id: str
    names: tuple[str, ...] = ()
    digest: str = ""
    created_ns: int = 0
    layers: tuple[ImageLayer, ...] = ()
    from_cluster: bool = False
    pulls: tuple[tuple[str, str], ...] = ()

    @property
    def bytes(self) -> int:
        """The size of all its files."""
        return sum(layer.bytes for layer in self.layers)


class StoreContents(Struct, frozen=True):
    """All images on this host, and `leftovers`: layers of images that were never pulled completely."""

    images: tuple[PresentImage, ...] = ()
    leftovers: tuple[ImageLayer, ...] = ()


class Images(Protocol):
    """Pulls images to this host, and finds them there.

    `make_room` is called when there is no space for an image. It returns whether there is more space now.
    """

    make_room: MakeRoom | None

    async def ensure(self, reference: str, auth: RegistryAuth | FindLogin | None = None) -> LocalImage:
        """The image. It is pulled if this host does not have it.

        `reference` is as Docker writes it, `[registry/]repository[:tag][@digest]`; a digest selects exactly this
        manifest. `auth` can be a function that finds the credentials. It is called only if the image must be pulled.

        Raises `NotFound` (no such image or tag), `PermissionDenied` (the registry wants other credentials),
        `InvalidArgument` (malformed reference, wrong architecture), `FailedPrecondition` (the host's signature policy
        refuses it), or `Unavailable` (an error of the registry or the disk).
        """
        ...

    async def ensure_from(self, reference: str, fetch: FetchImage) -> LocalImage:
        """As `ensure` for a reference with a digest, but the image comes from `fetch` in place of a registry."""
        ...

    async def pull(self, reference: str, auth: RegistryAuth | None = None) -> LocalImage:
        """As `ensure`, but ask the registry for what a tag stands for now, even if this host has such an image."""
        ...

    def delay(self, reference: str) -> str:
        """Say why the running pull of an image waits, if a rate limit is the cause. Otherwise it is empty."""
        ...

    async def list(self) -> StoreContents:
        """List what is on this host."""
        ...

    async def configuration(self, image_id: str) -> bytes:
        """The image's configuration, as JSON of OCI. Raises `NotFound` if there is no such image."""
        ...

    def read_layer(self, layer: ImageLayer) -> AsyncGenerator[bytes, None]:
        """Yield the uncompressed archive from which a layer was unpacked, byte for byte."""
        ...

    async def remove(self, image: PresentImage, name: str = "") -> bool:
        """Remove an image or, if it has others, only this `name` of it. The caller has checked that no task needs it.

        Returns False, and removes nothing, if somebody is just asking for the image by one of its names.
        """
        ...

    async def remove_leftovers(self) -> None:
        """Remove the layers of images that were never pulled completely, unless something is being pulled."""
        ...
