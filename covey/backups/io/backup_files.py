"""Lists and reads single files of a backup, without restoring it.

restic finds a file in a tree directly. Releases up to 0.8.0 saved a volume as one archive, which is read up to the file.
"""

import os
import stat
from collections.abc import AsyncGenerator
from contextlib import aclosing
from datetime import datetime

import msgspec
from msgspec import Struct

from covey.archives.entry import ArchivedKind, ArchiveEntry, shown
from covey.backups.saved_paths import shown_top
from covey.backups.selection import ChosenBackup
from covey.errors import InvalidArgument, NotFound
from covey.model.backups import DUMP_FILE, VOLUME_FILE, VOLUME_TREE
from covey.model.database_files import SQLITE_HEADER, SQLITE_LOGS

from .archive_parts import ArchiveParts, extracted, is_within, moved, parts_of, renamed, within
from .restic import Restic

TOP = b"top"
"""The name of the file or folder that `BackupFiles.read` yields."""

_KINDS = {
    "file": ArchivedKind.FILE,
    "dir": ArchivedKind.FOLDER,
    "symlink": ArchivedKind.SYMBOLIC_LINK,
    "dev": ArchivedKind.BLOCK_DEVICE,
    "chardev": ArchivedKind.CHARACTER_DEVICE,
    "fifo": ArchivedKind.FIFO,
}
_GO_MODES = {1 << 23: stat.S_ISUID, 1 << 22: stat.S_ISGID, 1 << 20: stat.S_ISVTX}  # of Go's fs.FileMode


class _Node(Struct):
    """A line of `restic ls --json`. The first is the snapshot, which has no type."""

    type: str = ""
    path: str = ""
    uid: int = 0
    gid: int = 0
    size: int = 0
    mode: int = 0
    mtime: str = ""


class BackupFiles:
    """The files of one backup, by the paths that users know (`shown_top`). `restic` is for its repository."""

    def __init__(self, restic: Restic, chosen: ChosenBackup) -> None:
        self._restic = restic
        self._chosen = chosen
        self._top = shown_top(chosen)
        self._is_dump = not chosen.series.source.volume
        self._is_archive = not (self._is_dump or chosen.backup.is_tree)

    async def listed(self, path: bytes) -> AsyncGenerator[ArchiveEntry, None]:
        """Yield a file, or a folder and all below it. For a path above the backup's top, that is everything."""
        if self._is_archive:
            async with aclosing(within(self._archive(), self._inner(path))) as parts:
                async for part in parts:
                    if isinstance(part, ArchiveEntry):
                        part.name = os.path.join(self._top, part.name) if part.name else self._top
                        yield part
            return
        async with aclosing(self._nodes(self._stored(path), "--recursive")) as entries:
            async for entry in entries:
                entry.name = moved(entry, self._stored(b""), self._top.rstrip(b"/")).name or b"/"
                yield entry

    async def read(self, path: bytes) -> ArchiveParts:
        """Yield a file, or a folder and all below it, under the name `TOP`. Raises `NotFound` if there is none.

        An SQLite file is followed by its logs, such as `top-wal`, unless they are empty.
        """
        top, head = None, b""
        async with aclosing(self._parts(path)) as parts:
            async for part in parts:
                if top is None and isinstance(part, ArchiveEntry):
                    _require_file_or_folder(top := part, path)
                elif isinstance(part, bytes):
                    head += part[: len(SQLITE_HEADER) - len(head)]
                yield part
        if top is None:
            raise not_saved(self._chosen, path)
        if head == SQLITE_HEADER and top.kind is ArchivedKind.FILE and not self._is_dump:
            for suffix in map(str.encode, SQLITE_LOGS):
                async with aclosing(renamed(self._parts(path + suffix), TOP, TOP + suffix)) as parts:
                    log = await anext(parts, None)
                    if isinstance(log, ArchiveEntry) and log.kind is ArchivedKind.FILE and log.size:
                        yield log
                        async for part in parts:
                            yield part

    def _parts(self, path: bytes) -> ArchiveParts:
        return extracted(self._archive, self._inner(path), TOP) if self._is_archive else self._tree(path)

    async def _tree(self, path: bytes) -> ArchiveParts:
        stored = self._stored(path)
        async with aclosing(self._nodes(stored)) as entries:
            if (top := await anext(entries, None)) is None:
                return
        top.name = TOP
        if self._is_dump:  # restic gives it 644
            top.mode = 0o600
        yield top  # restic's archive of a folder has no entry for the folder itself
        data = self._restic.read(self._chosen.backup.id, os.fsdecode(stored))
        is_file = top.kind is ArchivedKind.FILE
        async with aclosing(data if is_file else renamed(parts_of(data, exact=False), stored, TOP)) as parts:
            async for part in parts:
                if not isinstance(part, ArchiveEntry) or part.name != TOP:
                    yield part

    async def _nodes(self, stored: bytes, *options: str) -> AsyncGenerator[ArchiveEntry, None]:
        """Yield the entry at a path of the snapshot, and then those in it."""
        argv = ("ls", "--json", "--no-lock", *options, self._chosen.backup.id, os.fsdecode(b"/" + stored))
        rest = b""
        async with aclosing(self._restic.output(*argv)) as pieces:
            async for piece in pieces:
                *lines, rest = (rest + piece).split(b"\n")
                for node in (msgspec.json.decode(each, type=_Node) for each in lines):
                    if node.type in _KINDS:
                        yield _entry_of(node)

    def _archive(self) -> ArchiveParts:
        return parts_of(self._restic.read(self._chosen.backup.id, VOLUME_FILE))

    def _inner(self, path: bytes) -> bytes:
        """Return a path relative to the backup's top; empty for the top, and for what is above it."""
        return path[len(self._top) :].lstrip(b"/") if is_within(path, self._top.rstrip(b"/")) else b""

    def _stored(self, path: bytes) -> bytes:
        """Return a path as the snapshot has it, without the first slash."""
        top = DUMP_FILE if self._is_dump else VOLUME_TREE
        return os.path.join(top.strip("/").encode(), self._inner(path)).rstrip(b"/")


def not_saved(chosen: ChosenBackup, path: bytes) -> NotFound:
    """Return the error for a path that a backup does not have."""
    series, backup = chosen
    dumped = " (it lacks the files of a database)" if backup.partial or backup.lacks_database else ""
    return NotFound(
        f"{series.name}:{backup.id} has no {shown(path)}{dumped}; check the path with `covey backup files`, or name "
        f"another backup from `covey backup ls {series.name}`"
    )


def _require_file_or_folder(entry: ArchiveEntry, path: bytes) -> None:
    """Restic hands out nothing else by itself."""
    if entry.kind not in (ArchivedKind.FILE, ArchivedKind.FOLDER):
        kind = entry.kind.name.lower().replace("_", " ")
        raise InvalidArgument(f"{shown(path)} is a {kind}; name a file, or the folder that it is in")


def _entry_of(node: _Node) -> ArchiveEntry:
    mode = node.mode & 0o777 | sum(bit for own, bit in _GO_MODES.items() if node.mode & own)
    # Python has no year 0, to which restic rounds up earlier times.
    modified = datetime.fromisoformat(max(node.mtime, "0002-01-01T00:00:00Z"))
    modified_ns = int(modified.replace(microsecond=0).timestamp()) * 10**9 + modified.microsecond * 1_000
    name = node.path.lstrip("/").encode()
    return ArchiveEntry(name, _KINDS[node.type], mode, node.uid, node.gid, modified_ns, node.size)
