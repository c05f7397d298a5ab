"""The interface to the volumes of a node: `VolumeRecord` and `NodeVolumes`."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from covey.errors import AlreadyExists, NotFound
from covey.model.assignments import VolumeReport
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import ANONYMOUS_LABEL


class VolumeRecord(Struct, frozen=True):
    """What a node knows of a volume. `options` are those of Docker's driver `local`; without any, it is a directory.

    `used`: a container could write to it, or a backup was restored to it; None if an earlier release made it.
    `restored_ns` is of the last restore that was completed. While it is `restoring`, its files are being exchanged.
    `emptied_ns` is when its directory was last found to have vanished. It was no longer `used` then.
    """

    name: str
    labels: dict[str, str] = {}
    options: dict[str, str] = {}
    created_ns: int = 0
    used: bool | None = None
    restored_ns: int = 0
    restoring: bool = False
    emptied_ns: int = 0

    @property
    def anonymous(self) -> bool:
        """Whether it was created without a name."""
        return ANONYMOUS_LABEL in self.labels


class NodeVolumes(Protocol):
    """The volumes of this node that have names. Those without belong to their containers.

    Containers may begin to use a volume at any time. So whoever wants nobody to use one asks `uses` first, then looks who
    uses it, and passes the number on: if it has changed, the call raises `Conflict` and changes nothing.

    `Unavailable` is raised for errors of the disk, and if a file server does not answer.
    """

    changed: asyncio.Event
    """Set when a volume was created, first used, restored or removed, or to ask for a report. The reporter clears it."""

    async def report(self) -> VolumeReport:
        """All volumes, as the managers are told of them. No file server is asked."""
        ...

    async def list(self) -> Sequence[VolumeRecord]:
        """All volumes, ordered by name. No file server is asked."""
        ...

    def mountpoint(self, volume: VolumeRecord) -> Path:
        """Where its files are while a container uses it and, unless it has options, at any other time."""
        ...

    async def sizes(self, names: Collection[str]) -> Mapping[str, int]:
        """How many bytes these volumes take on the node's disk. Those that have options are left out."""
        ...

    async def free_bytes(self) -> int:
        """The space that is left for volumes without options."""
        ...

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """Create a volume, or return the one that exists.

        Raises `AlreadyExists` if options are given, and the volume has others.
        """
        ...

    def uses(self, name: str) -> int:
        """A number that changes whenever another container is given the volume."""
        ...

    async def remove(self, name: str, uses: int) -> None:
        """Remove a volume with its files. Raises `NotFound` or `FailedPrecondition`.

        Directories and file servers that were mounted keep their files.
        """
        ...

    def back_up(self, name: str, without: Collection[str] = ()) -> AsyncGenerator[bytes, None]:
        """Yield the volume's files as a tar archive. Raises `NotFound`.

        `without` are paths from the volume's top, such as `db/app.db-wal`. They are left out, and may change meanwhile.
        """
        ...

    async def restore(self, name: str, archive: AsyncIterator[bytes], uses: int | None) -> Sequence[str]:
        """Replace the volume's files by those of a tar archive, or leave them as they are if that fails.

        The volume is created if it is not there. With `uses` None, containers may use it meanwhile. Returns warnings.
        """
        ...

    async def receive(
        self, name: str, archive: AsyncIterator[bytes], uses: int, labels: Mapping[str, str]
    ) -> Sequence[str]:
        """Do as `restore` for the target of a move, which gets these labels. It is not noted as restored, nor as `used`.

        Raises what `check_receives` does.
        """
        ...

    def digest(self, name: str) -> AsyncGenerator[tuple[int, str], None]:
        """Read all files, and yield how many bytes have been read; at last with their digest. Raises `NotFound`."""
        ...


def check_receives(name: str, volume: VolumeRecord | None) -> VolumeRecord:
    """Refuse to move files to a volume that was removed, or has data of its own. The managers may not know yet."""
    if volume is None:
        raise NotFound(f"volume {name} has just been removed on this node; run the command again")
    if volume.used or volume.options:
        raise AlreadyExists(
            f"this node has a volume {name} already; remove it first (covey volume rm --node)"
        )
    return volume


def is_named(mount: Mount) -> bool:
    """Whether this is a volume that outlives its container."""
    return mount.kind is MountKind.VOLUME and bool(mount.source)


def volume_names(mounts: Iterable[Mount]) -> tuple[str, ...]:
    """The named volumes among the mounts."""
    return tuple(sorted({each.source for each in mounts if is_named(each)}))
