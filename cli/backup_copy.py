"""Copies one file, folder or dump out of a backup, for `covey backup cp`."""

import asyncio
import os
import posixpath
from collections.abc import AsyncGenerator
from contextlib import aclosing

from cli.app import print_notes, print_warnings
from cli.copied_databases import alone, check_no_server_files, sparing_sqlite
from cli.copy_places import CopyPlace, place_copy
from cli.find_task import find_task
from cli.task_copy import TaskFiles, target_here, unpack_here, write_to_stdout
from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.archives.unpacking import UnpackRules
from covey.backups.io.archive_parts import ArchiveParts, archive_of, content_of, parts_of, preceded, renamed
from covey.backups.io.backup_files import TOP
from covey.backups.saved_paths import DUMP_PATH, backup_path
from covey.client.backups import BackupClient
from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition, NotFound
from covey.model.objects import Task
from covey.v1.archives_pb2 import WriteArchive

_VOLUME_NAME = "volume"  # for the top of a volume whose mount point is not known


class BackupCopy:
    """One copy. Without `force`, it makes something new, or nothing at all."""

    def __init__(self, cluster: ClusterClient, name: str, path: str, target: CopyPlace, force: bool) -> None:
        self._cluster = cluster
        self._name = name
        self._path = backup_path(os.fsencode(path))
        self._source = CopyPlace("", os.fsdecode(self._path.rstrip(b"/")) or _VOLUME_NAME)
        self._target = target
        self._force = force

    async def run(self) -> tuple[int, CopyPlace]:
        """Make the copy. Returns how many bytes its files have, and where it is."""
        target = self._target
        task = await find_task(self._cluster, target.task) if target.task else None
        async with aclosing(parts_of(self._archive())) as rest:
            top = await anext(rest)
            assert isinstance(top, ArchiveEntry), "an archive begins with an entry"
            if target.is_stream:
                return await self._print(top, rest), target
            if task is not None:
                return await self._to_task(task, top, rest)
            folder, name = place_copy(self._source, top.kind is ArchivedKind.FOLDER, *target_here(target))
            made = CopyPlace("", os.path.join(folder, name))
            self._check_new(made, exists=await _exists_here(made.path))
            rules = UnpackRules(only_new=not self._force)
            data = archive_of(sparing_sqlite(_named(top, rest, name), folder, _exists_here))
            return await unpack_here(folder, rules, data), made

    async def _to_task(self, task: Task, top: ArchiveEntry, rest: ArchiveParts) -> tuple[int, CopyPlace]:
        """Files get their owners back, so that the service can use them. A dump has none, and is the task's user's."""
        files = TaskFiles(self._cluster.channel, task.id)

        async def exists(path: str) -> bool:
            return await files.status(path) is not None

        is_folder, is_dump = top.kind is ArchivedKind.FOLDER, self._path == DUMP_PATH
        folder, name = place_copy(self._source, is_folder, *await files.target(self._target))
        made = self._target._replace(path=posixpath.join(folder, name))
        if is_there := await exists(made.path):
            check_no_server_files(task, made.path)
        self._check_new(made, exists=is_there)
        asked = WriteArchive(
            path=folder, keep_kinds=True, keep_owners=not is_dump, as_user=is_dump, only_new=not self._force
        )
        async with aclosing(archive_of(sparing_sqlite(_named(top, rest, name), folder, exists))) as data:
            return await files.send(asked, data), made

    async def _print(self, top: ArchiveEntry, rest: ArchiveParts) -> int:
        if top.kind is ArchivedKind.FOLDER:
            return await write_to_stdout(archive_of(_named(top, rest, posixpath.basename(self._source.path))))
        return await write_to_stdout(content_of(top, alone(rest, self._source.path, self._has_data)))

    async def _has_data(self, path: str) -> bool:
        """Tell whether the backup has a file that is not empty at a path beside the copied one."""
        if self._path == DUMP_PATH:
            return False
        wanted = os.fsencode(path)
        try:
            async with aclosing(BackupClient(self._cluster.channel).list_files(self._name, wanted)) as pages:
                return any(
                    [e.path == wanted and e.size_bytes > 0 async for page in pages for e in page.files]
                )
        except NotFound:
            return False

    def _check_new(self, place: CopyPlace, *, exists: bool) -> None:
        if exists and not self._force:
            raise FailedPrecondition(
                f"{place} exists, so nothing was copied; choose another DEST, or replace its files with --force"
            )

    async def _archive(self) -> AsyncGenerator[bytes, None]:
        async with aclosing(
            BackupClient(self._cluster.channel).read_files(self._name, self._path)
        ) as answers:
            async for answer in answers:
                print_notes(filter(None, [answer.progress.note]))
                print_warnings(filter(None, [answer.progress.warning]))
                yield answer.data


async def _exists_here(path: str) -> bool:
    return await asyncio.to_thread(os.path.lexists, path)


def _named(top: ArchiveEntry, rest: ArchiveParts, name: str) -> ArchiveParts:
    return renamed(preceded(top, rest), TOP, os.fsencode(name))
