"""Gives a backup the files of a volume so that each database among them is of one moment, as after a crash.

The tasks of the volume are frozen for that moment. A subvolume then gets a snapshot. Elsewhere, the databases are copied
before, and only what has changed is copied in the freeze; if nothing has, there is none. The backup is sent afterwards.
"""

# shell: copies files in a thread, and freezes tasks

import asyncio
import errno
import logging
import threading
import time
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TypeVar, cast
from uuid import uuid4

from covey import limits
from covey.errors import Unavailable
from covey.io import files
from covey.io.own_thread import run_to_end

from .holders import Holders
from .io import subvolumes
from .io.database_copy import TOP, DatabaseCopy, FoundDatabase, Stopped, find_databases
from .io.snapshot_folders import delete_folder
from .node_volumes import FilesToSave

T = TypeVar("T")
_log = logging.getLogger(__name__)
_PATH_CHARS = 60
_OTHERWISE = "dump it (--backup-database or --backup-command), or run its backup while it is stopped"
_TOO_SLOW = (
    f"its changes could not be copied in the {limits.backup_freeze_s:g} s for which a task may be frozen; keep the "
    f"node's volumes on Btrfs, {_OTHERWISE}"
)


class _Unsaved(Exception):
    """Why no copy could be made, with the remedy."""


class OneMoment:
    """Keeps its copies beside the volumes in `directory`, where the next agent deletes what is left of them.

    `uses` is `NodeVolumes.uses`.
    """

    def __init__(self, directory: Path, holders: Holders, uses: Callable[[str], int]) -> None:
        self._directory, self._holders, self._uses = directory, holders, uses
        self._ran_out = dict[str, int]()  # by volume: the `next_ns` of the backup whose freeze has run out

    @asynccontextmanager
    async def files(
        self,
        name: str,
        volume: Path,
        without: Collection[str],
        *,
        is_database: Callable[[], bool],
        next_ns: int,
    ) -> AsyncIterator[FilesToSave]:
        """See `NodeVolumes.at_one_moment`. The volume's files are at `volume`."""
        stop, uses = threading.Event(), self._uses(name)
        is_held = await self._holders.is_held(name, volume)
        found = [FoundDatabase("the database", TOP, [TOP])]
        if not is_database():
            found = await _in_thread(partial(find_databases, volume, without, stop), stop)
        if not (found and is_held):
            yield FilesToSave(volume, without)
            if self._uses(name) != uses and (found or is_database()):
                raise Unavailable(f"a task has begun to use the database in volume {name}; try again")
            return
        folder = self._directory / f".new-{uuid4().hex}"
        try:
            await asyncio.to_thread(folder.mkdir, files.PRIVATE_DIRECTORY)
            yield await self._prepare(name, FilesToSave(volume, without), found, folder, next_ns)
        finally:
            await run_to_end(partial(delete_folder, folder))

    async def _prepare(
        self, name: str, live: FilesToSave, found: Sequence[FoundDatabase], folder: Path, next_ns: int
    ) -> FilesToSave:
        copy, left = folder / "data", [each for each in found if each.is_split]
        why = f"its log or a tablespace is outside its directory; {_OTHERWISE}"
        paths, result = [path for each in found if each not in left for path in each.paths], live
        try:
            if await asyncio.to_thread(_can_snapshot, live.directory):
                await self._snapshot(name, live.directory, copy, next_ns)
                result = live._replace(directory=copy)
            elif paths:
                paths = await self._copy(name, live.directory, paths, copy, next_ns)
                result = await asyncio.to_thread(_with_copy, live, paths, copy)
        except _Unsaved as error:
            left, why = list(found), str(error)
        except OSError as error:
            remedy = "free as much space as it takes" if error.errno == errno.ENOSPC else "check the disk"
            left, why = list(found), f"its local copy has failed: {error.strerror}; {remedy}, {_OTHERWISE}"
            await run_to_end(partial(delete_folder, copy))
        return await asyncio.to_thread(_without, result, left, why, folder) if left else result

    async def _snapshot(self, name: str, volume: Path, copy: Path, next_ns: int) -> None:
        """Only with a freeze does it have all writes that were not synced. Without one, it is as after a power cut."""
        # It is writable, so that it can be deleted like other files.
        take = partial(subvolumes.snapshot, volume, copy, writable=True)
        await asyncio.to_thread(subvolumes.flush, volume)
        with suppress(_Unsaved):
            async with self._frozen(name, next_ns):
                await run_to_end(take)
        if not await asyncio.to_thread(copy.exists):
            await run_to_end(take)

    async def _copy(
        self, name: str, volume: Path, paths: Sequence[str], target: Path, next_ns: int
    ) -> list[str]:
        """Copy some paths as of one moment. Returns those that are not inside another."""
        stop = threading.Event()
        copy = DatabaseCopy(volume, paths, target, stop)
        for _ in range(2):  # the second pass is short, so that little is left for the freeze
            await _in_thread(copy.update, stop)
            if await _in_thread(copy.is_current, stop):
                return copy.paths
        async with self._frozen(name, next_ns):
            await _in_thread(partial(copy.update, is_frozen=True), stop)
            is_still = await _in_thread(copy.is_current, stop)
        if not is_still:
            raise _Unsaved(
                f"something writes to it that has not mounted the volume by its name; mount it so, {_OTHERWISE}"
            )
        return copy.paths

    @asynccontextmanager
    async def _frozen(self, name: str, next_ns: int) -> AsyncIterator[None]:
        """Freeze the tasks of a volume. Raises `_Unsaved` if the time runs out, or has done so for this `next_ns`."""
        if next_ns and self._ran_out.get(name) == next_ns:
            raise _Unsaved(_TOO_SLOW)
        most_s, began_s = limits.backup_freeze_s, time.monotonic()
        try:
            async with self._holders.frozen([name], 1, most_s), asyncio.timeout(most_s):
                yield
        except (Unavailable, TimeoutError) as error:
            _log.warning("the freeze for the backup of volume %s has failed: %r", name, error)
            self._ran_out[name] = next_ns or self._ran_out.get(name, 0)
            raise _Unsaved(_TOO_SLOW) from error
        _log.info("froze the tasks of volume %s for %.3f s", name, time.monotonic() - began_s)


async def _in_thread(work: Callable[[], T], stop: threading.Event) -> T:
    def until_stopped() -> T | None:
        with suppress(Stopped):  # only after a cancellation, which the caller gets instead
            return work()
        return None

    result = await run_to_end(until_stopped, stop.set)
    return cast("T", result)


def _can_snapshot(volume: Path) -> bool:
    return subvolumes.is_subvolume(volume) and not subvolumes.has_subvolumes(volume)


def _with_copy(live: FilesToSave, paths: Sequence[str], copy: Path) -> FilesToSave:
    """A journal that the copy lacks is left out: a later one would damage the database."""
    if TOP in paths:
        return live._replace(directory=copy)
    staged = {
        each: at for each in paths if not (at := copy / each).is_symlink() and (at.is_file() or at.is_dir())
    }
    return live._replace(without=[*live.without, *(e for e in paths if e not in staged)], staged=staged)


def _without(saved: FilesToSave, left: Sequence[FoundDatabase], why: str, folder: Path) -> FilesToSave:
    where = "" if left[0].path == TOP else f" at {left[0].path[-_PATH_CHARS:]!r}"
    more = f" (and {len(left) - 1} more)" if left[1:] else ""
    unsaved = f"{left[0].title}{where}{more} is not saved, as {why}"
    if TOP in (paths := [path for each in left for path in each.paths]):
        (empty := folder / "empty").mkdir()
        return FilesToSave(empty, unsaved=unsaved)
    return saved._replace(without=[*saved.without, *paths], unsaved=unsaved)
