"""Lists, pulls and removes the images of this node, and measures what they and the rest take on its disk."""

# shell: asks the image store

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Collection, Iterable, Mapping, Sequence

import msgspec

from agent.audit.known_tasks import images_of
from agent.images.cluster_blobs import ClusterBlobs
from agent.images.collection import all_layers, users_by_image
from agent.images.images import ImageLayer, PresentImage, StoreContents
from agent.images.selection import (
    FoundImage,
    all_names,
    find_image,
    has_labels,
    is_tagged,
    other_names,
    registry_digests,
    with_keys,
)
from covey.errors import FailedPrecondition, NotFound
from covey.io import call_errors
from covey.model.images.reference import parse
from covey.model.names import listed
from covey.model.specs import RegistryAuth
from covey.v1.images_pb2 import BlobList, Image, ImageList, PullProgress
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Removed
from covey.wire.codec import from_message

from .disk_usage import measure
from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall

IMAGE_CONFIGURATIONS_KEPT = 1_000  # in memory, for lists
IMAGE_PULL_PROGRESS_S = 2.0  # how often somebody who pulls an image hears that this goes on
IMAGE_QUERIES_AT_ONCE = 4  # programs that read images for one list

NO_OWNERS: Mapping[ImageLayer, int] = {}
log = logging.getLogger(__name__)


class _ShownSettings(msgspec.Struct, frozen=True):
    labels: dict[str, str] | None = msgspec.field(default=None, name="Labels")


class _ShownConfiguration(msgspec.Struct, frozen=True):
    """What lists show of an image's configuration."""

    created: str = ""
    config: _ShownSettings | None = None

    @property
    def labels(self) -> dict[str, str]:
        """The image's labels."""
        return (self.config.labels if self.config is not None else None) or {}


class ImageOperations:
    """What calls can do with images."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node
        self._configurations = dict[str, bytes]()  # by image id; they never change
        self._queries = asyncio.Semaphore(IMAGE_QUERIES_AT_ONCE)

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "list_images": self.list_images,
            "pull_image": self.pull_image,
            "hold_image": self.hold_image,
            "remove_images": self.remove_images,
            "read_disk_usage": self.read_disk_usage,
        }

    async def list_images(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Describe the images that a call asks for."""
        asked = call.request.list_images
        if asked.ids_only:
            found = ImageList(ids=[each.id for each in (await self._node.images.list()).images])
        elif keys := {*asked.keys, *(parse(each).pull_name for each in asked.tags)}:
            chosen = with_keys((await self._node.images.list()).images, keys)
            found = ImageList(images=[await self._details(each, ()) for each in chosen])
        else:
            found = await self._all_images(brief=asked.brief)
        yield NodeCallResponse(images=found)

    async def _all_images(self, *, brief: bool) -> ImageList:
        contents = await (self._node.images.list() if brief else self._node.collector.look())
        owners = Counter(layer for image in contents.images for layer in image.layers)
        tasks = {} if brief else self._tasks_by_image(contents.images)

        def details(image: PresentImage) -> Awaitable[Image]:
            return self._details(image, tasks.get(image.id, ()), owners)

        # Only those that take a program get a task, which costs more than the rest.
        unread = [each for each in contents.images if each.id not in self._configurations]
        read = {each.id: each for each in await asyncio.gather(*map(details, unread))}
        images = [read.get(each.id) or await details(each) for each in contents.images]
        return ImageList(images=images, bytes=sum(layer.bytes for layer in owners))

    async def pull_image(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Pull an image. If the caller hangs up, the image still comes."""
        wanted = call.request.pull_image
        auth = from_message(wanted.auth, RegistryAuth) if wanted.HasField("auth") else None
        begun_s = time.monotonic()
        pull = asyncio.ensure_future(
            self._cluster_blobs().pull(wanted.reference)
            if wanted.from_cluster
            else self._node.images.pull(wanted.reference, auth)
        )
        try:
            while not pull.done():
                yield NodeCallResponse(pull_progress=PullProgress(seconds=int(time.monotonic() - begun_s)))
                await asyncio.wait([pull], timeout=IMAGE_PULL_PROGRESS_S)
        except (asyncio.CancelledError, GeneratorExit):
            call_errors.detach(f"pulling {wanted.reference}", pull)
            raise
        image_id = pull.result().id
        contents = await self._node.collector.look()
        tasks = self._tasks_by_image(contents.images)
        found = [await self._details(each, tasks[each.id]) for each in contents.images if each.id == image_id]
        yield NodeCallResponse(images=ImageList(images=found))

    async def hold_image(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Get all blobs of one of the cluster's images."""
        wanted = call.request.hold_image
        await self._cluster_blobs().hold(wanted.digest, {blob.digest: blob.size for blob in wanted.blobs})
        yield NodeCallResponse(missing_blobs=BlobList())

    def _cluster_blobs(self) -> ClusterBlobs:
        if self._node.cluster_blobs is None:
            raise FailedPrecondition("this node has no store for the cluster's images")
        return self._node.cluster_blobs

    async def remove_images(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Remove the images that the call names, or those that nothing needs."""
        wanted = call.request.remove_images
        contents = await self._node.collector.look()
        if wanted.references:
            found = [find_image(contents.images, reference) for reference in wanted.references]
            yield NodeCallResponse(removed=await self._remove_named(contents, found, force=wanted.force))
            return
        chosen = set[str]()
        now_ns, used_ns = time.time_ns(), self._node.collector.last_used_ns
        for image in contents.images:
            age_ns = now_ns - used_ns.get(image.id, now_ns)
            if (
                (wanted.tagged or not is_tagged(image))
                and age_ns >= wanted.unused_ns
                and (not wanted.labels or has_labels((await self._read(image.id)).labels, wanted.labels))
            ):
                chosen.add(image.id)
        removed, size = await self._node.collector.remove(lambda image: image.id in chosen)
        yield NodeCallResponse(removed=Removed(names=_removed_names(removed), bytes=size))

    async def read_disk_usage(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Measure what containers, images and volumes take on the disk."""
        yield NodeCallResponse(disk_usage=await measure(self._node))

    async def _remove_named(
        self, contents: StoreContents, found: Collection[FoundImage], *, force: bool
    ) -> Removed:
        """Remove all of these images, or none if one of them is needed."""
        users = self._tasks_by_image(contents.images)
        for image, name in found:
            title = name or image.id[:12]
            if len(image.names) > 1 and not name and not force:
                raise FailedPrecondition(
                    f"image {title} has several names: {listed(image.names)}; use one of them, or --force"
                )
            if not other_names(image, name) and (tasks := users[image.id]):
                needed_by = listed([f"task {each}" for each in tasks])
                raise FailedPrecondition(
                    f"image {title} is needed by {needed_by}; remove the service first, or update it to another image"
                )
        removed = list[str]()
        for image, name in found:
            removed += await self._remove_one(image, name)
        left = await self._node.images.list()
        freed = all_layers(contents) - all_layers(left)
        return Removed(names=removed, bytes=sum(layer.bytes for layer in freed))

    async def _remove_one(self, image: PresentImage, name: str) -> Sequence[str]:
        """Remove one name of an image or, if it has no others, the image. Returns what is gone."""
        if other_names(image, name):
            if await self._node.images.remove(image, name):
                return [name]
        elif gone := (await self._node.collector.remove(lambda each: each.id == image.id))[0]:
            return _removed_names(gone)
        raise FailedPrecondition(
            f"image {name or image.id[:12]} has just started being used; try again later"
        )

    def _tasks_by_image(self, images: Sequence[PresentImage]) -> Mapping[str, Sequence[str]]:
        records, revisions = self._node.tasks.records, self._node.tasks.assignments.revisions
        return users_by_image(images, {id: images_of(each, revisions) for id, each in records.items()})

    async def _details(
        self, image: PresentImage, task_ids: Sequence[str], owners: Mapping[ImageLayer, int] = NO_OWNERS
    ) -> Image:
        """Describe an image. `owners` says how many images have each layer."""
        read = await self._read(image.id)
        names = all_names(image)
        return Image(
            id=image.id,
            tags=[name for name in names if "@" not in name],
            digests=[name for name in names if "@" in name],
            cluster_digests=sorted(
                {name for name in names if "@" in name}.difference(registry_digests(image))
            ),
            created_ns=image.created_ns,
            size_bytes=image.bytes,
            labels=read.labels,
            task_ids=task_ids,
            last_used_ns=self._node.collector.last_used_ns.get(image.id, 0),
            shared_bytes=sum(layer.bytes for layer in image.layers if owners.get(layer, 0) > 1),
            layer_bytes=[layer.bytes for layer in image.layers],
            from_cluster=image.from_cluster,
            configuration=self._configurations.get(image.id, b"{}"),
        )

    async def _read(self, image_id: str) -> _ShownConfiguration:
        """Read an image's configuration. One that is broken, or just removed, is empty."""
        try:
            if image_id not in self._configurations:
                async with self._queries:
                    text = await self._node.images.configuration(image_id)
                if len(self._configurations) >= IMAGE_CONFIGURATIONS_KEPT:
                    self._configurations.clear()
                self._configurations[image_id] = text
            return msgspec.json.decode(self._configurations[image_id], type=_ShownConfiguration)
        except (NotFound, msgspec.DecodeError, UnicodeDecodeError) as error:
            log.warning("the configuration of image %s cannot be read: %s", image_id, error)
            return _ShownConfiguration()


def _removed_names(images: Iterable[PresentImage]) -> list[str]:
    return [name for image in images for name in (*image.names, f"sha256:{image.id}")]
