"""The snapshots and standby copies of this node. `proto/covey/v1/standbys.proto` says what each call does.

A standby is only replaced by a snapshot that is complete and on the disk, and only `commit`, `release` and `remove` end
one. All other snapshots can be made again, so they are given up as soon as the disk has too little room, or is about to.
"""

# shell: takes, sends and deletes snapshots, and watches the free space

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from contextlib import aclosing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TypeVar
from uuid import uuid4

from msgspec.structs import replace

from covey import limits
from covey.errors import (
    AlreadyExists,
    Conflict,
    Corrupt,
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
    Unavailable,
)
from covey.io.call_errors import uncancelled
from covey.io.logs import RepeatFilter
from covey.io.waiting import aligned_s
from covey.model.names import listed
from covey.model.quantity import data_size
from covey.trash.entries import TrashKind, TrashNote, check_entry_id
from covey.trash.folders import FILES
from covey.v1 import objects_pb2
from covey.v1 import standbys_pb2 as pb
from covey.wire.codec import to_message

from . import old_managers
from .disk_forecast import DiskForecast, fixed_reserve
from .io import subvolumes
from .io.snapshot_folders import DATA, CommittedSnapshot, SnapshotFolders, SnapshotNote, delete_folder
from .io.snapshot_streams import SnapshotStreams
from .io.trash import Trash
from .io.volume_trash import RemovalTerms
from .node_trash import Disposal
from .node_volumes import check_receives, marks_in
from .second_copy import SecondCopyCheck
from .snapshot_calls import check_names, snapshot_errors, snapshot_fault, some_names
from .snapshot_volumes import SnapshotVolumes

_SECOND_COPY_CHECK_S = 30.0
_log = logging.getLogger(__name__)
T = TypeVar("T")


class Standbys:
    """The standbys that this node holds, and the snapshots that it takes for those on others."""

    def __init__(self, volumes: SnapshotVolumes, trash: Trash) -> None:
        self._volumes, self._trash = volumes, trash
        self._folders = SnapshotFolders(volumes.directory)
        self.second_copy, self._forecast = SecondCopyCheck(volumes), DiskForecast()
        self._streams = SnapshotStreams()
        self._changing = asyncio.Lock()  # held for no stream
        self._busy = list[Path]()  # the folders that streams read
        self._last_taken = dict[str, str]()  # by volume, the id of a snapshot
        self._was_used = asyncio.Event()
        # By volume and parent: how many bytes did not fit, and until when that counts.
        self._unfit = dict[tuple[str, str], tuple[int, float]]()
        self._is_open = False
        self._images = frozenset[str]()
        self._failures = RepeatFilter()
        volumes.is_spare, volumes.is_as_sent = self._is_spare, self._is_as_sent

    def images(self) -> frozenset[str]:
        """The references of the images that the standbys need."""
        return self._images

    async def fault(self) -> str:
        """See `snapshot_fault`."""
        return await asyncio.to_thread(snapshot_fault, self._volumes.directory)

    async def read(self, names: Collection[str]) -> Sequence[pb.HeldStandby]:
        """See `ReadStandbys`."""
        await self._check(names)
        return await self._locked(partial(self._read, names))

    def _read(self, names: Collection[str]) -> Sequence[pb.HeldStandby]:
        standbys, held = self._standbys(names), list[pb.HeldStandby]()
        for name in sorted({*names} or {*self._folders.names(), *standbys}):
            held.append(found := pb.HeldStandby(name=name, held_ids=self._folders.held(name)))
            if (volume := self._volumes.record(name)) is not None:
                found.has_volume, found.volume_created_ns = True, volume.created_ns
            if (standby := standbys.get(name)) is not None:
                found.snapshot_id, found.equal_at_ns = standby.snapshot_id, standby.equal_at_ns
                found.source_node_id, found.stamp_ns = standby.source_node_id, standby.note.stamp_ns
                found.promoted = self._volumes.is_promoted(name, standby.note.data_id)
                if standby.mark is not None:
                    found.mark.CopyFrom(to_message(standby.mark, objects_pb2.VolumeMark))
        return held

    async def write_times(self) -> None:
        """Make the times of the standbys durable. If that fails, they are earlier after a crash."""
        with self._logged("the times of the standbys cannot be written"):
            await self._locked(self._folders.write_times)

    # --- on the source ---

    async def take(self, request: pb.TakeSnapshot) -> pb.TakenSnapshot:
        """See `TakeSnapshot`."""
        names = some_names(request.names)
        check_names(names)
        if (gone_back := await old_managers.gone_back(self._volumes, request)) or request.only_check:
            return pb.TakenSnapshot(gone_back=gone_back)
        await self._volumes.require_marks(marks_in(request.expected))
        await self._admit(names)
        with snapshot_errors():
            if in_use := [name for name in names if not await self._volumes.make_subvolume(name)]:
                return pb.TakenSnapshot(needs_restart=in_use)
            # This shows whether anything has changed, and leaves little to write while tasks are frozen.
            await asyncio.to_thread(subvolumes.flush, self._volumes.directory)
            async with self._changing:
                return await uncancelled(self._take(names, {each.name: each for each in request.standbys}))

    async def compare(self, request: pb.CompareSnapshots) -> Sequence[str]:
        """See `CompareSnapshots`."""
        ids = request.snapshot_ids
        await self._admit(some_names(ids))
        with snapshot_errors():
            await asyncio.to_thread(subvolumes.flush, self._volumes.directory)
            marks = {
                n: e for n, e in marks_in(request.expected).items() if n in ids and n in self._last_taken
            }
            notes = await self._volumes.identify_sound(marks)
        return await self._locked(lambda: [n for n in sorted(notes) if self._equals(n, ids[n], notes[n])])

    async def _admit(self, names: Collection[str]) -> None:
        """Refuse to update the standbys of these volumes if this node can take no snapshots now."""
        await self._check(names)
        self.second_copy.note_asked(names)
        await self._require_room()

    async def _take(self, names: Sequence[str], there: Mapping[str, pb.HeldStandby]) -> pb.TakenSnapshot:
        notes = {name: await self._volumes.identify(name) for name in names}
        held = {name: there.get(name, pb.HeldStandby()) for name in names}
        parents = await asyncio.to_thread(
            lambda: {n: self._choose_parent(n, notes[n], held[n]) for n in names}
        )
        id = parents[names[0]]
        is_same = bool(id) and all(parents[name] == held[name].snapshot_id == id for name in names)
        if is_same and await asyncio.to_thread(lambda: all(self._equals(n, id, notes[n]) for n in names)):
            return pb.TakenSnapshot(id=id, unchanged=True)
        self._was_used.set()
        stamps = dict[str, int]()
        id, folders = f"{time.time_ns():016x}{uuid4().hex[:8]}", dict[str, Path]()
        try:
            for name in names:
                folders[name] = await asyncio.to_thread(self._folders.new_folder)
            async with self._volumes.holders.frozen(names, 2, limits.standby_freeze_s):
                for name, folder in folders.items():
                    data = self._volumes.data(name)
                    await asyncio.to_thread(subvolumes.snapshot, data, folder / DATA, writable=False)
            for name, folder in folders.items():
                if await self._volumes.identify(name) != notes[name]:
                    raise Unavailable(f"volume {name} is being restored")
                stamps[name] = await self._volumes.stamp_to_send(name)  # so each one that is held has a stamp
                await asyncio.to_thread(self._folders.add, folder, name, id, notes[name])
                self._last_taken[name] = id
        finally:
            for folder in folders.values():
                await asyncio.to_thread(delete_folder, folder)
        taken = pb.TakenSnapshot(id=id)
        for name, note in notes.items():
            volume = taken.volumes.add(
                name=name, snapshot_id=id, parent_id=parents[name], data_id=note.data_id, labels=note.labels
            )
            volume.stamp_ns = stamps[name]
        return taken

    def _choose_parent(self, name: str, note: SnapshotNote, there: pb.HeldStandby) -> str:
        """Find the newest snapshot of this data that both nodes hold, and delete those that are of no use."""
        same = [id for id, each in self._folders.held(name).items() if each.data_id == note.data_id]
        common = [id for id in same if id in there.held_ids][-1:]
        self._folders.prune(name, [*common, there.snapshot_id], self._busy)
        return "".join(common)

    def _equals(self, name: str, id: str, note: SnapshotNote) -> bool:
        """Tell whether no block of a volume was written since this agent took that snapshot."""
        is_last = self._last_taken.get(name) == id and self._folders.held(name).get(id) == note
        return is_last and self._is_untouched(name, id)

    def _is_untouched(self, name: str, id: str) -> bool:
        now, then = map(subvolumes.describe, (self._volumes.data(name), self._folders.data(name, id)))
        return then.origin == now.uuid and now.generation <= then.created

    def _is_as_sent(self, name: str) -> bool:
        """Tell whether no block of a volume was written since its last snapshot. If that cannot be told, some were."""
        with self._logged(f"volume {name} cannot be compared with its snapshot"):
            if (ids := self._folders.held(name)) and subvolumes.is_subvolume(self._volumes.data(name)):
                subvolumes.flush(self._volumes.directory)
                return self._is_untouched(name, max(ids))
        return False

    async def send(self, volume: pb.SnapshotVolume) -> AsyncGenerator[bytes, None]:
        """See `SendSnapshot`."""
        await self._check([volume.name], volume.snapshot_id, volume.parent_id or volume.snapshot_id)
        data = self._folders.data(volume.name, volume.snapshot_id)
        parent = self._folders.data(volume.name, volume.parent_id) if volume.parent_id else None
        with self._using(*(each.parent for each in (data, parent) if each)), snapshot_errors():
            await self._locked(partial(self._require_held, volume.name, volume.snapshot_id, volume.parent_id))
            async with aclosing(self._streams.send(data, parent)) as pieces:
                async for piece in pieces:
                    yield piece

    async def release(self, names: Collection[str], keep_id: str) -> None:
        """See `ReleaseSnapshots`."""
        await self._check(names)
        if not keep_id:
            self.second_copy.forget(names)
        await self._locked(partial(self._release, names, keep_id, self._busy))

    def _release(self, names: Collection[str], keep_id: str, busy: Collection[Path]) -> bool:
        def is_outdated(name: str, standby: CommittedSnapshot) -> bool:
            volume = self._volumes.record(name) if name in names and standby.is_promoted else None
            return volume is not None and bool(volume.used) and standby.snapshot_id != keep_id

        standbys = self._standbys()
        if (
            left := {name: each for name, each in standbys.items() if not is_outdated(name, each)}
        ) != standbys:
            self._save(left)
        return sum(self._folders.prune(name, [keep_id], busy) for name in names) > 0

    # --- on the standby's node ---

    async def receive(self, volume: pb.SnapshotVolume, pieces: AsyncIterator[bytes]) -> None:
        """See `ReceiveSnapshot`."""
        name, id = volume.name, volume.snapshot_id
        await self._check([name], id, volume.parent_id or id)

        def begin() -> None:
            parent = self._require_held(name, volume.parent_id).get(volume.parent_id)
            if parent is not None and parent.data_id != volume.data_id:
                raise Corrupt(
                    f"snapshot {volume.parent_id} has other data of the name {name}; send all files"
                )
            if self._folders.prune(name, [volume.parent_id, id], self._busy):
                self._folders.reclaim()
            folders.append(self._folders.new_folder())

        def add() -> None:
            if id not in self._folders.held(name):  # a repeated call must not touch the standby
                note = SnapshotNote(volume.data_id, dict(volume.labels), volume.stamp_ns)
                self._folders.add(folders[0], name, id, note)

        def end() -> None:
            for each in filter(Path.exists, folders):
                self._folders.delete(each)

        folders = list[Path]()
        try:
            with self._using(self._folders.data(name, volume.parent_id or id).parent), snapshot_errors():
                await self._locked(begin)
                await self._require_room()
                await self._receive_if_it_may_fit(volume, folders[0], pieces)
                await self._locked(add)
        finally:
            await uncancelled(self._locked(end))

    async def _receive_if_it_may_fit(
        self, volume: pb.SnapshotVolume, folder: Path, pieces: AsyncIterator[bytes]
    ) -> None:
        """A stream has no known size. One that did not fit is not repeated soon: it would fill the disk each time."""
        key, received = (volume.name, volume.parent_id), 0

        async def counted() -> AsyncIterator[bytes]:
            nonlocal received
            async for piece in pieces:
                received += len(piece)
                self._forecast.note_received(len(piece))
                yield piece

        self._unfit = {k: e for k, e in self._unfit.items() if time.monotonic() < e[1]}
        least, _ = self._unfit.get(key, (0, 0))
        if least > 0 and await asyncio.to_thread(self._lack, least + least // 10) is not None:
            raise ResourceExhausted(
                f"the snapshot of volume {volume.name} needs more than {data_size(least)}, which the disk of "
                f"{self._volumes.directory} cannot spare; free some space, or enlarge it"
            )
        parent = self._folders.data(volume.name, volume.parent_id) if volume.parent_id else None
        try:
            await self._streams.receive(folder, parent, counted(), self._require_room)
        except ResourceExhausted:
            self._unfit[key] = received, time.monotonic() + limits.standby_unfit_retry_s
            raise

    async def commit(self, request: pb.CommitStandbys) -> None:
        """See `CommitStandbys`."""
        await self._check(some_names(request.expected), request.snapshot_id)
        await self._locked(partial(self._commit, request))

    def _commit(self, request: pb.CommitStandbys) -> None:
        standbys, id = self._standbys(request.expected), request.snapshot_id
        for name, expected in request.expected.items():
            if (standbys[name].snapshot_id if name in standbys else "") not in (expected, id):
                raise Conflict(f"the standby of volume {name} has changed meanwhile; begin a new pass")
        new = self._committed(request)
        changed = [name for name in new if name not in standbys or standbys[name].snapshot_id != id]
        for name in changed:
            if name in standbys and standbys[name].note.data_id != new[name].note.data_id:
                replaced = standbys[name].trash_note(name, "replace-standby", TrashKind.REPLACED)
                self._keep_in_trash(standbys[name], replaced)
        if changed:
            subvolumes.flush(self._folders.root)
        self._save({**standbys, **new})
        for name in changed:
            self._folders.prune(name, (), self._busy)

    def _committed(self, request: pb.CommitStandbys) -> dict[str, CommittedSnapshot]:
        """Describe the standbys that a commit makes."""
        id, marks, new = request.snapshot_id, marks_in(request.marks), dict[str, CommittedSnapshot]()
        facts = request.equal_at_ns, request.source_node_id, tuple(request.images)
        for name in request.expected:
            note = self._require_held(name, id)[id]
            is_promoted = self._volumes.is_promoted(name, note.data_id)
            new[name] = CommittedSnapshot(id, note, *facts, is_promoted, marks.get(name))
        return new

    async def confirm(self, commits: Sequence[pb.CommitStandbys]) -> Sequence[str]:
        """See `ConfirmStandbys`."""

        def confirm() -> Sequence[str]:
            standbys, new = self._folders.standbys(), dict[str, CommittedSnapshot]()
            for each in commits:
                if all(n in standbys and standbys[n].snapshot_id == each.snapshot_id for n in each.expected):
                    with suppress(NotFound):  # somebody has deleted its files, so it is left out
                        new |= self._committed(each)
            self._save(standbys | new)
            return sorted(new)

        await self._check(some_names([name for each in commits for name in each.expected]))
        return await self._locked(confirm)

    async def remove(
        self, names: Collection[str], *, keep: bool, entry_id: str = "", pin: bool = False
    ) -> Sequence[Disposal]:
        """See `RemoveStandbys`."""

        def remove() -> Sequence[Disposal]:
            standbys = self._standbys()
            gone = {name: standbys.pop(name) for name in sorted({*names} & {*standbys})}
            earlier = next((each for each in self._trash.folders.list() if each.id == entry_id), None)
            if earlier is not None and earlier.note.name not in names:
                raise AlreadyExists(f"trash entry {entry_id} has other files; choose another id")
            kept = [Disposal(earlier.note, entry=earlier)] if earlier else []
            for name, each in gone.items() if keep or pin or entry_id else ():
                self._folders.write_times()  # a repeated call knows its entry by the time
                # A standby that was committed after an interrupted call has other files, and gets an entry of its own.
                if earlier is None or earlier.note.files_ns != each.equal_at_ns:
                    note = replace(each.trash_note(name, "remove-standby"), is_marked=pin)
                    kept.append(self._keep_in_trash(each, note if earlier else replace(note, id=entry_id)))
            if gone:
                self._save(standbys)
            for name in names:
                self._folders.prune(name, (), self._busy)
            return kept

        if entry_id:
            check_entry_id(entry_id)
            if len(names) != 1:
                raise InvalidArgument(f"entry {entry_id} cannot take {len(names)} standbys; name one volume")
        await self._check(names)
        if pin and entry_id:  # an earlier call may have made it without the mark
            await self._trash.mark([entry_id], ())
        return await self._locked(remove)

    def _keep_in_trash(self, standby: CommittedSnapshot, note: TrashNote) -> Disposal:
        with self._folders.writable_copy(note.name, standby.snapshot_id) as copy:
            return self._trash.keep(copy, FILES, note)

    # --- switches ---

    async def promote(self, request: pb.PromoteStandbys, uses: Mapping[str, int]) -> Sequence[pb.HeldStandby]:
        """See `PromoteStandbys`. `uses` are those of the volumes when no task had them."""
        names = some_names(request.names)
        await self._check(names)
        for name in names:
            await self._volumes.make_way(name)
        async with self._changing:
            with snapshot_errors():
                await uncancelled(self._promote(names, request, uses))
                # With the lock still held, or the answer would wait for all other promotions.
                return await uncancelled(asyncio.to_thread(self._read, names))

    async def _promote(
        self, names: Sequence[str], request: pb.PromoteStandbys, uses: Mapping[str, int]
    ) -> None:
        standbys = await asyncio.to_thread(self._standbys, names)
        if missing := [name for name in names if name not in standbys]:
            raise NotFound(f"this node has no complete standby of volume {listed(missing)}")
        id = request.snapshot_id or standbys[names[0]].snapshot_id
        least_ns = 0 if request.snapshot_id else request.not_before_ns
        if any(standbys[name].snapshot_id != id or standbys[name].equal_at_ns < least_ns for name in names):
            raise Conflict(f"the standby of volume {listed(names)} is not of the expected moment; try again")
        await asyncio.to_thread(self._folders.write_times)  # a repeated call asks for the same moment
        found = await asyncio.to_thread(lambda: list(filter(None, map(self._volumes.record, names))))
        for name in [check_receives(each.name, each).name for each in found]:
            is_spare = await asyncio.to_thread(self._volumes.is_promoted, name, standbys[name].note.data_id)
            await self._volumes.remove_as(name, uses[name], RemovalTerms(None if is_spare else "move"))
        marks = marks_in(request.marks)
        for name in names:
            await self._volumes.promote(
                name, self._folders.data(name, id), standbys[name].note, marks.get(name)
            )
        promoted = {name: replace(standbys[name], is_promoted=True) for name in names}
        await asyncio.to_thread(self._save, {**standbys, **promoted})

    def _is_spare(self, name: str) -> bool:
        standby = self._standbys([name]).get(name)
        return standby is not None and self._volumes.is_promoted(name, standby.note.data_id)

    async def demote(self, request: pb.DemoteVolume, uses: int) -> Disposal | None:
        """See `DemoteVolume`. `uses` is that of the volume when no task had it."""
        (held,) = await self.read([request.name])
        return await old_managers.demote(self._volumes, request, held, uses)

    # --- space ---

    async def open(self) -> None:
        """Learn which images the standbys need, and delete what an earlier agent has left unfinished."""
        with self._logged():
            if not await self.fault():
                await self._check(())

    async def run(self) -> None:
        """Watch the disk, and write the times of the standbys now and then, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._check_second_copy())
            await self._watch_space()

    async def _check_second_copy(self) -> None:
        while True:
            with self._logged("volumes cannot be measured"):
                await self.second_copy.check()
            await asyncio.sleep(aligned_s(_SECOND_COPY_CHECK_S))

    async def _watch_space(self) -> None:
        """Keep snapshots from filling the disk. They hold each block that was overwritten since."""
        while True:
            self._was_used.clear()
            has_any = True
            with self._logged():
                if has_any := await asyncio.to_thread(self._has_snapshots):
                    await self._free_space()
                elif self._folders.reclaims_due:
                    await asyncio.to_thread(self._folders.reclaim)
            if self._folders.are_times_due():
                await self.write_times()
            if has_any or self._folders.reclaims_due:
                await asyncio.sleep(aligned_s(self._forecast.pause_s()))
            else:
                self._forecast = DiskForecast()  # its rate would never be updated
                await self._was_used.wait()

    def _has_snapshots(self) -> bool:
        return self._is_open and bool(self._busy or self._folders.names() or self._changing.locked())

    async def _free_space(self) -> None:
        total, free = await asyncio.to_thread(subvolumes.total_and_free, self._volumes.directory)
        self._forecast.note_free(free, time.monotonic())
        reserve = self._forecast.reserve(total)
        if free < reserve:
            await self._streams.abort(lack := self._no_room(total, free))
            if await self._locked(lambda: self._release(self._folders.names(), "", ())):
                _log.warning("snapshots were deleted: %s", lack)
        # Each pass deletes a snapshot. With plenty of room, freeing it early is not worth a sync.
        if self._folders.reclaims_due and free < 2 * reserve:
            await asyncio.to_thread(self._folders.reclaim)

    def _lack(self, needed: int = 0) -> ResourceExhausted | None:
        total, free = subvolumes.total_and_free(self._volumes.directory)
        return self._no_room(total, free - needed) if free - needed < self._forecast.reserve(total) else None

    def _no_room(self, total: int, free: int) -> ResourceExhausted:
        disk, remedy = f"the disk of {self._volumes.directory}", "free some space, or enlarge it"
        if free < (reserve := fixed_reserve(total)):
            state = f"has less than {data_size(reserve)} free, which snapshots leave to tasks"
        else:
            state = "was being filled fast, so snapshots gave way"
            remedy = f"a whole copy follows by itself. If this happens often, {remedy}"
        return ResourceExhausted(f"{disk} {state}; {remedy}")

    async def _require_room(self) -> None:
        with snapshot_errors():
            if await asyncio.to_thread(self._lack) is not None:
                await self._trash.collect()
                if (lack := await asyncio.to_thread(self._lack)) is not None:
                    raise lack

    # --- all calls ---

    async def _check(self, names: Collection[str], *ids: str) -> None:
        check_names(names, *ids)
        if fault := await self.fault():
            raise FailedPrecondition(fault)
        if not self._is_open:  # the disk may come after the agent has started
            await self._locked(self._open)
            self._was_used.set()

    def _open(self) -> None:
        if not self._is_open:
            self._folders.delete_leftovers()
            self._is_open = True
            self._standbys()

    async def _locked(self, work: Callable[[], T]) -> T:
        async with self._changing:
            with snapshot_errors():
                return await uncancelled(asyncio.to_thread(work))

    def _standbys(self, checked: Collection[str] = ()) -> dict[str, CommittedSnapshot]:
        """The standbys, except those whose files somebody has deleted. Only the `checked` are looked at, if given."""
        found = self._folders.standbys()
        self._images = frozenset(image for each in found.values() for image in each.images)
        for name in found.keys() & {*(checked or found)}:
            if not subvolumes.is_subvolume(self._folders.data(name, found[name].snapshot_id)):
                del found[name]
        return found

    def _save(self, standbys: Mapping[str, CommittedSnapshot]) -> None:
        self._folders.commit_lazily(standbys)
        self._images = frozenset(image for each in standbys.values() for image in each.images)

    def _require_held(self, name: str, *ids: str) -> Mapping[str, SnapshotNote]:
        held = self._folders.held(name)
        if missing := [id for id in ids if id and id not in held]:
            raise NotFound(f"this node has no snapshot {missing[0]} of volume {name}; begin a new pass")
        return held

    @contextmanager
    def _using(self, *folders: Path) -> Iterator[None]:
        self._busy.extend(folders)
        self._was_used.set()
        try:
            yield
        finally:
            for each in folders:
                self._busy.remove(each)

    @contextmanager
    def _logged(self, what: str = "snapshots cannot be cleaned up") -> Iterator[None]:
        try:
            yield
        except (CoveyError, OSError) as error:
            if self._failures.is_new(str(error)):
                _log.warning("%s: %s", what, error)
