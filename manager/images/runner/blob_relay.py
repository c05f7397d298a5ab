"""Passes the blobs of the cluster's images from their holders to nodes and people."""

# shell: calls nodes, and passes on what they send

import asyncio
import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from random import Random

from covey import limits
from covey.errors import CoveyError, InvalidArgument, NotFound, PermissionDenied, Unavailable
from covey.model.images.image_copies import available_holders, shortage
from covey.model.objects import ClusterImage, ImageBlob
from covey.v1 import cluster_images_pb2 as pb
from covey.v1.images_pb2 import ReadBlob
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.method import Caller, Role
from manager.api.node_calls import NodeCallServer
from manager.images.catalog import may_read
from manager.store.lookup import name_of_node
from manager.store.store import Store

BLOB_READS_AT_ONCE = 16  # of one manager, so that a rollout to many nodes leaves room for other calls

log = logging.getLogger(__name__)


class BlobRelay:
    """Serves `ReadImageBlob`. `node_id` is this manager's.

    A response without data says that the read is still alive, while it waits for its turn or changes the holder.
    """

    def __init__(self, store: Store, node_calls: NodeCallServer, node_id: str, rng: Random) -> None:
        self._store = store
        self._node_calls = node_calls
        self._node_id = node_id
        self._rng = rng
        self._turns = asyncio.Semaphore(BLOB_READS_AT_ONCE)

    async def read(
        self, request: pb.ReadImageBlobRequest, caller: Caller
    ) -> AsyncGenerator[pb.ReadImageBlobResponse, None]:
        """Yield a blob, once the caller has its turn."""
        await self._store.barrier()
        image = self._readable(request.image_digest, caller)
        digest = request.blob_digest or image.config.digest
        if all(blob.digest != digest for blob in image.blobs):
            raise NotFound(f"image {image.title} has no blob {digest[:80]}")
        if request.offset < 0:
            raise InvalidArgument(f"offset {request.offset} is negative; use 0 for the whole blob")
        turn = asyncio.ensure_future(self._turns.acquire())
        try:
            waited_s, pause_s = 0.0, limits.cluster_image_stall_s / 2
            while not (await asyncio.wait([turn], timeout=pause_s))[0]:
                if (waited_s := waited_s + pause_s) >= limits.image_pull_stall_s:
                    raise Unavailable(
                        f"this manager has been busy with other images for {waited_s:g} s; try again"
                    )
                yield pb.ReadImageBlobResponse()
            async with aclosing(
                self._pieces(image, ReadBlob(digest=digest, offset=request.offset))
            ) as pieces:
                async for piece in pieces:
                    yield pb.ReadImageBlobResponse(data=piece)
        finally:
            if not turn.cancel():
                self._turns.release()

    async def read_config(self, image: ClusterImage) -> bytes:
        """Return the configuration of an image, for this manager itself."""
        async with aclosing(self.pieces(image, image.config)) as pieces:
            return b"".join([piece async for piece in pieces])

    def pieces(self, image: ClusterImage, blob: ImageBlob) -> AsyncGenerator[bytes, None]:
        """Yield a blob, for this manager itself."""
        return self._pieces(image, ReadBlob(digest=blob.digest))

    def _readable(self, digest: str, caller: Caller) -> ClusterImage:
        image = self._store.get(ClusterImage, digest)
        if caller.role is Role.WORKER and not (
            image is not None
            and (
                may_read(self._store, caller.node_id, image)
                or self._node_calls.is_pulling(caller.node_id, digest)
            )
        ):
            raise PermissionDenied(
                f"{caller} neither stores image {digest[:80]} nor has a task that needs it"
            )
        if image is None:
            raise NotFound(f"the cluster does not store image {digest[:80]}; load it again")
        return image

    async def _pieces(self, image: ClusterImage, wanted: ReadBlob) -> AsyncGenerator[bytes, None]:
        """Ask one holder after the other, each for what the last one has not sent. This host's own comes first."""
        reasons = dict[str, str]()
        while holders := [id for id in available_holders(self._store, image) if id not in reasons]:
            holder = self._node_id if self._node_id in holders else self._rng.choice(holders)
            request = NodeCallRequest(node_id=holder, read_blob=wanted)
            try:
                async with aclosing(self._node_calls.call_for_manager(request)) as responses:
                    while True:
                        async with asyncio.timeout(limits.cluster_image_stall_s):
                            response = await anext(responses, None)
                        if response is None:
                            return
                        piece = response.data
                        wanted.offset += len(piece)
                        yield piece
            except (CoveyError, TimeoutError) as error:
                reason = str(error) or f"it sent nothing for {limits.cluster_image_stall_s:g} s"
                reasons[holder] = f"node {name_of_node(self._store, holder)}: {reason}"
                log.warning("blob %s, at byte %d: %s", wanted.digest, wanted.offset, reasons[holder])
            yield b""
            image = self._store.get(ClusterImage, image.id) or image
        if not available_holders(self._store, image):
            raise Unavailable(shortage(self._store, image))
        raise Unavailable(
            f"no node that stores image {image.title} can send it now: {'; '.join(reasons.values())}"
        )
