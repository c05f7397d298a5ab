"""Brings the cluster's images into buildah's store, as bases, and built images into the cluster."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, aclosing
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_contents import kept_layers
from covey.client.image_exports import save_images
from covey.client.image_loads import LoadedImage, OnProgress, load_image, load_images
from covey.client.manager_connection import open_manager
from covey.errors import NotFound
from covey.ids import SHORT_LENGTH
from covey.images.archives.reading import SourcedLayer, plain_layer
from covey.model.cluster_images import ClusterImage, ListedImage, find_image, is_pinned_name

from .buildah import BaseRequest, Buildah
from .buildah_export import export_image
from .builder import Builder
from .builder_process import work_folder


def cluster_images(host: Host) -> tuple[ListedImage, ...]:
    """Return the images that the cluster keeps."""

    async def work() -> tuple[ListedImage, ...]:
        async with open_manager(host) as channel:
            return await ClusterImages(channel).list()

    return asyncio.run(work())


def choose_base(images: Sequence[ClusterImage], wanted: BaseRequest) -> ClusterImage | None:
    """Return the cluster's image that a Dockerfile means; None if it means a registry's."""
    if wanted.pull and (wanted.is_replaced or not is_pinned_name(wanted.name)):
        return None
    if len(wanted.name) < SHORT_LENGTH:  # `db` is a name, and only by chance the beginning of an id
        images = [each for each in images if {wanted.name, f"{wanted.name}:latest"} & set(each.names)]
    try:
        image = find_image(images, wanted.name)[0]
    except NotFound:
        return None
    return image if wanted.platform.split("/")[1:2] in ([], [image.platform.architecture]) else None


def cluster_base(host: Host, buildah: Buildah, wanted: BaseRequest) -> str:
    """With a `host`, this is the `BaseSource` of the cluster's images."""
    image = choose_base([each.image for each in cluster_images(host)], wanted)
    if image is None:
        return ""
    if buildah.has(image_id := image.config.digest.removeprefix("sha256:")):
        return image_id
    with work_folder() as folder:
        asyncio.run(_save(host, replace(image, names=()), folder / "base.tar"))
        return buildah.load(folder / "base.tar")


async def _save(host: Host, image: ClusterImage, archive: Path) -> None:
    async with open_manager(host) as channel, aclosing(save_images(channel, [image])) as pieces:
        with archive.open("wb") as file:
            async for piece in pieces:
                await asyncio.to_thread(file.write, piece)


def send_built(
    host: Host, builder: Builder, built_id: str, names: Sequence[str], progress: OnProgress = lambda _: None
) -> LoadedImage:
    """Bring an image from the builder's store into the cluster, under these names."""
    kept = cluster_images(host)
    usable = (each.image for each in kept if not each.problem)
    there = next((image for image in usable if image.config.digest == built_id), None)
    if there and (names or there.names or there.nameless):  # else it would go with the last revision
        asyncio.run(_tag(host, there.id, [name for name in names if name not in there.names]))
        return LoadedImage(tuple(names), there.id, built_id.removeprefix("sha256:"), there.size_bytes, 0)
    with work_folder() as folder:
        if builder.program == "docker":
            builder.export(folder, "save", f"--output={folder / 'image.tar'}", built_id)
            return asyncio.run(load_images(host, folder / "image.tar", names=names, progress=progress))[0]
        # buildah runs outside the event loop, so that Ctrl-C ends it at once.
        with asyncio.Runner() as loop:
            stack = AsyncExitStack()
            try:
                channel = loop.run(stack.enter_async_context(open_manager(host)))
                known = loop.run(_known_layers(ClusterImages(channel), kept, builder.base_layers))
                return loop.run(
                    load_image(channel, export_image(builder, built_id, known, folder), names, progress)
                )
            finally:
                loop.run(stack.aclose())


async def _known_layers(
    images: ClusterImages, kept: Sequence[ListedImage], base_layers: Mapping[str, Sequence[str]]
) -> dict[str, SourcedLayer]:
    """Return the layers that the cluster can supply, by diff id.

    That is the digest of an uncompressed layer. For compressed ones it is looked up, but only in the bases.
    """
    available = [each.image for each in kept if any(holder.available for holder in each.holders)]
    found = {
        layer.digest: plain_layer(
            layer.digest, layer.size_bytes, partial(images.read_blob, image.id, layer.digest)
        )
        for image in available
        for layer in image.layers
    }
    for base in available:
        diff_ids = list(base_layers.get(base.config.digest, ()))
        if diff_ids and diff_ids != [layer.digest for layer in base.layers]:
            found.update(zip(diff_ids, await kept_layers(images, base), strict=True))
    return found


async def _tag(host: Host, digest: str, names: Sequence[str]) -> None:
    async with open_manager(host) as channel:
        for name in names:
            await ClusterImages(channel).tag(digest, name)
