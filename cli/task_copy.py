"""Copies files between a task and this machine, for `covey cp`. `covey backup cp` writes its copies in the same way."""

import os
import stat
import sys
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from functools import partial

from cli.app import print_warnings
from cli.copy_places import CopyPlace, Existing, means_content, place_copy
from covey.archives.faults import naming
from covey.archives.packing import ARCHIVE_READ_BYTES, Packing
from covey.archives.places import FilePlace, close_place, open_place, place_status
from covey.archives.unpacking import Unpacking, UnpackRules
from covey.client.archives import archive_pieces, send_archive
from covey.client.node_calls import call_node
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.io.linux import is_linux
from covey.io.own_thread import OwnThread
from covey.io.rooted_paths import folder_flags
from covey.io.standard_streams import wait_ready
from covey.v1.archives_pb2 import PathStatus, ReadArchive, ReadPathStatus, WriteArchive
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel


class TaskCopy:
    """One copy. Its methods return how many bytes the files have."""

    def __init__(
        self,
        channel: Channel,
        task_id: str,
        source: CopyPlace,
        target: CopyPlace,
        archive: bool,
        follow_link: bool,
    ) -> None:
        self._channel = channel
        self._task_id = task_id
        self._files = TaskFiles(channel, task_id)
        self._source = source
        self._target = target
        self._archive = archive
        self._follow_link = follow_link

    async def download(self) -> int:
        """Copy from the task."""
        asked = ReadArchive(path=self._source.path, follow_link=self._follow_link)
        if self._target.is_stream:
            if sys.stdout.isatty():
                raise FailedPrecondition("standard output is a terminal; redirect it to a file or to tar")
            return await write_to_stdout(self._data(asked))
        status = await self._files.status(self._source.path, follow_link=self._follow_link)
        if status is None:
            raise NotFound(f"{self._source} does not exist; check the path")
        folder, asked.name = place_copy(self._source, stat.S_ISDIR(status.mode), *target_here(self._target))
        asked.sparse = True
        rules = UnpackRules(keep_owners=self._archive, privileged=self._archive)
        return await unpack_here(folder, rules, self._data(asked))

    async def _data(self, asked: ReadArchive) -> AsyncGenerator[bytes, None]:
        request = NodeCallRequest(task_id=self._task_id, read_archive=asked)
        async with call_node(self._channel, request) as call:
            async for response in call.responses:
                if response.data:
                    yield response.data

    async def upload(self) -> int:
        """Copy to the task."""
        target, there = await self._files.target(self._target)
        if self._source.is_stream:
            if there is not Existing.FOLDER:
                raise InvalidArgument(
                    f"{self._target} is not a folder; an archive is unpacked into one that exists"
                )
            return await self._send(target.path, _standard_input())
        place, source = _open_source(self._source.path, follow_link=self._follow_link)
        try:
            folder, name = place_copy(source, stat.S_ISDIR(place_status(place).st_mode), target, there)
            async with aclosing(archive_pieces(Packing(place, os.fsencode(name)).pieces())) as data:
                return await self._send(folder, data)
        finally:
            close_place(place)

    async def _send(self, folder: str, data: AsyncIterator[bytes]) -> int:
        asked = WriteArchive(path=folder, keep_kinds=True, keep_owners=self._archive)
        return await self._files.send(asked, data)


class TaskFiles:
    """The files of a task, as the target of a copy."""

    def __init__(self, channel: Channel, task_id: str) -> None:
        self._channel = channel
        self._task_id = task_id

    async def target(self, target: CopyPlace) -> tuple[CopyPlace, Existing]:
        """Return a target without a last link, and what is there."""
        status = await self.status(target.path)
        if status is not None and stat.S_ISLNK(status.mode):
            target = target._replace(path=status.link_target)
            status = await self.status(target.path)
        return target, _existing(target, status.mode if status is not None else 0)

    async def send(self, asked: WriteArchive, data: AsyncIterator[bytes]) -> int:
        """Unpack an archive. Returns how many bytes its files have."""
        async with call_node(
            self._channel, NodeCallRequest(task_id=self._task_id, write_archive=asked)
        ) as call:
            return await send_archive(call, data)

    async def status(self, path: str, *, follow_link: bool = False) -> PathStatus | None:
        """Describe a path of the task; None if nothing is there."""
        asked = ReadPathStatus(path=path, follow_link=follow_link)
        try:
            async with call_node(
                self._channel, NodeCallRequest(task_id=self._task_id, read_path_status=asked)
            ) as call:
                return (await anext(call.responses)).path_status
        except NotFound:
            return None


async def write_to_stdout(data: AsyncGenerator[bytes, None]) -> int:
    """Write to standard output. Returns how many bytes that were."""
    written = 0
    async with aclosing(data):
        async for piece in data:
            written += sys.stdout.buffer.write(piece)
    sys.stdout.buffer.flush()
    return written


async def unpack_here(folder: str, rules: UnpackRules, archive: AsyncGenerator[bytes, None]) -> int:
    """Unpack an archive into a folder of this machine. Returns how many bytes its files have."""
    unpacking = _Unpacked(folder, rules)
    async with OwnThread("unpack", unpacking.close) as thread, aclosing(archive):
        work = await thread.run(unpacking.open)
        async for piece in archive:
            await thread.run(partial(work.add, piece))
        await thread.run(work.finish)
    if work.left_out:
        when = "by `covey cp --archive`" if is_linux() else "to Linux"
        print_warnings([f"devices are only copied {when}; left out: {', '.join(work.left_out[:5])}"])
    return work.bytes


class _Unpacked:
    """A folder of this machine that an archive is unpacked into. All methods run in one thread."""

    def __init__(self, folder: str, rules: UnpackRules) -> None:
        self._folder = folder
        self._rules = rules
        self._root = -1
        self._work: Unpacking | None = None

    def open(self) -> Unpacking:
        """Open the folder."""
        with naming("open", os.fsencode(self._folder)):
            self._root = os.open(self._folder, folder_flags())
        self._work = Unpacking(self._root, b"", self._rules)
        return self._work

    def close(self) -> None:
        """Remove what is not complete."""
        if self._work is not None:
            self._work.close()
        if self._root >= 0:
            os.close(self._root)


def target_here(target: CopyPlace) -> tuple[CopyPlace, Existing]:
    """Return a target on this machine, without a last link to a file, and what is there."""
    try:
        mode = os.stat(target.path).st_mode
    except OSError:
        mode = 0
    if os.path.islink(target.path) and not stat.S_ISDIR(mode):
        target = target._replace(path=os.path.realpath(target.path))
    return target, _existing(target, mode)


def _open_source(path: str, *, follow_link: bool) -> tuple[FilePlace, CopyPlace]:
    """Open a source on this machine. Return its absolute path, too, which always has a name."""
    follow = follow_link or means_content(path) or path.endswith("/")
    with naming("read", os.fsencode(path)):
        place = open_place(path, follow_link=follow)
    return place, CopyPlace("", os.path.abspath(path) + ("/." if means_content(path) else ""))


def _existing(target: CopyPlace, mode: int) -> Existing:
    """Return what is at the target, by its mode; 0 if nothing is there."""
    if not mode:
        return Existing.NOTHING
    if not stat.S_ISDIR(mode) and not stat.S_ISREG(mode):
        raise FailedPrecondition(
            f"{target} is neither a file nor a folder; choose another DEST, or - for an archive"
        )
    return Existing.FOLDER if stat.S_ISDIR(mode) else Existing.FILE


async def _standard_input() -> AsyncGenerator[bytes, None]:
    """Yield what comes in. No thread waits for it, which could not be ended."""
    file = sys.stdin.fileno()
    while True:
        await wait_ready(file, writing=False)
        if not (data := os.read(file, ARCHIVE_READ_BYTES)):
            return
        yield data
