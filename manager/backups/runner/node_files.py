"""The calls by which restores look at the directories of nodes, and replace their files."""

# shell: calls nodes, and waits for tasks

import asyncio
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Collection
from contextlib import aclosing

from covey import limits
from covey.archives.empty import empty_archive
from covey.backups.io.catalog import Catalog
from covey.backups.selection import ChosenBackup
from covey.errors import NotFound, Unavailable
from covey.io.waiting import Poll, cancel_and_wait
from covey.model.objects import Node
from covey.v1 import backups_pb2 as pb
from covey.v1 import volumes_pb2
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from covey.wire.codec import to_message
from manager.dispatcher.call_node import CallNode, last_response
from manager.store.view import View
from manager.volumes.mounts import mounted_volumes

POLL_S = 0.2
STOP_WAIT_S = 60.0  # for tasks to stop
PIECES_BUFFERED = 4  # of a copy between nodes; the source then waits for the target

CallWithInput = Callable[[AsyncIterable[NodeCallRequest]], AsyncGenerator[NodeCallResponse, None]]


async def load_request(catalog: Catalog, chosen: ChosenBackup) -> pb.LoadBackup:
    """Return what a node needs to read a backup."""
    repository = await catalog.repository(chosen.series, chosen.backup.repository)
    return pb.LoadBackup(
        repository=to_message(repository, pb.Repository),
        snapshot_id=chosen.backup.id,
        detailed=True,  # agents of 0.8.0 still read it
        bytes=chosen.backup.size_bytes,
        is_tree=chosen.backup.is_tree,
    )


async def wait_until_unused(view: View, node: Node, names: Collection[str]) -> None:
    """Wait for tasks to release volumes. If some still use one then, the node refuses it, and names them."""
    poll = Poll(POLL_S, STOP_WAIT_S)
    while any(name in names for name, _ in mounted_volumes(view, node)) and await poll.again():
        pass


class NodeFiles:
    """Makes these calls. Each has a bound."""

    def __init__(self, call_node: CallNode, call_with_input: CallWithInput) -> None:
        self.call_node, self._call_with_input = call_node, call_with_input

    async def ask(self, request: NodeCallRequest) -> NodeCallResponse:
        """Make a call without input, and return its last response."""
        try:
            async with asyncio.timeout(limits.volume_work_timeout_s):
                return await last_response(self.call_node, request)
        except TimeoutError:
            raise Unavailable("the node has not answered in time; check its disk") from None

    async def directory(self, node_id: str, name: str) -> volumes_pb2.Volume | None:
        """Describe a node's directory, once no earlier call can replace its files any more."""
        wanted = volumes_pb2.ListVolumes(name=name, settled=True)
        try:
            return (await self.ask(NodeCallRequest(node_id=node_id, list_volumes=wanted))).volumes.volumes[0]
        except NotFound:
            return None

    async def empty(self, node_id: str, name: str, *, keep: bool) -> None:
        """Delete the files of a volume, or with `keep` set them aside."""

        async def archive() -> AsyncIterator[bytes]:
            yield empty_archive()

        await self._receive(node_id, volumes_pb2.RestoreVolume(name=name, no_keep=not keep), archive())

    async def send(self, name: str, from_node_id: str, to_node_id: str) -> NodeCallResponse:
        """Give a node's volume the files of another node's, all or nothing. An error of either ends both calls."""
        pieces = asyncio.Queue[bytes | None](PIECES_BUFFERED)

        async def read() -> NodeCallResponse:
            request = NodeCallRequest(
                node_id=from_node_id, back_up_volume=volumes_pb2.BackUpVolume(name=name)
            )
            async with aclosing(self.call_node(request)) as responses:
                async for response in responses:
                    await pieces.put(response.data)
            await pieces.put(None)
            return NodeCallResponse()

        async def archive() -> AsyncIterator[bytes]:
            while (piece := await pieces.get()) is not None:
                yield piece

        writing = asyncio.create_task(
            self._receive(to_node_id, volumes_pb2.RestoreVolume(name=name), archive())
        )
        both = (writing, asyncio.create_task(read()))
        try:
            for ended in asyncio.as_completed(both):
                await ended
            return writing.result()
        finally:
            await cancel_and_wait(*both)

    async def _receive(
        self, node_id: str, wanted: volumes_pb2.RestoreVolume, archive: AsyncIterator[bytes]
    ) -> NodeCallResponse:
        last, clock = NodeCallResponse(), asyncio.get_running_loop().time

        async def requests(stall: asyncio.Timeout) -> AsyncIterator[NodeCallRequest]:
            yield NodeCallRequest(node_id=node_id, restore_volume=wanted)
            async for piece in archive:
                if not stall.expired():
                    stall.reschedule(clock() + limits.volume_work_timeout_s)
                yield NodeCallRequest(data=piece)
            yield NodeCallRequest(end_of_input=EndOfInput())

        try:
            async with (
                asyncio.timeout(limits.volume_work_timeout_s) as stall,
                aclosing(self._call_with_input(requests(stall))) as responses,
            ):
                async for each in responses:
                    last = each
        except TimeoutError:
            raise Unavailable(
                f"the copy of volume {wanted.name} has stalled; check the nodes' disks"
            ) from None
        return last
