"""Garbage collection of images: runs periodically, and when there is no space for another image."""

# shell: measures the disk, and removes images

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from pathlib import Path
from random import Random

import msgspec

from covey import limits
from covey.errors import CoveyError
from covey.io.files import write_atomic

from .collection import (
    CollectionPolicy,
    DiskSpace,
    Removal,
    count_unused,
    free_wanted,
    next_removal,
    used_images,
)
from .images import Images, PresentImage, StoreContents

log = logging.getLogger(__name__)

_USES = msgspec.json.Decoder(dict[str, int])


class CollectorSettings(msgspec.Struct, frozen=True):
    """When images are removed, and where they are.

    `directory` is on the file system with the images. When each image was last seen in use is kept in `record`, a file:
    else a restart would make all images look equally old. `mounted` returns the topmost layer of each container whose
    file system is mounted.
    """

    policy: CollectionPolicy = CollectionPolicy()
    directory: Path = Path("/")
    record: Path | None = None
    mounted: Callable[[], Collection[str]] = frozenset


class ImageCollector:
    """Collects unused images. `in_use` returns the ids and references of the images that tasks need."""

    def __init__(
        self, images: Images, settings: CollectorSettings, in_use: Callable[[], Collection[str]]
    ) -> None:
        self._images = images
        self._policy, self._directory, self._record = settings.policy, settings.directory, settings.record
        self._mounted = settings.mounted
        self._in_use = in_use
        self._lock = asyncio.Lock()
        self._last_used_ns = _read_record(self._record)

    @property
    def directory(self) -> Path:
        """The directory with the images. It may be a file system of its own."""
        return self._directory

    @property
    def last_used_ns(self) -> Mapping[str, int]:
        """When each image was last seen in use, or first seen, by its id."""
        return self._last_used_ns

    async def run(self, rng: Random, then: Callable[[], Awaitable[object]] | None = None) -> None:
        """Collect from time to time, until cancelled. `then` removes what is worth more than unused images."""
        while True:
            await asyncio.sleep(limits.image_collection_period_s * rng.uniform(0.5, 1.5))
            await self.try_collect()
            if then is not None:
                await then()

    async def make_room(self) -> bool:
        """Remove images because there is no space for another one. Returns whether there is more space now."""
        return await self.try_collect(pull_failed=True)

    async def try_collect(self, *, pull_failed: bool = False) -> bool:
        """Do as `collect`, and log its errors."""
        try:
            return await self.collect(pull_failed=pull_failed)
        except (CoveyError, OSError) as error:
            log.warning("unused images cannot be removed now: %s", error)
            return False

    async def collect(self, *, pull_failed: bool = False) -> bool:
        """Remove what the policy says. Returns whether anything was removed."""
        async with self._lock:
            before = await self._disk()
            wanted = free_wanted(before, self._policy, pull_failed=pull_failed)
            contents, removed = await self.look(), 0
            await self._remove_leftovers(contents)
            left = {image.id: image for image in contents.images}
            while (found := await self._next(left, wanted)) is not None:
                del left[found.image.id]
                if await self._images.remove(found.image):
                    removed += 1
                    log.info("removed image %s: nothing needs it, and %s", _title(found.image), found.reason)
            now = await self._disk()
            if pull_failed or wanted:
                log.info(
                    "the disk with the images was %d %% full, and is %d %% full after the removal of %d unused images",
                    *(before.used_percent, now.used_percent, removed),
                )
            return removed > 0 or now.free > before.free

    async def _remove_leftovers(self, contents: StoreContents) -> None:
        """Remove layers without an image, unless a container has one of them all the same."""
        if contents.leftovers:
            mounted = await asyncio.to_thread(self._mounted)
            if not any(layer.path in mounted for layer in contents.leftovers):
                await self._images.remove_leftovers()

    async def _next(self, left: Mapping[str, PresentImage], wanted: int) -> Removal | None:
        """Decide what to remove next. Nothing may be awaited between this decision and the removal."""
        disk, mounted = await self._disk(), await asyncio.to_thread(self._mounted)
        used = used_images(left.values(), self._in_use(), mounted)
        unused = [image for image in left.values() if image.id not in used]
        return next_removal(unused, self._last_used_ns, disk, self._policy, time.time_ns(), wanted)

    async def remove(self, wanted: Callable[[PresentImage], bool]) -> tuple[list[PresentImage], int]:
        """Remove the unused images that are `wanted`, whatever the policy says. Returns them, and the bytes freed."""
        async with self._lock:
            contents = await self.look()
            removed = list[PresentImage]()
            for image in filter(wanted, contents.images):
                mounted = await asyncio.to_thread(self._mounted)
                if not used_images([image], self._in_use(), mounted) and await self._images.remove(image):
                    removed.append(image)
                    log.info("removed image %s: requested by a user", _title(image))
            await self._remove_leftovers(contents)
            gone = {image.id for image in removed}
            kept = {image.id for image in contents.images if image.id not in gone}
            return removed, count_unused(contents, kept).bytes

    async def look(self) -> StoreContents:
        """List all images, and note which ones are in use now. A use in the future, by a wrong clock, counts as now."""
        contents = await self._images.list()
        used = await self.used(contents)
        now_ns = time.time_ns()
        known = self._last_used_ns
        self._last_used_ns = {
            image.id: now_ns if image.id in used else min(now_ns, known.get(image.id, now_ns))
            for image in contents.images
        }
        if self._last_used_ns != known and self._record is not None:
            try:
                await asyncio.to_thread(write_atomic, self._record, msgspec.json.encode(self._last_used_ns))
            except OSError as error:  # the disk may be full, which is why we are here
                log.warning("%s cannot be written: %s", self._record, error)
        return contents

    async def used(self, contents: StoreContents) -> frozenset[str]:
        """Return the ids of the images that are needed now."""
        return used_images(contents.images, self._in_use(), await asyncio.to_thread(self._mounted))

    async def _disk(self) -> DiskSpace:
        return await asyncio.to_thread(disk_space, self._directory)


def disk_space(directory: Path) -> DiskSpace:
    """Measure the file system of a directory, or of the nearest one above it that exists."""
    while not directory.exists() and directory != directory.parent:
        directory = directory.parent
    found = os.statvfs(directory)
    return DiskSpace(found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize)


def _read_record(path: Path | None) -> dict[str, int]:
    if path is None or not path.exists():
        return {}
    try:
        return _USES.decode(path.read_bytes())
    except (OSError, msgspec.DecodeError, UnicodeDecodeError) as error:
        log.warning("%s cannot be read, so all images count as used now: %s", path, error)
        return {}


def _title(image: PresentImage) -> str:
    return f"{image.names[0]} ({image.id[:12]})" if image.names else image.id[:12]
