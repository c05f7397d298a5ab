"""`covey trash`: the data that was removed or replaced, on all nodes."""

import time
from collections.abc import Sequence

import click
from click import echo

from cli.app import SomeFailedError, print_error, print_warnings, run
from cli.chosen_nodes import connect_for_nodes
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.nodes import of_nodes
from cli.options import Filters, example, filters, matches_filters, no_trunc, output_format
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from covey.client.host import Host
from covey.client.trash import (
    TrashItem,
    TrashListing,
    find_entry,
    find_to_restore,
    list_trash,
    plan_restores,
    remove_trash,
    restore_trash,
)
from covey.errors import (
    CoveyError,
    Interrupted,
)
from covey.model.quantity import counted
from covey.model.volumes import is_volume_name
from covey.trash.entries import TrashKind
from covey.wording import text
from covey.wording import trash as show

from .volume.archives import print_restore


@click.group()
def trash() -> None:
    """Restore removed volumes and files of containers. Each node keeps them for 7 days, unless it needs the space."""


@trash.command(epilog=example("covey trash ls", "covey trash ls --node w1 --filter kind=volume"))
@filters("name kind", kind=tuple(each.value for each in TrashKind))
@output_format
@click.option("-q", "--quiet", is_flag=True, help="Print only the ids, one per line.")
@no_trunc
@of_nodes
@click.pass_obj
def ls(
    host: Host, filters: Filters, form: str | ListTemplate, quiet: bool, no_trunc: bool, nodes: Sequence[str]
) -> None:
    """List what is in the trash, newest first."""

    def is_wanted(item: TrashItem) -> bool:
        return matches_filters(
            filters, {"name": lambda name: name in item.name, "kind": lambda kind: kind == item.kind}
        )

    async def work() -> None:
        async with connect_for_nodes(host, nodes) as (cluster, chosen):
            listing = await list_trash(cluster, chosen, sizes=not quiet)
        print_warnings(listing.warnings)
        items, now_ns = list(filter(is_wanted, listing.items)), time.time_ns()
        if quiet:
            echo("".join(f"{each.id}\n" for each in items), nl=False)
        elif isinstance(form, ListTemplate):
            echo(
                form.render([show.fields(each, now_ns) for each in items], show.HEADERS | {"Path": "PATH"}),
                nl=False,
            )
        elif form == "json":
            echo(json_array(list(items)))
        else:
            echo(
                text.table(
                    list(show.HEADERS.values()), [show.row(each, now_ns, whole=no_trunc) for each in items]
                )
            )

    run(work)


@trash.command(
    epilog=example(
        "covey trash restore blog_db blog_uploads", "covey trash restore 3f9a1c0e77b2 --into rescued"
    )
)
@click.argument("entries", nargs=-1, required=True, metavar="ENTRY...")
@click.option(
    "--into",
    metavar="VOLUME",
    help="Restore into this volume. Required for anonymous volumes and containers.",
)
@of_nodes
@no_restart_option
@click.pass_obj
def restore(
    host: Host, entries: Sequence[str], into: str | None, nodes: Sequence[str], no_restart: bool
) -> None:
    """Restore entries, by id or name, into volumes on their nodes.

    A named volume returns with its labels. If the volume exists, its current files go to the trash. A volume in use is
    refused. For a container, the volume gets the files that it had added or changed. With --into, the pinned copy of
    a volume stays in the trash, and the other volume gets a copy of its files.

    For the volume of a service, use `covey restore`, which also stops and starts it.
    """
    if into is not None and not is_volume_name(into):
        raise click.UsageError(
            f"--into {into!r} is not a valid volume name; use letters, digits, '_', '.' and '-'"
        )
    restarts = DependentRestarts(host, spared=no_restart)

    async def work() -> None:
        failed = False
        async with connect_for_nodes(host, nodes) as (cluster, chosen):
            listing = await list_trash(cluster, chosen)
            _warn_unless_found(listing, entries)
            items = [find_to_restore(listing.items, each, listing.silent) for each in entries]
            volumes = plan_restores(items, into)
            await restarts.begin(cluster, volumes=list(volumes.values()))
            for item in volumes:
                try:
                    print_restore(await restore_trash(cluster, item, into, warn=print_warnings))
                except Interrupted as error:
                    print_error(f"{item.node}: {error}")
                    failed = True
                except CoveyError as error:
                    print_error(f"{item.node}: cannot restore {item.id}: {error}")
                    failed = True
        if failed:
            raise SomeFailedError

    with restarts.reporting():
        run(work)


@trash.command(epilog=example("covey trash rm 3f9a1c0e77b2", "covey trash rm --all --node w1"))
@click.argument("entries", nargs=-1, metavar="[ENTRY]...")
@click.option("-a", "--all", "every", is_flag=True, help="Delete all entries.")
@click.option("-f", "--force", is_flag=True, help="With --all, do not ask for confirmation.")
@of_nodes
@click.pass_obj
def rm(host: Host, entries: Sequence[str], every: bool, force: bool, nodes: Sequence[str]) -> None:
    """Delete entries, by id or name. This cannot be undone."""
    if every == bool(entries):
        raise click.UsageError("name the entries to delete, or use --all, but not both")

    async def work() -> None:
        async with connect_for_nodes(host, nodes) as (cluster, chosen):
            listing = await list_trash(cluster, chosen)
            _warn_unless_found(listing, entries)
            items = (
                listing.items
                if every
                else [find_entry(listing.items, each, listing.silent) for each in entries]
            )
            question = f"Permanently delete {counted(len(items), 'entry', 'entries')} from the trash?"
            if every and items and not force and not click.confirm(question, err=True):
                return
            done = await remove_trash(cluster, items)
        echo("".join(f"{id}\n" for id in done.ids), nl=False)
        for node, error in done.errors:
            print_error(f"{node}: {error}")
        if done.errors or (every and listing.silent):
            raise SomeFailedError

    run(work)


def _warn_unless_found(listing: TrashListing, entries: Sequence[str]) -> None:
    """The nodes that cannot be read do not matter if all entries were found by their ids."""
    if not entries or not {each.id for each in listing.items}.issuperset(entries):
        print_warnings(listing.warnings)
