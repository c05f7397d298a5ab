"""Says where files may have changed."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from watchfiles import awatch
from watchfiles._rust_notify import WatchfilesRustInternalError

from covey.errors import FailedPrecondition

from .file_tree import FileTree

_QUIET_MS = 100  # changes are collected until there is none for this long
_COLLECT_MS = 1_000  # but no longer than this
_READY_MS = 100  # without events, watchfiles says after this time that it watches


async def changed_paths(trees: Sequence[FileTree]) -> AsyncGenerator[set[str], None]:
    """Yield paths at which the trees must look again. The caller has them do so before it asks for the next.

    Each folder is watched by itself, so that ignored ones such as node_modules use none of the kernel's watches. When
    folders come or go, watching begins anew, and then all is looked at, for what has happened in between.
    """

    def wanted() -> set[str]:
        return {folder for tree in trees for folder in tree.folders()}

    roots = {tree.rule.said.path for tree in trees}
    while True:
        folders, is_first = wanted(), True
        events = awatch(
            *folders,
            watch_filter=None,
            debounce=_COLLECT_MS,
            step=_QUIET_MS,
            rust_timeout=_READY_MS,
            yield_on_timeout=True,
            recursive=False,
        )
        try:
            async with aclosing(events):
                async for batch in events:
                    paths = {path for _, path in batch}
                    if paths or is_first:
                        yield roots if is_first else paths
                        if not paths.isdisjoint(folders) or wanted() != folders:
                            break
                    is_first = False
        except (OSError, WatchfilesRustInternalError) as error:
            # A folder has just gone or become unreadable, or an event has a name that is not UTF-8.
            yield roots
            if (
                isinstance(error, OSError)
                and not isinstance(error, FileNotFoundError)
                and wanted() == folders
            ):
                raise FailedPrecondition(
                    f"cannot watch {len(folders)} folders: {error}; name large ones in `ignore`, raise the limits in "
                    "/proc/sys/fs/inotify, or set WATCHFILES_FORCE_POLLING=1"
                ) from error
            await asyncio.sleep(_QUIET_MS / 1000)
