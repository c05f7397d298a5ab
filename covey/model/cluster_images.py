"""Images that the cluster keeps itself, and the rules for their names. Pure.

A name without a registry host means the cluster's image if there is one, and so does any name with its digest. A name
with a host means the registry's, unless the same deploy has built it, or a Compose project builds it. A service is
always pinned to the digest of the cluster's image, even with `--no-resolve-image`, and `--pull` has no effect on it. If
the name was removed, an update warns, and the service keeps its image.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress

from msgspec import Struct

from covey.errors import InvalidArgument, NotFound

from .images.reference import parse, split_registry
from .objects import ClusterImage as ClusterImage
from .objects import ImageBlob as ImageBlob
from .specs import ContainerSpec, ServiceSpec

_ID = re.compile(r"(?:sha256:)?([0-9a-f]{1,64})")


class ImageHolder(Struct, frozen=True):
    """A node that has the blobs of an image. It is not `available` while it is down."""

    node_id: str = ""
    name: str = ""
    available: bool = False


class ListedImage(Struct, frozen=True):
    """An image as lists show it. `services` have revisions that refer to it; `problem` says that copies are missing."""

    image: ClusterImage = ClusterImage()
    holders: tuple[ImageHolder, ...] = ()
    services: tuple[str, ...] = ()
    problem: str = ""


class RemovedNames(Struct, frozen=True):
    """The names that the image `digest` has lost. It stays if it has `other_names`, or `services` refer to it."""

    names: tuple[str, ...] = ()
    digest: str = ""
    services: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()


def image_reference(spec: ContainerSpec) -> str:
    """The reference to pull: the image as the user wrote it, with the digest that it had then."""
    if not spec.image_digest or "@" in spec.image:
        return spec.image
    return f"{spec.image}@{spec.image_digest}"


def cluster_image_of(spec: ServiceSpec) -> tuple[str, ...]:
    """Return the digest of the cluster's image that a spec refers to, or nothing."""
    container = spec.task.container
    return (container.image_digest,) if container.image_from_cluster else ()


def own_bytes(chosen: Collection[ClusterImage], images: Iterable[ClusterImage]) -> int:
    """Return the size of the blobs of the `chosen` images that no other of all `images` has."""
    ids = {each.id for each in chosen}
    shared = {blob for each in images if each.id not in ids for blob in each.blobs}
    return sum(blob.size_bytes for blob in {blob for each in chosen for blob in each.blobs} - shared)


def removal_command(images: Iterable[ClusterImage]) -> str:
    """Return the command that removes these images, with all their names."""
    return "covey image rm " + " ".join(name for each in images for name in each.names or (each.id,))


def image_name(text: str) -> str:
    """Return a name as the cluster stores it: `web:latest`. Raises `InvalidArgument` if it is none."""
    reference = parse(text)
    if reference.digest:
        raise InvalidArgument(f"image {text!r}: a name cannot have a digest; write it like web:1.2")
    return reference.familiar


def as_tags(*texts: str) -> tuple[str, ...]:
    """Return the tags to which a search for these images can be limited; none if one may be an id or a digest."""
    try:
        return () if any(map(_ID.fullmatch, texts)) else tuple(map(image_name, texts))
    except InvalidArgument:
        return ()


def search_keys(text: str) -> set[str]:
    """Return what finds every image that a text may mean: its tag in full, and the digits of an id or a digest."""
    keys = {match[1]} if (match := _ID.fullmatch(text.rpartition("@")[2])) else set[str]()
    with suppress(InvalidArgument):
        if not (reference := parse(text)).digest:
            keys.add(reference.pull_name)
    return keys


def split_keys(keys: Collection[str]) -> tuple[set[str], tuple[str, ...]]:
    """Return the tags among `search_keys`, and the beginnings of digests."""
    return {each for each in keys if ":" in each}, tuple(f"sha256:{each}" for each in keys if ":" not in each)


def is_pinned_name(text: str) -> bool:
    """Tell whether the cluster's image of this name comes before a registry's: the name has no registry's host.

    `localhost` without a port is none: podman and buildah put it before the names of what they build.
    """
    return split_registry(text.partition("@")[0])[0] in ("", "localhost")


def has_repo_digest(image: ClusterImage, text: str) -> bool:
    """Tell whether `text` names an image by a registry's digest that differs from the cluster's."""
    try:
        reference = parse(text)
    except InvalidArgument:
        return False
    return reference.pull_name in image.repo_digests and reference.digest != image.id


def find_image(images: Iterable[ClusterImage], wanted: str) -> tuple[ClusterImage, str]:
    """Return the image that somebody means, and the name by which it was found; that is empty if a digest was given.

    `wanted` is a name, NAME@DIGEST, or the beginning of the digest of the manifest or of the configuration (Docker's id).
    Raises `NotFound`, or `InvalidArgument` if several are meant.
    """
    every = tuple(images)
    try:
        name = image_name(wanted)
    except InvalidArgument:
        name = ""  # it may still be a digest
    for image in every:
        if name in image.names:
            return image, name
    match = _ID.fullmatch(wanted.rpartition("@")[2])
    begin = f"sha256:{match[1]}" if match else None
    found = [
        each
        for each in every
        if begin and (each.id.startswith(begin) or each.config.digest.startswith(begin))
    ]
    if not found:
        raise NotFound(f"No such image: {wanted}")
    if len({each.config for each in found}) == 1:  # one image, loaded with different compressions
        found = [each for each in found if not each.untagged_ns] or found[:1]
    if len(found) > 1:
        digests = ", ".join(each.id for each in found[:3])
        raise InvalidArgument(f"image {wanted} is ambiguous; use a name, or a whole digest: {digests}")
    return found[0], ""
