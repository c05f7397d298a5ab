"""The layers of images, whether the cluster keeps them or a node has pulled them. Each is fetched when it is read."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import AbstractAsyncContextManager, aclosing
from functools import partial

import msgspec

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.images.archives.contents import Extent
from covey.images.archives.documents import OCI_LAYER, Descriptor, Manifest
from covey.images.archives.reading import BlobSource, SourcedLayer, plain_layer, read_configuration
from covey.io.own_thread import run_to_end
from covey.model.cluster_images import ClusterImage
from covey.v1.images_pb2 import Image, ReadImageLayer
from covey.v1.node_calls_pb2 import NodeCallRequest

from .cluster_images import ClusterImages
from .node_calls import NodeCall

OpenCall = Callable[[NodeCallRequest], AbstractAsyncContextManager[NodeCall]]
"""Calls one particular node."""


async def blob_pieces(blob: BlobSource) -> AsyncGenerator[bytes, None]:
    """Yield the bytes of a blob."""
    most = limits.archive_message_bytes
    if isinstance(blob, Extent):
        for start in range(0, blob.size, most):
            yield await run_to_end(partial(blob.read, start, most))
    elif isinstance(blob, bytes):
        for start in range(0, len(blob), most):
            yield blob[start : start + most]
    else:
        async with aclosing(blob()) as pieces:
            async for piece in pieces:
                yield piece


async def kept_layers(images: ClusterImages, image: ClusterImage) -> list[SourcedLayer]:
    """Return the layers of one of the cluster's images as it stores them, with OCI's media types."""
    raw = b"".join([piece async for piece in images.read_blob(image.id, image.manifest.digest)])
    found = list[SourcedLayer]()
    for each in msgspec.json.decode(raw, type=Manifest).layers or ():
        compression = next((f"+{name}" for name in ("gzip", "zstd") if each.media_type.endswith(name)), "")
        descriptor = Descriptor(media_type=OCI_LAYER + compression, digest=each.digest, size=each.size)
        found.append(SourcedLayer(descriptor, partial(images.read_blob, image.id, each.digest)))
    return found


def pulled_layers(open_call: OpenCall, image: Image) -> list[SourcedLayer]:
    """Return the layers of a node's image, uncompressed."""
    diff_ids, found = read_configuration(image.configuration).diff_ids, list[SourcedLayer]()
    if len(diff_ids) != len(image.layer_bytes):
        raise FailedPrecondition(
            f"image {image.id[:12]} is incomplete on its node; remove it and pull it again"
        )
    for index, (diff_id, size) in enumerate(zip(diff_ids, reversed(image.layer_bytes), strict=True)):
        request = NodeCallRequest(read_image_layer=ReadImageLayer(image_id=image.id, index=index))
        found.append(plain_layer(diff_id, size, partial(read_layer, open_call, request)))
    return found


async def read_layer(open_call: OpenCall, request: NodeCallRequest) -> AsyncGenerator[bytes, None]:
    """Yield the layer that a node sends for a request."""
    async with open_call(request) as call:
        while True:
            try:
                async with asyncio.timeout(limits.image_pull_stall_s):
                    response = await anext(call.responses, None)
            except TimeoutError:
                raise Unavailable(
                    f"the node sent no data of a layer for {limits.image_pull_stall_s:g} s; check its disk"
                ) from None
            if response is None:
                return
            yield response.data
