"""Volumes in memory, for tests of the code that uses them. What is in one is the archive that was restored."""

import asyncio
import hashlib
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from agent.runtime.runtime import Container
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import (
    FilesToSave,
    SetAside,
    StageFiller,
    VolumeRecord,
    check_receives,
    is_named,
)
from agent.volumes.told_volumes import ToldVolumes
from covey.errors import AlreadyExists, Conflict, NotFound
from covey.io.host_mounts import HostMounts
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.objects import VolumeMark
from covey.model.volume_marks import compared, mark_above, mark_of, next_mark
from covey.model.volumes import is_shared
from covey.trash.entries import TrashedFiles


class FakeVolume(Struct):
    """One volume of a `FakeHost`."""

    record: VolumeRecord
    archive: bytes = b""
    aside: dict[SetAside, bytes] = {}  # the oldest first


def _reported(record: VolumeRecord) -> ReportedVolume:
    facts = (
        bool(record.used),
        is_shared(record.options.get("type", "")),
        record.restored_ns,
        record.emptied_ns,
    )
    return ReportedVolume(record.name, *facts, mark=record.mark or VolumeMark(), is_written=bool(record.used))


class EmptyTrash:
    """The `NodeTrash` of a host without files. Tests of the trash use real folders."""

    policy = TrashPolicy()

    async def list(self, *, sizes: bool = False) -> Sequence[TrashedFiles]:
        return ()

    async def list_ended(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Sequence[TrashedFiles]:
        return ()

    def naming_evictions(self) -> nullcontext[Sequence[str]]:
        return nullcontext(())

    async def release_old_copies(self, name: str) -> Sequence[TrashedFiles]:
        return ()

    async def collect(self) -> bool:
        return False

    trim = is_short = collect

    async def run(self) -> None:
        await asyncio.Event().wait()


class FakeVolumes:
    """Implements `NodeVolumes`. With `used`, a test simulates a container that starts to use a volume."""

    def __init__(self, stored: dict[str, FakeVolume]) -> None:
        self.stored = stored
        self.used = Counter[str]()
        self.warnings: Sequence[str] = ()  # of each restore
        self.changed = asyncio.Event()
        self.told: Callable[[], ToldVolumes] = ToldVolumes
        self.unwritten = set[str]()  # a test says which are
        self.writers = list[set[str]]()  # of each `note_writers`
        self.on_event: Callable[[str, str, str], None] = lambda _action, _name, _reason: None

    async def report(self) -> VolumeReport:
        """All volumes. Directories that are bound count as local."""
        told = self.told()
        for name, each in self.stored.items() if told.is_current else ():
            if mark := next_mark(told.named(name), _reported(each.record)):
                each.record = replace(each.record, mark=mark)
        report = VolumeReport(tuple(map(_reported, await self.list())))
        return compared(report, told.by_id.values(), ()) if told.is_current else report

    def _directory(self, name: str) -> ReportedVolume | None:
        return _reported(self.stored[name].record) if name in self.stored else None

    async def require_marks(
        self, expected: Mapping[str, VolumeMark], *, stamp: int | None = None
    ) -> Sequence[VolumeMark]:
        """Compare the marks, and raise their stamps."""
        for name, mark in expected.items():
            self.told().require_expected(name, mark, self._directory(name))
            if (own := self.stored[name].record.mark) and stamp is not None:
                raised = replace(own, stamp=max(own.stamp + 1, stamp))
                self.stored[name].record = replace(self.stored[name].record, mark=raised)
        return [self.stored[name].record.mark or VolumeMark() for name in sorted(expected)]

    def note_writers(self, names: Collection[str]) -> None:
        """Remember them."""
        self.writers.append({*names})

    async def find_unwritten(self, names: Collection[str], host: HostMounts) -> Collection[str]:
        """Select those in `unwritten`."""
        return self.unwritten.intersection(names)

    def use(self, container: Container) -> None:
        """Create the volumes of a container, and note those that it can write to."""
        self.told().require_known(container.volume_ids)
        for mount in filter(is_named, container.mounts):
            told = self.told().for_mount(mount.source, container.volume_ids, self._directory(mount.source))
            self.used[mount.source] += 1
            new = VolumeRecord(
                mount.source, mount.labels, mount.volume_options, used=False, mark=told and mark_of(told)
            )
            volume = self.stored.setdefault(mount.source, FakeVolume(new))
            volume.record = replace(volume.record, used=volume.record.used or not mount.read_only)
            self.changed.set()

    async def list(self) -> Sequence[VolumeRecord]:
        """All volumes."""
        await asyncio.sleep(0)
        return [each.record for _, each in sorted(self.stored.items())]

    def mountpoint(self, volume: VolumeRecord) -> Path:
        """Return the path that the volume would have."""
        return Path("/volumes", volume.name, "data")

    async def sizes(self, names: Collection[str]) -> Mapping[str, int]:
        """The sizes of the archives."""
        await asyncio.sleep(0)
        found = {name: self.stored[name] for name in names if name in self.stored}
        return {name: len(each.archive) for name, each in found.items() if not each.record.options}

    async def create(self, volume: VolumeRecord) -> VolumeRecord:
        """Add a volume, unless it exists."""
        await asyncio.sleep(0)
        found = self.stored.setdefault(volume.name, FakeVolume(replace(volume, used=False))).record
        self.changed.set()
        if volume.options and found.options != volume.options:
            raise AlreadyExists(f"volume {volume.name} already exists, with other options; remove it")
        return found

    async def faults(self, names: Collection[str]) -> Mapping[str, str]:
        """These volumes have no disk that could fail."""
        return {}

    async def note_replaced(self, name: str) -> None:
        """None is ever lost."""

    async def accept_files(self, name: str) -> None:
        """None is ever lost."""

    def uses(self, name: str) -> int:
        """How often it was used."""
        return self.used[name]

    async def remove(self, name: str, uses: int, cause: str = "remove", *, keep: bool = True) -> None:
        """Remove it. There is no trash for its archive."""
        await asyncio.sleep(0)
        self._check(name, uses)
        if self.stored.pop(name, None) is None:
            raise NotFound(f"there is no volume {name} on this node")
        self.changed.set()

    async def back_up(
        self, name: str, *, is_database: Callable[[], bool] = bool
    ) -> AsyncGenerator[bytes, None]:
        """Yield the archive."""
        if name not in self.stored:
            raise NotFound(f"there is no volume {name} on this node")
        yield self.stored[name].archive

    def at_one_moment(
        self,
        name: str,
        without: Collection[str] = (),
        *,
        is_database: Callable[[], bool] = bool,
        next_ns: int = 0,
    ) -> AbstractAsyncContextManager[FilesToSave]:
        """Refuse: these volumes have no directory."""
        raise NotFound(f"volume {name} has no directory on this node")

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
        """Keep the archive."""
        assert amend is None, "the fake unpacks no files"
        assert not callable(files), "the fake has no stage"
        received = b"".join([piece async for piece in files])
        self._check(name, uses)
        self._replace(self.stored.setdefault(name, FakeVolume(VolumeRecord(name))), received, cause, keep)
        if mark is not None:
            record = self.stored[name].record
            self.stored[name].record = replace(record, mark=mark_above(mark.id, [mark, record.mark or mark]))
        return self.warnings

    async def copy_folder(
        self, name: str, folder: str, uses: int, check: Callable[[], Awaitable[None]], *, stays_current: bool
    ) -> Sequence[str]:
        """Keep the folder's path as the archive."""
        await check()
        self._check(name, uses)
        self.stored.setdefault(name, FakeVolume(VolumeRecord(name))).archive = folder.encode()
        return self.warnings

    def _replace(self, volume: FakeVolume, archive: bytes, cause: str, keep: bool) -> None:
        now_ns = volume.record.restored_ns + 1
        if keep and volume.archive and not volume.record.options:
            newest = SetAside(volume.record.name, now_ns, now_ns, cause)
            volume.aside = volume.aside | {newest: volume.archive}
        volume.archive = archive
        volume.record = replace(volume.record, used=True, restored_ns=now_ns)
        self.changed.set()

    async def revert(self, name: str, id: int, uses: int | None, *, keep: bool = True) -> Sequence[str]:
        """Take an earlier archive."""
        copy = next((each for each in await self.set_aside([name]) if each.id == id), None)
        if copy is None:
            raise NotFound(f"these files of volume {name} are no longer set aside")
        self._check(name, uses)
        self._replace(self.stored[name], self.stored[name].aside.pop(copy), "revert", keep)
        return ()

    async def set_aside(self, names: Collection[str], *, sizes: bool = False) -> Sequence[SetAside]:
        """The earlier archives."""
        found = [each for name in names if name in self.stored for each in self.stored[name].aside.items()]
        return [replace(copy, bytes=len(archive) if sizes else -1) for copy, archive in found]

    async def remove_set_aside(self, copy: SetAside) -> bool:
        """Forget an earlier archive."""
        volume = self.stored.get(copy.volume)
        return volume is not None and volume.aside.pop(replace(copy, bytes=-1), None) is not None

    async def with_room(self, pieces: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        """Pass the pieces on."""
        async for piece in pieces:
            yield piece

    async def receive(
        self,
        name: str,
        archive: AsyncIterator[bytes],
        uses: int,
        labels: Mapping[str, str],
        size: int = 0,
        mark: VolumeMark | None = None,
    ) -> Sequence[str]:
        """Keep the archive and the labels."""
        record = check_receives(name, self.stored[name].record if name in self.stored else None)
        received = b"".join([piece async for piece in archive])
        self._check(name, uses)
        self.stored[name] = FakeVolume(replace(record, labels=dict(labels), mark=mark), received)
        return self.warnings

    async def digest(self, name: str) -> AsyncGenerator[tuple[int, str], None]:
        """Yield a hash of the archive."""
        async for archive in self.back_up(name):
            yield len(archive), hashlib.sha256(archive).hexdigest()

    async def free_bytes(self, *, with_trash: bool = False) -> int:
        """A gigabyte."""
        return 10**9

    def _check(self, name: str, uses: int | None) -> None:
        if uses not in (None, self.used[name]):
            raise Conflict(f"a task has just begun to use volume {name}; try again")
