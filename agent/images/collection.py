"""Decides which images a node does not need any more, as the kubelet of Kubernetes does. Pure.

Above the high watermark of disk usage, unused images are removed until usage is at the low watermark, least recently
used first. One that was used a short time ago stays: the next task may need it. Images can
also be removed by their age alone.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import lru_cache

from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument
from covey.model.images.reference import parse

from .images import ImageLayer, PresentImage, StoreContents


class CollectionPolicy(Struct, frozen=True, gc=False):
    """When unused images are removed. `age_max_ns` 0: only if the disk is full."""

    high_percent: int = limits.image_disk_high_percent
    low_percent: int = limits.image_disk_low_percent
    age_min_ns: int = limits.image_age_min_ns
    age_max_ns: int = 0


class DiskSpace(Struct, frozen=True, gc=False):
    """The size of the file system with the images, and how much of it is free."""

    total: int
    free: int

    @property
    def used_percent(self) -> int:
        """How full it is, in whole percent."""
        return 100 - self.free * 100 // self.total if self.total else 0


class UnusedImages(Struct, frozen=True, gc=False):
    """The number of unused images, and the size of the layers that no other image needs."""

    images: int = 0
    bytes: int = 0


class Removal(Struct, frozen=True, gc=False):
    """An image to remove, and why, in words for the log."""

    image: PresentImage
    reason: str


def used_images(
    images: Iterable[PresentImage], in_use: Collection[str], mounted: Collection[str] = ()
) -> frozenset[str]:
    """Return the ids of the images that are needed.

    `in_use` has ids of images and references, as tasks know them. `mounted` are the layers that containers have mounted:
    a tag may stand for another image by now than when the container was made.
    """
    names = {name for text in in_use for name in _pull_names(text)}
    return frozenset(
        image.id
        for image in images
        if image.id in in_use
        or not names.isdisjoint(image.names)
        or (mounted and any(layer.path in mounted for layer in image.layers[:1]))
    )


def users_by_image(
    images: Iterable[PresentImage], in_use: Mapping[str, Iterable[str]]
) -> Mapping[str, Sequence[str]]:
    """Return the tasks that need each image, by its id. `in_use` has the image ids and references of each task."""
    users = dict[str, set[str]]()
    for task_id, texts in in_use.items():
        for text in texts:
            for key in (text, *_pull_names(text)):
                users.setdefault(key, set()).add(task_id)
    return {
        image.id: sorted({task_id for key in (image.id, *image.names) for task_id in users.get(key, ())})
        for image in images
    }


@lru_cache(maxsize=4096)
def _pull_names(text: str) -> Sequence[str]:
    """Return the name that stores give to the image `text`. None if `text` is an id."""
    try:
        return (parse(text).pull_name,)
    except InvalidArgument:
        return ()


def count_unused(contents: StoreContents, used: Collection[str]) -> UnusedImages:
    """Count the images that are not `used`, and what their removal would free."""
    needed = {layer.path for image in contents.images if image.id in used for layer in image.layers}
    unused = [image for image in contents.images if image.id not in used]
    layers = {*contents.leftovers, *(layer for image in unused for layer in image.layers)}
    return UnusedImages(len(unused), sum(layer.bytes for layer in layers if layer.path not in needed))


def all_layers(contents: StoreContents) -> frozenset[ImageLayer]:
    """Return the layers of all images, each one once."""
    return frozenset((*contents.leftovers, *(layer for image in contents.images for layer in image.layers)))


def free_wanted(disk: DiskSpace, policy: CollectionPolicy, *, pull_failed: bool = False) -> int:
    """Return how many bytes should be free, 0 if there are enough.

    `pull_failed`: there was no space for an image. If the disk looks empty enough all the same, the image is large, and
    everything that nothing needs must go.
    """
    low = disk.total * (100 - policy.low_percent) // 100
    if pull_failed:
        return low if disk.free < low else disk.total
    return low if disk.used_percent > policy.high_percent else 0


def next_removal(
    unused: Sequence[PresentImage],
    last_used_ns: Mapping[str, int],
    disk: DiskSpace,
    policy: CollectionPolicy,
    now_ns: int,
    wanted: int,
) -> Removal | None:
    """Return what to remove next, None if nothing. `wanted` bytes should be free (`free_wanted`)."""
    ages = {image.id: now_ns - last_used_ns.get(image.id, now_ns) for image in unused}
    old = [image for image in unused if ages[image.id] >= policy.age_min_ns]
    if not old:
        return None
    oldest = max(old, key=lambda image: (ages[image.id], image.id))
    age_ns = ages[oldest.id]
    if policy.age_max_ns and age_ns >= policy.age_max_ns:
        return Removal(oldest, "it has not been used for longer than the maximum age")
    if disk.free < wanted:
        return Removal(oldest, f"the disk is {disk.used_percent} % full")
    return None
