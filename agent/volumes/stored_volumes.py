"""Implements `NodeVolumes` with directories and mounts of this node.

A volume without options is a directory on the node's disk. A volume with options is mounted, often from a file server.
`stages.py` has the steps by which its files are replaced.
"""

# shell: runs the programs that read and write volumes

import asyncio
import logging
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import aclosing, asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from typing import TypeVar
from uuid import uuid4

from msgspec.structs import replace

from agent.mounts import is_mounted
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io.call_errors import uncancelled
from covey.io.host_mounts import HostMounts, NotMounted
from covey.model.assignments import VolumeReport
from covey.model.objects import VolumeMark
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import bound_directory, mounted_type
from covey.trash.entries import TrashKind, TrashNote
from covey.trash.folders import names_in

from .io.disk_room import shortage
from .io.trash import Trash
from .io.volume_files import STAGE
from .io.volume_mounts import VolumeMounts
from .io.volume_program import VolumeFilesError, digest, measure, work_on_files
from .io.volume_trash import RemovalTerms, plan_exchange, removal_note, replaced_note, take_away
from .node_trash import Disposal
from .node_volumes import (
    IMPORT,
    SetAside,
    StageFiller,
    User,
    VolumeRecord,
    VolumeUser,
    check_receives,
    volume_names,
)
from .stages import Stages, disk_errors
from .volume_errors import VolumeLost
from .volume_records import VolumeRecords
from .volumes import Volumes

_log = logging.getLogger(__name__)
T = TypeVar("T")


class StoredVolumes:
    """See `NodeVolumes`."""

    def __init__(self, volumes: Volumes, records: VolumeRecords, mounts: VolumeMounts, trash: Trash) -> None:
        self._volumes = volumes
        self._records = records
        self._mounts = mounts
        self._trash = trash
        self._stages = Stages(volumes, records, trash, self._change)
        self._busy = dict[str, str]()  # what is being done to a volume, by its name: "restored"
        self._unresumed: set[str] | None = None  # see `_resume`; None until the volumes could be listed
        self._resuming = asyncio.Lock()
        self.changed = asyncio.Event()
        trash.on_changed = self.changed.set
        self.on_event: Callable[[str, str, str], None] = lambda _action, _name, _reason: None

    async def open(self, in_use: Collection[str] = ()) -> None:
        """Complete the previous agent's restores now, and its removals later. Its containers have `in_use`."""
        self._records.adopt(in_use)
        try:
            await self._resume()
        except NotMounted as error:
            _log.warning("volumes are unavailable until their disk is mounted: %s", error)

    async def _resume(self, *names: str) -> None:
        """Do the work of `open` for these volumes, or for all that are mounted, unless it is done. Raises `NotMounted`.

        A disk may come after the agent has started, so this precedes each use of a volume.
        """
        if self._unresumed is not None and self._unresumed.isdisjoint(names or self._unresumed):
            return
        async with self._resuming:
            if self._unresumed is None:
                await asyncio.to_thread(self._records.open)
                for left in await asyncio.to_thread(self._records.leftovers):
                    self._trash.delete_hidden(left)
                self._unresumed = set(await asyncio.to_thread(self._records.names))
            host = HostMounts()
            for name in sorted(self._unresumed.intersection(names or self._unresumed)):
                try:
                    await self._resume_restore(name, host)
                except NotMounted:
                    if names:
                        raise
                    continue
                except (CoveyError, OSError) as error:
                    _log.warning("volume %s: an interrupted restore may not be completed: %s", name, error)
                self._unresumed.remove(name)

    async def _resume_restore(self, name: str, host: HostMounts) -> None:
        """Complete the restore of a volume, if the previous agent was interrupted in one, and remove its stage."""
        volume, directory = await asyncio.to_thread(self._records.read, name, host), self._volumes.named(name)
        if volume is not None and volume.options and volume.restoring:
            try:
                async with self._mounted(volume) as mounted:
                    await self._stages.tidy(name, mounted, mounted / STAGE)
            except NotMounted:
                raise
            except CoveyError:
                # Give the restore up. A later attempt would replace files that tasks have written meanwhile.
                await self._change(partial(self._records.end_restore, name, completed=False))
                raise
        elif volume is not None and (volume.restoring or await _exists(self._volumes.stage(name))):
            await self._stages.tidy(name, directory, self._volumes.stage(name))
        if volume is not None and await _exists(aside := directory.with_name("aside")):
            await asyncio.to_thread(self._trash.folders.adopt_set_aside, aside, replaced_note(volume))

    async def report(self) -> VolumeReport:
        """See `NodeVolumes.report`."""
        try:
            await self._resume()
            earlier, report = await self._trash.report(), await asyncio.to_thread(self._records.report)
            return replace(report, trash=(trash := await self._trash.report()) and trash.since(earlier))
        except OSError as error:
            raise Unavailable(f"the volumes cannot be listed: {error}; check the disk of the node") from error

    async def use(self, container: User) -> User:
        """See `VolumeRecords.use`."""
        await self._resume(*volume_names(container.mounts))
        return await self._change(partial(self._records.use, container))

    async def note_directories(self, container: VolumeUser) -> None:
        """See `VolumeRecords.note_directory`."""
        for name in volume_names(container.mounts):
            with disk_errors(name, "opened"):
                await self._change(partial(self._records.note_directory, name))

    async def _change(self, work: Callable[[], T]) -> T:
        """Run `work` in a thread, to its end even if the caller is cancelled. Sets `changed` if a record was written."""

        async def change() -> T:
            before = self._records.changes
            try:
                return await asyncio.to_thread(work)
            finally:
                if self._records.changes != before:
                    self.changed.set()
                while self._records.events:
                    self.on_event(*self._records.events.popleft())

        return await uncancelled(change())

    async def list(self) -> Sequence[VolumeRecord]:
        """See `NodeVolumes.list`."""
        return await asyncio.to_thread(self._records.list)

    def mountpoint(self, volume: VolumeRecord) -> Path:
        """See `NodeVolumes.mountpoint`."""
        if volume.options:
            return self._mounts.data("", 0, _mount_of(volume))
        return self._volumes.named(volume.name)

    async def sizes(self, names: Collection[str]) -> Mapping[str, int]:
        """See `NodeVolumes.sizes`."""
        plain = (each.name for each in await self.list() if not each.options and each.name in names)
        return await measure({str(self._volumes.named(name)): name for name in plain})

    async def free_bytes(self, *, with_trash: bool = False) -> int:
        """See `NodeVolumes.free_bytes`."""
        try:
            free = await asyncio.to_thread(self._volumes.free_bytes)
            if with_trash:
                free += (await asyncio.to_thread(self._trash.reclaimable_bytes, self._records.directory))[0]
            return free
        except OSError as error:
            raise Unavailable(f"the free space is not known: {error}; check the disk of the node") from error

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """See `NodeVolumes.create`."""
        with disk_errors(volume.name, "created"):
            await self._resume(volume.name)
            return await self._change(partial(self._records.create, volume))

    async def faults(self, names: Collection[str]) -> Mapping[str, str]:
        """See `NodeVolumes.faults`."""
        return await self._change(partial(self._records.faults, names))

    async def note_replaced(self, name: str) -> None:
        """See `NodeVolumes.note_replaced`."""
        await self._change(partial(self._records.note_replaced, name))

    async def accept_files(self, name: str) -> None:
        """See `NodeVolumes.accept_files`."""
        await self._resume(name)
        with self._as_busy(name, "accepted"), disk_errors(name, "accepted"):
            await self._change(partial(self._records.accept_files, name))

    def uses(self, name: str) -> int:
        """See `NodeVolumes.uses`."""
        return self._records.uses(name)

    async def remove(
        self, name: str, uses: int, cause: str = "remove", *, keep: bool = True
    ) -> Disposal | None:
        """See `NodeVolumes.remove`. Files that the trash does not take are deleted in the background."""
        return await self.remove_as(
            name, uses, RemovalTerms(cause, is_requested=True) if keep else RemovalTerms()
        )

    async def remove_as(self, name: str, uses: int, how: RemovalTerms) -> Disposal | None:
        """Do as `remove`, also if no user has asked for it."""
        with self._as_busy(name, "removed"):
            return await uncancelled(self._remove(name, uses, how))

    async def _remove(self, name: str, uses: int, how: RemovalTerms) -> Disposal | None:
        rename = partial(take_away, self._trash, self._volumes, how)
        async with self._closed(name, uses):
            with disk_errors(name, "removed"):
                await self._resume(name)
                if await _exists(
                    stage := self._volumes.stage(name)
                ):  # after an error, it may have files to keep
                    await self._stages.rescue(name, self._volumes.named(name), stage)
                return await self._change(partial(self._records.remove, name, rename))

    @asynccontextmanager
    async def _closed(self, name: str, uses: int | None) -> AsyncIterator[None]:
        """Give the volume to no further container during the block. See `VolumeRecords.close`."""
        try:
            await self._change(partial(self._records.close, name, uses))
            yield
        finally:
            self._records.reopen(name)

    async def preview_removal(self, name: str) -> Disposal | None:
        """See `NodeVolumes.preview_removal`."""

        def preview() -> Disposal | None:
            volume = self._records.read(name)
            note = removal_note(self._volumes, volume, "remove") if volume else None
            return Disposal(note, self._trash.refusal(self._records.directory / name, note)) if note else None

        with disk_errors(name, "read"):
            return await asyncio.to_thread(preview)

    async def digest(self, name: str) -> AsyncGenerator[tuple[int, str], None]:
        """See `NodeVolumes.digest`."""
        async with self.reading(name, "verified") as directory, aclosing(digest(directory)) as steps:
            async for step in steps:
                yield step

    @asynccontextmanager
    async def reading(self, name: str, what: str = "backed up") -> AsyncIterator[Path]:
        """Give the directory with a volume's files to a reader. `what` names the operation in errors."""
        await self._resume(name)
        with self._as_busy(name, what):
            with disk_errors(name, what):
                await self._change(partial(self._records.require_data, name))
            volume = await asyncio.to_thread(self._records.read, name)
            if volume is None:
                raise NotFound(f"there is no volume {name} on this node")
            if not volume.options and await self._make_directory(name):
                # The directory had vanished. The managers do not know that yet, and would take no files for a
                # backup of the data.
                raise VolumeLost(name)
            try:
                async with self._mounted(volume) as directory:
                    yield directory
            except VolumeFilesError as error:
                raise Unavailable(f"volume {name} cannot be read: {error}") from error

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
        """See `NodeVolumes.restore`."""
        await self._prepare_restore(name)
        with self._as_busy(name, "restored"):
            await asyncio.to_thread(self._records.read, name)  # fails early for a missing disk
            source = files if callable(files) else await _after_first_piece(files)
            async with self._restore_target(VolumeRecord(name)) as volume:

                async def fill(stage: Path) -> Sequence[str]:
                    if callable(source):
                        said = await self._stages.fill_by(volume, source, stage, size)
                    else:
                        said = await self._stages.fill_from_archive(volume, source, stage, size)
                    if amend is not None:
                        await amend(stage / "new")
                    return said

                warnings = await self._replace_files(
                    volume, fill, uses, cause if keep else None, unwritten=True, mark=mark
                )
            for warning in warnings:
                _log.warning("volume %s: %s", name, warning)
            return warnings

    async def _prepare_restore(self, name: str) -> None:
        """`CheckedVolumes` first retires the directory that has the name, if it was told to."""

    def _restored_mark(
        self, name: str, wanted: VolumeMark | None, trashed: VolumeMark | None
    ) -> VolumeMark | None:
        """Return the mark of restored files; None leaves it. `trashed` is what they had in the trash. It may block."""
        return wanted or trashed

    @asynccontextmanager
    async def _restore_target(self, new: VolumeRecord) -> AsyncIterator[VolumeRecord]:
        """Yield the volume named as `new`. If it is created for a block that fails, it goes unless it has files."""
        uses, known = self.uses(new.name), await asyncio.to_thread(self._records.read, new.name)
        try:
            yield known or await self.create(new)
        except BaseException:
            if known is None:
                await uncancelled(self._remove_if_unfilled(new.name, uses))
            raise

    async def _remove_if_unfilled(self, name: str, uses: int) -> None:
        """Remove the target of a failed restore, unless it has files.

        A restore can fail or be cancelled after its exchange, and then the volume may have the only copy.
        """

        def is_unfilled() -> bool:
            volume = self._records.read(name)
            if volume is None or volume.options or volume.restoring or volume.restored_ns:
                return False
            return not (names_in(self._volumes.named(name)) or self._volumes.stage(name).exists())

        try:
            if await asyncio.to_thread(is_unfilled):
                await self._remove(name, uses, RemovalTerms())
        except (CoveyError, OSError) as error:  # the caller is told why the restore has failed
            _log.warning("volume %s stays after its failed restore: %s", name, error)

    async def receive(
        self,
        name: str,
        archive: AsyncIterator[bytes],
        uses: int,
        labels: Mapping[str, str],
        size: int = 0,
        mark: VolumeMark | None = None,
    ) -> Sequence[str]:
        """See `NodeVolumes.receive`."""
        with self._as_busy(name, "copied"):
            volume = check_receives(name, await asyncio.to_thread(self._records.read, name))
            fill = partial(self._stages.fill_from_archive, volume, archive, size=size)
            warnings = await self._replace_files(volume, fill, uses, "move", is_backup=False, labels=labels)
            if mark and await self._change(partial(self._records.change_mark, name, lambda _: mark)) != mark:
                raise Unavailable(f"volume {name} cannot be given its id; check the disk of the node")
            return warnings

    async def revert(self, name: str, id: int, uses: int | None, *, keep: bool = True) -> Sequence[str]:
        """See `NodeVolumes.revert`."""
        if await asyncio.to_thread(self._records.read, name) is None:
            raise NotFound(f"there is no volume {name} on this node")
        if all(each.id != id for each in await self.set_aside([name])):
            raise NotFound(
                f"these files of volume {name} are no longer set aside; `covey volume ls` shows those that are"
            )
        return await self._take_back(name, id, uses, "revert" if keep else None)

    async def restore_trashed(self, name: str, number: int, uses: int) -> Sequence[str]:
        """See `NodeVolumes.restore_trashed`."""
        return await self._take_back(name, number, uses, "trash-restore")

    async def _take_back(self, name: str, number: int, uses: int | None, cause: str | None) -> Sequence[str]:
        await self._prepare_restore(name)
        with self._as_busy(name, "restored"), disk_errors(name, "restored"):
            async with self._trash.holding(number) as entry:
                note = entry.note
                # The managers follow a copy by its volume's name. Under another one, they would lose sight of it.
                stays = note.stays and note.is_reported and note.name != name
                # Under another name, the labels would make it a part of a project, whose `down -v` would remove it.
                new = VolumeRecord(name, note.labels if note.name == name else {})
                if is_same := note.kind is TrashKind.VOLUME and note.name == name:
                    new = replace(new, created_ns=note.created_ns)  # by which `set_aside` finds its files
                async with self._restore_target(new) as volume:
                    if volume.options:
                        raise FailedPrecondition(
                            f"volume {name} has mount options, so its current files cannot be "
                            "moved to the trash; restore into another volume"
                        )
                    if cause is None and self._trash.is_needed(note):
                        await self._clear_if_full(name, uses)
                    fill = partial(self._stages.fill_from_trash, volume, entry, copy=stays)
                    labels = note.labels if is_same else None
                    warnings = await self._replace_files(
                        volume, fill, uses, cause, unwritten=note.unwritten, labels=labels, trashed=note
                    )
                if stays:
                    return [
                        *warnings,
                        f"trash entry {entry.id} is a pinned copy of volume {note.name}, so it was copied, and stays; "
                        f"if you do not need it: covey trash rm {entry.id}",
                    ]
                await self._trash.delete(entry, f"copied to volume {name}")  # unless it was renamed
                return warnings

    async def _clear_if_full(self, name: str, uses: int | None) -> None:
        """Delete what a failed restore has written, if its undo may lack room otherwise. No task can start on it."""
        if await asyncio.to_thread(shortage, data := self._volumes.named(name)):
            async with self._closed(name, uses):
                try:
                    await work_on_files("clear", data)
                except VolumeFilesError as error:
                    raise Unavailable(f"volume {name} cannot be emptied: {error}") from error

    async def _replace_files(
        self,
        volume: VolumeRecord,
        fill: StageFiller,
        uses: int | None,
        cause: str | None,
        *,
        is_backup: bool = True,
        unwritten: bool = False,
        labels: Mapping[str, str] | None = None,
        mark: VolumeMark | None = None,
        trashed: TrashNote | None = None,
    ) -> Sequence[str]:
        """Replace a volume's files by those that `fill` puts into the stage. Returns warnings.

        The old files go to the trash if there is a `cause` and the volume has no options. With `is_backup`, the record of
        the volume notes a restore; the target of a move gets no such note. `unwritten`: the new files are a backup's.
        `labels` come with the files. `trashed` is their note in the trash. For `mark`, see `_restored_mark`.
        """
        name = volume.name
        note = trashed if trashed and trashed.name == name else TrashNote()

        def plan() -> str:
            if is_backup:
                own = note.mark if note.kind is TrashKind.VOLUME else None
                self._records.begin_restore(name, self._restored_mark(name, mark, own), note.files_mark)
            return plan_exchange(self._trash, self._volumes, self._records.read(name) or volume, cause)

        await self._resume(name)
        async with self._mounted(volume) as directory:
            # The stage is on the volume's file system, so that the files can be renamed.
            stage = directory / STAGE if volume.options else self._volumes.stage(name)
            if (left := await self._stages.tidy(name, directory, stage)) and not volume.options:
                raise Unavailable(f"volume {name} was not changed: {left}; check the disk of the node")
            try:
                warnings = await fill(stage)
                async with self._closed(name, uses):
                    with disk_errors(name, "restored"):
                        warning = await self._change(plan)
                    is_marked = unwritten and uses is not None and not volume.options
                    await uncancelled(self._exchange(name, directory, stage, labels, unwritten=is_marked))
                # Moves and imports take any warning to mean that the files differ.
                return [*warnings, warning] if warning and is_backup and cause != IMPORT else warnings
            except VolumeFilesError as error:
                raise InvalidArgument(f"volume {name} was not changed: {error}") from error
            finally:
                await uncancelled(self._stages.tidy(name, directory, stage))

    async def _exchange(
        self, name: str, directory: Path, stage: Path, labels: Mapping[str, str] | None, *, unwritten: bool
    ) -> None:
        """See `Stages.exchange`. `SnapshotVolumes` freezes containers around it."""
        await self._stages.exchange(name, directory, stage, labels, unwritten=unwritten)

    async def set_aside(self, names: Collection[str], *, sizes: bool = False) -> Sequence[SetAside]:
        """See `NodeVolumes.set_aside`."""
        found = [
            e for e in await self._trash.list() if e.note.kind is TrashKind.REPLACED and e.note.name in names
        ]
        created = {each.name: each.created_ns for each in (await self.list() if found else ())}
        found = [each for each in found if each.note.created_ns == created.get(each.note.name)]
        measured = await measure({str(each.files): each.number for each in found if sizes})
        return [
            SetAside(e.note.name, e.number, e.note.at_ns, e.note.cause, measured.get(e.number, -1))
            for e in found
        ]

    async def remove_set_aside(self, copy: SetAside) -> bool:
        """See `NodeVolumes.remove_set_aside`."""
        entry = next((each for each in await self._trash.list() if each.number == copy.id), None)
        return entry is not None and await self._trash.remove(entry, unless_marked=True)

    def with_room(self, pieces: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        """See `NodeVolumes.with_room`."""
        return self._trash.with_room(pieces, self._records.directory)

    @contextmanager
    def _as_busy(self, name: str, what: str) -> Iterator[None]:
        """Mark a volume as busy during the block, or refuse if it is already. `what` names the operation in errors."""
        if name in self._busy:
            raise FailedPrecondition(
                f"volume {name} is being {self._busy[name]}; try again when that is done"
            )
        self._busy[name] = what
        try:
            yield
        finally:
            del self._busy[name]

    async def _make_directory(self, name: str) -> bool:
        """See `VolumeRecords.make_directory`: returns whether the directory had vanished."""
        with disk_errors(name, "opened"):
            return await self._change(partial(self._records.make_directory, name))

    @asynccontextmanager
    async def _mounted(self, volume: VolumeRecord) -> AsyncIterator[Path]:
        """Yield the directory with the volume's files. If it has options, it stays mounted for the block."""
        if not volume.options:
            await self._make_directory(volume.name)
            yield self._volumes.named(volume.name)
            return
        if bound := bound_directory(volume.options):
            await asyncio.to_thread(HostMounts().require, bound, wait_s=limits.volume_mount_timeout_s)
        mount = _mount_of(volume)
        # Volumes are mounted on behalf of containers, so make one up.
        user = VolumeUser(id=f"volume-{uuid4().hex}", mounts=(mount,))
        directory = self._mounts.data(user.id, 0, mount)
        if mounted_type(volume.options) == "tmpfs" and not await asyncio.to_thread(is_mounted, directory):
            raise FailedPrecondition(
                f"volume {volume.name} is in memory, and exists only while tasks on this node use it; start one first"
            )
        await self._mounts.mount(user)
        try:
            yield directory
        finally:
            await uncancelled(asyncio.to_thread(self._mounts.release, user.id))


async def _after_first_piece(archive: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Wait until the first piece of an archive has arrived, and return the archive, including that piece.

    A user who copies a volume to another node pipes a backup into a restore, so both start at the same time. The backup
    looks the volume up by name. It would find two volumes if the restore had already created its own.
    """
    first = await anext(archive, b"")

    async def pieces() -> AsyncIterator[bytes]:
        yield first
        async for each in archive:
            yield each

    return pieces()


async def _exists(path: Path) -> bool:
    return await asyncio.to_thread(path.exists)


def _mount_of(volume: VolumeRecord) -> Mount:
    return Mount(MountKind.VOLUME, volume.name, volume_options=volume.options)
