"""What images, containers, volumes and builds take on the disk of this node: `docker system df`."""

# shell: asks the agent of this node

import time
from collections import Counter
from collections.abc import Sequence

from aiohttp import web

from covey import docker_json
from covey.client.image_lists import with_cluster_images
from covey.client.node_containers import node_containers
from covey.docker_json.images import image_summary
from covey.model.cluster_images import ClusterImage
from covey.v1.images_pb2 import Image, ListImages

from ..http_answers import json_answer
from .build_cache import cache_records
from .cluster_images import image_list, kept_images
from .local_request import LocalRequest, LocalRoute
from .volumes import find_volumes


def image_usage(of_node: Sequence[Image], kept: Sequence[ClusterImage]) -> tuple[list[Image], int]:
    """Return all images with their shared sizes, and the bytes of those that the node has not unpacked.

    docker 29 adds up what unused images do not share, and shows that as reclaimable.
    """
    unpacked = {f"sha256:{each.id}" for each in of_node}
    packed = {each.config.digest: each for each in kept if each.config.digest not in unpacked}
    owners = Counter(blob for each in kept if each.config.digest in packed for blob in each.blobs)
    listed = with_cluster_images(of_node, kept)
    for each in listed:
        if image := packed.get(f"sha256:{each.id}"):
            each.shared_bytes = sum(blob.size_bytes for blob in image.blobs if owners[blob] > 1)
    return listed, sum(blob.size_bytes for blob in owners)


async def _disk_usage(request: LocalRequest) -> web.StreamResponse:
    images = await image_list(request, ListImages())
    kept = [each.image for each in await kept_images(request, brief=True) or ()]
    listed, blob_bytes = image_usage(images.images, kept)
    containers = node_containers(await request.containers(sizes=True))
    volumes, now_ns = await find_volumes(request, sizes=True), time.time_ns()
    return json_answer(
        200,
        {
            "LayersSize": images.bytes + blob_bytes,
            "Images": [image_summary(each, shared=True, containers=True) for each in listed],
            "Containers": [docker_json.listed_container(each, now_ns) for each in containers],
            "Volumes": [docker_json.volume(each, with_usage=True) for each in volumes],
            "BuildCache": await cache_records(request),
        },
    )


ROUTES: tuple[LocalRoute, ...] = (("GET", "/system/df", _disk_usage),)
