"""Lists, creates, removes, backs up, restores, reverts and verifies the volumes of this node."""

# shell: asks the runtime for its volumes and containers

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from uuid import uuid4

from agent.images.selection import has_labels
from agent.volumes.label_room import check_room, needs_room
from agent.volumes.node_trash import Disposal, Eviction
from agent.volumes.node_volumes import IMPORT, NodeVolumes, SetAside, VolumeRecord, check_receives
from agent.volumes.volume_errors import VolumeLost
from covey.errors import Conflict, CoveyError, FailedPrecondition, InvalidArgument, NotFound
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import VolumeMark
from covey.model.quantity import plural
from covey.model.released_texts import OLD_COPY
from covey.model.volumes import ANONYMOUS_LABEL, options_fault
from covey.trash.entries import OLD_COPY_CAUSE
from covey.v1 import objects_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Removed, RemoveVolumes, Volume, VolumeDigest, VolumeList, VolumeUser
from covey.validation.errors import check_labels
from covey.wire.codec import from_message, to_message

from .backup_operations import BackupOperations
from .folder_copy import copy_folder
from .node_parts import NodeParts
from .received_call import Operation, Operations, ReceivedCall
from .trash_operations import take_entries, trash_message
from .volume_users import Users, is_declared_database, kept_volumes, one_offs_among, volume_users

_REMOVAL_WAIT_S = 2.0  # for this node to hear that a one-off task was removed just before its volume
_REMOVAL_POLL_S = 0.1
_RESTORES = ("restore_volume", "restore_trash", "load_backup", "copy_folder")


class VolumeOperations:
    """What calls can do with volumes."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node
        self._volumes = node.runtime.volumes
        # By volume: the move whose target it is, and its `uses` then. A command that was suspended, and whose move has
        # long been called off, must not overwrite what came later.
        self._moves = dict[str, tuple[str, int]]()

    def operations(self) -> Operations:
        """List the operations, with those of scheduled backups, which give way to these."""
        own: Operations = {
            "list_volumes": self.list,
            "create_volume": self.create,
            "remove_volumes": self.remove,
            "back_up_volume": self.back_up,
            "restore_volume": self.restore,
            "copy_folder": self.copy_folder,
            "revert_volume": self.revert,
            "restore_trash": self.restore_trashed,
            "digest_volume": self.digest,
        }
        every = BackupOperations(self._node).operations(own)
        return {**every, **{name: partial(self._naming_evictions, every[name]) for name in _RESTORES}}

    async def _naming_evictions(
        self, restore: Operation, call: ReceivedCall
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Run a restore, and tell its caller what the trash has lost for it."""
        request = call.request.restore_volume
        with self._node.runtime.trash.naming_evictions() as warnings:
            async with aclosing(restore(call)) as responses:
                async for response in responses:
                    if response.HasField("loaded_dump"):
                        response.loaded_dump.warnings.extend(warnings)
                    elif not (request.move_id or request.is_import):  # they take any warning for a failure
                        response.volumes.warnings.extend(warnings)
                    yield response

    async def list(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe all volumes, or the one with the name in the request."""
        request = call.request.list_volumes
        found = [each for each in await self._volumes.list() if request.name in ("", each.name)]
        if request.name and not found:
            raise NotFound(f"there is no volume {request.name} on this node")
        if request.brief:
            yield NodeCallResponse(
                volumes=VolumeList(volumes=[self._message(each, {}, ()) for each in found])
            )
            return
        names = [each.name for each in found]
        sizes: Mapping[str, int] = {}
        if request.sizes:
            sizes, aside = await measure_volumes(self._volumes, names)
        else:
            aside = await self._volumes.set_aside(names)
        users = await volume_users(self._node)
        volumes = [self._message(each, users, aside, sizes.get(each.name, -1)) for each in found]
        kept = kept_volumes(self._node, names)
        faults = await self._volumes.faults(names)
        for each in volumes:
            each.fault = faults.get(each.name, "")
            each.kept_because = kept.get(each.name, "")
        answer = VolumeList(
            volumes=volumes, free_bytes=await self._volumes.free_bytes(with_trash=request.sizes)
        )
        answer.disk_short = await self._node.runtime.trash.is_short()
        if request.sizes:
            report = await self._volumes.report()
            answer.used.extend([*(each.name for each in report.volumes if each.used), *report.unreadable])
        yield NodeCallResponse(volumes=answer)

    async def create(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Create a volume, unless it exists."""
        request = call.request.create_volume
        if request.driver not in ("", "local"):
            raise InvalidArgument(f"driver {request.driver!r} is not supported; use local, or leave it out")
        if fault := options_fault(request.options):
            value, problem = fault
            raise InvalidArgument(f"option: {value!r} {problem}")
        if request.accept_files and not request.will_choose and self._volumes.told().is_current:
            raise FailedPrecondition(
                f"this command is older than the cluster, so it cannot accept volume {request.name}; upgrade it"
            )
        anonymous = {} if request.name else {ANONYMOUS_LABEL: ""}
        name = request.name or uuid4().hex * 2  # as long as Docker's
        volume = VolumeRecord(name, {**request.labels, **anonymous}, dict(request.options))
        if not request.move_id:  # a move takes along whatever a volume has
            check_labels("label", volume.labels)
            if needs_room(volume.labels):
                check_room({name: volume.labels}, await self._volumes.list())
        made = await self._volumes.create(volume)
        if request.accept_files:
            await self._volumes.accept_files(name)
            made = await self._record(name)
        if request.move_id:
            check_receives(name, made)
            self._moves[name] = request.move_id, self._volumes.uses(name)
        yield await self._answer(made)

    async def remove(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Remove the volumes that the request names or, if it names none, those that nobody uses or needs."""
        request = call.request.remove_volumes
        if not request.names:
            yield NodeCallResponse(removed=await self._prune(request))
            return
        removed, problems = Removed(), list[CoveyError]()
        poll = Poll(_REMOVAL_POLL_S, _REMOVAL_WAIT_S)
        for name in request.names:
            try:
                if request.force:
                    await self._wait_for_removals(name, poll)
                if disposal := await self._remove(name, "remove", ended_count=not request.force):
                    removed.trashed.append(trash_message(self._node, disposal))
                removed.names.append(name)
            except NotFound as error:
                old = await self._node.runtime.trash.release_old_copies(name)
                removed.names.extend([name] if old else [])
                removed.trashed.extend(trash_message(self._node, Disposal(e.note, entry=e)) for e in old)
                problems += [] if request.force or old else [error]
            except CoveyError as error:
                problems.append(error)
        if problems:
            done = f"; removed: {', '.join(removed.names)}" if removed.names else ""
            raise type(problems[0])("; ".join(map(str, problems)) + done)
        yield NodeCallResponse(removed=removed)

    async def _wait_for_removals(self, name: str, poll: Poll) -> None:
        """Wait for the one-off tasks of a volume to go: a call can overtake the assignments that remove them."""
        users = (await volume_users(self._node)).get(name, ())
        while self._needed_by(name, users) and not poll.expired:
            await poll.pause()

    def _needed_by(self, name: str, users: Sequence[VolumeUser]) -> Sequence[str]:
        """Name the one-off tasks that need a volume. None starts again with an old copy."""
        if kept_volumes(self._node, [name]).get(name) == OLD_COPY:
            users = [each for each in users if not each.ended]
        return one_offs_among(self._node.tasks, users)

    async def _prune(self, request: RemoveVolumes) -> Removed:
        users = await volume_users(self._node)
        chosen = [each for each in await self._volumes.list() if has_labels(each.labels, request.labels)]
        unused = [
            each.name for each in chosen if each.name not in users and (request.named or each.anonymous)
        ]
        removed = Removed(kept=kept_volumes(self._node, unused))
        unused = [name for name in unused if name not in removed.kept]
        with_aside = [each.name for each in chosen] if request.set_aside else []
        sizes, aside = await asyncio.gather(
            self._volumes.sizes(unused), self._volumes.set_aside(with_aside, sizes=True)
        )
        aside = [each for each in aside if await self._volumes.remove_set_aside(each)]
        removed.bytes += sum(max(each.bytes, 0) for each in aside)
        disposals = dict[str, Disposal | None]()
        # On a short disk, deleting the largest may leave room to keep the others.
        for name in sorted(unused, key=lambda name: -sizes.get(name, 0)):
            if kept := kept_volumes(self._node, [name]):  # since the prune began
                removed.kept.update(kept)
                continue
            try:
                disposals[name] = await self._remove(name, "prune", ended_count=True)
            except (NotFound, FailedPrecondition, Conflict):
                # Somebody has just begun to use it, or removed it.
                continue
            removed.names.append(name)
        removed.names.sort()
        removed.set_aside.extend(
            name for name in dict.fromkeys(e.volume for e in aside) if name not in disposals
        )
        await self._note_disposals(removed, disposals, sizes)
        return removed

    async def _note_disposals(
        self, removed: Removed, disposals: Mapping[str, Disposal | None], sizes: Mapping[str, int]
    ) -> None:
        """Say what became of pruned volumes. They may be more than the trash takes."""
        await self._node.runtime.trash.trim()
        kept = {each.number for each in await self._node.runtime.trash.list()}
        for name, each in disposals.items():
            is_kept = each is not None and each.entry is not None and each.entry.number in kept
            removed.bytes += 0 if is_kept else sizes.get(name, 0)
            if each is not None:
                disposal = each if is_kept else Disposal(each.note, each.deleted_because or Eviction.TOO_MANY)
                removed.trashed.append(trash_message(self._node, disposal))

    async def _remove(self, name: str, cause: str, *, ended_count: bool) -> Disposal | None:
        uses = self._volumes.uses(name)
        users = (await volume_users(self._node)).get(name, ())
        if one_offs := self._needed_by(name, users):
            raise FailedPrecondition(
                f"volume {name} is in use by {plural(len(one_offs), 'container')} {listed(one_offs)}, even "
                "while stopped; if you do not need their other files, remove them: covey rm "
                f"{'' if all(each.ended for each in users) else '-f '}{' '.join(one_offs)}"
            )
        if any(not each.ended for each in users):
            raise FailedPrecondition(
                f"volume {name} is in use by {_named(users)}; stop or remove the service first"
            )
        if users and ended_count:
            raise FailedPrecondition(
                f"volume {name} is in use by {_named(users)}; force its removal, or remove the service first"
            )
        is_old = kept_volumes(self._node, [name]).get(name) == OLD_COPY
        return await self._volumes.remove(name, uses, OLD_COPY_CAUSE if is_old else cause)

    async def back_up(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send a volume's files."""
        request = call.request.back_up_volume
        try:
            if request.HasField("expected"):
                await self._volumes.require_marks(
                    {request.name: from_message(request.expected, VolumeMark)}, stamp=0
                )
            is_database = partial(is_declared_database, self._node.tasks, request.name)
            async with aclosing(self._volumes.back_up(request.name, is_database=is_database)) as pieces:
                async for piece in pieces:
                    yield NodeCallResponse(data=piece)
        except VolumeLost as error:  # the runtime does not know the node's name
            node = next(map(node_name, self._node.tasks.assignments.nodes.values()), "NODE")
            raise VolumeLost(error.name, error.copy, node, error.problem) from None

    async def restore(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Replace a volume's files."""
        request = call.request.restore_volume
        uses = await self._check_unused(request.name, force=request.force)
        if request.move_id:
            warnings = await self._receive(call)
        else:
            cause = IMPORT if request.is_import else "restore"
            warnings = await self._volumes.restore(
                request.name, _archive(call), uses, cause=cause, keep=not request.no_keep, size=request.bytes
            )
        yield await self._answer(await self._record(request.name), warnings)

    async def copy_folder(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Give a volume the files of a folder."""
        request = call.request.copy_folder
        uses = await self._require_unused(request.name, "choose another volume")
        warnings = await copy_folder(self._node, request, uses)
        yield await self._answer(await self._record(request.name), warnings)

    async def revert(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Replace a volume's files by some that were set aside."""
        request = call.request.revert_volume
        uses = await self._check_unused(request.name, force=request.force)
        warnings = await self._volumes.revert(
            request.name, request.set_aside_id, uses, keep=not request.no_keep
        )
        yield await self._answer(await self._record(request.name), warnings)

    async def restore_trashed(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Replace a volume's files by those of an entry of the trash."""
        request = call.request.restore_trash
        uses = await self._require_unused(request.name, "restore into another volume")
        entry = next(iter(await take_entries(self._node, [request.id])), None)
        if entry is None:
            raise NotFound(f"there is no trash entry {request.id} on this node; see `covey trash ls`")
        warnings = await self._volumes.restore_trashed(request.name, entry.number, uses)
        yield await self._answer(await self._record(request.name), warnings)

    async def _check_unused(self, name: str, *, force: bool) -> int | None:
        """Refuse to replace the files of a volume that tasks use. Returns its `uses`, or None if they do not matter."""
        return None if force else await self._require_unused(name, "force it")

    async def _require_unused(self, name: str, alternative: str) -> int:
        uses = self._volumes.uses(name)
        if users := [each for each in (await volume_users(self._node)).get(name, ()) if not each.ended]:
            raise FailedPrecondition(
                f"volume {name} is in use by {_named(users)}; stop the service until the volume is restored "
                f"(`covey service stop`), or {alternative}"
            )
        return uses

    async def _record(self, name: str) -> VolumeRecord:
        return next((each for each in await self._volumes.list() if each.name == name), VolumeRecord(name))

    async def _answer(self, volume: VolumeRecord, warnings: Sequence[str] = ()) -> NodeCallResponse:
        aside = await self._volumes.set_aside([volume.name])
        message = self._message(volume, await volume_users(self._node), aside)
        return NodeCallResponse(volumes=VolumeList(volumes=[message], warnings=warnings))

    async def _receive(self, call: ReceivedCall) -> Sequence[str]:
        request = call.request.restore_volume
        move_id, uses = self._moves.get(request.name, ("", 0))
        if move_id != request.move_id:
            raise FailedPrecondition(
                f"volume {request.name} is no longer the target of this move: the agent has restarted, or another move "
                "has begun"
            )
        mark = from_message(request.mark, VolumeMark) if request.HasField("mark") else None
        return await self._volumes.receive(
            request.name, _archive(call), uses, request.labels, request.bytes, mark
        )

    async def digest(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send the digest of a volume's files, and the progress before it."""
        async with aclosing(self._volumes.digest(call.request.digest_volume.name)) as steps:
            async for read, digest in steps:
                yield NodeCallResponse(volume_digest=VolumeDigest(bytes=read, digest=digest))

    def _message(
        self, volume: VolumeRecord, users: Users, aside: Sequence[SetAside], size: int = -1
    ) -> Volume:
        return Volume(
            name=volume.name,
            driver="local",
            labels=volume.labels,
            options=volume.options,
            created_ns=volume.created_ns,
            mountpoint=str(self._volumes.mountpoint(volume)),
            bytes=size,
            users=users.get(volume.name, ()),
            anonymous=volume.anonymous,
            mark=to_message(volume.mark or VolumeMark(), objects_pb2.VolumeMark),
            source=to_message(volume.source, objects_pb2.VolumeMark) if volume.source else None,
            trash_off=not self._node.runtime.trash.policy.retention_ns,
            set_aside=[
                volumes_pb2.SetAside(id=each.id, at_ns=each.at_ns, cause=each.cause, bytes=each.bytes)
                for each in aside
                if each.volume == volume.name
            ],
        )


async def measure_volumes(
    volumes: NodeVolumes, names: Collection[str]
) -> tuple[Mapping[str, int], Sequence[SetAside]]:
    """Measure volumes and what is set aside of them. Both at once, as callers wait for one timeout only."""
    return await asyncio.gather(volumes.sizes(names), volumes.set_aside(names, sizes=True))


def _named(users: Sequence[VolumeUser]) -> str:
    names = [
        f"{each.task_name}{' (which has ended)' if each.ended and not each.waits else ''}" for each in users
    ]
    return f"{plural(len(names), 'task')} {listed(names)}"


def _archive(call: ReceivedCall) -> AsyncIterator[bytes]:
    return call.data("the archive is incomplete; the volume was not changed")
