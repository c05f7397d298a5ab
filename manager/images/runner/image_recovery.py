"""Gives the images that no node holds any more their blobs again, from archives. It changes no name."""

# shell: reads archives, and writes blobs to a node

import tarfile
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing
from functools import partial

from covey import limits
from covey.archives.entry import BLOCK_BYTES, padding
from covey.errors import Corrupt
from covey.images.archives.documents import blob_file
from covey.model.objects import ClusterImage, Node
from covey.model.states import NodeState
from covey.v1.images_pb2 import Blob
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest
from manager.api.node_calls import NodeCallServer
from manager.images.changes import begin_load
from manager.store.store import Store

from .image_copier import ImageCopier

_DAMAGED = "the archive of the images is damaged; restore an earlier backup"


class ImageRecovery:
    """One recovery of some images. All blobs go to one node, from which the leader has them copied as after a load."""

    def __init__(
        self, store: Store, node_calls: NodeCallServer, copier: ImageCopier, images: Sequence[ClusterImage]
    ) -> None:
        self._store = store
        self._node_calls = node_calls
        self._copier = copier
        self._images = images
        self._node_id = ""
        self._wanted = {blob_file(blob.digest): blob for image in images for blob in image.blobs}

    @property
    def incomplete(self) -> list[ClusterImage]:
        """The images of which no archive has had all blobs so far."""
        return [each for each in self._images if any(blob_file(b.digest) in self._wanted for b in each.blobs)]

    async def take(self, archive: AsyncIterator[bytes]) -> None:
        """Write the blobs that are still wanted from an archive of `covey.images.archives.writing`."""
        not_ready = [node.id for node in self._store.all(Node) if node.status.state is not NodeState.READY]
        for image in self.incomplete:
            begin = partial(begin_load, sent=image, avoid=not_ready, node_id=self._node_id)
            self._node_id = await self._store.update(begin)
        source = _ArchiveBytes(archive)
        while self._wanted and (entry := await source.header()) is not None:
            if (blob := self._wanted.get(entry.name)) is not None:
                await self._write(Blob(digest=blob.digest, size=blob.size_bytes), source.pieces(entry.size))
                del self._wanted[entry.name]
            async for _ in source.pieces(padding(entry.size) + (entry.size if blob is None else 0)):
                pass

    async def finish(self, image: ClusterImage) -> None:
        """Wait until a complete image has its copies. It fails after `LOAD_FAILURES_MAX`, and each copy has a bound."""
        self._copier.begin_load(image.id)
        while not await self._copier.wait_for_copies(image.id, self._node_id, limits.rpc_timeout_s):
            pass

    async def _write(self, blob: Blob, pieces: AsyncIterator[bytes]) -> None:
        failures = list[Exception]()

        async def requests() -> AsyncIterator[NodeCallRequest]:
            yield NodeCallRequest(node_id=self._node_id, write_blob=blob)
            try:
                async for piece in pieces:
                    yield NodeCallRequest(data=piece)
            except Exception as error:  # noqa: BLE001  raised below: here it would only reach the node's call
                failures.append(error)
            yield NodeCallRequest(end_of_input=EndOfInput())

        try:
            async with aclosing(self._node_calls.call_with_input(requests())) as responses:
                async for _ in responses:
                    pass
        finally:
            if failures:
                raise failures[0]


class _ArchiveBytes:
    """Reads a tar archive that has only plain files and folders, and short names."""

    def __init__(self, pieces: AsyncIterator[bytes]) -> None:
        self._pieces = pieces
        self._rest = b""

    async def header(self) -> tarfile.TarInfo | None:
        block = b"".join([piece async for piece in self.pieces(BLOCK_BYTES)])
        try:
            return tarfile.TarInfo.frombuf(block, "utf-8", "replace") if any(block) else None
        except tarfile.HeaderError:
            raise Corrupt(_DAMAGED) from None

    async def pieces(self, size: int) -> AsyncGenerator[bytes, None]:
        while size:
            if not (data := self._rest or await anext(self._pieces, b"")):
                raise Corrupt(_DAMAGED)
            most = min(size, limits.archive_message_bytes)
            piece, self._rest = data[:most], data[most:]
            size -= len(piece)
            yield piece
