"""Keeps `covey backup cp` from damaging a database, whose files fit together only if they are of one moment."""

import os
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from pathlib import PurePosixPath

from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.backups.io.archive_parts import ArchiveParts
from covey.errors import FailedPrecondition
from covey.model.database_files import SQLITE_HEADER, SQLITE_LOGS
from covey.model.objects import Task

_REMEDY = "choose another DEST, or use `covey restore`"


def check_no_server_files(task: Task, path: str) -> None:
    """Refuse to replace a path in or above a mount in which the task's node has found the files of a server."""
    place, seen = PurePosixPath(os.path.normpath(f"/{path.lstrip('/')}")), task.status.inspection
    for target in map(PurePosixPath, seen.database_targets if seen else ()):
        if place.is_relative_to(target) or target.is_relative_to(place):
            raise FailedPrecondition(
                f"{target} has the files of {task.status.database}, which older ones among them would damage, so "
                f"nothing was copied; {_REMEDY}"
            )


async def sparing_sqlite(
    parts: ArchiveParts, folder: str, exists: Callable[[str], Awaitable[bool]]
) -> ArchiveParts:
    """Pass on what is unpacked into a folder, but fail before an SQLite file that would meet another one's files."""
    held: ArchiveEntry | None = None  # until its first bytes show what it is
    async with aclosing(parts):
        async for part in parts:
            if held is not None:
                if isinstance(part, bytes) and part.startswith(SQLITE_HEADER):
                    await _check_free(os.path.join(folder, os.fsdecode(held.name)), exists)
                yield held
            held = part if isinstance(part, ArchiveEntry) and part.kind is ArchivedKind.FILE else None
            if held is None:
                yield part
    if held is not None:
        yield held


async def _check_free(path: str, exists: Callable[[str], Awaitable[bool]]) -> None:
    for each in (path + suffix for suffix in ("", *SQLITE_LOGS)):
        if await exists(each):
            raise FailedPrecondition(
                f"{each} exists, and replacing a part of an SQLite database, or one that is open, would damage it, so "
                f"the copy has stopped before it; {_REMEDY}"
            )


async def alone(data: ArchiveParts, path: str, has_data: Callable[[str], Awaitable[bool]]) -> ArchiveParts:
    """Pass on the data of one file, but fail before the first byte of an SQLite file that has a log.

    `has_data` looks a path up in the backup. A newer backup may have come meanwhile, so a log that follows fails too.
    """
    head = b""  # held until it shows what the file is
    async with aclosing(data):
        async for part in data:
            assert isinstance(part, bytes), "a file that a log follows is longer than its header"
            if len(head := head + part) >= len(SQLITE_HEADER):
                break
        if head.startswith(SQLITE_HEADER) and any([await has_data(path + each) for each in SQLITE_LOGS]):
            raise FailedPrecondition(
                f"a part of the database {path} is in its log, so nothing was copied; name a file as DEST"
            )
        if head:
            yield head
        async for part in data:
            if isinstance(part, ArchiveEntry):
                raise FailedPrecondition(
                    f"this output is incomplete: a part of the database {path} is in its log; name a file as DEST"
                )
            yield part
