"""Carries out the moves of volumes that managers have planned. The files pass through this process, unless the
target has their standby.

The steps in the store, and why one whole copy counts whenever this process ends: `manager.control.volumes.moves`.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import NamedTuple, TypeVar

from covey import limits
from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.archives.tar_headers import END, header
from covey.errors import CoveyError, FailedPrecondition, ResourceExhausted, Unavailable
from covey.io.waiting import Poll, cancel_and_wait
from covey.model.assignments import ReportedVolume
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume, VolumeMark
from covey.model.states import VolumeState
from covey.model.volume_moves import PlannedMove, moved_mark
from covey.v1 import assignments_pb2, control_pb2, objects_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import BackUpVolume, CreateVolume, DigestVolume, RestoreVolume, VolumeList
from covey.wire.channel import Channel
from covey.wire.codec import from_message, to_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .node_calls import call_node
from .retry import retry_unavailable
from .stored_volumes import read_volumes
from .volume_choices import directory_from, wait_until_retired
from .volumes import NodeVolume

RENEW_S = limits.volume_move_lease_ms / 1000 / 8
STOP_POLL_S = 0.2  # while the tasks stop; each poll renews the move

T = TypeVar("T")


class MoveStep(NamedTuple):
    """What a move is doing. `total_bytes` is an estimate, and negative if there is none."""

    text: str
    done_bytes: int = 0
    total_bytes: int = -1


class StandbyNotUpdated(FailedPrecondition):
    """A move has not begun, because its standby cannot be brought up to date."""


class VolumeMover:
    """One move. `volumes` are those of the source by name, and `leftovers` name those that fill the target's disk."""

    def __init__(
        self,
        channel: Channel,
        move: PlannedMove,
        nodes: tuple[Node, Node],
        volumes: Mapping[str, NodeVolume],
        leftovers: Sequence[str],
        show: Callable[[MoveStep], None],
    ) -> None:
        self._channel = channel
        self._cluster = ClusterClient(channel)
        self._move = move
        self._source, self._target = nodes
        self._volumes = volumes
        self._leftovers = leftovers
        self._show = show
        self._copied = [name for name in move.volumes if name not in move.standby_volumes]
        self._marks = dict(zip(move.volumes, move.marks, strict=False))  # an older manager plans none
        self._made = list[ReportedVolume]()
        self.outcome = ""
        """After an error or a cancellation: which copy counts, in words. Empty if the move never began."""

    async def run(
        self, stop_timeout_s: float, *, warn: Callable[[Sequence[str]], object] = lambda _warnings: None
    ) -> None:
        """Stop the tasks, copy and verify the files, and make the copies count. Whatever fails calls the move off."""
        if not self._marks.keys() >= {*self._copied}:
            raise FailedPrecondition(
                "the managers are older than this command; upgrade them first: covey cluster upgrade"
            )
        await wait_until_retired(self._cluster, self._target, self._move.volumes)
        if self._move.standby_volumes and not self._move.equal_at_ns:
            standby = f"the standby on {node_name(self._target)}"
            try:
                await self._transfer_standby(f"updating {standby}", last=False)
            except (FailedPrecondition, ResourceExhausted) as error:
                raise StandbyNotUpdated(f"cannot update {standby}: {error}") from error
        try:
            await self._cluster.begin_volume_move(self._move, warn=warn)
        except (Unavailable, asyncio.CancelledError):
            await self._call_off()
            raise
        try:
            await _first_done(self._keep_renewing(), self._transfer(stop_timeout_s))
            await self._end(verified=True)
        except BaseException as error:
            if not (await self._call_off() and isinstance(error, CoveyError)):
                raise

    async def _end(self, *, verified: bool) -> bool:
        """Make the verified copies count, or else call the move off. Returns whether it is complete."""
        request = control_pb2.EndVolumeMoveRequest(
            move=to_message(self._move, control_pb2.PlannedMove),
            verified=verified,
            directories=[to_message(each, assignments_pb2.ReportedVolume) for each in self._made],
        )
        answer = await retry_unavailable(lambda: self._channel.call(ControlService.end_volume_move, request))
        return answer.complete

    async def _call_off(self) -> bool:
        """Call the move off, unless it is complete; tell whether it is."""
        names, source = listed(self._move.volumes), node_name(self._source)
        try:
            complete = await self._end(verified=False)
            stored = await read_volumes(self._cluster, self._move.volumes[0])
        except CoveyError as error:
            self.outcome = (
                f"Cannot notify the managers ({error}). Unless the move is complete, they cancel it "
                f"automatically; `covey volume ls` shows which copy of {names} is active."
            )
            return False
        if complete:
            self.outcome = f"The move is complete: volume {names} is on node {node_name(self._target)}."
        elif all(e.state is VolumeState.OLD for e in stored.all(Volume) if e.home == self._source.id):
            self.outcome = (
                f"The move was cancelled, and the tasks have left node {source} since; see `covey volume ls`."
            )
        else:
            self.outcome = (
                f"The move was cancelled: volume {names} stays on node {source}, and so do its tasks."
            )
        return complete

    async def _keep_renewing(self) -> None:
        """Renew the move until cancelled. Raises if it cannot go on."""
        while True:
            await asyncio.sleep(RENEW_S)
            await self._renew()

    async def _renew(self) -> str:
        """Renew the move. A new leader counts anew, so an election may take as long as the lease."""
        timeout_s = limits.volume_move_lease_ms / 1000
        return await retry_unavailable(
            lambda: self._cluster.renew_volume_move(self._move), timeout_s=timeout_s
        )

    async def _transfer(self, stop_timeout_s: float) -> None:
        for name in self._copied:
            wanted = CreateVolume(name=name, labels=self._volumes[name].labels, move_id=self._move.id)
            request = NodeCallRequest(node_id=self._target.id, create_volume=wanted)
            with _on(self._target):
                async with call_node(self._channel, request) as call:
                    async for _ in call.responses:
                        pass
        await self._wait_until_ready(stop_timeout_s)
        if self._move.standby_volumes:
            await self._transfer_standby(f"switching to the standby on {node_name(self._target)}", last=True)
        for name in self._leftovers:
            if name in self._copied:
                await self._restore(name, _no_files(), VolumeMark(self._marks[name].id))
        for name in self._copied:
            await self._verify(name, await self._copy(name))

    async def _transfer_standby(self, text: str, *, last: bool) -> None:
        self._show(MoveStep(text))
        request = control_pb2.TransferStandbyRequest(
            move=to_message(self._move, control_pb2.PlannedMove), last=last
        )

        async def call() -> None:
            async for answer in self._channel.stream(ControlService.transfer_standby, request):
                self._made += (from_message(each, ReportedVolume) for each in answer.directories)

        await retry_unavailable(call)

    async def _wait_until_ready(self, timeout_s: float) -> None:
        poll = Poll(STOP_POLL_S, timeout_s)
        while waits_for := await self._renew():
            if poll.expired:
                raise FailedPrecondition(f"waited {timeout_s:.0f} s for {waits_for}; see `covey service ps`")
            self._show(MoveStep(f"waiting for {waits_for}"))
            await poll.pause()

    async def _copy(self, name: str) -> int:
        """Copy a volume, and return the size of its archive."""
        text = f"copying {name} from {node_name(self._source)} to {node_name(self._target)}"
        wanted = BackUpVolume(name=name, expected=to_message(self._marks[name], objects_pb2.VolumeMark))
        request = NodeCallRequest(node_id=self._source.id, back_up_volume=wanted)
        copied, total = 0, self._volumes[name].size_bytes
        self._show(MoveStep(text, copied, total))
        async with call_node(self._channel, request) as call:

            async def pieces() -> AsyncIterator[bytes]:
                nonlocal copied
                with _on(self._source):
                    async for response in call.responses:
                        copied += len(response.data)
                        self._show(MoveStep(text, copied, total))
                        yield response.data

            answer = await self._restore(name, pieces(), moved_mark(self._marks[name]))
        self._made += map(directory_from, answer.volumes)
        if warnings := answer.warnings:
            source, target = node_name(self._source), node_name(self._target)
            raise FailedPrecondition(
                f"node {target} cannot preserve all attributes of volume {name}: {'; '.join(warnings)}. Choose another "
                f"node. To move it anyway, stop the service, then: covey volume backup --node {source} {name} | covey "
                f"volume restore --node {target} {name} && covey volume use {name} --node {target}"
            )
        return copied

    async def _restore(self, name: str, archive: AsyncIterator[bytes], mark: VolumeMark) -> VolumeList:
        wanted = RestoreVolume(name=name, move_id=self._move.id, labels=self._volumes[name].labels)
        wanted.mark.CopyFrom(to_message(mark, objects_pb2.VolumeMark))
        wanted.bytes = max(self._volumes[name].size_bytes, 0)
        request = NodeCallRequest(node_id=self._target.id, restore_volume=wanted)
        with _on(self._target):
            async with call_node(self._channel, request) as call:
                return (await call.upload(archive, limits.archive_message_bytes)).volumes

    async def _verify(self, name: str, size: int) -> None:
        """Have both nodes read their files. That also finds what was written to the source after it was copied."""
        read = dict.fromkeys((self._source.id, self._target.id), 0)

        async def digest(node: Node) -> str:
            request, found = NodeCallRequest(node_id=node.id, digest_volume=DigestVolume(name=name)), ""
            with _on(node):
                async with call_node(self._channel, request) as call:
                    async for response in call.responses:
                        read[node.id], found = response.volume_digest.bytes, response.volume_digest.digest
                        self._show(MoveStep(f"verifying {name}", min(read.values()), size))
            return found

        self._show(MoveStep(f"verifying {name}", 0, size))
        both = [asyncio.ensure_future(digest(node)) for node in (self._source, self._target)]
        try:
            original, copy = await asyncio.gather(*both)
        finally:
            await cancel_and_wait(*both)
        if not original or original != copy:
            raise FailedPrecondition(
                f"the copy of volume {name} on node {node_name(self._target)} differs from the original; check that "
                f"nothing else writes to it on node {node_name(self._source)}, and the disks of both"
            )


class _NodeError(FailedPrecondition):
    """An error that names the node on which it happened."""


@contextmanager
def _on(node: Node) -> Iterator[None]:
    try:
        yield
    except _NodeError:
        raise
    except CoveyError as error:
        raise _NodeError(f"node {node_name(node)}: {error}") from error


async def _no_files() -> AsyncIterator[bytes]:
    yield header(ArchiveEntry(b"./", ArchivedKind.FOLDER, mode=0o755)) + END


async def _first_done(*works: Awaitable[None]) -> None:
    """Wait until one of these has ended or failed, and cancel the others."""
    tasks = [asyncio.ensure_future(each) for each in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for each in done:
            each.result()
    finally:
        await cancel_and_wait(*tasks)
