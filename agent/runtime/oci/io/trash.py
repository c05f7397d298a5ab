"""Implements `NodeTrash`. No other module deletes volumes or the files of single containers."""

import asyncio
import logging
import shutil
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from agent.runtime.node_trash import Disposal, Eviction, TrashPolicy, next_eviction
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.cleanup import clean_up
from covey.io.logs import RepeatFilter
from covey.io.waiting import aligned_s, cancel_and_wait
from covey.trash.entries import TrashedFiles, TrashNote
from covey.trash.folders import TrashFolders, hide, is_disk_full

from .volume_program import measure, work_on_files

TURNED_OFF = "the trash is turned off"
_CHECK_S = 5.0
_DELETIONS_AT_ONCE = 4
_MARGIN_BYTES = 256 * 1024 * 1024  # with less free space than this, a disk is almost full
_MARGIN_SHARE = 16  # on a small disk, with less than 1/16
_log = logging.getLogger(__name__)


class Trash:
    """See `NodeTrash`."""

    def __init__(self, state: Path, policy: TrashPolicy | None = None) -> None:
        self.folders = TrashFolders(state)
        self.policy = policy or TrashPolicy()
        self.on_evicted: Callable[[TrashedFiles, str], None] = lambda _entry, _reason: None
        self.collect_images: Callable[[], Awaitable[object]] | None = None
        self._deleting = dict[Path, asyncio.Task[str]]()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._evicting = asyncio.Lock()
        self._held = set[int]()  # the numbers of the entries that are being restored
        self._roots = set[Path]()  # those that had entries to evict at the last check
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

    # --- removing data ---

    def refusal(self, directory: Path) -> str:
        """Say why files in this directory would be deleted at once; empty if the trash takes them. It blocks."""
        if not self.policy.retention_ns:
            return TURNED_OFF
        return f"the disk is {_used_percent(directory)} % full" if self._is_short(directory) else ""

    def offer(self, source: Path, name: str, note: TrashNote) -> Disposal:
        """Do `TrashFolders.put`, unless the trash is off or the disk is short: then the folder stays. It blocks."""
        if not (refusal := "" if note.pinned else self.refusal(source)):
            try:
                return Disposal(note, entry=self.folders.put(source, name, note))
            except OSError as error:
                if note.pinned or not is_disk_full(error):
                    raise
                refusal = "the disk is full"
        _log.info("deleting %s %s at once: %s", note.kind, note.name, refusal)
        return Disposal(note, refusal)

    def discard(
        self, source: Path, name: str, note: TrashNote | None, *, wait: bool = True
    ) -> Disposal | None:
        """Offer a folder to the trash if it has a note; otherwise, or if that is refused, delete it. It blocks.

        Without `wait`, it is deleted in the background, and its owner must pass it to `delete_hidden` after a crash.
        """
        disposal = self.offer(source, name, note) if note else None
        if disposal is None or disposal.deleted_because:
            hidden = hide(source)
            if wait or self._loop is None:
                clean_up(hidden)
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
            return ""

        if directory not in self._deleting:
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
        measured = await measure({str(each.place): each.number for each in entries})
        return [replace(each, bytes=measured.get(each.number, -1)) for each in entries]

    @asynccontextmanager
    async def holding(self, number: int) -> AsyncIterator[TrashedFiles]:
        """Yield an entry, and protect it from deletion during the block. Raises `NotFound`."""
        async with self._evicting:
            entry = next((each for each in await self.list() if each.number == number), None)
            if entry is None:
                raise NotFound("these files are no longer in the trash; see `covey trash ls`")
            self._refuse_held(entry)
            self._held.add(number)
        try:
            yield entry
        finally:
            self._held.remove(number)

    def _refuse_held(self, entry: TrashedFiles) -> None:
        if entry.number in self._held:
            raise FailedPrecondition(f"trash entry {entry.id} is being restored; try again when that is done")

    async def remove(self, entry: TrashedFiles) -> bool:
        """See `NodeTrash.remove`."""
        async with self._evicting:
            self._refuse_held(entry)
            deletion = await self.delete(entry, "requested by a user")
        if deletion is not None and (problem := await asyncio.shield(deletion)):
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
            is_full = bool(roots) and await asyncio.to_thread(any, map(_lacks_room, roots))
            if is_full or seen != self.folders.additions:
                seen = self.folders.additions
                await self.trim()
            await asyncio.sleep(aligned_s(_CHECK_S))

    async def trim(self) -> bool:
        """See `NodeTrash.trim`."""
        return await self._evict(_lacks_room, Eviction.SPACE)

    async def collect(self) -> bool:
        """See `NodeTrash.collect`."""
        await self._tidy()
        trimmed, reason = await self.trim(), f"the disk is more than {self.policy.high_percent} % full"
        return await self._evict(self._is_short, reason) or trimmed

    async def with_room(self, pieces: AsyncIterator[bytes], directory: Path) -> AsyncGenerator[bytes, None]:
        """Pass on what a restore writes below `directory`. Room is made first, as the stream cannot be read again."""
        may_help = True
        async for piece in pieces:
            lacks_room = partial(_lacks_room, size=len(piece))
            if may_help and lacks_room(directory):
                await self._evict(lacks_room, "a restore needs the space")
                await self._wait_for_deletions(partial(lacks_room, directory))
                may_help = not lacks_room(directory)  # otherwise nothing is left to delete
            yield piece

    async def _tidy(self) -> None:
        try:
            for each in await asyncio.to_thread(self.folders.leftovers):
                self.delete_hidden(each)
            await asyncio.to_thread(self.folders.note_clock, time.time_ns())
        except OSError as error:
            self._warn(f"cannot clean up the trash: {error}")

    async def _evict(self, is_short: Callable[[Path], bool], for_space: str) -> bool:
        """Delete the entries that `next_eviction` chooses. Returns whether there were any."""
        evicted, collect_images, stuck = False, self.collect_images, set[int]()
        while True:
            async with self._evicting:
                was_deleting = bool(self._deleting)
                if (found := await self._next(is_short, stuck)) is None:
                    return evicted
                entry, why = found
                if why is not Eviction.SPACE or not (was_deleting or collect_images):
                    reason = for_space if why is Eviction.SPACE else why
                    try:
                        if await self.delete(entry, reason) and why is not Eviction.EXPIRED:
                            self.on_evicted(entry, reason)
                        evicted = True
                    except Unavailable as error:  # the other entries can still go
                        self._warn(str(error))
                        stuck.add(entry.number)
            # Running deletions and unused images may free enough. This also bounds the number of processes.
            await self._wait_for_deletions(lambda: len(self._deleting) > _DELETIONS_AT_ONCE)
            if why is Eviction.SPACE:
                if self._deleting:
                    await asyncio.wait(self._deleting.values(), return_when=asyncio.FIRST_COMPLETED)
                elif collect_images is not None:
                    await collect_images()
                    collect_images = None

    async def _next(
        self, is_short: Callable[[Path], bool], stuck: set[int]
    ) -> tuple[TrashedFiles, Eviction] | None:
        try:
            entries = await self.list()
            self._roots = roots = {each.root for each in entries if not each.note.pinned}
            short = await asyncio.to_thread(lambda: set(filter(is_short, roots)))
        except (Unavailable, OSError) as error:
            self._warn(f"cannot clean up the trash: {error}")
            return None
        free = [each for each in entries if each.number not in self._held and each.number not in stuck]
        return next_eviction(free, self.policy.retention_ns, time.time_ns(), short)

    async def _wait_for_deletions(self, is_needed: Callable[[], bool]) -> None:
        while self._deleting and is_needed():
            await asyncio.wait(self._deleting.values(), return_when=asyncio.FIRST_COMPLETED)

    def _is_short(self, directory: Path) -> bool:
        return _used_percent(directory) > self.policy.high_percent or _lacks_room(directory)

    def _warn(self, problem: str) -> None:
        if self._failures.is_new(problem):
            _log.warning("%s", problem)


def _used_percent(directory: Path) -> int:
    """How full a disk is, computed as for the disk of the images."""
    disk = shutil.disk_usage(directory)
    return 100 - disk.free * 100 // disk.total if disk.total else 0


def _lacks_room(directory: Path, size: int = 0) -> bool:
    """Whether a disk is almost full after `size` more bytes. The margin is for data in flight and other writers."""
    try:
        disk = shutil.disk_usage(directory)
    except OSError:  # the disk is gone or has failed, so deleting would not help
        return False
    return bool(disk.total) and disk.free - size < min(_MARGIN_BYTES, disk.total // _MARGIN_SHARE)
