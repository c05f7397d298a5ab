"""`covey image load`, `save`, `tag` and `push`."""

import asyncio
import sys
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, aclosing, suppress
from functools import partial
from pathlib import Path

import click
from click import echo

from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.nodes import ask
from cli.options import example
from cli.output_file import output_file
from cli.show.transfer_progress import ImageDisplay
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_exports import (
    KnownImages,
    PulledImage,
    archive_of,
)
from covey.client.image_loads import BlobProgress, LoadedImage, load_images
from covey.client.manager_connection import open_manager
from covey.client.node_calls import NodeCall, call_node
from covey.errors import NotFound, PermissionDenied
from covey.model.cluster_images import image_name, is_pinned_name
from covey.model.quantity import data_size
from covey.v1.images_pb2 import ListImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

_quiet = click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")


@click.command(epilog=example("covey image load -i web.tar", "docker save web:1 | covey image load"))
@click.option(
    "-i",
    "--input",
    "file",
    type=click.Path(path_type=Path),
    help="The archive, or a folder with an OCI layout. [default: standard input]",
)
@click.option(
    "-t",
    "--tag",
    "names",
    multiple=True,
    metavar="NAME",
    help="Use this name, not the archive's; repeatable.",
)
@click.option(
    "--platform",
    default="",
    metavar="OS/ARCH",
    help="Platform to load, if the archive has several. [default: the platform of most nodes]",
)
@_quiet
@click.pass_obj
def load(host: Host, file: Path | None, names: Sequence[str], platform: str, quiet: bool) -> None:
    """Load the images of an archive into the cluster, so that all nodes can run them.

    The archive is from `docker save`, or an OCI archive. It may be compressed with gzip, bzip2, xz or zstd. Only the
    layers that the cluster lacks are sent.
    """
    from_input = file is None or str(file) == "-"
    if from_input and sys.stdin.isatty():
        raise click.UsageError("standard input is a terminal; use -i FILE, or a pipe")
    as_usage_error(lambda: [image_name(name) for name in names])
    source = sys.stdin.fileno() if file is None or from_input else file
    with ImageDisplay(quiet) as display:
        loaded = run(lambda: load_images(host, source, names=names, platform=platform, progress=display.show))
    if not quiet:
        sent, size = sum(each.sent_bytes for each in loaded), sum(each.size_bytes for each in loaded)
        echo(f"Sent {data_size(sent)} of {data_size(size)}", err=True)
    for each in loaded:
        for line in each.lines:
            echo(line)
    print_notes(note for each in loaded for note in _notes(each))


def _notes(loaded: LoadedImage) -> list[str]:
    if not loaded.names:
        return [f"the image has no name; give it one with `covey image tag {loaded.id[:12]} NAME`"]
    if any(is_pinned_name(name) for name in loaded.names):
        return []
    name = loaded.names[0]
    return [
        f"services get {name} from its registry; to run this copy, give it a name without a host: "
        f"`covey image tag {name} {name.rpartition('/')[2]}`"
    ]


async def _known(host: Host, channel: Channel, references: Sequence[str]) -> KnownImages:
    """Return the cluster's images and, unless it has all of these names, also those that nodes have pulled."""

    def call(node_id: str, request: NodeCallRequest) -> AbstractAsyncContextManager[NodeCall]:
        request.node_id = node_id
        return call_node(channel, request)

    kept = await ClusterImages(channel).list()
    known = KnownImages(channel, kept)
    with suppress(NotFound):
        if all(known.find(each)[1] for each in references):
            return known
    answers = await ask(host, (), NodeCallRequest(list_images=ListImages()))
    print_warnings(  # a pipeline sees no images of nodes
        f"cannot list the images of {each.name}: {each.error}"
        for each in answers
        if each.error is not None and not isinstance(each.error, PermissionDenied)
    )
    pulled = [
        PulledImage(image, partial(call, answer.node.id))
        for answer in answers
        for response in answer.responses
        for image in response.images.images
    ]
    return KnownImages(channel, kept, pulled)


@click.command(epilog=example("covey image save -o web.tar web:1", "covey image save web:1 | docker load"))
@click.argument("references", nargs=-1, required=True, metavar="IMAGE...")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), help="File for the archive. [default: standard output]"
)
@_quiet
@click.pass_obj
def save(host: Host, references: Sequence[str], output: Path | None, quiet: bool) -> None:
    """Write images to an archive, which Docker, skopeo and Covey can load.

    A name without a tag means all of its tags. An existing file is replaced, but only once the archive is complete.
    """
    if output is None and sys.stdout.isatty():
        raise click.UsageError("standard output is a terminal; use -o FILE, or a pipe")

    async def work() -> None:
        async with open_manager(host) as channel:
            images = (await _known(host, channel, references)).select(references)
            done, total = (
                0,
                sum(blob.size_bytes for blob in {blob for each in images for blob in each.image.blobs}),
            )
            with output_file(output) as file, ImageDisplay(quiet) as display:
                async with aclosing(archive_of(images)) as pieces:
                    async for piece in pieces:
                        done += await asyncio.to_thread(file.write, piece)
                        display.show(BlobProgress("Saving", done, total))

    run(work)


@click.command(epilog=example("covey image tag web:latest web:1.2", "covey image tag 4edc04093ea7 web"))
@click.argument("source", metavar="IMAGE")
@click.argument("name")
@click.pass_obj
def tag(host: Host, source: str, name: str) -> None:
    """Add a tag to an image. Services keep the image that they run.

    An image that nodes have pulled is copied into the cluster.
    """
    as_usage_error(lambda: image_name(name))

    async def work() -> None:
        async with open_manager(host) as channel:
            await (await _known(host, channel, [source])).tag(source, name)

    run(work)


@click.command(
    epilog=example(
        "covey image push registry.example.com/web:1", "covey image push web:1 registry.example.com/web:1"
    )
)
@click.argument("reference", metavar="IMAGE")
@click.argument("target", required=False, default="")
@_quiet
@click.pass_obj
def push(host: Host, reference: str, target: str, quiet: bool) -> None:
    """Push an image to a registry, under its name or as TARGET.

    A node that has the image sends it, with the cluster's login for the registry (`covey login`).
    """
    if target:
        as_usage_error(lambda: image_name(target))

    async def work() -> None:
        async with open_manager(host) as channel:
            known = await _known(host, channel, [reference])
            name, digest = known.push_name(reference, target), ""
            with ImageDisplay(quiet) as display:
                async with aclosing(known.push(reference, name)) as steps:
                    async for step in steps:
                        digest = step.digest
                        display.show(BlobProgress("Pushing", step.done_bytes, step.total_bytes))
            echo(f"{name}: digest: {digest}")

    run(work)
