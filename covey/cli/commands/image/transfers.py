"""`covey image load`, `save`, `tag` and `push`: the images that the cluster keeps."""

import asyncio
import sys
from collections.abc import Sequence
from contextlib import aclosing
from pathlib import Path

import click
from click import echo

from covey.cli.app import as_usage_error, print_notes, run
from covey.cli.options import example
from covey.cli.output_file import output_file
from covey.cli.show.transfer_progress import ImageDisplay
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_exports import image_to_push, images_to_save, not_kept, push_image, save_images
from covey.client.image_loads import BlobProgress, LoadedImage, load_images
from covey.client.manager_connection import open_manager
from covey.errors import NotFound
from covey.model.cluster_images import image_name, is_pinned_name
from covey.model.quantity import data_size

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
    help="Which one to load, if the archive has several. [default: that of most nodes]",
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


@click.command(epilog=example("covey image save -o web.tar web:1", "covey image save web:1 | docker load"))
@click.argument("references", nargs=-1, required=True, metavar="IMAGE...")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), help="File for the archive. [default: standard output]"
)
@_quiet
@click.pass_obj
def save(host: Host, references: Sequence[str], output: Path | None, quiet: bool) -> None:
    """Write images of the cluster to an archive, which Docker, skopeo and Covey can load.

    A name without a tag means all of its tags. An existing file is replaced, but only once the archive is complete.
    """
    if output is None and sys.stdout.isatty():
        raise click.UsageError("standard output is a terminal; use -o FILE, or a pipe")

    async def work() -> None:
        async with open_manager(host) as channel:
            images = await images_to_save(channel, references)
            done, total = 0, sum(blob.size_bytes for blob in {blob for each in images for blob in each.blobs})
            with output_file(output) as file, ImageDisplay(quiet) as display:
                async with aclosing(save_images(channel, images)) as pieces:
                    async for piece in pieces:
                        done += await asyncio.to_thread(file.write, piece)
                        display.show(BlobProgress("Saving", done, total))

    run(work)


@click.command(epilog=example("covey image tag web:latest web:1.2", "covey image tag 4edc04093ea7 web"))
@click.argument("source", metavar="IMAGE")
@click.argument("name")
@click.pass_obj
def tag(host: Host, source: str, name: str) -> None:
    """Give an image of the cluster one more name. Services keep the image that they run."""
    as_usage_error(lambda: image_name(name))

    async def work() -> None:
        async with open_manager(host) as channel:
            try:
                await ClusterImages(channel).tag(source, name)
            except NotFound:
                raise not_kept(source) from None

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
    """Push an image of the cluster to a registry, under its name or as TARGET.

    A node that has the image sends it, with the cluster's login for the registry (`covey login`).
    """
    if target:
        as_usage_error(lambda: image_name(target))

    async def work() -> None:
        async with open_manager(host) as channel:
            listed, name = await image_to_push(channel, reference, target)
            digest = ""
            with ImageDisplay(quiet) as display:
                async with aclosing(push_image(channel, listed, name)) as steps:
                    async for step in steps:
                        digest = step.digest
                        display.show(BlobProgress("Pushing", step.done_bytes, step.total_bytes))
            echo(f"{name}: digest: {digest}")

    run(work)
