"""Sends the layers of this node's images and containers, from which clients make other images."""

# shell: reads files in threads

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, nullcontext
from functools import partial

from agent.images.selection import find_image
from agent.runtime.oci.io.layer_changes import pack_changes
from agent.runtime.runtime import ContainerState
from agent.tasks.events import PauseChanged
from covey.archives.packing import batches
from covey.errors import FailedPrecondition, NotFound
from covey.io.own_thread import OwnThread
from covey.v1.node_calls_pb2 import NodeCallResponse

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall


class LayerOperations:
    """What calls can do with layers."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node

    def operations(self) -> Operations:
        """List the operations."""
        return {"read_image_layer": self.read_of_image, "read_container_layer": self.read_of_container}

    async def read_of_image(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send a layer of an image."""
        wanted = call.request.read_image_layer
        image = find_image((await self._node.images.list()).images, wanted.image_id).image
        if wanted.index >= len(image.layers):
            raise NotFound(f"image {image.id[:12]} has no layer {wanted.index}; pull it again")
        async with aclosing(self._node.images.read_layer(image.layers[-1 - wanted.index])) as pieces:
            async for piece in pieces:
                yield NodeCallResponse(data=piece)

    async def read_of_container(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send what a container has changed."""
        runtime, owner_id = self._node.runtime, self._node.owner_of(call.task_id)
        files, id = runtime.kept if owner_id else runtime, owner_id or call.task_id
        async with (
            runtime.kept.exclusive(owner_id) if owner_id else nullcontext(),
            self._frozen(call.task_id) if call.request.read_container_layer.pause else nullcontext(),
        ):
            pieces = batches(pack_changes(files.writable_layer(id), await files.changes(id)))
            async with OwnThread("read layer", pieces.close) as thread:
                while (piece := await thread.run(partial(next, pieces, None))) is not None:
                    yield NodeCallResponse(data=piece)
            if not files.writable_layer(id).exists():
                raise NotFound(f"container {id} was removed while its files were read")

    @asynccontextmanager
    async def _frozen(self, task_id: str) -> AsyncIterator[None]:
        """Pause a running container during the block, which also ends when the caller hangs up."""
        pauses = await self._runs(task_id, paused=False)
        if pauses and not self._node.owner_of(task_id):
            raise FailedPrecondition(
                "cannot pause a task of a service, as it would still get requests; use --pause=false"
            )
        try:
            if pauses:
                await self._set_paused(task_id, paused=True)
            yield
        finally:
            if pauses and await self._runs(task_id, paused=True):
                await self._set_paused(task_id, paused=False)

    async def _runs(self, task_id: str, *, paused: bool) -> bool:
        wanted = (task_id, ContainerState.RUNNING, paused)
        return any((each.id, each.state, each.paused) == wanted for each in await self._node.runtime.list())

    async def _set_paused(self, task_id: str, *, paused: bool) -> None:
        await self._node.runtime.set_paused(task_id, paused=paused, temporary=True)
        self._node.tell_tasks(PauseChanged(task_id, paused))
        self._node.events.tell(task_id, "pause" if paused else "unpause")
