"""Handles the RPCs that list and read single files of backups."""

# shell: streams what restic reads

import stat
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import aclosing

from covey import limits
from covey.archives.entry import ArchivedKind, ArchiveEntry, shown
from covey.backups.io.archive_parts import archive_of
from covey.backups.io.backup_files import BackupFiles, not_saved
from covey.backups.io.restic import Restic
from covey.backups.saved_paths import DUMP_PATH, backup_path, choose_for_path, shown_top
from covey.backups.selection import ChosenBackup, dump_or_files
from covey.model.backups import Backup, SeriesEntry, time_text
from covey.v1 import backups_pb2 as pb
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import BackupsService
from manager.backups.known_series import live_series, with_losses, without_earlier_series
from manager.backups.shared_series import as_seen_by
from manager.store.store import Store

from .destination_access import DestinationAccess

_OLDER_DUMP = "the database has been saved as files since this dump"
_NO_DATABASE = "a database could not be saved, and is not in this backup"
_FILE_BYTES = 32  # what a file takes in a message, besides its path
_INT64_MAX = 2**63 - 1
_MODES = {
    ArchivedKind.FOLDER: stat.S_IFDIR,
    ArchivedKind.SYMBOLIC_LINK: stat.S_IFLNK,
    ArchivedKind.CHARACTER_DEVICE: stat.S_IFCHR,
    ArchivedKind.BLOCK_DEVICE: stat.S_IFBLK,
    ArchivedKind.FIFO: stat.S_IFIFO,
}


class BackupFileServer:
    """Reads the destination on the leader, so that the caller needs neither restic nor a key."""

    def __init__(self, store: Store, access: DestinationAccess) -> None:
        self._store = store
        self._access = access

    def bindings(self) -> list[BoundMethod]:
        """List the RPCs that this server handles."""
        return [
            bind(BackupsService.list_backup_files, self._list),
            bind(BackupsService.read_backup_files, self._read),
        ]

    async def _list(
        self, request: pb.BackupFilesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListBackupFilesResponse]:
        path, is_found = backup_path(request.path), False
        chosen = choose_for_path(await self._series(request.name), request.name, path, above=True)
        async with self._access.reading(each.series.name for each in chosen):
            for each in chosen:
                for step in (_announcement(each), *_gaps(each.backup)):
                    yield pb.ListBackupFilesResponse(progress=step)
                page, size = list[pb.BackupFile](), 0
                async with aclosing((await self._files(each)).listed(path)) as entries:
                    async for entry in entries:
                        if size >= limits.archive_message_bytes:
                            yield pb.ListBackupFilesResponse(files=page)
                            page, size = [], 0
                        page.append(_listed(entry))
                        size, is_found = size + len(entry.name) + _FILE_BYTES, True
                yield pb.ListBackupFilesResponse(files=page)
        if not is_found:
            raise not_saved(chosen[0], path)

    async def _read(
        self, request: pb.BackupFilesRequest, caller: Caller
    ) -> AsyncIterator[pb.ReadBackupFilesResponse]:
        path, series = backup_path(request.path), await self._series(request.name)
        chosen, *below = choose_for_path(series, request.name, path, above=False)
        if path == DUMP_PATH and ":" not in request.name and chosen.series not in dump_or_files(series):
            yield pb.ReadBackupFilesResponse(progress=pb.BackupProgress(warning=_OLDER_DUMP))
        async with self._access.reading([chosen.series.name]):
            for step in (_announcement(chosen), *_omissions(chosen, below, path)):
                yield pb.ReadBackupFilesResponse(progress=step)
            async with aclosing(archive_of((await self._files(chosen)).read(path))) as pieces:
                async for piece in pieces:
                    yield pb.ReadBackupFilesResponse(data=piece)

    async def _series(self, name: str) -> list[SeriesEntry]:
        found = with_losses(live_series(self._store), await self._access.listed([name]), [name])
        return as_seen_by(self._store, name, without_earlier_series(self._store, found, [name]))

    async def _files(self, chosen: ChosenBackup) -> BackupFiles:
        repository = await self._access.catalog().repository(chosen.series, chosen.backup.repository)
        return BackupFiles(Restic(repository), chosen)


def _announcement(chosen: ChosenBackup) -> pb.BackupProgress:
    return pb.BackupProgress(
        note=f"reading {chosen.series.name}:{chosen.backup.id} of {time_text(chosen.backup)}"
    )


def _omissions(
    chosen: ChosenBackup, below: Sequence[ChosenBackup], path: bytes
) -> Iterator[pb.BackupProgress]:
    """Say what a copy lacks."""
    for each in below:
        yield pb.BackupProgress(warning=f"{shown(shown_top(each))} is another volume; copy it separately")
    if path == shown_top(chosen):
        yield from _gaps(chosen.backup)
    elif chosen.backup.lacks_database:  # it may have been in this folder
        yield pb.BackupProgress(warning=_NO_DATABASE)


def _gaps(backup: Backup) -> Iterator[pb.BackupProgress]:
    """Say what a backup lacks."""
    for warning in backup.warnings:
        yield pb.BackupProgress(warning=f"when this backup was made: {warning}")
    if backup.lacks_database:
        yield pb.BackupProgress(warning=_NO_DATABASE)
    elif backup.partial:
        yield pb.BackupProgress(warning="the database's files are not in this backup, but in its dump")


def _listed(entry: ArchiveEntry) -> pb.BackupFile:
    """Describe a file. Only a plain file has a size: an archive does not note that of a further hard link."""
    return pb.BackupFile(
        path=entry.name,
        mode=_MODES.get(entry.kind, stat.S_IFREG) | entry.mode,
        size_bytes=entry.size if entry.kind is ArchivedKind.FILE else -1,
        modified_ns=max(-_INT64_MAX, min(entry.modified_ns, _INT64_MAX)),
    )
