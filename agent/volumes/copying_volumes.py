"""Adds the copies of folders to `StoredVolumes`."""

# shell: runs the programs that read and write volumes

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager
from functools import cached_property, partial
from pathlib import Path

from msgspec.structs import replace

from covey.derived.copied_folder import folder_text, parse_folder
from covey.errors import AlreadyExists, InvalidArgument, NotFound, Unavailable
from covey.model.assignments import VolumeReport
from covey.model.objects import Storage

from .folder_copies import FolderCopies
from .io.volume_program import VolumeFilesError, measure, pack
from .node_volumes import VolumeRecord, VolumeUser
from .stored_volumes import StoredVolumes

_COPYING = "filled from a folder"


class CopyingVolumes(StoredVolumes):
    """See `NodeVolumes`."""

    @cached_property
    def _copies(self) -> FolderCopies:
        return FolderCopies(self._records.directory.with_name("agent") / "folder-copies.json")

    async def report(self) -> VolumeReport:
        """See `NodeVolumes.report`."""
        report = await super().report()
        if not (folders := await asyncio.to_thread(self._copies.current)):
            return report
        volumes = (replace(each, copied_from=folders.get(each.name, "")) for each in report.volumes)
        return replace(report, volumes=tuple(volumes))

    async def note_use(self, container: VolumeUser) -> None:
        """Call this before a container with any mounts is created."""
        if await self._change(partial(self._copies.note_use, container)):
            self.changed.set()

    async def copy_folder(
        self, name: str, folder: str, uses: int, check: Callable[[], Awaitable[None]], *, stays_current: bool
    ) -> Sequence[str]:
        """See `NodeVolumes.copy_folder`."""
        source = parse_folder(folder)
        await self._prepare_restore(name)
        with self._as_busy(name, _COPYING), ExitStack() as stack:
            if source.volume:
                stack.enter_context(self._as_busy(source.volume, "copied"))
            path = await self._path_of(source)
            await self._require_replaceable(name)
            async with self._restore_target(VolumeRecord(name)) as volume:
                await self._change(partial(self._copies.begin, name, source, path))
                self.changed.set()
                await check()  # from `begin` on, no container gets the folder unnoticed
                await self._path_of(source)  # nor can one replace it by a link
                fill = partial(self._stage_folder, volume, path)
                warnings = await self._replace_files(
                    volume, fill, uses, "copy-folder", is_backup=False, labels=volume.labels
                )
                if stays_current and not warnings:
                    await self._change(partial(self._copies.complete, name))
            self.changed.set()
            return warnings

    async def _path_of(self, folder: Storage) -> str:
        """Return where a folder is on the node. One in a volume must have files, and be reached without links."""
        if not (name := folder.volume):
            return folder.path
        await self._resume(name)
        if (volume := await asyncio.to_thread(self._records.read, name)) is None:
            raise NotFound(f"there is no volume {name} on this node; check the name and --node")
        if volume.options:
            raise InvalidArgument(
                f"volume {name} has mount options, so it is no plain local one; give the folder's path on the node"
            )
        await self._change(partial(self._records.require_data, name))
        return await asyncio.to_thread(_folder_within, self._volumes.named(name), folder)

    async def _require_replaceable(self, name: str) -> None:
        report = await StoredVolumes.report(self)
        if (volume := await asyncio.to_thread(self._records.read, name)) is None:
            return
        if volume.options:
            raise AlreadyExists(
                f"volume {name} has mount options, so it is no plain local one; choose another name"
            )
        has_data = name in (*report.unreadable, *(each.name for each in report.volumes if each.used))
        if volume.restored_ns or (has_data and not await asyncio.to_thread(self._copies.is_copy, name)):
            raise AlreadyExists(
                f"volume {name} has data of its own on this node; choose another name, or remove it: "
                f"covey volume rm --node NODE {name}"
            )

    async def _stage_folder(self, volume: VolumeRecord, folder: str, stage: Path) -> Sequence[str]:
        async def pieces() -> AsyncIterator[bytes]:
            try:
                async for piece in archive:
                    yield piece
            except VolumeFilesError as error:
                raise Unavailable(
                    f"{folder} cannot be read, so volume {volume.name} was not changed: {error}"
                ) from error

        size = sum((await measure({f"{folder}/.": folder})).values())
        async with aclosing(pack(Path(folder))) as archive:
            warnings = await self._stages.fill_from_archive(volume, pieces(), stage, size)
        self._copies.require_undisturbed(volume.name)
        return warnings

    @asynccontextmanager
    async def _closed(self, name: str, uses: int | None) -> AsyncIterator[None]:
        """Every replacement or removal of a volume's files happens in this block. It is no copy after another one."""
        async with super()._closed(name, uses):
            if self._busy.get(name) != _COPYING:
                await self._change(partial(self._copies.forget, name))
            yield

    async def _remove_if_unfilled(self, name: str, uses: int) -> None:
        await super()._remove_if_unfilled(name, uses)
        if await asyncio.to_thread(self._records.read, name) is None:
            await self._change(partial(self._copies.forget, name))


def _folder_within(top: Path, folder: Storage) -> str:
    """Find a folder in the volume at `top`. Tasks make its links, which the node would follow to its own files."""
    path, text = top.resolve() / folder.path.lstrip("/"), folder_text(folder)
    if os.path.realpath(path) != str(path):
        raise InvalidArgument(
            f"{text} is a symbolic link, or lies behind one; name the folder that it leads to"
        )
    if os.path.exists(path) and not os.path.isdir(path):
        raise InvalidArgument(f"{text} is not a folder; a volume can only replace a folder")
    if not (os.path.isdir(path) and os.listdir(path)):
        raise NotFound(
            f"{text} is missing or empty on this node; check the path and --node. If there is nothing to copy, "
            "mount the new volume with --accept-risk"
        )
    return str(path)
