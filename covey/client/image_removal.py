"""Removes a name of one of the cluster's images and, after its last one, what nodes have unpacked of it."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from covey import limits
from covey.errors import NotFound
from covey.model.cluster_images import ClusterImage, ListedImage, own_bytes
from covey.model.states import NodeState
from covey.v1.images_pb2 import ListImages, RemoveImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import Removed
from covey.wire.channel import Channel

from .all_nodes import NodeAnswer, ask_nodes
from .cluster import ClusterClient
from .cluster_images import ClusterImages


@dataclass(frozen=True, slots=True)
class ImageRemoval:
    """The names that are gone. The image `is_deleted` unless it has other names, or revisions of `services` need it.

    `problems` are the answers of nodes that may still have it unpacked, until their next collection or prune.
    """

    names: Sequence[str]
    is_deleted: bool = False
    services: Sequence[str] = ()
    problems: Sequence[NodeAnswer] = ()


async def remove_cluster_image(
    channel: Channel, listed: ListedImage, wanted: str, *, force: bool
) -> ImageRemoval:
    """Remove the name `wanted` of an image or, if that is a digest, all of them."""
    removed = await ClusterImages(channel).remove(wanted, force)
    if removed.other_names or removed.services:
        return ImageRemoval(removed.names, services=() if removed.other_names else removed.services)
    return ImageRemoval(
        removed.names, is_deleted=True, problems=await _remove_unpacked(channel, listed.image)
    )


async def prune_cluster_images(channel: Channel, is_wanted: Callable[[ClusterImage], bool]) -> Removed:
    """Remove the wanted ones of the images without a name or a service. Blobs that others share are not counted."""
    images, gone = ClusterImages(channel), dict[str, ClusterImage]()
    kept = await images.list()
    for image in (each.image for each in kept if not each.services):
        with suppress(NotFound):  # it was removed, or came into use, since it was listed
            if not image.names and is_wanted(image):
                await images.remove(image.id, if_unused=True)
                await _remove_unpacked(channel, image)
                gone[image.id] = image
    freed = own_bytes(gone.values(), (each.image for each in kept))
    return Removed(names=[each.config.digest for each in gone.values()], bytes=freed)


async def _remove_unpacked(channel: Channel, image: ClusterImage) -> list[NodeAnswer]:
    """Remove an image from the nodes that have it only by the cluster's digest. Returns the answers with errors."""
    image_id, most_s = image.config.digest.removeprefix("sha256:"), limits.image_query_timeout_s
    if any(each.image.config == image.config for each in await ClusterImages(channel).list()):
        return []  # the same image with another manifest
    nodes = [each for each in await ClusterClient(channel).nodes() if each.status.state is NodeState.READY]
    lists = await ask_nodes(channel, nodes, NodeCallRequest(list_images=ListImages()), most_s=most_s)
    having = [
        answer.node
        for answer in lists
        for response in answer.responses
        for each in response.images.images
        if each.id == image_id and not each.tags and not each.task_ids
    ]
    request = NodeCallRequest(remove_images=RemoveImages(references=[f"sha256:{image_id}"], force=True))
    answers = [*lists, *await ask_nodes(channel, having, request, most_s=most_s)]
    return [each for each in answers if each.error is not None and not isinstance(each.error, NotFound)]
