"""The interface to the volumes of a node: `VolumeRecord` and `NodeVolumes`."""

import asyncio
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import AbstractAsyncContextManager
from pathlib import Path, PurePosixPath
from typing import NamedTuple, Protocol, TypeVar

from google.protobuf.message import Message
from msgspec import Struct

from covey.errors import AlreadyExists, NotFound
from covey.io.host_mounts import HostMounts
from covey.model.assignments import VolumeReport
from covey.model.objects import VolumeMark
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import ANONYMOUS_LABEL, bound_directory
from covey.wire.codec import from_message

from .node_trash import Disposal
from .told_volumes import ToldVolumes


class VolumeUser(Struct, frozen=True, kw_only=True):
    """What volumes need to know of a container. `agent.runtime.runtime.Container` describes the fields."""

    id: str
    mounts: tuple[Mount, ...] = ()
    service: str = ""
    volume_ids: tuple[str, ...] = ()
    starts_empty: bool = False
    has_standby: bool = False


User = TypeVar("User", bound=VolumeUser)

StageFiller = Callable[[Path], Awaitable[Sequence[str]]]
"""Makes the directory `new` in the stage that it gets, with the files of a volume. Returns warnings."""

IMPORT = "import"
"""The cause of a restore whose files come from a swarm."""


class VolumeRecord(Struct, frozen=True):
    """What a node knows of a volume. `options` are those of Docker's driver `local`; without any, it is a directory.

    `used`: a container could write to it, or a backup was restored to it; None if an earlier release made it.
    `restored_ns` is of the last restore that was completed. While it is `restoring`, its files are being exchanged.
    `emptied_ns` is when it last began anew because its directory had vanished. It was no longer `used` then.
    `generation_ns` is when it last got another directory, and always rises. Those that it has left keep a lower one.
    It has a `mark` once the managers have told its id, and gets `next_mark` if the restore under way is completed.
    `source` and `next_source` go with those: the mark that the files had, if they come from the trash.
    While it is `used`, but nothing was written to it, `untouched` is the fingerprint of its files (`io/change_times.py`).
    `saved` is their fingerprint at its last backup or restore, and `saved_stamp` the stamp from which on they were so.
    `made_for` is SERVICE:PATH of the mount for which an anonymous volume was created.

    Three fields count only in the copy that outlives the volume's disk. `is_mount`: its directory was a mount point.
    `identity` is the `file_identity` of that directory. `is_lost`: it was found missing, and has not come back.
    """

    name: str
    labels: dict[str, str] = {}
    options: dict[str, str] = {}
    created_ns: int = 0
    used: bool | None = None
    restored_ns: int = 0
    restoring: bool = False
    emptied_ns: int = 0
    generation_ns: int = 0
    made_for: str = ""
    mark: VolumeMark | None = None
    next_mark: VolumeMark | None = None
    untouched: str = ""
    is_mount: bool = False
    identity: str = ""
    is_lost: bool = False
    source: VolumeMark | None = None
    next_source: VolumeMark | None = None
    saved: str = ""
    saved_stamp: int = 0

    @property
    def anonymous(self) -> bool:
        """Whether it was created without a name."""
        return ANONYMOUS_LABEL in self.labels


class SetAside(Struct, frozen=True):
    """Files that a volume had until `cause` replaced them. A later copy has a higher `id`. `bytes` -1: not known."""

    volume: str
    id: int
    at_ns: int
    cause: str
    bytes: int = -1


class FilesToSave(NamedTuple):
    """What a backup reads: a `directory`, `without` some paths in it, and with copies that stand in for the `staged`.

    `unsaved` says why a database is left out, with the remedy.
    """

    directory: Path
    without: Collection[str] = ()
    staged: Mapping[str, Path] = {}
    unsaved: str = ""


class NodeVolumes(Protocol):
    """The volumes of this node that have names. Those without belong to their containers.

    Containers may begin to use a volume at any time. So whoever wants nobody to use one asks `uses` first, then looks who
    uses it, and passes the number on: if it has changed, the call raises `Conflict` and changes nothing.

    `Unavailable` is raised for errors of the disk, and if a file server does not answer.
    """

    changed: asyncio.Event
    """Set when a volume was created, first used, restored or removed, when its entries in the trash have changed, or to
    ask for a report. The reporter clears it."""

    on_event: Callable[[str, str, str], None]
    """Set by the agent. Called with `create` or `destroy`, a volume's name, and why its files were deleted at once."""

    told: Callable[[], ToldVolumes]
    """Set by the agent. Returns the volumes of its assignments, in any thread."""

    async def report(self) -> VolumeReport:
        """Mark, stamp and retire what is due. Then list all volumes with the verdicts. No file server is asked."""
        ...

    async def require_marks(
        self, expected: Mapping[str, VolumeMark], *, stamp: int | None = None
    ) -> Sequence[VolumeMark]:
        """Refuse directories that lack the id or generation that a call expects of their names, or have a lower stamp.

        With a `stamp`, raise theirs to at least that, durably, unless the disk is full. Returns their marks.
        """
        ...

    def note_writers(self, names: Collection[str]) -> None:
        """Have the next report raise the stamps of these volumes, as tasks could write to them.

        If one of them is to be retired, that is tried at once: its last container may have ended.
        """
        ...

    async def find_unwritten(self, names: Collection[str], host: HostMounts) -> Collection[str]:
        """Select the volumes to which nothing was written since their first writer got them."""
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

    async def free_bytes(self, *, with_trash: bool = False) -> int:
        """The space that is left for volumes without options; `with_trash`, also what a restore could evict."""
        ...

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """Create a volume, or return the one that exists.

        Raises `AlreadyExists` if options are given, and the volume has others.
        """
        ...

    async def faults(self, names: Collection[str]) -> Mapping[str, str]:
        """Select the volumes that no task can get, each with `VANISHED` or `UNMOUNTED`."""
        ...

    async def note_replaced(self, name: str) -> None:
        """Note that the agent itself has replaced the directory of a volume, so that this is no loss."""
        ...

    async def accept_files(self, name: str) -> None:
        """Take the present files of a lost volume as its data. They may be of any age, so it loses its id.

        Raises `FailedPrecondition` if it has none.
        """
        ...

    def uses(self, name: str) -> int:
        """A number that changes whenever another container is given the volume."""
        ...

    async def remove(
        self, name: str, uses: int, cause: str = "remove", *, keep: bool = True
    ) -> Disposal | None:
        """Remove a volume. Raises `NotFound` or `FailedPrecondition`.

        With `keep`, a user has asked for it: reports say so, and its files are offered to the trash. Returns what became
        of them then; None if there were none.
        Directories and file servers that were mounted keep their files.
        """
        ...

    async def preview_removal(self, name: str) -> Disposal | None:
        """Say what `remove` would do with the files of a volume."""
        ...

    def back_up(self, name: str, *, is_database: Callable[[], bool] = bool) -> AsyncGenerator[bytes, None]:
        """Yield a tar archive of what `at_one_moment` gives. Raises `FailedPrecondition` if that lacks a database."""
        ...

    def at_one_moment(
        self,
        name: str,
        without: Collection[str] = (),
        *,
        is_database: Callable[[], bool] = bool,
        next_ns: int = 0,
    ) -> AbstractAsyncContextManager[FilesToSave]:
        """Give the volume's files to a backup, each database as of one moment. `SaveBackup` describes the options.

        If `is_database` says so, all of the volume is one database, whatever its files look like.
        Raises `NotFound`, and refuses a volume that is lost.
        """
        ...

    async def restore(
        self,
        name: str,
        files: AsyncIterator[bytes] | StageFiller,
        uses: int | None,
        *,
        cause: str = "restore",
        keep: bool = True,
        amend: Callable[[Path], Awaitable[None]] | None = None,
        size: int = 0,
        mark: VolumeMark | None = None,
    ) -> Sequence[str]:
        """Replace the volume's files by those of a tar archive or a `StageFiller`, or leave them if that fails.

        It gets the id of `mark`, or else of the told volume, and a generation and a stamp above those and its own.

        The volume is created if it is not there. With `uses` None, containers may use it meanwhile. Returns warnings.
        `amend` may change the unpacked files, in the directory that it gets, before they replace the old ones.

        With `keep`, the old files go to the trash with the `cause`, unless there are none or the volume has options.
        Room is made as by `with_room`, unless the expected `size` (0: unknown) cannot fit anyway.
        """
        ...

    async def copy_folder(
        self, name: str, folder: str, uses: int, check: Callable[[], Awaitable[None]], *, stays_current: bool
    ) -> Sequence[str]:
        """Do as `restore` with the files of a folder, but do not note a restore. Raises `AlreadyExists` for other data.

        `folder` is written as in `covey.derived.copied_folder`.

        `check` raises if a task can write to the folder. If a container gets it after that, `Conflict` is raised. With
        `stays_current`, the report names the folder until a container gets it or the volume writable.
        """
        ...

    async def revert(self, name: str, id: int, uses: int | None, *, keep: bool = True) -> Sequence[str]:
        """Do as `restore` with files that were set aside. If it fails, they still are. Raises `NotFound`."""
        ...

    async def restore_trashed(self, name: str, number: int, uses: int) -> Sequence[str]:
        """Do as `revert` with any entry of the trash. A removed volume gets its labels back if it gets its name.

        It also gets its mark back, unless a volume of that name is in use on this node. A pinned entry of a named volume
        is copied if it gets another name, and stays in the trash.
        """
        ...

    async def set_aside(self, names: Collection[str], *, sizes: bool = False) -> Sequence[SetAside]:
        """The replaced files of these volumes in the trash, oldest first; not those of earlier volumes of a name."""
        ...

    async def remove_set_aside(self, copy: SetAside) -> bool:
        """Delete a copy, unless the managers have pinned it. Returns whether it has deleted it."""
        ...

    def with_room(self, pieces: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        """Pass on what is written to volumes. If their disk is about to be full, first delete from the trash."""
        ...

    async def receive(
        self,
        name: str,
        archive: AsyncIterator[bytes],
        uses: int,
        labels: Mapping[str, str],
        size: int = 0,
        mark: VolumeMark | None = None,
    ) -> Sequence[str]:
        """Do as `restore` for the target of a move, which gets these labels and this mark. It is not noted as `used`.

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


def marks_in(messages: Mapping[str, Message]) -> dict[str, VolumeMark]:
    """Return the marks that a call has by name."""
    return {name: from_message(each, VolumeMark) for name, each in messages.items()}


def is_named(mount: Mount) -> bool:
    """Whether this is a volume that outlives its container."""
    return mount.kind is MountKind.VOLUME and bool(mount.source)


def volume_names(mounts: Iterable[Mount]) -> tuple[str, ...]:
    """The named volumes among the mounts."""
    return tuple(sorted({each.source for each in mounts if is_named(each)}))


def written_folders(mounts: Iterable[Mount]) -> list[str]:
    """The paths of the node to which the mounts let a container write."""
    paths = (
        each.source if each.kind is MountKind.BIND else bound_directory(each.volume_options)
        for each in mounts
        if not each.read_only
    )
    return list(filter(None, paths))


def overlaps(one: str, other: str) -> bool:
    """Whether two paths are the same, or one lies in the other."""
    return PurePosixPath(one).is_relative_to(other) or PurePosixPath(other).is_relative_to(one)
