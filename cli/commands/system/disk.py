"""`covey system df` and `covey system prune`: what uses the disks of the nodes, and what can be removed."""

import time
from collections.abc import Sequence

import click
from click import echo

from cli.app import SomeFailedError, as_usage_error, print_error, print_notes, run
from cli.nodes import ask, of_nodes, those_that_answered
from cli.options import Filters, example, filters, output_format
from cli.show import images as show
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey.client.all_nodes import NodeAnswer
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.volume_removal import VolumeRemoval, prune_volumes
from covey.model.cluster_images import ListedImage
from covey.model.objects import Node
from covey.model.quantity import data_size, duration_ns
from covey.v1.images_pb2 import ListImages, ReadDiskUsage
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wording.trash import undo_notes

from ..image.group import ALL_UNUSED, kept_images, print_removed, prune_request, prune_untagged
from ..network import remove_unused_networks


@click.command(epilog=example("covey system df", "covey system df --node node1 --format json"))
@output_format
@of_nodes
@click.pass_obj
def df(host: Host, form: str | ListTemplate, nodes: Sequence[str]) -> None:
    """Show the disk usage of images, containers, volumes and logs on all nodes.

    Images and volumes that no task needs are reclaimable: `covey system prune` removes them. `covey trash rm` frees
    the space of TRASH. SET ASIDE is the part of it that restores have replaced.
    """
    answers = those_that_answered(
        run(lambda: ask(host, nodes, NodeCallRequest(read_disk_usage=ReadDiskUsage())))
    )
    kept = run(lambda: kept_images(host))
    run(lambda: _count_packed_images(host, answers, kept))
    found = [(answer.name, response.disk_usage) for answer in answers for response in answer.responses]
    if isinstance(form, ListTemplate):
        fields = [item for name, usage in found for item in show.usage_fields(name, usage)]
        echo(form.render(fields, show.USAGE_HEADERS), nl=False)
    elif form == "json":
        echo(json_array([show.usage_entry(name, usage) for name, usage in found]))
    else:
        echo(show.usage_table(found))
        print_notes(show.unused_image_notes(kept))


async def _count_packed_images(
    host: Host, answers: Sequence[NodeAnswer], kept: Sequence[ListedImage]
) -> None:
    """Add the cluster's images that nodes store, but have not unpacked. Of these, a node knows only the bytes."""
    usages = {answer.node.id: each.disk_usage for answer in answers for each in answer.responses}
    holders = sorted({id for each in kept for id in each.image.holders} & usages.keys())
    request = NodeCallRequest(list_images=ListImages(ids_only=True))
    for answer in those_that_answered(await ask(host, holders, request) if holders else ()):
        stored = {each.image.config.digest for each in kept if answer.node.id in each.image.holders}
        unpacked = {f"sha256:{id}" for each in answer.responses for id in each.images.ids}
        usages[answer.node.id].images += len(stored - unpacked)


@click.command(
    epilog=example(
        "covey system prune", "covey system prune -a --volumes", "covey system prune -af --filter until=24h"
    )
)
@click.option(
    "-a",
    "--all",
    "every",
    is_flag=True,
    help=f"Remove {ALL_UNUSED}.",
)
@click.option("--volumes", is_flag=True, help="Remove anonymous volumes that no container uses, too.")
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@filters("until label", short=False)
@click.pass_obj
def prune(host: Host, every: bool, volumes: bool, force: bool, filters: Filters) -> None:
    """Remove unused networks, and unused images from all nodes.

    The containers of tasks that have ended are removed automatically. `until=24h` keeps what was created, or used by a
    task, in the last 24 hours.
    """
    images = as_usage_error(lambda: prune_request(filters, every=every))
    labels = tuple(each for each in filters if each[0] == "label")
    until_ns = [duration_ns(value) for key, value in filters if key == "until"]
    if volumes and until_ns:
        raise click.UsageError("--volumes and the filter until=... cannot be combined; run the command twice")
    if not force and not _is_sure(every, volumes):
        return

    async def remove_networks() -> None:
        async with connect(host) as cluster:
            before_ns = time.time_ns() - until_ns[0] if until_ns else None
            await remove_unused_networks(cluster, labels, before_ns, "Deleted Networks:")

    failed = False
    try:
        run(remove_networks)
    except SomeFailedError:
        failed = True
    answers = run(lambda: ask(host, (), images))
    size = print_removed("Deleted Images", answers)
    size += run(lambda: prune_untagged(host, images.remove_images))
    if volumes:
        nodes = [each.node for each in answers if each.error is None]
        done = run(lambda: _prune_volumes(host, nodes, [value for _, value in labels]))
        size, failed = size + done.freed_bytes, failed or bool(done.errors)
    echo(f"Total reclaimed space: {data_size(size)}")
    if every:
        print_notes(show.unused_image_notes(run(lambda: kept_images(host))))
    if failed or any(answer.error is not None for answer in answers):
        raise SomeFailedError


async def _prune_volumes(host: Host, nodes: Sequence[Node], labels: Sequence[str]) -> VolumeRemoval:
    async with connect(host) as cluster:
        done = await prune_volumes(cluster, nodes, labels=labels)
    if done.removed:
        echo("\n".join(["Deleted Volumes:", *(f"{each.node}: {each.name}" for each in done.removed), ""]))
    for node, error in done.errors:
        print_error(f"{node}: {error}")
    print_notes([*done.notes, *undo_notes(done.files)])
    return done


def _is_sure(every: bool, volumes: bool) -> bool:
    what = ["all networks not used by at least one service"]
    what += ["all anonymous volumes not used by at least one container"] if volumes else []
    what += [ALL_UNUSED if every else "all dangling images"]
    echo(
        "\n".join(["WARNING! This will remove, on all nodes:", *(f"  - {each}" for each in what), ""]),
        err=True,
    )
    return click.confirm("Are you sure you want to continue?", err=True)
