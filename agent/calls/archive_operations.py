"""Copies files from and to the containers of this node.

Modes, times, links, sparse files and `user.*` attributes are kept; owners, setuid bits and devices only with
`--archive`. A task that has ended can be read while it is listed, but without its secrets and tmpfs mounts, and not
its volumes with driver options or a subpath. Files that are mounted one by one, such as secrets and /etc/hosts,
cannot be replaced.
"""

# shell: reads and writes files in threads

import os
import posixpath
import stat
from collections.abc import AsyncGenerator, Callable, Generator, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from functools import partial

from agent.runtime.runtime import ContainerFacts, ContainerState
from covey import limits
from covey.archives.faults import naming
from covey.archives.packing import Packing, batches
from covey.archives.unpacking import Unpacking, UnpackRules, remove_below
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.io.own_thread import OwnThread
from covey.io.rooted_paths import open_below
from covey.io.user_namespaces import creating_as, id_shift
from covey.model.names import container_name
from covey.v1.archives_pb2 import ArchiveWritten, PathStatus, ReadArchive, WriteArchive
from covey.v1.containers_pb2 import ContainerMount, FileChange, FileChangeList
from covey.v1.node_calls_pb2 import NodeCallResponse

from .container_details import container_mounts
from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall
from .unreachable_mounts import unreachable_mount

_LINKS_MAX = 40  # as the kernel
_CHANGES_PER_MESSAGE = 250


@dataclass(frozen=True, slots=True)
class _Files:
    """The files of the container `name`. `mounts` are its volumes and bind mounts, and `user` its uid and gid."""

    open_root: Callable[[], AbstractContextManager[int]]
    name: str
    mounts: Sequence[ContainerMount]
    user: tuple[int, int]

    def open(self, root: int, path: str, *, follow_link: bool) -> int:
        """Open a path with O_PATH. Raises `NotFound` if it is not there."""
        if not path or "\0" in path:
            raise InvalidArgument(f"{path!r} is not a path; write one like /etc/hosts")
        with naming("open", path.encode()):
            try:
                return open_below(root, path, os.O_PATH | (0 if follow_link else os.O_NOFOLLOW))
            except (FileNotFoundError, NotADirectoryError):
                self.require_mounts(root, path)
                raise NotFound(f"Could not find the file {path} in container {self.name}") from None

    def require_mounts(
        self, root: int, path: str, *, follow_link: bool = True, recursive: bool = False
    ) -> None:
        """Raise `FailedPrecondition` if a copy would get the image's files in place of those of a mount."""
        if mount := unreachable_mount(root, self.mounts, path, follow_link=follow_link, recursive=recursive):
            problem = (
                f"its volume at {mount.target} is not mounted; copy while a container that uses the volume is running"
                if mount.kind == "volume"
                else f"the source {mount.source} of its mount at {mount.target} is missing; copy another path"
            )
            raise FailedPrecondition(f"cannot reach {path}: container {self.name} is stopped, and {problem}")


class ArchiveOperations:
    """What calls can do with the files of containers. Each call has a thread of its own."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node
        self._runtime = node.runtime

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "read_archive": self.read,
            "write_archive": self.write,
            "read_path_status": self.read_status,
            "list_file_changes": self.list_changes,
        }

    async def _files(self, task_id: str, *, writable: bool = False) -> _Files:
        tasks, runtime = self._node.tasks, self._runtime
        if owner_id := self._node.owner_of(task_id):
            open_root = partial(runtime.kept.open_files, owner_id, writable=writable)
            facts = (await runtime.kept.describe([owner_id]))[owner_id]
        else:
            open_root = partial(runtime.open_files, task_id)
            facts = (await runtime.describe([task_id])).get(task_id, ContainerFacts())
        name, mounts = task_id, list[ContainerMount]()
        if (record := tasks.records.get(task_id)) and (revision := tasks.revision_of(record)):
            name, sources = container_name(revision.spec, record.task), {each.source for each in facts.mounts}
            mounts = [each for each in container_mounts(task_id, revision, facts) if each.source in sources]
        return _Files(open_root, name, mounts, (facts.uid, facts.gid))

    async def list_changes(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the paths that differ from the image."""
        owner_id = self._node.owner_of(call.task_id)
        found = await (
            self._runtime.kept.changes(owner_id) if owner_id else self._runtime.changes(call.task_id)
        )
        for start in range(0, len(found), _CHANGES_PER_MESSAGE):
            part = found[start : start + _CHANGES_PER_MESSAGE]
            changes = [
                FileChange(path=path.encode(errors="replace").decode(), kind=kind) for path, kind in part
            ]
            yield NodeCallResponse(file_changes=FileChangeList(changes=changes))

    async def read(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send a file or folder."""
        asked = call.request.read_archive
        responses = _read(await self._files(call.task_id), asked)
        async with OwnThread("read archive", responses.close) as thread:
            while (response := await thread.run(partial(next, responses, None))) is not None:
                yield response

    async def read_status(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe a file or folder."""
        asked, files = call.request.read_path_status, await self._files(call.task_id)

        def work() -> PathStatus:
            with files.open_root() as root:
                place = files.open(root, asked.path, follow_link=asked.follow_link)
                try:
                    return _status(root, place, asked.path)
                finally:
                    os.close(place)

        async with OwnThread("read path", lambda: None) as thread:
            yield NodeCallResponse(path_status=await thread.run(work))

    async def write(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Unpack an archive."""
        asked, owner_id = call.request.write_archive, self._node.owner_of(call.task_id)
        for container in () if owner_id else await self._runtime.list():
            if container.id == call.task_id and container.state is ContainerState.EXITED:
                raise FailedPrecondition(
                    f"task {call.task_id} has ended and will not run again, so files can only be copied from it"
                )
        work = _Writing(await self._files(call.task_id, writable=True), asked)
        alone = self._runtime.kept.exclusive(owner_id) if owner_id else nullcontext()
        async with alone, OwnThread("write archive", work.close) as thread:
            await thread.run(work.open)
            async for request in call.requests:
                if request.HasField("end_of_input"):
                    break
                await thread.run(partial(work.unpacking.add, request.data))
            await thread.run(work.unpacking.finish)
            written = ArchiveWritten(bytes=work.unpacking.bytes, has_removed=bool(asked.remove))
            yield NodeCallResponse(archive_written=written)


def _read(files: _Files, asked: ReadArchive) -> Generator[NodeCallResponse, None, None]:
    """Yield the responses with an archive. All of it runs in one thread."""
    with files.open_root() as root:
        place = files.open(root, asked.path, follow_link=asked.follow_link)
        try:
            files.require_mounts(
                root, asked.path, follow_link=asked.follow_link, recursive=not asked.one_mount
            )
            status = _status(root, place, asked.path)
            yield NodeCallResponse(path_status=status)
            whole = posixpath.basename(asked.path.rstrip("/")) in ("", ".", "..") and stat.S_ISDIR(
                status.mode
            )
            name = asked.name or ("." if whole else status.name)
            packing = Packing(
                place, os.fsencode(name), asked.sparse, asked.one_mount, id_shift=id_shift(root)
            )
            for data in batches(packing.pieces()):
                for at in range(0, len(data), limits.archive_message_bytes):
                    yield NodeCallResponse(data=data[at : at + limits.archive_message_bytes])
        finally:
            os.close(place)


class _Writing:
    """Unpacks an archive in a container. All methods run in one thread."""

    def __init__(self, files: _Files, asked: WriteArchive) -> None:
        self._files = files
        self._asked = asked
        self._open = ExitStack()
        self.unpacking: Unpacking

    def open(self) -> None:
        """Open the container's files, and remove what is to go. Raises an error if the folder is not there."""
        root = self._open.enter_context(self._files.open_root())
        self._open.enter_context(creating_as(shift := id_shift(root)))
        place = self._files.open(root, self._asked.path, follow_link=True)
        self._open.callback(os.close, place)
        self._files.require_mounts(root, self._asked.path)
        if not stat.S_ISDIR(os.fstat(place).st_mode):
            raise InvalidArgument(
                f"{self._asked.path} is not a directory in container {self._files.name}; name its parent"
            )
        for path in self._asked.remove:
            remove_below(root, os.fsencode(path))
        owner = self._files.user if self._asked.as_user else (0, 0)
        rules = UnpackRules(
            keep_kinds=self._asked.keep_kinds,
            keep_owners=self._asked.keep_owners,
            owner=None if self._asked.inherit_owners else owner,
            inherit_owners=self._asked.inherit_owners,
            privileged=True,
            id_shift=shift,
            only_new=self._asked.only_new,
        )
        self.unpacking = Unpacking(root, os.fsencode(self._asked.path), rules)
        self._open.callback(self.unpacking.close)

    def close(self) -> None:
        """Close the container's files, and remove what is not complete."""
        self._open.close()


def _status(root: int, place: int, path: str) -> PathStatus:
    found = os.fstat(place)
    return PathStatus(
        name=posixpath.basename(posixpath.normpath(f"/{path}")) or "/",
        bytes=found.st_size,
        mode=found.st_mode,
        modified_ns=found.st_mtime_ns,
        link_target=_end_of_link(root, place, path) if stat.S_ISLNK(found.st_mode) else "",
    )


def _end_of_link(root: int, place: int, path: str) -> str:
    """Return where a symbolic link leads in the end. That may not exist."""
    opened = list[int]()
    try:
        for _ in range(_LINKS_MAX):
            target = os.fsdecode(os.readlink(b"", dir_fd=place))
            path = posixpath.join("/", posixpath.dirname(path.rstrip("/")), target)
            place = open_below(root, path, os.O_PATH | os.O_NOFOLLOW)
            opened.append(place)
            if not stat.S_ISLNK(os.fstat(place).st_mode):
                break
    except OSError:
        pass  # it leads to nothing
    finally:
        for each in opened:
            os.close(each)
    return path.encode(errors="replace").decode()
