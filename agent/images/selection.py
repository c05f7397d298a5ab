"""Finds the images that people mean, by name, id or label. Pure."""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from covey.errors import InvalidArgument, NotFound
from covey.model.cluster_images import split_keys
from covey.model.images.reference import parse

from .images import PresentImage

_ID = re.compile(r"(?:sha256:)?([0-9a-f]{1,64})")


class FoundImage(NamedTuple):
    """An image, and the name by which it was asked for; empty if that was its id."""

    image: PresentImage
    name: str = ""


def find_image(images: Iterable[PresentImage], wanted: str) -> FoundImage:
    """Return the image that somebody means: a reference, an id, or the beginning of an id.

    Raises `NotFound`, or `InvalidArgument` if several are meant.
    """
    every = tuple(images)
    try:
        name = parse(wanted).pull_name
    except InvalidArgument:
        name = ""
    for image in every:
        if name in all_names(image):
            return FoundImage(image, name if name in image.names else "")
    match = _ID.fullmatch(wanted)
    found = [image for image in every if match is not None and image.id.startswith(match[1])]
    if not found:
        raise NotFound(f"No such image: {wanted}")
    if len(found) > 1:
        raise InvalidArgument(f"image {wanted} is ambiguous ({len(found)} matches found); use more of its id")
    return FoundImage(found[0])


def with_keys(images: Iterable[PresentImage], keys: Collection[str]) -> Sequence[PresentImage]:
    """Select the images that `search_keys` find."""
    tags, digests = split_keys(keys)

    def has_digest(image: PresentImage) -> bool:
        named = (name.partition("@")[2] for name in image.names)
        own = (f"sha256:{image.id}", image.digest, *named, *(digest for _, digest in image.pulls))
        return any(each.startswith(digests) for each in own)

    return [each for each in images if not tags.isdisjoint(each.names) or (digests and has_digest(each))]


def all_names(image: PresentImage) -> Sequence[str]:
    """Return the names of an image, and those that it has by its digests. Those of registries come first."""
    return list(dict.fromkeys((*registry_digests(image), *sorted(image.names))))


def registry_digests(image: PresentImage) -> Sequence[str]:
    """Return the names by digest under which registries have an image. Each may have another manifest for it."""
    found = list[str]()
    for repository in sorted({repository_of(name) for name in image.names if name}):
        digests = [digest for key, digest in image.pulls if key == repository_key(repository)]
        if not digests and image.digest and not image.from_cluster:
            digests = [image.digest]
        found += (f"{repository}@{digest}" for digest in digests)
    return [*found, *(name for name in image.names if "@" in name and not image.from_cluster)]


def repository_key(repository: str) -> str:
    """Return a hash of a repository's name, which itself may be too long for the name of a file."""
    return hashlib.sha256(repository.encode()).hexdigest()[:16]


def repository_of(name: str) -> str:
    """Return a name without its tag or digest."""
    repository, at, _ = name.partition("@")
    return repository if at else name.rpartition(":")[0]


def other_names(image: PresentImage, name: str) -> Sequence[str]:
    """Return the names that an image keeps without `name`. Those by its digest go with the last tag of a repository."""
    if not name:
        return ()
    repository = repository_of(name)
    return [each for each in image.names if each != name and not each.startswith(f"{repository}@")]


def is_tagged(image: PresentImage) -> bool:
    """Return whether an image has a name with a tag."""
    return any("@" not in name for name in image.names)


def has_labels(labels: Mapping[str, str], wanted: Iterable[str]) -> bool:
    """Return whether there are all `wanted` labels: KEY or KEY=VALUE, with a ! before it if it must not be there."""
    for text in wanted:
        key, equals, value = text.removeprefix("!").partition("=")
        if (key in labels and (not equals or labels[key] == value)) == text.startswith("!"):
            return False
    return True
