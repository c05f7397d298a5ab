"""The steps by which a volume's files are replaced.

The new files are first put into a *stage*: a directory on the same file system. Then the old and the new files are
*exchanged* by renaming (`io/volume_files.py`). The old files go to the trash (`io/trash.py`).
"""

# shell: runs the programs that fill stages and exchange files

import asyncio
import logging
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import aclosing, contextmanager, suppress
from functools import partial
from pathlib import Path

from covey.errors import Unavailable
from covey.trash.entries import TrashedFiles, TrashKind
from covey.trash.folders import is_same_mount

from .io.trash import Trash
from .io.volume_program import VolumeFilesError, measure, pack, unpack, work_on_files
from .io.volume_trash import replaced_note
from .io.whiteouts import remove_whiteouts
from .node_volumes import StageFiller, VolumeRecord
from .volume_records import VolumeRecords
from .volumes import UNWRITTEN, Volumes

_log = logging.getLogger(__name__)


class Stages:
    """Fills, exchanges and removes stages. The caller keeps others from the volume meanwhile.

    `change` runs work that writes to the disk, and does so to its end even if the caller is cancelled.
    """

    def __init__(
        self,
        volumes: Volumes,
        records: VolumeRecords,
        trash: Trash,
        change: Callable[[Callable[[], object]], Awaitable[object]],
    ) -> None:
        self._volumes = volumes
        self._records = records
        self._trash = trash
        self._change = change

    async def fill_from_trash(
        self, volume: VolumeRecord, entry: TrashedFiles, stage: Path, *, copy: bool
    ) -> Sequence[str]:
        """Move or `copy` the files of an entry into the stage. From another mount they are always copied."""
        if entry.note.kind is TrashKind.CONTAINER:
            await asyncio.to_thread(remove_whiteouts, entry.files)
        if not copy and await asyncio.to_thread(is_same_mount, entry.root, stage.parent):
            await self._change(partial(self._trash.folders.take_back, entry, stage))
            return ()
        size = sum((await measure({str(entry.files): entry.id})).values())
        async with aclosing(pack(entry.files)) as archive:
            return await self.fill_from_archive(volume, archive, stage, size)

    async def fill_from_archive(
        self, volume: VolumeRecord, archive: AsyncIterator[bytes], stage: Path, size: int
    ) -> Sequence[str]:
        """Unpack an archive of about `size` bytes into the stage. Returns warnings."""
        if volume.options:  # its files are not on the disk of the volumes, so making room would not help
            return await unpack(stage, archive)
        await self._trash.require_room(stage.parent, size)
        async with aclosing(self._trash.with_room(archive, stage.parent, size)) as pieces:
            return await unpack(stage, pieces)

    async def fill_by(self, volume: VolumeRecord, fill: StageFiller, stage: Path, size: int) -> Sequence[str]:
        """Have a program write about `size` bytes into the stage. It cannot be paused, so room is made first."""
        if not volume.options:
            await self._trash.require_room(stage.parent, size)
            await self._trash.make_room(stage.parent, size, size)
        return await fill(stage)

    async def exchange(
        self, name: str, directory: Path, stage: Path, labels: Mapping[str, str] | None, *, unwritten: bool
    ) -> None:
        """Exchange the files, and record what comes with the new ones."""
        await work_on_files("exchange", directory, stage)
        if unwritten:
            with suppress(OSError):  # without the marker, the files are only kept longer
                await asyncio.to_thread(directory.with_name(UNWRITTEN).touch)
        if labels is not None:
            with disk_errors(name, "labelled"):
                await self._change(partial(self._records.relabel, name, labels))

    async def tidy(self, name: str, directory: Path, stage: Path) -> str:
        """Complete an interrupted exchange, note its result in the volume's record, and then remove the stage.

        The order matters, because only the stage shows how the exchange has ended. Returns why the stage could not be
        removed; empty if it is gone.
        """
        volume = await asyncio.to_thread(self._records.read, name)
        if volume is not None and volume.restoring:
            completed = True
            try:
                await work_on_files("confirm", directory, stage)
            except VolumeFilesError as error:
                completed = False
                _log.warning("volume %s has not been restored: %s", name, error)
            with disk_errors(name, "noted as restored"):
                await self._change(partial(self._records.end_restore, name, completed=completed))
        try:
            if stage == self._volumes.stage(name):
                await self.rescue(name, directory, stage)
            await work_on_files("tidy", directory, stage)
        except (Unavailable, OSError) as error:
            left = f"cannot remove {stage}, left over from a restore: {error}"
            _log.warning("volume %s: %s", name, left)
            return left
        return ""

    async def rescue(self, name: str, directory: Path, stage: Path) -> None:
        """Before the stage is deleted, move the files in it that must be kept to the trash."""
        if await asyncio.to_thread((stage / "ready").exists):  # an exchange was interrupted
            with suppress(
                VolumeFilesError
            ):  # `rescue` sees from the stage whether the exchange has succeeded
                await work_on_files("confirm", directory, stage)
        volume = await asyncio.to_thread(self._records.read, name) or VolumeRecord(name)
        await self._change(partial(self._trash.folders.rescue, stage, replaced_note(volume)))


@contextmanager
def disk_errors(name: str, what: str) -> Iterator[None]:
    """Turn an error of the disk into `Unavailable`. `what` names the operation: "restored"."""
    try:
        yield
    except OSError as error:
        raise Unavailable(f"volume {name} cannot be {what}: {error}; check the disk of the node") from error
