"""The images that the cluster keeps: their names, and where their blobs go and come from."""

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Sequence
from contextlib import aclosing, asynccontextmanager

from covey import limits
from covey.errors import CoveyError, NotFound
from covey.model.cluster_images import ClusterImage, ListedImage, RemovedNames
from covey.model.specs import ServiceSpec
from covey.v1 import cluster_images_pb2 as pb
from covey.v1 import objects_pb2, specs_pb2
from covey.v1.control_pb2 import CheckImageRequest
from covey.wire.channel import Channel
from covey.wire.codec import from_message, to_message
from covey.wire.services import ClusterImagesService, ControlService

from .retry import NOT_DONE, retry_unavailable

log = logging.getLogger(__name__)


class ImageLoad:
    """A load in progress. Write the blobs to the node `node_id`, then `finish`."""

    def __init__(self, channel: Channel, digest: str, node_id: str) -> None:
        self._channel = channel
        self._digest = digest
        self.node_id = node_id

    async def finish(self, names: Sequence[str]) -> ListedImage:
        """Wait until two nodes have the image, where there are two, and give it these names.

        It takes as long as the copy advances: the leader gives up on one that stalls, and says so.
        """
        request = pb.FinishImageLoadRequest(digest=self._digest, node_id=self.node_id, names=names)
        while True:
            answer = await retry_unavailable(
                lambda: self._channel.call(ClusterImagesService.finish_image_load, request)
            )
            if answer.HasField("image"):
                return from_message(answer.image, ListedImage)


class ClusterImages:
    """Typed calls about the cluster's images. The channel is to a manager (`open_manager`)."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    async def list(self) -> tuple[ListedImage, ...]:
        """List the images that have a name or are referred to."""
        return await self.list_tagged(())

    async def list_tagged(
        self, tags: Sequence[str], *, keys: Collection[str] = (), brief: bool = False
    ) -> tuple[ListedImage, ...]:
        """As `list`, but managers may leave out what is not asked for: see `ListClusterImagesRequest`."""
        answers = await self._list(pb.ListClusterImagesRequest(tags=tags, keys=keys, brief=brief))
        return (
            *(from_message(each.image, ListedImage) for each in answers if each.HasField("image")),
            *(ListedImage(from_message(image, ClusterImage)) for each in answers for image in each.images),
        )

    async def config_digests(self) -> set[str]:
        """Return the ids by which Docker's clients know the images of `list`."""
        answers = await self._list(pb.ListClusterImagesRequest(ids_only=True))
        return {id for each in answers for id in (*each.config_digests, each.image.image.config.digest) if id}

    async def find(self, image: str) -> ListedImage:
        """Return the image with this name, digest, or beginning of a digest. Raises `NotFound`."""
        found = await self._list(pb.ListClusterImagesRequest(image=image)) if image else ()
        if not found:
            raise NotFound(f"No such image: {image}")
        return from_message(found[0].image, ListedImage)

    async def why_missing(self, spec: ServiceSpec, service_id: str = "") -> str:
        """Say why neither the cluster nor a registry gives the image of a spec; nothing if one does.

        The login of the service `service_id` counts, too.
        """
        request = CheckImageRequest(spec=to_message(spec, specs_pb2.ServiceSpec), service_id=service_id)
        answer = await retry_unavailable(
            lambda: self._channel.call(ControlService.check_image, request), NOT_DONE
        )
        return answer.problem

    async def _list(self, request: pb.ListClusterImagesRequest) -> Sequence[pb.ListClusterImagesResponse]:
        async def read() -> Sequence[pb.ListClusterImagesResponse]:
            answers = self._channel.stream(
                ClusterImagesService.list_cluster_images, request, limits.rpc_timeout_s
            )
            async with aclosing(answers):
                return [each async for each in answers]

        return await retry_unavailable(read)

    @asynccontextmanager
    async def loading(self, image: ClusterImage, avoid: Sequence[str] = ()) -> AsyncIterator[ImageLoad]:
        """Begin a load, on a node that is not in `avoid`. During the block, no collection takes its blobs."""
        request = pb.BeginImageLoadRequest(image=to_message(image, objects_pb2.ClusterImage), avoid=avoid)
        begun = await retry_unavailable(
            lambda: self._channel.call(ClusterImagesService.begin_image_load, request)
        )
        request.node_id = begun.node_id
        renewing = asyncio.create_task(self._renew(request), name="renewal of a load")
        try:
            yield ImageLoad(self._channel, image.id, begun.node_id)
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])

    async def _renew(self, request: pb.BeginImageLoadRequest) -> None:
        while True:
            await asyncio.sleep(limits.cluster_image_grace_s / 4)
            try:
                await self._channel.call(ClusterImagesService.begin_image_load, request)
            except CoveyError as error:  # if blobs are collected because of it, `finish` says so
                log.debug("the load of %s was not renewed: %s", request.image.id, error)

    async def tag(self, image: str, name: str) -> None:
        """Give an image one more name. Another image that has it loses it."""
        request = pb.TagImageRequest(image=image, name=name)
        await retry_unavailable(lambda: self._channel.call(ClusterImagesService.tag_image, request))

    async def remove(self, image: str, force: bool = False, *, if_unused: bool = False) -> RemovedNames:
        """Remove a name or, for a digest, all names; several only with `force`. What services refer to stays.

        With `if_unused`, raises `NotFound` if the image has a name, or a service refers to it.
        """
        request = pb.UntagImageRequest(image=image, force=force, if_unused=if_unused)
        answer = await retry_unavailable(
            lambda: self._channel.call(ClusterImagesService.untag_image, request), NOT_DONE
        )
        return from_message(answer, RemovedNames)

    async def record_push(self, digest: str, repo_digest: str) -> None:
        """Record an image's REPOSITORY@DIGEST in a registry."""
        request = pb.RecordImagePushRequest(digest=digest, repo_digest=repo_digest)
        await retry_unavailable(lambda: self._channel.call(ClusterImagesService.record_image_push, request))

    async def read_blob(
        self, image_digest: str, blob_digest: str, offset: int = 0
    ) -> AsyncGenerator[bytes, None]:
        """Yield a blob of an image from `offset` on, from whichever holders answer. The caller checks its digest."""
        request = pb.ReadImageBlobRequest(image_digest=image_digest, blob_digest=blob_digest, offset=offset)
        async with aclosing(self._channel.stream(ClusterImagesService.read_image_blob, request)) as answers:
            async for answer in answers:
                if piece := answer.data:
                    yield piece

    async def configuration(self, image_digest: str) -> bytes:
        """Return the configuration of an image, as JSON of OCI. Viewers may, too."""
        return b"".join([piece async for piece in self.read_blob(image_digest, "")])
