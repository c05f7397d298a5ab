"""Volumes in Docker's JSON."""

from collections.abc import Iterable, Mapping

from msgspec.structs import asdict

from covey.client.volumes import NodeVolume

from .common import NEVER, DockerPart, always, date


class DockerVolumeUsage(DockerPart, frozen=True):
    """How many containers use a volume, and how large it is. -1 stands for unknown."""

    RefCount: int = always(-1)
    Size: int = always(-1)


class DockerNodeVolume(DockerPart, frozen=True):
    """A volume of a node. `Node` is not Docker's, and empty where only one node is asked."""

    CreatedAt: str = always(NEVER)
    Driver: str = always("local")
    Labels: dict[str, str] | None = always(None)
    Mountpoint: str = always("")
    Name: str = always("")
    Options: dict[str, str] | None = always(None)
    Scope: str = always("local")
    UsageData: DockerVolumeUsage | None = None
    Node: str = ""


class VolumeWithCopies(DockerNodeVolume, frozen=True):
    """What the templates of `covey volume inspect` get. Docker's API has no `Copies`."""

    Copies: tuple[dict[str, object], ...] | None = always(None)


class DockerVolumeList(DockerPart, frozen=True):
    """The answer to `GET /volumes`."""

    Volumes: tuple[DockerNodeVolume, ...] = always(())
    Warnings: tuple[str, ...] | None = always(None)


def volume(item: NodeVolume, *, with_usage: bool = False) -> DockerNodeVolume:
    """Return a volume."""
    return DockerNodeVolume(
        CreatedAt=date(item.created_at_ns),
        Driver=item.driver,
        Labels=item.labels or None,
        Mountpoint=item.mountpoint,
        Name=item.name,
        Options=item.options or None,
        UsageData=DockerVolumeUsage(item.references, item.size_bytes) if with_usage else None,
        Node=item.node,
    )


def volume_with_copies(item: NodeVolume, copies: Iterable[Mapping[str, object]] | None) -> VolumeWithCopies:
    """Return a volume with its copies, whose keys get capitals like Docker's. None: they could not be read."""
    if copies is None:
        return VolumeWithCopies(**asdict(volume(item)))
    shown = tuple({key.capitalize(): value for key, value in each.items()} for each in copies)
    return VolumeWithCopies(**asdict(volume(item)), Copies=shown)


def volumes(items: Iterable[NodeVolume]) -> DockerVolumeList:
    """Return a list of volumes."""
    return DockerVolumeList(tuple(volume(each) for each in items))
