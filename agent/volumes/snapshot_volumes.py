"""Adds to `CheckedVolumes` what snapshots need of volumes: to be subvolumes, and an identity of their blocks.

Only `NAME/data` becomes a subvolume, so that snapshots have neither the record nor the stage of a restore.
"""

# shell: copies the files of volumes, and gives their data random ids

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Mapping
from contextlib import aclosing, asynccontextmanager, nullcontext, suppress
from functools import cached_property, partial
from pathlib import Path
from uuid import uuid4

import msgspec

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.call_errors import uncancelled
from covey.io.files import write_atomic
from covey.io.host_mounts import HostMounts
from covey.model.objects import VolumeMark
from covey.trash.folders import is_same_mount

from .checked_volumes import CheckedVolumes
from .holders import Holders
from .io import subvolumes
from .io.snapshot_folders import SnapshotNote
from .io.trash import Trash
from .io.volume_files import needs_copy
from .io.volume_mounts import VolumeMounts
from .io.volume_program import pack, work_on_files
from .node_volumes import FilesToSave, VolumeRecord, VolumeUser, is_named, volume_names
from .one_moment import OneMoment
from .volume_errors import VolumeLost
from .volume_records import VolumeRecords
from .volumes import DATA_ID, Volumes

_log = logging.getLogger(__name__)


class _DataId(msgspec.Struct, frozen=True):
    """The file `DATA_ID`. It counts only for the subvolume `uuid`, and is deleted before files are exchanged."""

    id: str
    uuid: str
    is_promoted: bool = False


class _InnerMounts(HostMounts):
    """Also knows the mounts at or inside the volumes in a directory. One check may be of many volumes."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @cached_property
    def by_volume(self) -> Mapping[str, str]:
        """The first mount point of each volume that has any."""
        top = f"{self._directory.resolve()}/"
        points = [each for each in self.types if each.startswith(top)]
        return {each.removeprefix(top).partition("/")[0]: each for each in reversed(points)}


class SnapshotVolumes(CheckedVolumes):
    """See `NodeVolumes`. The methods that are not coroutines block."""

    def __init__(
        self,
        volumes: Volumes,
        records: VolumeRecords,
        mounts: VolumeMounts,
        trash: Trash,
        holders: Holders,
    ) -> None:
        super().__init__(volumes, records, mounts, trash, holders)
        self.directory = records.directory
        self._converting = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._one_moment = OneMoment(self.directory, holders, self.uses)

    @asynccontextmanager
    async def at_one_moment(
        self,
        name: str,
        without: Collection[str] = (),
        *,
        is_database: Callable[[], bool] = bool,
        next_ns: int = 0,
    ) -> AsyncIterator[FilesToSave]:
        """See `NodeVolumes.at_one_moment`."""
        async with (
            self.reading(name) as volume,
            self._one_moment.files(name, volume, without, is_database=is_database, next_ns=next_ns) as files,
        ):
            yield files

    async def back_up(
        self, name: str, *, is_database: Callable[[], bool] = bool
    ) -> AsyncGenerator[bytes, None]:
        """See `NodeVolumes.back_up`."""
        async with self.at_one_moment(name, is_database=is_database) as files:
            if files.unsaved:
                raise FailedPrecondition(f"volume {name} cannot be archived: {files.unsaved}")
            async with aclosing(pack(files.directory, files.without, files.staged)) as pieces:
                async for piece in pieces:
                    yield piece

    # --- becoming a subvolume ---

    @asynccontextmanager
    async def starting(self, container: VolumeUser) -> AsyncIterator[None]:
        """Create a container in this block. Before it, old volumes make way, and its own become subvolumes if need be."""
        names, counted = volume_names(container.mounts), Counter[str]()
        self.told().require_known(container.volume_ids)
        for name in names:
            await self.make_way(name)
        written = {
            m.source for m in container.mounts if is_named(m) and not (m.read_only or m.volume_options)
        }
        if container.has_standby and await asyncio.to_thread(subvolumes.is_on_btrfs, self.directory):
            self._volumes.as_subvolumes.update(written)
        for name in sorted(self._volumes.as_subvolumes.intersection(names)):
            try:
                with suppress(
                    NotFound, VolumeLost
                ):  # its directory is yet to be made, or the start is refused
                    await self.make_subvolume(name)
            except (CoveyError, OSError) as error:  # the task runs without a standby, and the leader says so
                _log.warning("volume %s cannot have snapshots: %s", name, error)
        try:
            for name in names:
                async with self._converting.get(name) or nullcontext():
                    counted[name] += 1
                    self.holders.starting[name] += 1
            yield
        finally:
            self.holders.starting -= counted

    async def make_subvolume(self, name: str) -> bool:
        """Make a volume a subvolume. Returns False if containers have it: then the next start tries again."""
        await self._resume(name)
        async with self._converting[name]:
            await self._change(partial(self._require_plain, name, _InnerMounts(self.directory)))
            data = self._volumes.named(name)
            if await asyncio.to_thread(subvolumes.is_subvolume, data):
                return True
            self._volumes.as_subvolumes.add(name)
            if await self.holders.is_held(name, data):
                return False
            with self._as_busy(name, "prepared for snapshots"):
                await uncancelled(self._convert(name, data))
            return True

    async def _convert(self, name: str, data: Path) -> None:
        """Copy the files by reflinks, and swap the two directories. After a crash, the spare one is a leftover."""
        spare = self.directory / f".new-{uuid4().hex}"
        try:
            await asyncio.to_thread(subvolumes.create, spare)
            await work_on_files("copy", data, spare)
            await self._change(partial(self._records.swap_directory, name, spare))
        finally:
            self._trash.delete_hidden(spare)
        _log.info("volume %s is a subvolume now", name)

    def _require_plain(self, name: str, host: _InnerMounts) -> VolumeRecord:
        """Refuse a volume whose snapshot would not have its data."""
        volume, data = self._records.require_data(name, host), self._volumes.named(name)
        if volume is not None and volume.options:
            raise FailedPrecondition(f"volume {name} has mount options; only plain local ones have standbys")
        if volume is None or not data.exists():
            raise NotFound(f"volume {name} has no files on this node yet")
        mount = host.by_volume.get(name)
        if (
            mount
            or data.is_symlink()
            or data.parent.is_symlink()
            or not is_same_mount(self.directory, data.parent)
        ):
            raise FailedPrecondition(
                f"volume {name} has files on another file system, at {mount or data.resolve()}; move them to "
                f"that of {self.directory}"
            )
        if subvolumes.is_subvolume(data) and subvolumes.has_subvolumes(data):
            raise FailedPrecondition(
                f"volume {name} has subvolumes inside, which a snapshot would omit; replace them by directories "
                f"(`btrfs subvolume list -o {data}` lists them)"
            )
        return volume

    async def _exchange(
        self, name: str, directory: Path, stage: Path, labels: Mapping[str, str] | None, *, unwritten: bool
    ) -> None:
        """Files are copied into a subvolume by their paths, so no container may put links in their way."""
        copies = await asyncio.to_thread(needs_copy, str(directory), f"{stage}/new")
        async with self.holders.frozen([name], 1, limits.volume_work_timeout_s) if copies else nullcontext():
            await super()._exchange(name, directory, stage, labels, unwritten=unwritten)

    # --- the identity of the data ---

    def data(self, name: str) -> Path:
        """Where the files of a volume are."""
        return self._volumes.named(name)

    async def identify(self, name: str) -> SnapshotNote:
        """Describe a subvolume's data. If the result is the same after a snapshot, no restore came between."""
        return await self._change(
            lambda: self._identify(self._require_plain(name, _InnerMounts(self.directory)))
        )

    async def identify_sound(self, expected: Mapping[str, VolumeMark]) -> Mapping[str, SnapshotNote]:
        """Do as `require_marks` and `identify` for many volumes, and leave out those for which either would fail."""

        def identify() -> Mapping[str, SnapshotNote]:
            host, told, found = _InnerMounts(self.directory), self._told(), dict[str, SnapshotNote]()
            for name, mark in expected.items():
                with suppress(CoveyError, OSError):  # the leader then makes a pass, which reports the error
                    volume = self._require_plain(name, host)
                    told.require_expected(name, mark, self._records.describe(volume))
                    found[name] = self._identify(volume)
            return found

        return await self._change(identify)

    def _identify(self, volume: VolumeRecord) -> SnapshotNote:
        with self._records.while_open(name := volume.name):
            if (self._volumes.stage(name) / "ready").exists():
                raise Unavailable(f"volume {name} is only partly restored; restore it again")
            if (found := self._read_id(name)) is None:
                found = _write_id(self.data(name), uuid4().hex, is_promoted=False)
        return SnapshotNote(found.id, volume.labels)

    def _read_id(self, name: str) -> _DataId | None:
        data = self.data(name)
        with suppress(FileNotFoundError, msgspec.DecodeError):
            found = msgspec.json.decode(data.with_name(DATA_ID).read_bytes(), type=_DataId)
            if subvolumes.is_subvolume(data) and found.uuid == subvolumes.describe(data).uuid:
                return found
        return None

    # --- stamps ---

    async def stamp_after(self, name: str, sent_ns: int) -> int:
        """Return the stamp of a volume, and keep its next ones above `sent_ns`. Only `old_managers.py` needs it."""

        def compare() -> int:
            self._records.require_data(name)
            if (directory := self._records.identify(name)) is None or directory.mark is None:
                raise NotFound(f"volume {name} has no files on this node yet")
            self._records.stamps.note_sent(name, sent_ns)
            return directory.mark.stamp

        await self._resume(name)
        return await self._change(compare)

    async def stamp_to_send(self, name: str) -> int:
        """Give a volume a new stamp after its snapshot, and return it. That causes no report."""
        if (mark := await self.raise_stamp(name, for_snapshot=True)).id:
            return mark.stamp
        return await self._change(partial(self._records.stamp_to_send, name))

    # --- promotion ---

    def record(self, name: str) -> VolumeRecord | None:
        """See `VolumeRecords.read`."""
        return self._records.read(name)

    def is_promoted(self, name: str, data_id: str) -> bool:
        """Tell whether `promote` has made a volume of this data, and nothing could write to it since."""
        found = self._read_id(name)
        volume = self.record(name) if found and found.is_promoted and found.id == data_id else None
        return volume is not None and not volume.used

    async def promote(self, name: str, snapshot: Path, note: SnapshotNote, mark: VolumeMark | None) -> None:
        """Create a volume with the files of a snapshot, all or nothing. Like the target of a move, it is not `used`."""

        def fill(data: Path) -> None:
            subvolumes.snapshot(snapshot, data, writable=True)
            _write_id(data, note.data_id, is_promoted=True)

        await self._resume(name)
        self._records.stamps.note_sent(name, note.stamp_ns)  # the source's clock may be ahead
        mark = mark and msgspec.structs.replace(mark, stamp=max(mark.stamp, note.stamp_ns))
        with self._as_busy(name, "promoted"):
            volume = VolumeRecord(name, note.labels, mark=mark)
            await self._change(partial(self._records.create_filled, volume, fill))


def _write_id(data: Path, id: str, *, is_promoted: bool) -> _DataId:
    made = _DataId(id, subvolumes.describe(data).uuid, is_promoted)
    write_atomic(data.with_name(DATA_ID), msgspec.json.encode(made))
    return made
