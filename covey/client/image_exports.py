"""Takes the cluster's images out of it: into an archive, or to a registry. The channel is to a manager."""

from collections.abc import AsyncGenerator, Sequence

from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.images.archives.writing import archive_stream
from covey.model.cluster_images import ClusterImage, ListedImage, find_image, image_name
from covey.model.reference import DOCKER_HUB, parse
from covey.model.specs import RegistryAuth
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import PushImage, PushProgress
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel
from covey.wire.codec import to_message

from .cluster_images import ClusterImages
from .node_calls import call_node


def not_kept(wanted: str) -> NotFound:
    """Return the error for an image that the cluster does not keep. Programs look for its first words, Docker's."""
    return NotFound(
        f"No such image: {wanted} is not among those that were loaded or built into the cluster (`covey image ls`); "
        "to load a registry's, use `skopeo copy docker://IMAGE docker-archive:FILE:NAME`, then `covey image load -i FILE`"
    )


async def images_to_save(channel: Channel, references: Sequence[str]) -> list[ClusterImage]:
    """Find images, each with only the names that were asked for. As in Docker, a repository means all of its tags."""
    kept = [each.image for each in await ClusterImages(channel).list()]
    chosen = dict[str, ClusterImage]()
    for wanted in references:
        repository = wanted.removeprefix(f"{DOCKER_HUB}/").removeprefix("library/")
        tags = [(each, name) for each in kept for name in each.names if name.rpartition(":")[0] == repository]
        try:
            found = tags or [find_image(kept, wanted)]
        except NotFound:
            raise not_kept(wanted) from None
        for image, name in found:
            names = chosen[image.id].names if image.id in chosen else ()
            chosen[image.id] = replace(image, names=(*names, name) if name and name not in names else names)
    return list(chosen.values())


def save_images(channel: Channel, images: Sequence[ClusterImage]) -> AsyncGenerator[bytes, None]:
    """Yield an archive of these images, which Docker, skopeo and Covey can load. Each blob is verified."""
    return archive_stream(images, lambda image, blob: ClusterImages(channel).read_blob(image.id, blob.digest))


async def image_to_push(channel: Channel, wanted: str, target: str = "") -> tuple[ListedImage, str]:
    """Find an image, and the name that it gets in the registry: `target`, or else the one by which it was found."""
    try:
        listed = await ClusterImages(channel).find(wanted)
    except NotFound:
        raise not_kept(wanted) from None
    return listed, push_name(listed.image, wanted, target)


def push_name(image: ClusterImage, wanted: str, target: str = "") -> str:
    """Return the name under which an image is pushed. Raises `InvalidArgument` if that has no registry or account."""
    name = image_name(target) if target else find_image([image], wanted)[1]
    # Docker Hub's library takes nobody's pushes, and `localhost` is what podman puts before a name that has no registry.
    if "/" not in name or name.startswith("localhost/"):
        raise InvalidArgument(
            f"{name or wanted} does not say to which registry or account it goes; name that, as in "
            f"`covey image push {wanted} registry.example.com/team/{name.rpartition('/')[2] or 'web:1'}`"
        )
    return name


async def push_image(
    channel: Channel, listed: ListedImage, name: str, auth: RegistryAuth | None = None
) -> AsyncGenerator[PushProgress, None]:
    """Have a node with the image's blobs push it, with `auth` or the cluster's login. The last item has the digest."""
    holder = next((each for each in listed.holders if each.available), None)
    if holder is None:
        raise Unavailable(f"no node that has {name} is ready; `covey image inspect {name}` lists them")
    wanted = PushImage(digest=listed.image.id, reference=str(parse(name)))
    if auth is not None:
        wanted.auth.CopyFrom(to_message(auth, specs_pb2.RegistryAuth))
    async with call_node(channel, NodeCallRequest(node_id=holder.node_id, push_image=wanted)) as call:
        async for response in call.responses:
            yield response.push_progress
