"""Finds, writes and reads the blobs of the cluster's images on this node, and pushes those to registries."""

# shell: waits for the caller's data and for the disk

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing

from agent.images.blobs import BlobStore
from agent.images.pushes import push
from covey import limits
from covey.errors import Unavailable
from covey.model.images.reference import parse
from covey.model.images.registries import RegistrySettings
from covey.model.specs import RegistryAuth
from covey.v1.images_pb2 import BlobList
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.codec import from_message

from .received_call import Operations, ReceivedCall


class BlobOperations:
    """What calls can do with blobs."""

    def __init__(self, blobs: BlobStore, registries: RegistrySettings) -> None:
        self._registries = registries
        self._blobs = blobs

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "find_blobs": self.find_blobs,
            "write_blob": self.write_blob,
            "read_blob": self.read_blob,
            "push_image": self.push_image,
        }

    async def find_blobs(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Say which blobs are missing."""
        asked = {blob.digest: blob for blob in call.request.find_blobs.blobs}
        missing = [asked[digest] for digest in await asyncio.to_thread(self._blobs.missing, asked)]
        if call.request.find_blobs.need_room:
            await asyncio.to_thread(self._blobs.require_room, sum(blob.size for blob in missing))
        yield NodeCallResponse(missing_blobs=BlobList(blobs=missing))

    async def write_blob(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Store the call's input as a blob."""
        blob = call.request.write_blob
        await self._blobs.write(blob.digest, blob.size, _input(call))
        yield NodeCallResponse(missing_blobs=BlobList())

    async def read_blob(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Send a blob."""
        wanted = call.request.read_blob
        async with aclosing(self._blobs.read(wanted.digest, max(0, wanted.offset))) as pieces:
            async for piece in pieces:
                yield NodeCallResponse(data=piece)

    async def push_image(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Push an image to a registry."""
        wanted = call.request.push_image
        auth = from_message(wanted.auth, RegistryAuth) if wanted.HasField("auth") else None
        async with aclosing(
            push(self._blobs, wanted.digest, parse(wanted.reference), auth, self._registries)
        ) as steps:
            async for step in steps:
                yield NodeCallResponse(push_progress=step)


async def _input(call: ReceivedCall) -> AsyncIterator[bytes]:
    """Yield the data of a call. A caller that stalls must not keep the room that was allocated for it."""
    while True:
        try:
            async with asyncio.timeout(limits.blob_stall_s):
                request = await anext(call.requests, None)
        except TimeoutError:
            raise Unavailable(
                f"no data received for {limits.blob_stall_s:g} s; run the command again"
            ) from None
        if request is None or request.HasField("end_of_input"):
            return
        yield request.data
