"""Writes a dump that is a copy of its database's file among the restored files of a volume, before they go live."""

# shell: writes the file in a thread

import errno
import os
import posixpath
from collections.abc import AsyncIterator
from contextlib import ExitStack, aclosing, suppress
from functools import partial
from pathlib import Path

from covey.backups.databases import database_of
from covey.errors import Unavailable
from covey.io.own_thread import OwnThread
from covey.io.rooted_paths import open_folder_below

from .dumps import verified_dump

_JOURNALS = ("-wal", "-shm", "-journal")  # SQLite would apply an old one to the new file


async def place_dump(files: Path, setting: str, dump: AsyncIterator[bytes]) -> bool:
    """Write a dump to the path in `setting`, below the directory `files`.

    Returns False if the path's directory is missing, or behind a symbolic link: only a task can tell where that leads.
    """
    database, path = database_of(setting)
    opened = ExitStack()
    try:
        async with OwnThread("place dump", opened.close) as thread:
            if (folder := await thread.run(partial(_open_folder, opened, files, path))) is None:
                return False
            file = await thread.run(partial(_create, opened, folder, posixpath.basename(path)))
            async with aclosing(verified_dump(database, dump)) as pieces:
                async for piece in pieces:
                    await thread.run(partial(_write, file, piece))
            for each in (file, folder):
                await thread.run(partial(os.fsync, each))
    except OSError as error:
        raise Unavailable(
            f"cannot write {path.lstrip('/')} to the volume: {error.strerror}; check the node's disk, and the path in "
            "--backup-database"
        ) from error
    return True


def _open_folder(opened: ExitStack, files: Path, path: str) -> int | None:
    root = os.open(files, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    opened.callback(os.close, root)
    try:
        folder = open_folder_below(
            root, os.fsencode(posixpath.dirname(path)), readable=True, follow_links=False
        )
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return None
        raise
    opened.callback(os.close, folder)
    return folder


def _create(opened: ExitStack, folder: int, name: str) -> int:
    """Create the file with the owner, group and permissions of its directory.

    A dump records no owner, and many images change their user only after the start. But SQLite creates its journal
    beside the file, so the application can write to the directory.
    """
    for suffix in ("", *_JOURNALS):
        with suppress(FileNotFoundError):
            os.unlink(name + suffix, dir_fd=folder)
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=folder)
    opened.callback(os.close, file)
    status = os.fstat(folder)
    os.fchown(file, status.st_uid, status.st_gid)
    os.fchmod(file, status.st_mode & 0o666)
    return file


def _write(file: int, data: bytes) -> None:
    while data:
        data = data[os.write(file, data) :]
