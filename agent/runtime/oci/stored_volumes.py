"""Implements `NodeVolumes` with directories and mounts of this node.

A volume without options is a directory on the node's disk. A volume with options is mounted, often from a file server.

To replace a volume's files, the new files are first put into a *stage*: a directory on the same file system. Then the
old and the new files are *exchanged* by renaming (`io/volume_files.py`). The old files may be set aside
(`set_aside.py`).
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
    Coroutine,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import aclosing, asynccontextmanager, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from uuid import uuid4

from msgspec.structs import replace

from agent.runtime.node_volumes import (
    IMPORT,
    SetAside,
    SpacePolicy,
    VolumeLost,
    VolumeRecord,
    check_receives,
    volume_names,
)
from agent.runtime.runtime import Container
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io import call_errors
from covey.io.host_mounts import HostMounts, NotMounted
from covey.io.process import ProcessTimeout, require_program, run
from covey.io.waiting import cancel_and_wait, outlast
from covey.model.assignments import VolumeReport
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import bound_directory, mounted_type

from .io.volume_files import STAGE
from .io.volume_mounts import VolumeMounts
from .io.volume_program import VolumeFault, digest, pack, unpack, work_on_files
from .mounts import is_mounted
from .set_aside import SetAsideFiles
from .volume_records import VolumeRecords
from .volumes import Volumes

_log = logging.getLogger(__name__)
T = TypeVar("T")


class StoredVolumes:
    """See `NodeVolumes`."""

    def __init__(self, volumes: Volumes, records: VolumeRecords, mounts: VolumeMounts) -> None:
        self._volumes = volumes
        self._records = records
        self._mounts = mounts
        self._aside = SetAsideFiles(volumes)
        self._busy = dict[str, str]()  # what is being done to a volume, by its name: "restored"
        self._deleting = set[asyncio.Task[None]]()
        self._making_room = asyncio.Lock()
        self._unresumed: set[str] | None = None  # see `_resume`; None until the volumes could be listed
        self._resuming = asyncio.Lock()
        self.changed = asyncio.Event()
        self.space_policy = SpacePolicy()

    async def open(self, in_use: Collection[str] = ()) -> None:
        """Complete the previous agent's restores now, and its removals later. Its containers have `in_use`."""
        self._records.adopt(in_use)
        try:
            await self._resume()
        except NotMounted as error:
            _log.warning("the volumes wait for their disk: %s", error)
        else:
            await self._remove_expired()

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
                    self._delete(left)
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
                    await self._tidy(name, mounted, mounted / STAGE)
            except NotMounted:
                raise
            except CoveyError:
                # Give the restore up. A later attempt would replace files that tasks have written meanwhile.
                await self._change(partial(self._records.end_restore, name, completed=False))
                raise
        elif volume is not None and (volume.restoring or self._aside.stage(name).exists()):
            await self._tidy(name, directory, self._aside.stage(name))

    async def close(self) -> None:
        """Stop the deletions that run in the background. The next agent resumes them."""
        await cancel_and_wait(*self._deleting)

    async def report(self) -> VolumeReport:
        """See `NodeVolumes.report`."""
        try:
            await self._resume()
            return await asyncio.to_thread(self._records.report)
        except OSError as error:
            raise Unavailable(f"the volumes cannot be listed: {error}; check the disk of the node") from error

    async def use(self, container: Container) -> Container:
        """See `VolumeRecords.use`."""
        await self._resume(*volume_names(container.mounts))
        return await self._change(partial(self._records.use, container))

    async def note_directories(self, container: Container) -> None:
        """See `VolumeRecords.note_directory`."""
        for name in volume_names(container.mounts):
            with _disk_errors(name, "opened"):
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

        return await _uncancelled(change())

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
        return await _measure({str(self._volumes.named(name)): name for name in plain})

    async def free_bytes(self) -> int:
        """See `NodeVolumes.free_bytes`."""
        try:
            return await asyncio.to_thread(self._records.free_bytes)
        except OSError as error:
            raise Unavailable(f"the free space is not known: {error}; check the disk of the node") from error

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """See `NodeVolumes.create`."""
        with _disk_errors(volume.name, "created"):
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
        with self._as_busy(name, "accepted"), _disk_errors(name, "accepted"):
            await self._change(partial(self._records.accept_files, name))

    def uses(self, name: str) -> int:
        """See `NodeVolumes.uses`."""
        return self._records.uses(name)

    async def remove(self, name: str, uses: int) -> None:
        """See `NodeVolumes.remove`. The files are deleted in the background."""
        with self._as_busy(name, "removed"), self._records.closed(name, uses), _disk_errors(name, "removed"):
            self._delete(await self._change(partial(self._records.hide, name)))

    def _delete(self, directory: Path) -> None:
        """Delete a directory in the background."""

        async def work() -> None:
            try:
                await work_on_files("delete", directory)
            except CoveyError as error:  # the next agent tries again
                _log.warning("%s is left of files that were removed: %s", directory, error)

        task = asyncio.create_task(work())
        self._deleting.add(task)
        task.add_done_callback(self._deleting.discard)

    def back_up(self, name: str, without: Collection[str] = ()) -> AsyncGenerator[bytes, None]:
        """See `NodeVolumes.back_up`."""
        return self._read(name, "backed up", partial(pack, without=without))

    def digest(self, name: str) -> AsyncGenerator[tuple[int, str], None]:
        """See `NodeVolumes.digest`."""
        return self._read(name, "verified", digest)

    async def _read(
        self, name: str, what: str, read: Callable[[Path], AsyncGenerator[T, None]]
    ) -> AsyncGenerator[T, None]:
        """Yield what `read` makes of the volume's directory. `what` names the operation in errors: "backed up"."""
        await self._resume(name)
        with self._as_busy(name, what):
            with _disk_errors(name, what):
                await self._change(partial(self._records.require_data, name))
            volume = await asyncio.to_thread(self._records.read, name)
            if volume is None:
                raise NotFound(f"there is no volume {name} on this node")
            if not volume.options and await self._make_directory(name):
                # The directory had vanished. The managers do not know that yet, and would take an empty archive for a
                # backup of the data.
                raise VolumeLost(name)
            try:
                async with self._mounted(volume) as directory, aclosing(read(directory)) as pieces:
                    async for piece in pieces:
                        yield piece
            except VolumeFault as error:
                raise Unavailable(f"volume {name} cannot be read: {error}") from error

    async def restore(
        self,
        name: str,
        archive: AsyncIterator[bytes],
        uses: int | None,
        *,
        cause: str = "restore",
        keep: bool = True,
        amend: Callable[[Path], Awaitable[None]] | None = None,
    ) -> Sequence[str]:
        """See `NodeVolumes.restore`."""
        with self._as_busy(name, "restored"):
            known = await asyncio.to_thread(self._records.read, name)
            archive = await _after_first_piece(archive)
            volume = known or await self.create(VolumeRecord(name))
            restored = False
            try:

                async def fill(stage: Path) -> Sequence[str]:
                    said = await self._unpack(volume, archive, stage)
                    if amend is not None:
                        await amend(stage / "new")
                    return said

                warnings = await self._replace_files(volume, fill, uses, cause if keep else None)
                restored = True
                # An import gets no warning about space: it takes any warning to mean that the files differ.
                if keep and cause != IMPORT:
                    warnings = [*warnings, *await self._space_warnings(name)]
                for warning in warnings:
                    _log.warning("volume %s: %s", name, warning)
                return warnings
            finally:
                if known is None and not restored:  # the volume was created only for this restore
                    self._delete(await self._change(partial(self._records.hide, name)))

    async def receive(
        self, name: str, archive: AsyncIterator[bytes], uses: int, labels: Mapping[str, str]
    ) -> Sequence[str]:
        """See `NodeVolumes.receive`."""
        with self._as_busy(name, "copied"):
            volume = check_receives(name, await asyncio.to_thread(self._records.read, name))
            fill = partial(self._unpack, volume, archive)
            warnings = await self._replace_files(volume, fill, uses, "move", is_backup=False)
            with _disk_errors(name, "labelled"):
                await self._change(partial(self._records.end_move, name, labels))
            return warnings

    async def revert(self, name: str, id: int, uses: int | None, *, keep: bool = True) -> Sequence[str]:
        """See `NodeVolumes.revert`."""

        async def take_back(_stage: Path) -> Sequence[str]:
            with _disk_errors(name, "reverted"):
                try:
                    await self._change(partial(self._aside.take_back, name, id))
                except FileNotFoundError:
                    raise NotFound(
                        f"these files of volume {name} are no longer set aside; `covey volume ls` shows those that are"
                    ) from None
            return ()

        with self._as_busy(name, "reverted"):
            volume = await asyncio.to_thread(self._records.read, name)
            if volume is None:
                raise NotFound(f"there is no volume {name} on this node")
            if volume.options:
                raise FailedPrecondition(f"volume {name} has options, so no files can be brought back to it")
            await self._replace_files(volume, take_back, uses, "revert" if keep else None)
            return await self._space_warnings(name)

    async def _unpack(
        self, volume: VolumeRecord, archive: AsyncIterator[bytes], stage: Path
    ) -> Sequence[str]:
        if volume.options:  # its files are not on the disk of the volumes, so making room would not help
            return await unpack(stage, archive)
        async with aclosing(self.with_room(archive)) as pieces:
            return await unpack(stage, pieces)

    async def _replace_files(
        self,
        volume: VolumeRecord,
        fill: Callable[[Path], Awaitable[Sequence[str]]],
        uses: int | None,
        cause: str | None,
        *,
        is_backup: bool = True,
    ) -> Sequence[str]:
        """Replace a volume's files by those that `fill` puts into the stage. Returns the warnings of `fill`.

        The old files are set aside if there is a `cause` and the volume has no options. With `is_backup`, the record of
        the volume notes a restore; the target of a move gets no such note.
        """
        name = volume.name
        await self._resume(name)
        async with self._mounted(volume) as directory:
            # The stage is on the volume's file system, so that the files can be renamed.
            stage = directory / STAGE if volume.options else self._aside.stage(name)
            if (left := await self._tidy(name, directory, stage)) and not volume.options:
                raise Unavailable(f"volume {name} stays as it was: {left}; check the disk of the node")
            try:
                warnings = await fill(stage)
                with self._records.closed(name, uses):
                    with _disk_errors(name, "restored"):
                        if cause is not None and not volume.options:
                            await self._change(partial(self._aside.plan_to_keep, name, cause))
                        if is_backup:
                            await self._change(partial(self._records.begin_restore, name))
                    await _uncancelled(work_on_files("exchange", directory, stage))
                return warnings
            except VolumeFault as error:
                raise InvalidArgument(f"volume {name} stays as it was: {error}") from error
            finally:
                await _uncancelled(self._tidy(name, directory, stage))

    async def _tidy(self, name: str, directory: Path, stage: Path) -> str:
        """Complete an interrupted exchange, note its result in the volume's record, and then remove the stage.

        The order matters, because only the stage shows how the exchange has ended. Returns why the stage could not be
        removed; empty if it is gone.
        """
        volume = await asyncio.to_thread(self._records.read, name)
        if volume is not None and volume.restoring:
            completed = True
            try:
                await work_on_files("confirm", directory, stage)
            except VolumeFault as error:
                completed = False
                _log.warning("volume %s has not been restored: %s", name, error)
            with _disk_errors(name, "noted as restored"):
                await self._change(partial(self._records.end_restore, name, completed=completed))
        try:
            if stage == self._aside.stage(name):
                await self._rescue(name, directory, stage)
            await work_on_files("tidy", directory, stage)
        except (Unavailable, OSError) as error:
            left = f"{stage} is left of a restore: {error}"
            _log.warning("volume %s: %s", name, left)
            return left
        return ""

    async def _rescue(self, name: str, directory: Path, stage: Path) -> None:
        """Before the stage is deleted, set aside the files in it that must be kept.

        Of all that is set aside for the volume then, only the oldest and the newest files stay.
        """
        if (stage / "ready").exists():  # an exchange was interrupted
            with suppress(VolumeFault):  # `rescue` sees from the stage whether the exchange has succeeded
                await work_on_files("confirm", directory, stage)
        await self._change(partial(self._aside.rescue, name))
        for copy in (await self.set_aside([name]))[1:-1]:
            await self._discard(copy, "there are an older and a newer copy")

    async def set_aside(self, names: Collection[str], *, sizes: bool = False) -> Sequence[SetAside]:
        """See `NodeVolumes.set_aside`."""
        try:
            copies = await asyncio.to_thread(self._aside.list, names)
        except OSError as error:
            raise Unavailable(
                f"what is set aside is not known: {error}; check the disk of the node"
            ) from error
        measured = await _measure({str(self._aside.files(each)): each for each in copies if sizes})
        return [replace(each, bytes=measured.get(each, -1)) for each in copies]

    async def remove_set_aside(self, copy: SetAside) -> bool:
        """See `NodeVolumes.remove_set_aside`."""
        return await self._discard(copy, "somebody asked for it")

    async def _discard(self, copy: SetAside, reason: str) -> bool:
        """Delete files that were set aside, in the background. Returns whether they were still there."""

        async def discard() -> bool:
            with _disk_errors(copy.volume, "rid of what was set aside"):
                hidden = await asyncio.to_thread(self._aside.hide, copy)
            if hidden is not None:
                self._delete(hidden)
                _log.info(
                    "volume %s: removed the files that were set aside as %d: %s", copy.volume, copy.id, reason
                )
            return hidden is not None

        return await _uncancelled(discard())

    async def collect_set_aside(self) -> bool:
        """See `NodeVolumes.collect_set_aside`."""
        expired, most = await self._remove_expired(), self.space_policy.high_percent
        reason = f"the disk is more than {most} % full"
        return await self._make_room(lambda: self._records.used_percent() <= most, reason) or expired

    async def _remove_expired(self) -> bool:
        removed = False
        for copy in await self._all_set_aside():
            try:
                if await asyncio.to_thread(self._aside.is_expired, copy):
                    removed |= await self._discard(copy, "they have expired")
            except (Unavailable, OSError) as error:
                _log.warning("volume %s: what is set aside cannot expire now: %s", copy.volume, error)
        return removed

    async def _all_set_aside(self) -> Sequence[SetAside]:
        try:
            return await self.set_aside(await asyncio.to_thread(self._records.names))
        except (Unavailable, OSError) as error:
            _log.warning("files that were set aside cannot be removed now: %s", error)
            return ()

    async def with_room(self, pieces: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        """See `NodeVolumes.with_room`.

        Room is made before each write, not after a write has failed, because the stream cannot be read again.
        """
        may_help = True
        async for piece in pieces:
            has_room = partial(self._records.has_room, len(piece))
            if may_help and not has_room():
                await self._make_room(has_room, "a restore needs their room")
                # If there is still no room, nothing is left to delete. Stop trying, or each further piece would search
                # all volumes again.
                may_help = has_room()
            yield piece

    async def _make_room(self, is_enough: Callable[[], bool], reason: str) -> bool:
        """Delete what is set aside, the oldest first, until `is_enough`. Returns whether anything was deleted."""

        async def lacks_room() -> bool:
            while self._deleting and not is_enough():  # what is being deleted may suffice
                await asyncio.wait(self._deleting, return_when=asyncio.FIRST_COMPLETED)
            return not is_enough()

        removed = False
        async with self._making_room:
            for copy in await self._all_set_aside():
                try:
                    if not await lacks_room():
                        break
                    if await self._discard(copy, reason):
                        removed = True
                        self.space_policy.tell(copy, reason)
                        await lacks_room()  # waits until the deletion has freed the space
                except (Unavailable, OSError) as error:
                    _log.warning("no room is made now: %s", error)
        return removed

    async def _space_warnings(self, name: str) -> Sequence[str]:
        """Warn if the disk is so full that the files which are set aside for this volume will soon be deleted."""
        used, most = await asyncio.to_thread(self._records.used_percent), self.space_policy.high_percent
        if used <= most or not (copies := await self.set_aside([name])):
            return ()
        return [
            f"the node's disk is {used} % full, so the files of volume {name} that are set aside will be deleted within "
            f"minutes; to keep them, bring it to {most} %, or copy {self._aside.files(copies[-1])} elsewhere"
        ]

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
        with _disk_errors(name, "opened"):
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
        user = Container(id=f"volume-{uuid4().hex}", layers=(), args=(), mounts=(mount,))
        directory = self._mounts.data(user.id, 0, mount)
        if mounted_type(volume.options) == "tmpfs" and not is_mounted(directory):
            raise FailedPrecondition(
                f"volume {volume.name} is in memory, and exists only while tasks on this node use it; start one first"
            )
        await self._mounts.mount(user)
        try:
            yield directory
        finally:
            await _uncancelled(asyncio.to_thread(self._mounts.release, user.id))


async def _measure(directories: Mapping[str, T]) -> Mapping[T, int]:
    """Measure the directories that are the keys of `directories`. Returns the bytes of each, keyed by its value there.

    The result is empty if measuring takes too long.
    """
    if not directories:
        return {}
    program = require_program("du", "coreutils")
    argv = [program, "--summarize", "--one-file-system", "--block-size=1", "--", *directories]
    try:
        done = await run(argv, timeout_s=limits.volume_size_timeout_s)
    except ProcessTimeout as error:
        _log.warning("the sizes of volumes are not known: %s", error)
        return {}
    lines = [line.partition("\t") for line in done.stdout.decode().splitlines()]
    return {directories[path]: int(size) for size, _, path in lines}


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


def _mount_of(volume: VolumeRecord) -> Mount:
    return Mount(MountKind.VOLUME, volume.name, volume_options=volume.options)


@contextmanager
def _disk_errors(name: str, what: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise Unavailable(f"volume {name} cannot be {what}: {error}; check the disk of the node") from error


async def _uncancelled(work: Coroutine[Any, Any, T]) -> T:
    """Run `work`, which must not stop halfway, to its end. If the caller is cancelled, that is raised only afterwards."""
    task = asyncio.create_task(work)
    try:
        return await call_errors.shielded("a call about a volume", task)
    except asyncio.CancelledError:
        await outlast(task)
        raise
