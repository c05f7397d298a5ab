"""`covey image`: the images on the nodes, and those that the cluster keeps."""

import time
from collections.abc import Sequence
from functools import partial

import click
from click import echo

from cli.app import SomeFailedError, as_usage_error, print_notes, print_warnings, run
from cli.lazy_group import LazyCommand, LazyGroup
from cli.nodes import ask, of_nodes, print_problem, those_that_answered
from cli.options import (
    Filters,
    example,
    filters,
    has_label,
    inspect_options,
    matches_filters,
    no_trunc,
    output_format,
    quiet_ids,
)
from cli.show import images as show
from cli.show.images import ShownImage
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey.client.all_nodes import NodeAnswer
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.image_lists import find_anywhere
from covey.client.image_removal import prune_cluster_images, remove_cluster_image
from covey.client.manager_connection import open_manager
from covey.docker_json.images import is_called
from covey.errors import InvalidArgument, NotFound
from covey.gotemplate import Template
from covey.model import names as words
from covey.model.cluster_images import ClusterImage, ListedImage, find_image, has_repo_digest
from covey.model.images.reference import parse
from covey.model.quantity import duration_ns
from covey.v1.images_pb2 import Image, ListImages, PullImage, RemoveImages
from covey.v1.node_calls_pb2 import NodeCallRequest

ALL_UNUSED = "all images that no task needs, except the named ones that the cluster keeps"

_LAZY = {
    "load": LazyCommand("image.transfers", "Load the images of an archive into the cluster."),
    "save": LazyCommand(
        "image.transfers",
        "Write images to an archive.",
    ),
    "tag": LazyCommand("image.transfers", "Add a tag to an image."),
    "push": LazyCommand("image.transfers", "Push an image to a registry."),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def image() -> None:
    """Manage images: those that the cluster keeps, and those on the nodes.

    The cluster keeps what is loaded or built into it. Nodes pull what their tasks need, from there or from a registry,
    and remove what nothing needs.
    """


@image.command(
    short_help="List the images in the cluster and on its nodes.",
    epilog=example("covey image ls", "covey image ls --node node1 --filter dangling=true"),
)
@click.argument("reference", required=False)
@filters("reference label dangling", dangling=("true", "false"))
@output_format
@quiet_ids
@no_trunc
@of_nodes
@click.pass_obj
def ls(
    host: Host,
    reference: str | None,
    filters: Filters,
    form: str | ListTemplate,
    quiet: bool,
    no_trunc: bool,
    nodes: Sequence[str],
) -> None:
    """List the images of the cluster and on all nodes, or only those with the name REFERENCE.

    FROM is `cluster` for those that were loaded or built into it, and `registry` for those that nodes have pulled.
    """
    if reference is not None:
        filters = (*filters, ("reference", reference))
    found = [each for each in run(lambda: _all_images(host, nodes)) if _wanted(each, filters)]
    print_warnings(listed.problem for each in found for listed in each.kept if listed.problem)
    fields = show.image_fields(found, time.time_ns(), whole=no_trunc)
    if isinstance(form, ListTemplate):
        echo(form.render(fields, show.IMAGE_HEADERS), nl=False)
    elif quiet:
        echo("".join(f"{each.image.id if no_trunc else each.image.id[:12]}\n" for each in found), nl=False)
    elif form == "json":
        echo(json_array([show.image_entry(each) for each in found]))
    else:
        echo(show.image_table(fields))


async def _all_images(host: Host, nodes: Sequence[str]) -> list[ShownImage]:
    """Return the images on these nodes or, without any, all there are."""
    answers = those_that_answered(await ask(host, nodes, NodeCallRequest(list_images=ListImages())))
    async with open_manager(host) as channel:
        found = show.images_of_nodes(answers, await ClusterImages(channel).list())
    asked = {each.name for each in answers}
    return [each for each in found if not nodes or asked.intersection(each.nodes)]


def _find(images: Sequence[ShownImage], wanted: str) -> tuple[ShownImage, ListedImage | None]:
    of_nodes = [Image(id=each.image.id, tags=each.tags, digests=each.digests) for each in images]
    try:
        found, listed = find_anywhere(of_nodes, [listed for each in images for listed in each.kept], wanted)
    except NotFound:
        raise NotFound(f"No such image: {wanted}; covey image ls lists them") from None
    return next(each for each in images if each.image.id == found.id), listed


@image.command(
    short_help="Show the details of one or more images.",
    epilog=example(
        "covey image inspect web:1", "covey image inspect --format '{{.Config.Cmd}}' 4edc04093ea7"
    ),
)
@click.argument("references", nargs=-1, required=True, metavar="IMAGE...")
@inspect_options
@click.pass_obj
def inspect(host: Host, references: Sequence[str], readable: bool, form: str | Template) -> None:
    """Show the details of images: where they are from, which nodes have them, and their configuration."""

    async def work() -> list[ShownImage]:
        images = await _all_images(host, ())
        found = [_find(images, reference)[0] for reference in references]
        async with open_manager(host) as channel:
            for each in found:
                if not each.image.configuration:
                    each.image.configuration = await ClusterImages(channel).configuration(
                        each.kept[0].image.id
                    )
        return found

    found = run(work)
    if isinstance(form, Template):
        echo("\n".join(form.render(show.docker_image(each)) for each in found))
    elif readable:
        echo("\n\n".join(show.image_text(each) for each in found))
    else:
        echo(json_array([show.inspected_image(each) for each in found]))


def _wanted(each: ShownImage, filters: Filters) -> bool:
    names = (*each.tags, *each.digests)
    return matches_filters(
        filters,
        {
            "reference": lambda pattern: is_called(names, pattern),
            "label": has_label(each.image.labels),
            "dangling": lambda value: (value == "true") is not bool(each.tags),
        },
    )


@image.command(
    epilog=example("covey image pull registry.example.com/web:2", "covey image pull --node node1 nginx")
)
@click.argument("reference", metavar="IMAGE")
@of_nodes
@click.pass_obj
def pull(host: Host, reference: str, nodes: Sequence[str]) -> None:
    """Pull an image to all nodes, so that tasks start faster there.

    Nodes use the cluster's login for the registry (`covey login`).
    """
    as_usage_error(lambda: parse(reference))

    def report(answer: NodeAnswer) -> None:
        if answer.error is not None:
            print_problem(answer)
            return
        images = [each.id for response in answer.responses for each in response.images.images]
        echo(f"{answer.name}: {reference} is there ({images[0][:12] if images else 'removed again'})")

    request = NodeCallRequest(pull_image=PullImage(reference=reference))
    _check_all(run(lambda: ask(host, nodes, request, report)))


@image.command(
    short_help="Remove images from the cluster and its nodes.",
    epilog=example("covey image rm nginx:stable", "covey image rm --node node1 4edc04093ea7"),
)
@click.argument("references", nargs=-1, required=True, metavar="IMAGE...")
@click.option("-f", "--force", is_flag=True, help="Remove an image that has several names by its id.")
@of_nodes
@click.pass_obj
def rm(host: Host, references: Sequence[str], force: bool, nodes: Sequence[str]) -> None:
    """Remove images from all nodes, or a name of an image that the cluster keeps.

    Images that a task needs are kept. So are cluster images while they have another name, or a revision of a service
    refers to them. With --node, only what these nodes have pulled is removed.
    """
    failed = False
    for reference in references:
        if not nodes and run(partial(_remove_from_cluster, host, reference, force)):
            continue
        untagged = not nodes and "@" in reference and run(partial(_remove_repo_digest, host, reference))
        request = NodeCallRequest(remove_images=RemoveImages(references=[reference], force=force))
        answers = run(lambda request=request: ask(host, nodes, request))  # type: ignore[misc]
        there = [each for each in answers if not isinstance(each.error, NotFound)]
        if not (there or untagged):
            raise NotFound(f"no node has an image {reference}; covey image ls lists them")
        for answer in there:
            if answer.error is not None:
                print_problem(answer)
                failed = True
            for name in _removed(answer):
                echo(f"{answer.name}: {name}")
    if failed:
        raise SomeFailedError


async def _remove_repo_digest(host: Host, reference: str) -> bool:
    """Remove a registry's digest from the cluster's images. Returns False if none has it."""
    async with open_manager(host) as channel:
        images = ClusterImages(channel)
        if not any(has_repo_digest(each.image, reference) for each in await images.list()):
            return False
        await images.remove(reference)
    echo(f"Untagged: {reference}")
    return True


async def _remove_from_cluster(host: Host, reference: str, force: bool) -> bool:
    """Remove a name of one of the cluster's images. Returns False if another image is meant."""
    async with open_manager(host) as channel:
        try:
            found = await ClusterImages(channel).find(reference)
        except NotFound:
            return False
        is_name = bool(find_image([found.image], reference)[1])
        if not is_name and _find(await _all_images(host, ()), reference)[1] is None:
            return False  # `db` is the name of an image on the nodes, and only by chance the beginning of a digest
        removal = await remove_cluster_image(channel, found, reference, force=force)
    for name in removal.names:
        echo(f"Untagged: {name}")
    if removal.is_deleted:
        echo(f"Deleted: {found.image.config.digest}")
    if removal.services:
        print_notes(
            [f"the cluster keeps the image while revisions of {words.listed(removal.services)} refer to it"]
        )
    print_warnings(f"{each.name} may still have it unpacked: {each.error}" for each in removal.problems)
    return True


@image.command(epilog=example("covey image prune", "covey image prune -a --filter until=24h"))
@click.option(
    "-a",
    "--all",
    "every",
    is_flag=True,
    help=f"Remove {ALL_UNUSED}.",
)
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@filters("until label", short=False)
@of_nodes
@click.pass_obj
def prune(host: Host, every: bool, force: bool, filters: Filters, nodes: Sequence[str]) -> None:
    """Remove images that no task needs from all nodes.

    Images that services use have a digest, but no tag, on the nodes. `until=24h` keeps those that a task has used in the
    last 24 hours. Of the cluster's images, only those are removed whose last tag was moved to another image.
    """
    request = as_usage_error(lambda: prune_request(filters, every=every))
    if not force:
        which = ALL_UNUSED if every else "all dangling images"
        echo(f"WARNING! This will remove {which}, on {'these' if nodes else 'all'} nodes.", err=True)
        if not click.confirm("Are you sure you want to continue?", err=True):
            return
    answers = run(lambda: ask(host, nodes, request))
    print_removed("Deleted Images", answers)
    if not nodes:
        run(lambda: prune_untagged(host, request.remove_images))
        if every:
            print_notes(show.unused_image_notes(run(lambda: kept_images(host))))
    _check_all(answers)


async def kept_images(host: Host) -> Sequence[ListedImage]:
    """List the images that the cluster keeps."""
    async with open_manager(host) as channel:
        return await ClusterImages(channel).list()


async def prune_untagged(host: Host, wanted: RemoveImages) -> int:
    """Remove and print the cluster's images that have lost their last name. Returns the bytes that this frees."""
    before_ns = time.time_ns() - wanted.unused_ns

    def is_wanted(image: ClusterImage) -> bool:
        is_old = not wanted.unused_ns or image.untagged_ns <= before_ns
        return bool(image.untagged_ns) and is_old and all(map(has_label(image.labels), wanted.labels))

    async with open_manager(host) as channel:
        removed = await prune_cluster_images(channel, is_wanted)
    for name in removed.names:
        echo(f"Deleted: {name}")
    return removed.bytes


def prune_request(filters: Filters, *, every: bool) -> NodeCallRequest:
    """Return the request that removes unused images. Raises `InvalidArgument` for a wrong filter."""
    until = [duration_ns(value) for key, value in filters if key == "until"]
    if len(until) > 1:
        raise InvalidArgument("there are several filters until=...; use one")
    labels = [value for key, value in filters if key == "label"]
    return NodeCallRequest(remove_images=RemoveImages(tagged=every, unused_ns=sum(until), labels=labels))


def print_removed(title: str, answers: Sequence[NodeAnswer]) -> int:
    """Print what nodes have removed, and the errors of the others. Returns the bytes that are free now."""
    lines = [f"{answer.name}: {name}" for answer in answers for name in _removed(answer)]
    if lines:
        echo("\n".join([f"{title}:", *lines, ""]))
    size = sum(response.removed.bytes for answer in answers for response in answer.responses)
    for answer in answers:
        if answer.error is not None:
            print_problem(answer)
    return size


def _removed(answer: NodeAnswer) -> list[str]:
    return [name for response in answer.responses for name in response.removed.names]


def _check_all(answers: Sequence[NodeAnswer]) -> None:
    if any(answer.error is not None for answer in answers):
        raise SomeFailedError
