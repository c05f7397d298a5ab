"""Implements `NodeTrash`. No other module deletes volumes or the files of single containers."""

import asyncio
import logging
import shutil
import time
from collections import deque
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Iterator,
    Sequence,
)
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path

from msgspec.structs import replace

from agent.volumes.node_trash import (
    Disposal,
    Eviction,
    Space,
    TrashPolicy,
    choose_for_space,
    next_eviction,
    reported_entries,
)
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, NotFound, ResourceExhausted, Unavailable
from covey.io.cleanup import clean_up
from covey.io.logs import RepeatFilter
from covey.io.waiting import aligned_s, cancel_and_wait, result_of
from covey.model.assignments import TrashReport
from covey.model.quantity import data_size
from covey.trash.entries import OLD_COPY_CAUSE, UNSENT_CAUSE, TrashedFiles, TrashKind, TrashNote
from covey.trash.folders import FILES, TrashFolders, hide, is_disk_full

from .disk_room import disk_of, shortage, shortage_text, space_of
from .volume_program import VolumeFilesError, measure, work_on_files

TURNED_OFF = "the trash is turned off"
_CHECK_S = 5.0
_DELETIONS_AT_ONCE = 4
_NAMED_MAX = 5  # evictions in an error; the last ones are the most valuable
_MEASURE_S = 10.0
_QUICK_MEASURE_S = 2.0  # while a command waits
_log = logging.getLogger(__name__)


class Trash:
    """See `NodeTrash`. `on_changed` is called on the loop when `report` would differ."""

    def __init__(self, state: Path, policy: TrashPolicy | None = None) -> None:
        self.folders = TrashFolders(state)
        self.folders.on_change = self._note_change
        self.policy = policy or TrashPolicy()
        self.on_changed: Callable[[], None] = lambda: None
        self.on_evicted: Callable[[TrashedFiles, str], None] = lambda _entry, _reason: None
        self.collect_images: Callable[[], Awaitable[object]] | None = None
        self.volumes_of_ended: Callable[[str], Iterable[tuple[Path, TrashNote]]] = lambda _container_id: ()
        self.is_needed: Callable[[TrashNote], bool] = lambda _note: False
        self._deleting = dict[Path, asyncio.Task[str]]()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._evicting = asyncio.Lock()
        self._held = dict[int, TrashedFiles]()  # by number, the entries that are being restored
        self._removed = deque[str](maxlen=limits.trash_reported_max)  # see `removing`
        self._roots = set[Path]()  # those that had entries to evict at the last check
        self._state = state
        self._sizes = dict[int, Space]()  # by number; entries do not change
        self._doomed = set[Path]()  # the hidden directories whose space is about to be free
        self._is_owed = False  # a short disk has taken an entry, for which others must go
        self._listeners = dict[object, Callable[[str], None]]()
        self._failures = RepeatFilter()

    async def open(self) -> None:
        """Take over what earlier agents have left."""
        self._loop = asyncio.get_running_loop()
        for step in (self.folders.adopt_left, self.folders.list):
            try:
                await asyncio.to_thread(step)
            except OSError as error:
                self._warn(f"cannot open the trash: {error}")

    async def close(self) -> None:
        """Stop the deletions that run in the background. The next agent resumes them."""
        await cancel_and_wait(*self._deleting.values())

    # --- what the managers know and decide ---

    async def report(self) -> TrashReport | None:
        """Describe the trash; None if it cannot be listed. An entry counts until its restore has succeeded."""
        held = self._held.copy()
        try:
            entries = {each.number: each for each in await self.list()}
        except Unavailable as error:
            self._warn(str(error))
            return None
        found = reported_entries({**held, **self._held, **entries}.values())
        return TrashReport(found, tuple(sorted({*self._removed.copy()})))

    @contextmanager
    def removing(self, name: str) -> Iterator[None]:
        """Remove a volume on request in this block. Reports say so before it is gone, lest it count as vanished."""
        self._removed.append(name)
        try:
            yield
        except BaseException:
            self._removed.remove(name)
            raise

    def _note_change(self, note: TrashNote) -> None:
        if note.is_reported and self._loop is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self.on_changed)

    async def mark(self, pin: Collection[str], unpin: Collection[str]) -> None:
        """See `NodeTrash.mark`. Marks are cleared first, since that needs no room and may make some."""
        async with self._evicting:
            try:
                await asyncio.to_thread(self.folders.mark, {*unpin} - {*pin}, is_marked=False)
                await asyncio.to_thread(self.folders.mark, {*pin}, is_marked=True)
            except OSError as error:
                if is_disk_full(error):
                    raise ResourceExhausted(
                        f"cannot write {error.filename}: the disk is full; free some space, or enlarge it"
                    ) from error
                raise Unavailable(
                    f"cannot pin entries of the trash: {error}; check the disk of the node"
                ) from error

    async def release_old_copies(self, name: str) -> Sequence[TrashedFiles]:
        """See `NodeTrash.release_old_copies`."""
        async with self._evicting:
            old = (each for each in await self.list() if each.note.cause in (OLD_COPY_CAUSE, UNSENT_CAUSE))
            numbers = {each.number for each in old if each.note.name == name and each.note.pinned}
            try:
                await asyncio.to_thread(self.folders.release, numbers)
            except OSError as error:
                raise Unavailable(f"cannot change the trash: {error}; check the disk of the node") from error
            return [each for each in await self.list() if each.number in numbers]

    # --- removing data ---

    async def is_short(self) -> bool:
        """See `NodeTrash.is_short`."""
        return bool(await asyncio.to_thread(self._shortage, self._state / "volumes"))

    def refusal(self, source: Path, note: TrashNote) -> str:
        """Say why a folder would be deleted at once; empty if the trash takes it. It blocks.

        A short disk refuses only what it would evict anyway, once the running deletions are done.
        """
        if note.stays:
            return ""
        if not self.policy.retention_ns:
            return TURNED_OFF
        if not self._shortage(source):
            return ""
        # In this order, what a deletion frees meanwhile is counted twice rather than not at all.
        entries, deadline = self._evictable(source), time.monotonic() + _QUICK_MEASURE_S
        freeing = self._being_freed(source, deadline)
        lacking = self._shortage(source)
        if freeing is None or not lacking - freeing:
            return ""
        new = TrashedFiles(source, max((each.number for each in entries), default=0) + 1, note, source)
        sizes = self._measure(entries, deadline)
        sizes[new.number] = space_of(source, deadline) if entries else None
        is_chosen = new in choose_for_space([*entries, new], sizes, lacking - freeing)
        return shortage_text(source, lacking) if is_chosen else ""

    def offer(self, source: Path, name: str, note: TrashNote) -> Disposal:
        """Do `TrashFolders.put`, unless the trash is off or the disk is short: then the folder stays. It blocks."""
        if not (refusal := self.refusal(source, note)):
            try:
                return self._put(source, name, note)
            except OSError as error:
                if note.stays or not is_disk_full(error):
                    raise
                refusal = "the disk is full"
        _log.info("deleting %s %s at once: %s", note.kind, note.name, refusal)
        return Disposal(note, refusal)

    def keep(self, source: Path, name: str, note: TrashNote) -> Disposal:
        """Like `offer`, but however full the disk is: only a trash that is off refuses. Raises `OSError`. It blocks."""
        if note.stays or self.policy.retention_ns:
            return self._put(source, name, note)
        return self.offer(source, name, note)

    def _put(self, source: Path, name: str, note: TrashNote) -> Disposal:
        entry = self.folders.put(source, name, note)
        if self._shortage(source.parent):
            self._is_owed = True
        return Disposal(note, entry=entry)

    def discard(
        self, source: Path, name: str, note: TrashNote | None, *, wait: bool = True
    ) -> Disposal | None:
        """Offer a folder to the trash if it has a note; otherwise, or if that is refused, delete it. It blocks.

        Without `wait`, it is deleted in the background, and its owner must pass it to `delete_hidden` after a crash.
        """
        disposal = self.offer(source, name, note) if note else None
        if disposal is None or disposal.deleted_because:
            hidden = hide(source)
            self._doomed.add(hidden)
            if wait or self._loop is None:
                try:
                    clean_up(hidden)
                finally:
                    self._doomed.discard(hidden)
            else:
                self._loop.call_soon_threadsafe(self.delete_hidden, hidden)
        return disposal

    def delete_hidden(self, directory: Path) -> asyncio.Task[str]:
        """Delete a directory that `hide` has renamed, in the background. The result is empty, or says what has failed."""

        async def work() -> str:
            try:
                await work_on_files("delete", directory)
            except (CoveyError, OSError) as error:
                self._warn(problem := f"cannot delete {directory}: {error}")
                return problem
            finally:
                del self._deleting[directory]
                self._doomed.discard(directory)
            return ""

        if directory not in self._deleting:
            self._doomed.add(directory)
            self._deleting[directory] = asyncio.create_task(work())
        return self._deleting[directory]

    # --- entries ---

    async def list(self, *, sizes: bool = False) -> Sequence[TrashedFiles]:
        """See `NodeTrash.list`."""
        try:
            entries = await asyncio.to_thread(self.folders.list)
        except OSError as error:
            raise Unavailable(f"cannot list the trash: {error}; check the disk of the node") from error
        if not sizes:
            return entries
        # `measure` does not enter a subvolume.
        tops = {
            str(each.place if each.note.kind is TrashKind.CONTAINER else each.files): each.number
            for each in entries
        }
        measured = await measure(tops)
        return [replace(each, bytes=measured.get(each.number, -1)) for each in entries]

    async def list_ended(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Sequence[TrashedFiles]:
        """See `NodeTrash.list_ended`."""

        def find() -> Sequence[TrashedFiles]:
            return [
                TrashedFiles(volume, 0, replace(note, at_ns=note.ended_ns), volume / "data")
                for id in container_ids
                for volume, note in self.volumes_of_ended(id)
            ]

        try:
            found = await asyncio.to_thread(find)
        except OSError as error:
            raise Unavailable(f"cannot list the trash: {error}; check the disk of the node") from error
        measured = await measure({str(each.files): each.id for each in found if sizes})
        return [replace(each, bytes=measured.get(each.id, -1)) for each in found]

    async def admit(self, ended: TrashedFiles) -> None:
        """See `NodeTrash.admit`. It is pinned, or an attempt to restore it could get it evicted."""
        try:
            with suppress(FileNotFoundError):  # the removal of its container has just moved it
                await asyncio.to_thread(
                    self.folders.put, ended.files, FILES, replace(ended.note, pinned=True)
                )
                await asyncio.to_thread(ended.files.mkdir)  # the container's other files can still be copied
        except OSError as error:
            raise Unavailable(f"cannot move {ended.files}: {error}; check the disk of the node") from error

    @asynccontextmanager
    async def holding(self, number: int) -> AsyncIterator[TrashedFiles]:
        """Yield an entry, and protect it from deletion during the block. Raises `NotFound`."""
        async with self._evicting:
            entry = next((each for each in await self.list() if each.number == number), None)
            if entry is None:
                raise NotFound("these files are no longer in the trash; see `covey trash ls`")
            self._refuse_held(entry)
            self._held[number] = entry
        try:
            yield entry
        finally:
            del self._held[number]
            self._note_change(entry.note)

    def _refuse_held(self, entry: TrashedFiles) -> None:
        if entry.number in self._held:
            raise FailedPrecondition(f"trash entry {entry.id} is being restored; try again when that is done")

    async def remove(self, entry: TrashedFiles, *, unless_marked: bool = False) -> bool:
        """See `NodeTrash.remove`."""
        async with self._evicting:
            if unless_marked:
                is_marked = any(e.number == entry.number and e.note.is_marked for e in await self.list())
                if is_marked or self.is_needed(entry.note):
                    return False
            if self.is_needed(entry.note):
                raise FailedPrecondition(
                    f"trash entry {entry.id} has the files that volume {entry.note.name} had before its unfinished "
                    "restore, and they are needed to undo that; `covey cluster status` says how to end it"
                )
            self._refuse_held(entry)
            deletion = await self.delete(entry, "requested by a user")
        if deletion is not None and (problem := await result_of(deletion)):
            raise Unavailable(f"{problem}; delete it on the node")
        return deletion is not None

    async def delete(self, entry: TrashedFiles, reason: str) -> asyncio.Task[str] | None:
        """Begin to delete an entry, as `delete_hidden` does. None if it is already gone."""
        try:
            hidden = await asyncio.to_thread(self.folders.hide_entry, entry)
        except OSError as error:
            raise Unavailable(f"cannot delete {entry.place}: {error}; check the disk of the node") from error
        if hidden is None:
            return None
        _log.info("deleting trash entry %s (%s %s): %s", entry.id, entry.note.kind, entry.note.name, reason)
        return self.delete_hidden(hidden)

    # --- eviction ---

    async def run(self) -> None:
        """See `NodeTrash.run`. A task can fill a disk long before the next `collect`."""
        await self._tidy()
        seen = -1
        while True:
            roots = tuple(self._roots)
            is_full = bool(roots) and await asyncio.to_thread(any, map(shortage, roots))
            if self._is_owed:
                self._is_owed = False
                await self.collect()
            elif is_full or seen != self.folders.additions:
                seen = self.folders.additions
                await self.trim()
            await asyncio.sleep(aligned_s(_CHECK_S))

    async def trim(self) -> bool:
        """See `NodeTrash.trim`."""
        return await self._evict(shortage, Eviction.SPACE)

    async def collect(self) -> bool:
        """See `NodeTrash.collect`."""
        await self._tidy()
        trimmed, reason = await self.trim(), f"the disk is more than {self.policy.high_percent} % full"
        return await self._evict(self._shortage, reason) or trimmed

    @contextmanager
    def naming_evictions(self) -> Iterator[Sequence[str]]:
        """See `NodeTrash.naming_evictions`."""
        key, warnings = object(), list[str]()
        self._listeners[key] = warnings.append
        try:
            yield warnings
        except CoveyError as error:
            if warnings:
                more = [f"and {len(warnings) - _NAMED_MAX} more"] if len(warnings) > _NAMED_MAX else []
                error.args = ("; ".join([str(error), *warnings[-_NAMED_MAX:], *more]),)
            raise
        finally:
            del self._listeners[key]

    def reclaimable_bytes(self, directory: Path) -> tuple[int, bool]:
        """What a restore can get from the trash on a directory's disk, and whether all was measured. It blocks."""
        deadline = time.monotonic() + _QUICK_MEASURE_S
        sizes = [*self._measure(self._evictable(directory), deadline).values()]
        sizes.append(self._being_freed(directory, deadline))
        return sum(each.bytes for each in sizes if each), None not in sizes

    async def require_room(self, directory: Path, size: int) -> None:
        """Raise `VolumeFilesError` if a restore of `size` bytes would empty the trash and still not fit."""

        def room() -> int:
            if not shortage(directory, size=size) or not self._evictable(directory):
                return size  # the size is an estimate, and an attempt costs nothing
            reclaimable, is_known = self.reclaimable_bytes(directory)
            return reclaimable + shutil.disk_usage(directory).free if is_known else size

        if await asyncio.to_thread(room) < size and self.collect_images is not None:
            await self.collect_images()
        if (most := await asyncio.to_thread(room)) < size:
            raise VolumeFilesError(
                f"the files need {data_size(size)}, and the disk has room for {data_size(most)} even without the "
                "trash; free some space, or choose another node"
            )

    async def with_room(
        self, pieces: AsyncIterator[bytes], directory: Path, size: int = 0
    ) -> AsyncGenerator[bytes, None]:
        """Pass on what a restore writes below `directory`. Room is made first, as the stream cannot be read again.

        Nothing is evicted until the disk is almost full, and then enough for the rest of the expected `size`.
        """
        may_help = True
        async for piece in pieces:
            size = max(size, len(piece))
            may_help = may_help and await self.make_room(directory, len(piece), size)
            size -= len(piece)
            yield piece

    async def make_room(self, directory: Path, now: int, size: int) -> bool:
        """Evict enough for `size` bytes if the first of them, `now`, do not fit. False: nothing is left to delete."""

        def lacking(root: Path) -> Space:
            return shortage(root, size=size) if disk_of(root) == disk_of(directory) else Space()

        async def lacks_room() -> bool:
            return bool(await asyncio.to_thread(shortage, directory, size=now))

        if not await lacks_room():
            return True
        await self._evict(lacking, "a restore needs the space")
        while await lacks_room() and self._deleting:
            await self._wait_for_a_deletion()
        return not await lacks_room()

    async def _tidy(self) -> None:
        try:
            for each in await asyncio.to_thread(self.folders.leftovers):
                self.delete_hidden(each)
            await asyncio.to_thread(self.folders.note_clock, time.time_ns())
        except OSError as error:
            self._warn(f"cannot clean up the trash: {error}")

    async def _evict(self, lacking: Callable[[Path], Space], for_space: str) -> bool:
        """Delete the entries that `next_eviction` chooses. Returns whether there were any."""
        evicted, collect_images, stuck = False, self.collect_images, set[int]()
        while True:
            async with self._evicting:
                was_deleting = bool(self._deleting)
                if (found := await self._next(lacking, stuck)) is None:
                    return evicted
                entry, why = found
                if why is not Eviction.SPACE or not (was_deleting or collect_images):
                    reason = for_space if why is Eviction.SPACE else why
                    try:
                        if await self.delete(entry, reason) and why is not Eviction.EXPIRED:
                            self._report(entry, why, reason)
                        evicted = True
                    except Unavailable as error:  # the other entries can still go
                        self._warn(str(error))
                        stuck.add(entry.number)
            # Running deletions and unused images may free enough. This also bounds the number of processes.
            while len(self._deleting) > _DELETIONS_AT_ONCE:
                await self._wait_for_a_deletion()
            if why is Eviction.SPACE:
                if self._deleting:
                    await self._wait_for_a_deletion()
                elif collect_images is not None:
                    await collect_images()
                    collect_images = None

    def _report(self, entry: TrashedFiles, why: Eviction, reason: str) -> None:
        self.on_evicted(entry, reason)
        for tell in self._listeners.values() if why is Eviction.SPACE else ():
            tell(f"trash entry {entry.id} ({entry.note.kind} {entry.note.name}) was deleted to make room")

    async def _next(
        self, lacking: Callable[[Path], Space], stuck: set[int]
    ) -> tuple[TrashedFiles, Eviction] | None:
        try:
            entries = await self.list()
            self._roots = {each.root for each in entries if not each.note.stays}
            self._sizes = {
                each.number: self._sizes[each.number] for each in entries if each.number in self._sizes
            }
            free = [each for each in entries if each.number not in self._held and each.number not in stuck]
            for_space = await asyncio.to_thread(self._choose_for_space, lacking, stuck)
        except (Unavailable, OSError) as error:
            self._warn(f"cannot clean up the trash: {error}")
            return None
        return next_eviction(free, self.policy.retention_ns, time.time_ns(), for_space)

    def _choose_for_space(self, lacking: Callable[[Path], Space], stuck: set[int]) -> Sequence[TrashedFiles]:
        for root in filter(lacking, sorted(self._roots)):
            entries = [each for each in self._evictable(root) if each.number not in stuck]
            sizes = self._measure(entries, time.monotonic() + _MEASURE_S)
            freeing = self._being_freed(root, time.monotonic() + _QUICK_MEASURE_S) or Space()
            # `_evict` waits for the deletions in the background, but cannot for those that run in threads.
            if chosen := choose_for_space(
                entries, sizes, lacking(root) - (Space() if self._deleting else freeing)
            ):
                return chosen
        return ()

    def _evictable(self, directory: Path) -> Sequence[TrashedFiles]:
        """The entries that may be deleted for space on the disk of a directory."""
        free = (each for each in self.folders.list() if not each.note.stays and each.number not in self._held)
        entries = [each for each in free if not self.is_needed(each.note)]
        roots = {root for root in {each.root for each in entries} if disk_of(root) == disk_of(directory)}
        return [each for each in entries if each.root in roots]

    def _measure(self, entries: Sequence[TrashedFiles], deadline: float) -> dict[int, Space | None]:
        for each in entries:
            if each.number not in self._sizes and (size := space_of(each.place, deadline)):
                self._sizes[each.number] = size
        return {each.number: self._sizes.get(each.number) for each in entries}

    def _being_freed(self, directory: Path, deadline: float) -> Space | None:
        sizes = [
            space_of(each, deadline) for each in self._doomed.copy() if disk_of(each) == disk_of(directory)
        ]
        return None if None in sizes else sum(filter(None, sizes), Space())

    async def _wait_for_a_deletion(self) -> None:
        await asyncio.wait(self._deleting.values(), return_when=asyncio.FIRST_COMPLETED)

    def _shortage(self, directory: Path) -> Space:
        return shortage(directory, self.policy.high_percent)

    def _warn(self, problem: str) -> None:
        if self._failures.is_new(problem):
            _log.warning("%s", problem)
