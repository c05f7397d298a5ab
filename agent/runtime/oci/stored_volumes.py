"""Implements `NodeVolumes` with directories and mounts of this node."""

# shell: runs the programs that read and write volumes

import asyncio
import logging
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Callable,
    Collection,
    Coroutine,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import aclosing, asynccontextmanager, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from uuid import uuid4

from agent.runtime.node_volumes import VolumeRecord, check_receives
from agent.runtime.runtime import Container
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.io import call_errors
from covey.io.process import ProcessTimeout, require_program, run
from covey.io.waiting import cancel_and_wait, outlast
from covey.model.assignments import VolumeReport
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import mounted_type

from .io.volume_files import STAGE
from .io.volume_mounts import VolumeMounts
from .io.volume_program import VolumeFault, digest, pack, unpack, work_on_files
from .mounts import is_mounted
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
        self._busy = dict[str, str]()
        self._deleting = set[asyncio.Task[None]]()
        self.changed = asyncio.Event()

    async def open(self) -> None:
        """Complete what the previous agent had begun: restores now, and removals in the background."""
        for name in await asyncio.to_thread(self._records.names):
            try:
                await self._resume_restore(name)
            except (CoveyError, OSError) as error:
                _log.warning(
                    "volume %s: a restore that may have been interrupted is not completed: %s", name, error
                )
        for left in await asyncio.to_thread(self._records.leftovers):
            self._delete(left)

    async def _resume_restore(self, name: str) -> None:
        volume, directory = self._records.read(name), self._volumes.named(name)
        if volume is not None and volume.options and volume.restoring:
            try:
                async with self._mounted(volume) as mounted:
                    await self._tidy(name, mounted, mounted / STAGE)
            except CoveyError:  # It is tried only now: later, tasks will have written newer files.
                await self._change(partial(self._records.end_restore, name, completed=False))
                raise
        elif volume is not None and (volume.restoring or directory.with_name("restore").exists()):
            await self._tidy(name, directory, directory.with_name("restore"))

    async def close(self) -> None:
        """Stop deleting files. The next agent goes on."""
        await cancel_and_wait(*self._deleting)

    async def report(self) -> VolumeReport:
        """See `NodeVolumes.report`."""
        try:
            return await asyncio.to_thread(self._records.report)
        except OSError as error:
            raise Unavailable(f"the volumes cannot be listed: {error}; check the disk of the node") from error

    async def use(self, container: Container) -> Container:
        """See `VolumeRecords.use`."""
        return await self._change(partial(self._records.use, container))

    async def _change(self, work: Callable[[], T]) -> T:
        """Do what may write records, and tell if it has."""

        async def change() -> T:
            before = self._records.changes
            try:
                return await asyncio.to_thread(work)
            finally:
                if self._records.changes != before:
                    self.changed.set()

        return await _to_the_end(change())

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
        paths = {
            str(self._volumes.named(each.name)): each.name for each in await self.list() if not each.options
        }
        wanted = [path for path, name in paths.items() if name in names]
        if not wanted:
            return {}
        program = require_program("du", "coreutils")
        argv = [program, "--summarize", "--one-file-system", "--block-size=1", "--", *wanted]
        try:
            done = await run(argv, timeout_s=limits.volume_size_timeout_s)
        except ProcessTimeout as error:
            _log.warning("the sizes of volumes are not known: %s", error)
            return {}
        lines = [line.partition("\t") for line in done.stdout.decode().splitlines()]
        return {paths[path]: int(size) for size, _, path in lines}

    async def free_bytes(self) -> int:
        """See `NodeVolumes.free_bytes`."""
        try:
            return await asyncio.to_thread(self._records.free_bytes)
        except OSError as error:
            raise Unavailable(f"the free space is not known: {error}; check the disk of the node") from error

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """See `NodeVolumes.create`."""
        with _disk_errors(volume.name, "created"):
            return await self._change(partial(self._records.create, volume))

    def uses(self, name: str) -> int:
        """See `NodeVolumes.uses`."""
        return self._records.uses(name)

    async def remove(self, name: str, uses: int) -> None:
        """See `NodeVolumes.remove`. The files are deleted in the background."""
        with self._alone(name, "removed"), self._records.closed(name, uses), _disk_errors(name, "removed"):
            self._delete(await self._change(partial(self._records.hide, name)))

    def _delete(self, directory: Path) -> None:
        async def work() -> None:
            try:
                await work_on_files("delete", directory)
            except CoveyError as error:  # the next agent tries again
                _log.warning("%s is left of a removed volume: %s", directory, error)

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
        with self._alone(name, what):
            volume = await asyncio.to_thread(self._records.read, name)
            if volume is None:
                raise NotFound(f"there is no volume {name} on this node")
            if not volume.options and await self._make_directory(name):
                # The managers do not know it yet, and would take an empty archive for a backup of the data.
                raise Unavailable(
                    f"the files of volume {name} have vanished from the node's disk; restore a backup of it"
                )
            try:
                async with self._mounted(volume) as directory, aclosing(read(directory)) as pieces:
                    async for piece in pieces:
                        yield piece
            except VolumeFault as error:
                raise Unavailable(f"volume {name} cannot be read: {error}") from error

    async def restore(self, name: str, archive: AsyncIterator[bytes], uses: int | None) -> Sequence[str]:
        """See `NodeVolumes.restore`."""
        with self._alone(name, "restored"):
            known = await asyncio.to_thread(self._records.read, name)
            archive = await _begun(archive)
            volume = known or await self.create(VolumeRecord(name))
            restored = False
            try:
                async with self._mounted(volume) as directory:
                    warnings = await self._replace_files(volume, directory, archive, uses)
                restored = True
                for warning in warnings:
                    _log.warning("volume %s: %s", name, warning)
                return warnings
            finally:
                if known is None and not restored:
                    self._delete(await self._change(partial(self._records.hide, name)))

    async def receive(
        self, name: str, archive: AsyncIterator[bytes], uses: int, labels: Mapping[str, str]
    ) -> Sequence[str]:
        """See `NodeVolumes.receive`."""
        with self._alone(name, "copied"):
            volume = check_receives(name, await asyncio.to_thread(self._records.read, name))
            async with self._mounted(volume) as directory:
                warnings = await self._replace_files(volume, directory, archive, uses, is_backup=False)
            with _disk_errors(name, "labelled"):
                await self._change(partial(self._records.set_labels, name, labels))
            return warnings

    async def _replace_files(
        self,
        volume: VolumeRecord,
        directory: Path,
        archive: AsyncIterator[bytes],
        uses: int | None,
        *,
        is_backup: bool = True,
    ) -> Sequence[str]:
        # On the same file system, so that the files can be renamed.
        stage = directory / STAGE if volume.options else directory.with_name("restore")
        await self._tidy(volume.name, directory, stage)
        try:
            warnings = await unpack(stage, archive)
            with self._records.closed(volume.name, uses):
                if is_backup:
                    with _disk_errors(volume.name, "restored"):
                        await self._change(partial(self._records.begin_restore, volume.name))
                await _to_the_end(work_on_files("exchange", directory, stage))
            return warnings
        except VolumeFault as error:
            raise InvalidArgument(f"volume {volume.name} stays as it was: {error}") from error
        finally:
            await _to_the_end(self._tidy(volume.name, directory, stage))

    async def _tidy(self, name: str, directory: Path, stage: Path) -> None:
        """Complete an exchange that was interrupted, note how it has ended, and only then remove its stage."""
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
            await work_on_files("tidy", directory, stage)
        except VolumeFault as error:
            _log.warning("volume %s: %s is left of a restore: %s", name, stage, error)

    @contextmanager
    def _alone(self, name: str, what: str) -> Iterator[None]:
        """Refuse to do two things with one volume at the same time."""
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
        with _disk_errors(name, "opened"):
            return await self._change(partial(self._records.make_directory, name))

    @asynccontextmanager
    async def _mounted(self, volume: VolumeRecord) -> AsyncIterator[Path]:
        """Yield the directory with the volume's files. If it has options, it stays mounted for the block."""
        if not volume.options:
            await self._make_directory(volume.name)
            yield self._volumes.named(volume.name)
            return
        mount = _mount_of(volume)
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
            await _to_the_end(asyncio.to_thread(self._mounts.release, user.id))


async def _begun(archive: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Wait for an archive's first piece.

    Whoever copies a volume to another node runs backup and restore at the same time. The backup would find two volumes
    if the restore had made its own by then.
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


async def _to_the_end(work: Coroutine[Any, Any, T]) -> T:
    """Do what must not stop halfway, even if the caller is cancelled meanwhile."""
    task = asyncio.create_task(work)
    try:
        return await call_errors.shielded("a call about a volume", task)
    except asyncio.CancelledError:
        await outlast(task)
        raise
