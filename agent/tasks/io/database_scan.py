"""Searches the top directories of a container's volumes for the files of a database. It reads only names."""

import asyncio
import errno
import os
from collections import deque
from collections.abc import Sequence
from concurrent.futures import Future
from itertools import islice
from threading import Thread

from covey import limits
from covey.io.rooted_paths import open_below
from covey.model.database_files import database_with

_DIRECTORIES_MAX = 200
_ENTRIES_MAX = 5_000  # of one directory; the search also ends once it has seen as many in all
# The container has just changed the directory, or its file server keeps root out.
_SKIPPED = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EACCES, errno.EPERM)


async def find_database(root: int, targets: Sequence[str]) -> str:
    """Name the database below one of the `targets` in the container whose root directory is open as `root`.

    A file server may hang, so this uses a thread that neither blocks the shared pool nor delays the agent's exit.
    """
    result, own = Future[str](), os.dup(root)
    result.set_running_or_notify_cancel()

    def scan() -> None:
        try:
            result.set_result(next(filter(None, (_scan(own, each) for each in targets)), ""))
        except Exception as error:  # noqa: BLE001  raised again in the caller
            result.set_exception(error)
        finally:
            os.close(own)

    Thread(target=scan, name="database-scan", daemon=True).start()
    return await asyncio.wrap_future(result)


def _scan(root: int, target: str) -> str:
    queue, seen = deque([(target.rstrip("/"), 0)]), 0
    for _ in range(_DIRECTORIES_MAX):
        if not queue or seen >= _ENTRIES_MAX:
            break
        directory, depth = queue.popleft()
        entries = _entries(root, directory)
        if found := database_with(entries):
            return found
        seen += len(entries)
        if depth < limits.database_scan_depth:
            queue.extend((path, depth + 1) for path in sorted(entries) if entries[path])
    return ""


def _entries(root: int, directory: str) -> dict[str, bool]:
    """Map the paths in a directory to whether they are directories."""
    try:
        fd = open_below(root, directory, os.O_RDONLY | os.O_DIRECTORY)
    except OSError as error:
        if error.errno in _SKIPPED:
            return {}
        raise
    try:
        with os.scandir(fd) as entries:
            first = islice(entries, _ENTRIES_MAX)
            return {f"{directory}/{each.name}": each.is_dir(follow_symlinks=False) for each in first}
    finally:
        os.close(fd)
