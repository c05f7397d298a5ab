"""Tags, saves and pushes images, whether they were built, loaded or pulled. The channel is to a manager."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import AsyncExitStack, aclosing, suppress
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.images.archives.reading import ArchivedImage, SourcedLayer, assemble_image
from covey.images.archives.writing import archive_stream
from covey.images.node_names import familiar_name, repo_digests
from covey.model.cluster_images import ClusterImage, ImageHolder, ListedImage, find_image, image_name
from covey.model.images.reference import DOCKER_HUB, parse
from covey.model.specs import RegistryAuth
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import Image, PushImage, PushProgress
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel
from covey.wire.codec import to_message

from .cluster_images import ClusterImages
from .image_contents import OpenCall, blob_pieces, kept_layers, pulled_layers
from .image_lists import find_anywhere, with_cluster_images
from .image_loads import load_image, staged_image
from .node_calls import call_node


def not_kept(wanted: str) -> NotFound:
    """Return the error for an image that is not there. Programs look for its first words, Docker's."""
    return NotFound(f"No such image: {wanted}; build, load or pull it first")


class PulledImage(NamedTuple):
    """An image on a node, and how to call that node."""

    image: Image
    open_call: OpenCall


class KnownImages:
    """The images that the cluster keeps, and some that nodes have pulled. A name that both have is the cluster's."""

    def __init__(
        self, channel: Channel, kept: Sequence[ListedImage], pulled: Sequence[PulledImage] = ()
    ) -> None:
        self._channel, self._cluster = channel, ClusterImages(channel)
        self._kept, self._pulled = kept, pulled

    def find(self, wanted: str) -> tuple[ListedImage | PulledImage, str]:
        """Return an image, and the name by which it was found; that is empty for an id or a digest."""
        try:
            image, listed = find_anywhere((each.image for each in self._pulled), self._kept, wanted)
        except NotFound:
            raise not_kept(wanted) from None
        tag = ""
        with suppress(InvalidArgument):  # such as a whole id
            tag = parse(wanted).pull_name
        name = image_name(tag) if tag in image.tags else ""
        if listed is None and len(ids := {e.image.id[:12] for e in self._pulled if tag in e.image.tags}) > 1:
            raise InvalidArgument(
                f"nodes have different images named {wanted}; pull it again, or use an id: {', '.join(sorted(ids))}"
            )
        same = (each for each in self._kept if each.image.config.digest == f"sha256:{image.id}")
        return listed or next(same, None) or next(e for e in self._pulled if e.image.id == image.id), name

    def tags_of(self, wanted: str) -> list[str]:
        """Return all names in a repository, or else just `wanted`."""
        repository = wanted.removeprefix(f"{DOCKER_HUB}/").removeprefix("library/")
        images = with_cluster_images(
            (each.image for each in self._pulled), (each.image for each in self._kept)
        )
        names = (familiar_name(tag) for image in images for tag in image.tags)
        return [name for name in names if name.rpartition(":")[0] == repository] or [wanted]

    def select(self, references: Sequence[str]) -> list[ArchivedImage]:
        """Find images, each with only the names that were asked for. As in Docker, a repository means all of its tags."""
        chosen = dict[str, ArchivedImage]()
        for found, name in (self.find(tag) for each in references for tag in self.tags_of(each)):
            content = self._content(found)
            names = chosen[content.image.id].image.names if content.image.id in chosen else ()
            image = replace(content.image, names=(*names, name) if name and name not in names else names)
            chosen[image.id] = ArchivedImage(image, content.blobs)
        return list(chosen.values())

    async def parts(self, image_id: str) -> tuple[bytes, list[SourcedLayer]]:
        """Return the configuration and the layers of the image with this whole id, to make another one from them."""
        same = (each.image.id for each in self._kept if each.image.config.digest == image_id)
        found, _ = self.find(next(same, image_id))
        if isinstance(found, PulledImage):
            return found.image.configuration, pulled_layers(found.open_call, found.image)
        return await self._cluster.configuration(found.image.id), await kept_layers(
            self._cluster, found.image
        )

    async def tag(self, wanted: str, name: str) -> None:
        """Give an image one more name. Names belong to the cluster, so a pulled image is loaded into it."""
        found, found_by = self.find(wanted)
        if found_by == image_name(name):
            return
        if isinstance(found, PulledImage):
            content = self._content(found)
            await load_image(self._channel, content, [name])
            for each in repo_digests(found.image):  # so that the digest outlasts the node's copy
                if parse(each).name == parse(name).name:
                    await self._cluster.record_push(content.image.id, each)
        else:
            await self._cluster.tag(found.image.id, name)

    def push_name(self, wanted: str, target: str = "") -> str:
        """Return the name under which an image is pushed: `target`, or else the one by which it is found."""
        _, name = self.find(wanted)
        return _with_registry(image_name(target) if target else name, wanted)

    async def push(
        self, wanted: str, name: str, auth: RegistryAuth | None = None
    ) -> AsyncGenerator[PushProgress, None]:
        """Push an image, as `push_image` does."""
        found, _ = self.find(wanted)
        async with AsyncExitStack() as stack:
            if isinstance(found, PulledImage):
                content = self._content(found)
                node_id = await stack.enter_async_context(staged_image(self._channel, content))
                found = ListedImage(content.image, (ImageHolder(node_id, available=True),))
            async with aclosing(push_image(self._channel, found, name, auth)) as steps:
                async for step in steps:
                    yield step

    def _content(self, found: ListedImage | PulledImage) -> ArchivedImage:
        if isinstance(found, PulledImage):
            return assemble_image(found.image.configuration, pulled_layers(found.open_call, found.image))
        read = partial(self._cluster.read_blob, found.image.id)
        return ArchivedImage(
            found.image, {each.digest: partial(read, each.digest) for each in found.image.blobs}
        )


def archive_of(images: Sequence[ArchivedImage]) -> AsyncGenerator[bytes, None]:
    """As `save_images`, for what `KnownImages.select` returns."""
    sources = {digest: source for each in images for digest, source in each.blobs.items()}
    return archive_stream([each.image for each in images], lambda _, blob: blob_pieces(sources[blob.digest]))


def save_images(channel: Channel, images: Sequence[ClusterImage]) -> AsyncGenerator[bytes, None]:
    """Yield an archive of these images, which Docker, skopeo and Covey can load. Each blob is verified."""
    return archive_stream(images, lambda image, blob: ClusterImages(channel).read_blob(image.id, blob.digest))


def push_name(image: ClusterImage, wanted: str, target: str = "") -> str:
    """Return the name under which an image is pushed. Raises `InvalidArgument` if that has no registry or account."""
    return _with_registry(image_name(target) if target else find_image([image], wanted)[1], wanted)


def _with_registry(name: str, wanted: str) -> str:
    # Docker Hub's library takes nobody's pushes, and `localhost` is what podman puts before a name that has no registry.
    if "/" not in name or name.startswith("localhost/"):
        raise InvalidArgument(
            f"{name or wanted} does not include a registry or account; specify a target, as in `covey image "
            f"push {wanted} registry.example.com/team/{name.rpartition('/')[2] or 'web:1'}`"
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
            if digest := response.push_progress.digest:
                await ClusterImages(channel).record_push(listed.image.id, f"{parse(name).name}@{digest}")
            yield response.push_progress
