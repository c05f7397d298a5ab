"""Writes volumes and dumps to restic, and reads them back.

Each call brings the credentials for its repository. The agent does not keep them after the call.
"""

# shell: runs restic, and commands in containers

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from functools import partial
from pathlib import Path

from agent.tasks.lifecycle import ContainerPhase
from agent.volumes.io.disk_room import shortage
from agent.volumes.io.saved_files import restore_files, save_files
from agent.volumes.node_volumes import StageFiller, marks_in
from covey import limits
from covey.archives.empty import empty_archive
from covey.backups.destination import Repository
from covey.backups.io.restic import Restic
from covey.errors import Corrupt, FailedPrecondition, Unavailable
from covey.io.waiting import Poll, cancel_and_wait
from covey.model.backups import DUMP_FILE, VOLUME_FILE
from covey.model.objects import VolumeMark
from covey.v1 import objects_pb2
from covey.v1.backups_pb2 import DumpFile, LoadBackup, LoadedDump, SaveBackup, SavedBackup
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import VolumeList
from covey.wire.codec import from_message, to_message

from .dump_file import place_dump
from .dumps import load_dump, make_dump
from .exec_operations import known_task_id
from .node_parts import NodeParts
from .received_call import Operation, Operations, ReceivedCall
from .volume_users import is_declared_database, volume_users

_POLL_S = 0.05
# The calls that users' commands make on volumes. They cancel a running `save_backup` of the same volume.
_PREEMPTING_CALLS = (
    "back_up_volume",
    "restore_volume",
    "revert_volume",
    "restore_trash",
    "digest_volume",
    "remove_volumes",
)


class _DamagedDump(Corrupt):
    """The repository of a `DumpFile` is damaged."""


class BackupOperations:
    """What calls can do with the backups of this node's volumes and tasks."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node
        self._volumes = node.runtime.volumes
        self._saving = dict[str, asyncio.Task[SavedBackup]]()  # the running backups, by volume
        self._needed = Counter[str]()  # for each volume, how many calls keep backups off it now

    def operations(self, of_volumes: Operations) -> Operations:
        """Return the operations `of_volumes` and those for backups. The `_PREEMPTING_CALLS` get priority over backups."""
        wrapped = {name: self._preempting(name, of_volumes[name]) for name in _PREEMPTING_CALLS}
        own: Operations = {"save_backup": self.save, "load_backup": self.load, "check_backup": self.check}
        listing = partial(self._list_settled, of_volumes["list_volumes"])
        return {**of_volumes, **wrapped, **own, "list_volumes": listing}

    async def _list_settled(
        self, listing: Operation, call: ReceivedCall
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """List volumes. A restore whose caller has gone may still exchange the files of one."""
        request, poll = call.request.list_volumes, Poll(_POLL_S, limits.standby_stall_s)
        while request.settled and self._needed[request.name]:
            if not await poll.again():
                raise Unavailable(f"another command still works on volume {request.name}; wait for that")
        async with aclosing(listing(call)) as responses:
            async for response in responses:
                yield response

    def _preempting(self, kind: str, operation: Operation) -> Operation:
        """Wrap an operation, so that the volumes in its request are not backed up while it runs."""

        async def run(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
            request = getattr(call.request, kind)
            names = request.names if kind == "remove_volumes" else [request.name]
            async with self._no_backups(*names), aclosing(operation(call)) as responses:
                async for response in responses:
                    yield response

        return run

    @asynccontextmanager
    async def _no_backups(self, *names: str) -> AsyncIterator[None]:
        """Cancel the running backups of these volumes, and refuse new ones until the block ends."""
        self._needed += Counter(names)
        try:
            if running := [task for name, task in self._saving.items() if name in names]:
                for task in running:
                    task.cancel()
                await asyncio.wait(running)
            yield
        finally:
            self._needed -= Counter(names)

    async def save(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Write a dump or a volume to a snapshot. Answers with the snapshot's id only if all the data was written."""
        request = call.request.save_backup
        marks = await self._volumes.require_marks(marks_in(request.expected), stamp=request.stamp)
        found = SavedBackup(marks=[to_message(each, objects_pb2.VolumeMark) for each in marks])
        if request.command or request.database:
            saved = await _save_dump(request, make_dump(self._node, call, found))
            saved.MergeFrom(found)
            yield NodeCallResponse(saved_backup=saved)
            return
        name = request.volume
        preempted = Unavailable(f"the backup was interrupted because another command needs volume {name}")
        if self._needed[name] or name in self._saving:
            raise preempted
        # A task of its own, so that `_no_backups` can cancel the backup, and this call can still answer why.
        saving = self._saving[name] = asyncio.create_task(self._save_volume(request))
        saving.add_done_callback(lambda _: self._saving.pop(name))
        try:
            await asyncio.wait([saving])
        finally:
            await cancel_and_wait(saving)
        if saving.cancelled():
            raise preempted
        found.MergeFrom(saving.result())
        yield NodeCallResponse(saved_backup=found)

    async def _save_volume(self, request: SaveBackup) -> SavedBackup:
        name, without = request.volume, list(request.without)

        def is_database() -> bool:
            return not without and is_declared_database(self._node.tasks, name)

        async with self._volumes.at_one_moment(
            name, without, is_database=is_database, next_ns=request.next_ns
        ) as files:
            saved = await save_files(
                _restic(request), files.directory, request.at_ns, without=files.without, staged=files.staged
            )
        return SavedBackup(
            snapshot_id=saved.snapshot_id,
            size_bytes=saved.size_bytes,
            warnings=saved.warnings,
            consistent=True,
            unsaved=files.unsaved,
        )

    async def load(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Replace the files of a volume, or pass a dump to a command."""
        request = call.request.load_backup
        if not (request.command or request.database):
            try:
                yield await self._load_volume(request)
            except _DamagedDump as error:
                yield NodeCallResponse(loaded_dump=LoadedDump(damage=str(error)))
            return
        await self._wait_closed(known_task_id(self._node, call))
        try:
            async with aclosing(_read(request, DUMP_FILE)) as dump:
                loaded = await load_dump(self._node, call, self._volumes.with_room(dump))
        except (FailedPrecondition, Unavailable) as error:
            await self._blame_full_disk(str(error))
            raise
        if loaded.failure_count:
            await self._blame_full_disk("\n".join(loaded.failures[:1]))
        yield NodeCallResponse(loaded_dump=loaded)

    async def _blame_full_disk(self, said: str) -> None:
        """Fail the whole of a load that has had errors if the disk is almost full: the dump is not to blame."""
        if self._node.state is None:
            return
        if await asyncio.to_thread(shortage, self._node.state / "volumes"):
            raise FailedPrecondition(
                "the dump was not loaded, and the node's disk is full; it needs room for the loaded data beside the "
                f"replaced files, so free some space, or enlarge it\n{said}"
            )

    async def check(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Read the beginning of a snapshot, or raise the error that its restore would begin with."""
        request = call.request.check_backup
        if request.is_tree and not request.only_empty:
            await _restic(request).open_tree(request.snapshot_id)
        else:
            async with aclosing(_read(request, DUMP_FILE if request.only_empty else VOLUME_FILE)) as pieces:
                await anext(pieces, b"")
        yield NodeCallResponse()

    async def _wait_closed(self, task_id: str) -> None:
        """Wait until a task's container runs, and its network is closed. The call may have overtaken either."""
        record, poll = self._node.tasks.records[task_id], Poll(_POLL_S, limits.task_action_timeout_s)
        while not (record.task.unloaded and record.container is ContainerPhase.RUNNING):
            if record.status.state.terminal or not await poll.again():
                raise Unavailable(f"task {task_id} is not ready for the dump; see `covey service ps`")
        await self._node.networks.limit_ports(task_id, record.allow_from, closed=True)

    async def _load_volume(self, request: LoadBackup) -> NodeCallResponse:
        name, is_placed = request.volume, False

        async def add_dump(files: Path) -> None:
            nonlocal is_placed
            async with (
                aclosing(_read(request.dump_file, DUMP_FILE)) as dump,
                aclosing(self._volumes.with_room(dump)) as pieces,
            ):
                try:
                    is_placed = await place_dump(files, request.dump_file.database, pieces)
                except Corrupt as error:
                    raise _DamagedDump(str(error)) from error

        async with self._no_backups(name):
            uses = self._volumes.uses(name)
            if users := [each for each in (await volume_users(self._node)).get(name, ()) if not each.ended]:
                raise FailedPrecondition(
                    f"volume {name} is in use by {users[0].task_name}; stop its service first (`covey service stop`)"
                )
            report = await self._volumes.report()
            filled = (
                each.name for each in report.volumes if (each.is_written or each.shared) and not each.lost
            )
            if not request.overwrite and name in (*filled, *report.unreadable):
                raise FailedPrecondition(f"volume {name} is not empty; use --force to replace its data")
            async with _files_of(request) as files:
                amend = add_dump if request.HasField("dump_file") else None
                warnings = await self._volumes.restore(
                    name,
                    files,
                    uses,
                    keep=not request.no_keep,
                    amend=amend,
                    size=0 if request.only_empty else request.bytes,
                    mark=from_message(request.mark, VolumeMark) if request.HasField("mark") else None,
                )
        if is_placed:
            return NodeCallResponse(loaded_dump=LoadedDump(warnings=warnings))
        return NodeCallResponse(volumes=VolumeList(warnings=warnings))


async def _save_dump(request: SaveBackup, data: AsyncGenerator[bytes, None]) -> SavedBackup:
    saved = SavedBackup()

    async def counted() -> AsyncIterator[bytes]:
        async for piece in data:
            saved.size_bytes += len(piece)
            yield piece

    async with aclosing(data):
        saved.snapshot_id = await _restic(request).save(DUMP_FILE, counted(), request.at_ns)
    return saved


def _read(request: LoadBackup | DumpFile, name: str) -> AsyncGenerator[bytes, None]:
    return _restic(request).read(request.snapshot_id, name)


def _restic(request: SaveBackup | LoadBackup | DumpFile) -> Restic:
    return Restic(from_message(request.repository, Repository))


@asynccontextmanager
async def _files_of(request: LoadBackup) -> AsyncIterator[AsyncIterator[bytes] | StageFiller]:
    """Yield the new files of a volume: none, those of a tree, or those in the archive of an earlier release."""
    if request.only_empty:
        # The volume is emptied for a dump that is loaded later. Check first that this node can read the dump.
        async with aclosing(_read(request, DUMP_FILE)) as dump:
            await anext(dump, b"")
    elif await _is_tree(request):
        yield partial(restore_files, _restic(request), request.snapshot_id)
        return
    async with aclosing(_empty_archive() if request.only_empty else _read(request, VOLUME_FILE)) as archive:
        yield archive


async def _is_tree(request: LoadBackup) -> bool:
    if request.HasField("is_tree"):
        return request.is_tree
    return await _restic(request).has_tree(request.snapshot_id)  # for a leader of 0.8.0


async def _empty_archive() -> AsyncGenerator[bytes, None]:
    yield empty_archive()
