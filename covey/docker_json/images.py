"""The images of a node in Docker's JSON."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from fnmatch import fnmatchcase
from typing import Any

import msgspec

from covey.images.node_names import familiar_name, repo_digests
from covey.v1.images_pb2 import Image

from .common import DockerPart, always, date

NO_IMAGE = "<missing>"  # how Docker calls the layers that are no images of their own


class DockerImageSummary(DockerPart, frozen=True):
    """An image in `GET /images/json`. -1 means that a number was not asked for."""

    Id: str = always("")
    ParentId: str = always("")
    RepoTags: list[str] = always([])
    RepoDigests: list[str] = always([])
    Created: int = always(0)
    Size: int = always(0)
    VirtualSize: int = always(0)  # for clients of API 1.43 and older
    SharedSize: int = always(-1)
    Labels: dict[str, str] | None = always(None)
    Containers: int = always(-1)


class DockerRootFs(DockerPart, frozen=True):
    """The layers of an image, by the digests of their content."""

    Type: str = always("layers")
    Layers: list[str] = always([])


class DockerImage(DockerPart, frozen=True):
    """An image in `GET /images/{name}/json`. `Config` is as the image has it."""

    Id: str = always("")
    RepoTags: list[str] = always([])
    RepoDigests: list[str] = always([])
    Parent: str = always("")
    Comment: str = always("")
    Created: str = always("")
    DockerVersion: str = always("")
    Author: str = always("")
    Config: dict[str, Any] = always({})
    Architecture: str = always("")
    Variant: str = ""
    Os: str = always("linux")
    Size: int = always(0)
    VirtualSize: int = always(0)
    GraphDriver: dict[str, Any] = always({"Data": None, "Name": "overlay2"})
    RootFS: DockerRootFs = always(DockerRootFs())
    Metadata: dict[str, str] = always({"LastTagTime": "0001-01-01T00:00:00Z"})


class DockerHistoryItem(DockerPart, frozen=True):
    """A step in which an image was built."""

    Id: str = always(NO_IMAGE)
    Created: int = always(0)
    CreatedBy: str = always("")
    Tags: list[str] | None = always(None)
    Size: int = always(0)
    Comment: str = always("")


class _BuildStep(msgspec.Struct, frozen=True):
    """An item of `history` in an image configuration of OCI."""

    created: str = ""
    created_by: str = ""
    comment: str = ""
    empty_layer: bool = False


class _RootFs(msgspec.Struct, frozen=True):
    diff_ids: list[str] = []


class _ImageConfiguration(msgspec.Struct, frozen=True):
    """An image configuration of OCI, as far as Docker's JSON shows it."""

    created: str = ""
    author: str = ""
    comment: str = ""
    architecture: str = ""
    variant: str = ""
    os: str = "linux"
    config: dict[str, Any] | None = None
    rootfs: _RootFs | None = None
    history: list[_BuildStep] | None = None


def is_called(names: Iterable[str], pattern: str) -> bool:
    """Return whether an image has a name that fits a pattern of the filter `reference`, with or without its tag."""
    wanted = familiar_name(pattern)
    return any(
        _matches(each, wanted)
        for name in map(familiar_name, names)
        for each in (name, name.partition("@")[0], _without_tag(name))
    )


def _matches(name: str, pattern: str) -> bool:
    """Match as Go's `path.Match` does: no wildcard matches a slash, and only ^ negates a class."""
    parts, patterns = name.split("/"), pattern.replace("[!", "[ !").replace("[^", "[!").split("/")
    return len(parts) == len(patterns) and all(map(fnmatchcase, parts, patterns))


def with_matching_names(image: Image, patterns: Sequence[str]) -> Image:
    """Return an image with only the names that fit the filter `reference`: scripts remove what is listed."""
    if not patterns:
        return image
    found = Image()
    found.CopyFrom(image)
    for names in (found.tags, found.digests):
        names[:] = [name for name in names if any(is_called([name], each) for each in patterns)]
    return found


def _without_tag(name: str) -> str:
    before, colon, tag = name.rpartition(":")
    return before if colon and "/" not in tag else name


def image_summary(image: Image, *, shared: bool = False, containers: bool = False) -> DockerImageSummary:
    """Return an item of the list of images."""
    return DockerImageSummary(
        Id=f"sha256:{image.id}",
        RepoTags=[familiar_name(each) for each in image.tags],
        RepoDigests=[familiar_name(each) for each in repo_digests(image)],
        Created=image.created_ns // 1_000_000_000,
        Size=image.size_bytes,
        VirtualSize=image.size_bytes,
        SharedSize=image.shared_bytes if shared else -1,
        Labels=dict(image.labels) or None,
        Containers=len(image.task_ids) if containers else -1,
    )


def image_details(image: Image) -> DockerImage:
    """Return an image with its configuration."""
    read = _read(image)
    return DockerImage(
        Id=f"sha256:{image.id}",
        RepoTags=[familiar_name(each) for each in image.tags],
        RepoDigests=[familiar_name(each) for each in repo_digests(image)],
        Created=read.created or date(image.created_ns),
        Comment=read.comment or (read.history[-1].comment if read.history else ""),
        Author=read.author,
        Config=read.config or {},
        Architecture=read.architecture,
        Variant=read.variant,
        Os=read.os,
        Size=image.size_bytes,
        VirtualSize=image.size_bytes,
        RootFS=DockerRootFs(Layers=read.rootfs.diff_ids if read.rootfs else []),
    )


def image_history(image: Image) -> Sequence[DockerHistoryItem]:
    """Return the steps in which an image was built, the last one first. Without a history, these are its layers."""
    sizes = list(image.layer_bytes)
    steps = _read(image).history or [_BuildStep() for _ in sizes]
    items = [
        DockerHistoryItem(
            Created=_seconds(step.created),
            CreatedBy=step.created_by,
            Size=0 if step.empty_layer or not sizes else sizes.pop(0),
            Comment=step.comment,
        )
        for step in reversed(steps)
    ]
    if not items:
        return items
    tags = [familiar_name(each) for each in image.tags]
    return [msgspec.structs.replace(items[0], Id=f"sha256:{image.id}", Tags=tags or None), *items[1:]]


def _seconds(time: str) -> int:
    try:
        return max(0, int(datetime.fromisoformat(time).timestamp()))
    except ValueError:
        return 0


def _read(image: Image) -> _ImageConfiguration:
    """Read an image's configuration. One that is broken shows nothing, so that the others can still be listed."""
    try:
        return msgspec.json.decode(image.configuration or b"{}", type=_ImageConfiguration)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return _ImageConfiguration()
