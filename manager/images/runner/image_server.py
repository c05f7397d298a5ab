"""Serves the requests about the images that the cluster keeps."""

# shell: serves requests

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from functools import partial
from random import Random
from typing import TypeVar

from covey import limits
from covey.errors import NotLeader
from covey.model.cluster_images import image_name
from covey.model.objects import ClusterImage
from covey.v1 import cluster_images_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, message_fields, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ClusterImagesService
from manager.api.node_calls import NodeCallServer
from manager.images import catalog, changes
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import BY_NODE

from .blob_relay import BlobRelay
from .image_copier import ImageCopier
from .image_recovery import ImageRecovery

IMAGES_PER_MESSAGE = 100

R = TypeVar("R")
log = logging.getLogger(__name__)


class ImageServer:
    """Serves `covey.v1.ClusterImages`. `node_id` is this manager's."""

    def __init__(
        self,
        store: Store,
        node_calls: NodeCallServer,
        node_id: str,
        rng: Random,
    ) -> None:
        self._store = store
        self._node_calls = node_calls
        self.relay = BlobRelay(store, node_calls, node_id, rng)
        self._copier: ImageCopier | None = None
        self._naming = asyncio.Lock()

    def bindings(self) -> list[BoundMethod]:
        """List the methods for people and tools."""
        return [
            bind(ClusterImagesService.list_cluster_images, self._list),
            bind(ClusterImagesService.begin_image_load, self._begin_load),
            bind(ClusterImagesService.finish_image_load, self._finish_load),
            bind(ClusterImagesService.tag_image, self._tag),
            bind(ClusterImagesService.untag_image, self._untag),
            bind(ClusterImagesService.record_image_push, self._record_push),
            bind(ClusterImagesService.read_image_blob, self.relay.read),
            bind(ClusterImagesService.list_held_images, self._list_held),
            bind(ClusterImagesService.report_blobs, self._report_blobs),
        ]

    async def run_copies(self) -> None:
        """Keep the copies of all images until cancelled. For the leader."""
        self._copier = ImageCopier(self._store, self._node_calls)
        try:
            await self._copier.run()
        finally:
            self._copier = None

    def recover(self, images: Sequence[ClusterImage]) -> ImageRecovery:
        """Begin to bring back images that have no holder. For the leader."""
        return ImageRecovery(self._store, self._node_calls, self._leading_copier(), images)

    def _leading_copier(self) -> ImageCopier:
        if self._copier is None:
            raise NotLeader("this manager is not the leader")
        return self._copier

    async def _change_names(self, change: Callable[[Draft], R]) -> R:
        """Commit one change of names at a time: two images that get the same new name would not conflict."""
        async with self._naming:
            return await self._store.update(change)

    async def _list(
        self, request: pb.ListClusterImagesRequest, caller: Caller
    ) -> AsyncGenerator[pb.ListClusterImagesResponse, None]:
        store = self._store
        if request.image:
            images = [catalog.find_listed(store, request.image)[0]]
        elif request.keys:
            images = catalog.images_with_keys(store, request.keys)
        elif request.tags:
            tagged = (catalog.image_with_name(store, tag) for tag in request.tags)
            images = list({each.id: each for each in tagged if each}.values())
        else:
            images = catalog.listed_images(store)
        if request.ids_only:
            yield pb.ListClusterImagesResponse(config_digests=[each.config.digest for each in images])
            return
        if request.brief:
            for start in range(0, len(images), IMAGES_PER_MESSAGE):
                page = images[start : start + IMAGES_PER_MESSAGE]
                yield pb.ListClusterImagesResponse(images=map(message_fields, page))
            return
        for listed in list(catalog.describe_images(store, images)):
            yield pb.ListClusterImagesResponse(image=to_message(listed, pb.ListedImage))

    async def _begin_load(
        self, request: pb.BeginImageLoadRequest, caller: Caller
    ) -> pb.BeginImageLoadResponse:
        image, copier = from_message(request.image, ClusterImage), self._leading_copier()
        node_id = await self._store.update(
            lambda draft: changes.begin_load(draft, image, request.avoid, request.node_id)
        )
        if not request.node_id:
            copier.begin_load(image.id)
        return pb.BeginImageLoadResponse(node_id=node_id)

    async def _finish_load(
        self, request: pb.FinishImageLoadRequest, caller: Caller
    ) -> pb.FinishImageLoadResponse:
        names = [image_name(name) for name in request.names]
        if not await self._leading_copier().wait_for_copies(
            request.digest, request.node_id, limits.rpc_timeout_s / 3
        ):
            return pb.FinishImageLoadResponse()
        await self._change_names(
            lambda draft: changes.finish_load(draft, request.digest, names, time.time_ns())
        )
        (listed,) = catalog.describe_images(self._store, [changes.loaded_image(self._store, request.digest)])
        return pb.FinishImageLoadResponse(image=to_message(listed, pb.ListedImage))

    async def _tag(self, request: pb.TagImageRequest, caller: Caller) -> pb.TagImageResponse:
        await self._change_names(
            lambda draft: changes.tag_image(draft, request.image, request.name, time.time_ns())
        )
        return pb.TagImageResponse()

    async def _untag(self, request: pb.UntagImageRequest, caller: Caller) -> pb.UntagImageResponse:
        removed = await self._change_names(
            lambda draft: changes.untag_image(
                draft, request.image, force=request.force, if_unused=request.if_unused
            )
        )
        return to_message(removed, pb.UntagImageResponse)

    async def _record_push(
        self, request: pb.RecordImagePushRequest, caller: Caller
    ) -> pb.RecordImagePushResponse:
        await self._store.update(
            lambda draft: changes.record_push(draft, request.digest, request.repo_digest)
        )
        return pb.RecordImagePushResponse()

    async def _list_held(
        self, request: pb.ListHeldImagesRequest, caller: Caller
    ) -> AsyncGenerator[pb.ListHeldImagesResponse, None]:
        for image in self._store.find(ClusterImage, BY_NODE, caller.node_id):
            yield pb.ListHeldImagesResponse(image=to_message(image, objects_pb2.ClusterImage))

    async def _report_blobs(self, request: pb.ReportBlobsRequest, caller: Caller) -> pb.ReportBlobsResponse:
        for digest in request.lost:
            await self._store.update(partial(changes.lose_holder, digest=digest, node_id=caller.node_id))
            log.warning("%s has lost blobs of image %s", caller, digest[:80])
        for image in list(self._store.find(ClusterImage, BY_NODE, caller.node_id)):
            if request.disk_short and image.untagged_ns:
                await self._store.update(partial(changes.release_untagged, digest=image.id))
                log.info("%s is low on disk space; releasing untagged image %s", caller, image.title)
        found = catalog.orphans_among(self._store, set(request.present), caller.node_id)
        for image in found:
            await self._store.update(partial(changes.adopt_image, digest=image.id, node_id=caller.node_id))
            log.info("%s has all blobs of image %s, which no node was known to store", caller, image.title)
        return pb.ReportBlobsResponse(holds_more=bool(found))
