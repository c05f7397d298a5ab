"""`covey volume`: the volumes of all nodes."""

import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, TypeVar
from uuid import uuid4

import click
from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_error, print_notes, print_warnings, run
from cli.chosen_nodes import choose_nodes, connect_for_nodes
from cli.lazy_group import LazyCommand, LazyGroup
from cli.nodes import of_nodes
from cli.options import (
    Filters,
    ParsedType,
    example,
    filters,
    has_label,
    inspect_options,
    matches_filters,
    no_trunc,
    output_format,
)
from cli.show.jsonable import json_array
from cli.show.templates import ListTemplate
from cli.undo import print_removal, undo_note
from covey.client.backups import BackupClient
from covey.client.chosen_nodes import checked
from covey.client.cluster import ClusterClient
from covey.client.created_volumes import wait_for_record
from covey.client.host import Host
from covey.client.volume_removal import prune_volumes, remove_volumes, several_copies_text
from covey.client.volumes import NodeAnswers, NodeVolume
from covey.errors import NotFound, Unavailable
from covey.gotemplate import Template
from covey.model.backups import series_by_copy
from covey.model.names import listed, node_name
from covey.model.objects import BackupSeries, Volume, location_id
from covey.model.quantity import data_size
from covey.model.volumes import ANONYMOUS_LABEL, options_fault
from covey.parse.labelled_options import BACKUP_OPTIONS, misspelled_labels
from covey.parse.pairs import key_value
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import CreateVolume
from covey.wording import text
from covey.wording import volumes as show
from covey.wording.backups import earlier_backup_notes

from .inspection import print_volumes, read_known_copies

F = TypeVar("F", bound=Callable[..., Any])
PAIR = ParsedType("key=value", key_value)


_LAZY = {
    "backup": LazyCommand("volume.archives", "Write the files of a volume to a tar archive."),
    "copy-folder": LazyCommand("volume.folders", "Copy a folder of a node into a named volume."),
    "move": LazyCommand("volume.moves", "Move volumes to another node, with the tasks that use them."),
    "use": LazyCommand("volume.moves", "Switch tasks to the copy of their volume on another node."),
    "restore": LazyCommand(
        "volume.archives",
        "Replace all files of a volume with those of a tar archive.",
    ),
    "revert": LazyCommand("volume.archives", "Undo a restore: bring back the files that it has set aside."),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def volume() -> None:
    """Manage volumes. Each node has its own; the commands work on all nodes, or on those given with --node."""


def _warn(found: NodeAnswers) -> None:
    """Warn of the nodes that did not answer. If none did, fail."""
    print_warnings(
        f"the volumes of {node_name(node)} could not be read: {error}"
        for node, error in checked(found).problems
    )


async def _with_standbys(cluster: ClusterClient, volumes: Sequence[NodeVolume]) -> Sequence[NodeVolume]:
    """Add what the leader knows of standbys. If it does not answer, warn: the rest needs no leader."""
    services = await cluster.services() if volumes else ()
    if not any(each.revision.spec.standby_ns or each.stable.spec.standby_ns for each in services):
        return volumes
    try:
        standbys = {(each.source_node_id, each.volume): each for each in await cluster.list_standbys()}
    except Unavailable as error:
        print_warnings([f"the standbys could not be read: {error}"])
        return volumes
    names = {node.id: node_name(node) for node in await cluster.nodes()}
    return [
        replace(each, standby=found, standby_node=names.get(found.node_id, found.node_id))
        if (found := standbys.get((each.node_id, each.name)))
        else each
        for each in volumes
    ]


def _fail_if(found: NodeAnswers) -> None:
    """Print what some nodes have refused, and fail."""
    for node, error in found.problems:
        print_error(f"{node_name(node)}: {error}")
    if found.problems:
        raise SomeFailedError


@volume.command(
    short_help="Create a volume on every node.",
    epilog=example(
        "covey volume create data",
        "covey volume create --node w1 --label tier=db data",
        "covey volume create -o type=nfs -o device=:/export/wiki -o o=addr=10.1.0.9,nfsvers=4 wiki",
    ),
)
@click.argument("name", required=False, default="")
@click.option(
    "-d", "--driver", default="local", show_default=True, help="Volume driver; local is the only one."
)
@click.option("--label", "labels", type=PAIR, multiple=True, metavar="KEY=VALUE", help="Set a volume label.")
@click.option(
    "-o",
    "--opt",
    "options",
    type=PAIR,
    multiple=True,
    metavar="KEY=VALUE",
    help="Set a driver option: type, device and o, as for mount(8).",
)
@of_nodes
@click.pass_obj
def create(
    host: Host,
    name: str,
    driver: str,
    labels: Sequence[tuple[str, str]],
    options: Sequence[tuple[str, str]],
    nodes: Sequence[str],
) -> None:
    """Create a volume on every node, so that tasks find it wherever they run. Without a name, it gets a random one."""
    if fault := options_fault(dict(options)):
        raise click.UsageError(f"--opt: {fault[0]!r} {fault[1]}")
    meant = dict(misspelled_labels(dict(labels)))
    print_warnings(
        f"label {label} has no effect on volumes; use --{option.name} on the service that mounts the volume"
        for label, _ in labels
        for option in BACKUP_OPTIONS
        if option.label == meant.get(label, label)
    )
    anonymous = {} if name else {ANONYMOUS_LABEL: ""}
    name = name or uuid4().hex * 2
    wanted = CreateVolume(
        name=name, driver=driver, labels={**dict(labels), **anonymous}, options=dict(options)
    )

    async def work() -> None:
        async with choose_nodes(host, nodes) as chosen:
            done = await chosen.ask(NodeCallRequest(create_volume=wanted))
            await wait_for_record(ClusterClient(chosen.channel), name)
        echo(name)
        _fail_if(done)

    run(work)


@volume.command(epilog=example("covey volume ls", "covey volume ls --node w1 --size --filter dangling=true"))
@filters("name driver label dangling", dangling=("true", "false"))
@output_format
@click.option("-q", "--quiet", is_flag=True, help="Print only the names, one per line.")
@click.option("-s", "--size", "sizes", is_flag=True, help="Also measure the volumes, which takes a while.")
@no_trunc
@of_nodes
@click.pass_obj
def ls(
    host: Host,
    filters: Filters,
    form: str | ListTemplate,
    quiet: bool,
    sizes: bool,
    no_trunc: bool,
    nodes: Sequence[str],
) -> None:
    """List the volumes, and the tasks that use them.

    STATUS says which replicas use a copy, and whether a copy is old or being moved. The table and JSON also have the
    volumes that the managers remember of nodes that are down. LAST BACKUP is the age of the last successful scheduled
    one. STANDBY is the node of the standby copy, and the time since that was last known to be equal.
    SET ASIDE are the files that restores have replaced, which `covey volume revert` brings back.
    """

    async def work() -> None:
        async with choose_nodes(host, nodes) as chosen:
            found = await chosen.copies(sizes=sizes)
            has_backups = bool(found.records) and not quiet
            series = await BackupClient(chosen.channel).known_series() if has_backups else []
            cluster = ClusterClient(chosen.channel)
            volumes = found.volumes if quiet else await _with_standbys(cluster, found.volumes)
        backups = _series_by_place(series, found.records)
        saved_at = {id: each.good_at_ns for id, each in backups.items()}
        shown = [
            replace(each, last_backup_at_ns=saved_at.get(location_id(each.node_id, each.name), 0))
            for each in volumes
            if _wanted(each, filters)
        ]
        if quiet or isinstance(form, ListTemplate):  # programs would take those of silent nodes for usable
            shown = [each for each in shown if not each.unreachable]
        if not shown:
            checked(found.answers)
        if isinstance(form, ListTemplate):
            echo(form.render(map(show.fields, shown), show.TEMPLATE_HEADERS), nl=False)
        elif quiet:
            echo("".join(f"{name}\n" for name in dict.fromkeys(each.name for each in shown)), nl=False)
        elif form == "json":
            echo(json_array(list(shown)))
        else:
            echo(show.table(shown, time.time_ns(), sizes=sizes, whole=no_trunc, backups=backups))
            unsaved = (e.name for e in shown if saved_at.get(location_id(e.node_id, e.name)) == 0)
            restored = {each.name for each in found.records.values() if each.generation}
            print_notes(earlier_backup_notes(unsaved, series, restored))
            print_warnings([*found.doubts({each.name for each in shown}), *show.standby_warnings(shown)])
        _warn(found.answers)

    run(work)


def _series_by_place(
    series: Sequence[BackupSeries], records: Mapping[tuple[str, str], Volume]
) -> dict[str, BackupSeries]:
    by_id = series_by_copy(series, records.values())
    return {location_id(*place): by_id[each.id] for place, each in records.items() if each.id in by_id}


def _wanted(item: NodeVolume, filters: Filters) -> bool:
    if item.unreachable and any(key != "name" for key, _ in filters):
        return False  # only its name is known
    return matches_filters(
        filters,
        {
            "name": lambda name: name in item.name,
            "driver": lambda driver: driver == item.driver,
            "label": has_label(item.labels),
            "dangling": lambda status: (status == "true") is item.dangling,
        },
    )


@volume.command(
    epilog=example(
        "covey volume inspect data",
        "covey volume inspect --node w1 --pretty data",
        "covey volume inspect --format '{{json .Copies}}' data",
    )
)
@click.argument("names", nargs=-1, required=True, metavar="VOLUME...")
@inspect_options
@of_nodes
@click.pass_obj
def inspect(
    host: Host, names: Sequence[str], readable: bool, form: str | Template, nodes: Sequence[str]
) -> None:
    """Show the details of volumes, and all known copies of their data.

    There is an entry for each node that has the volume. Its key `copies` (`.Copies` in templates) lists current and old
    copies, standbys, entries of the trash, backups and dumps, the best first. Each has its place, the moment of its
    files, whether it can be reached, and the command that brings it back. If only such copies are left of a volume, they
    are shown, and the exit code is 1.
    """

    async def work() -> None:
        async with choose_nodes(host, nodes) as chosen:
            cluster = ClusterClient(chosen.channel)
            copies = await chosen.copies()
            volumes = await _with_standbys(cluster, copies.volumes)
            known = await read_known_copies(cluster, names)
        if isinstance(form, Template):  # programs would take those of silent nodes for usable
            volumes = [each for each in volumes if not each.unreachable]
        found = {name: [each for each in volumes if each.name == name] for name in names}
        missing = [name for name, of_name in found.items() if not of_name]
        unknown = [name for name in missing if not (known and known[name])]
        if not unknown:
            print_volumes(found, known, form, readable=readable)
        _warn(copies.answers)
        if unknown:
            raise NotFound(f"there is no volume {unknown[0]}; `covey volume ls` lists all volumes")
        if missing:
            raise NotFound(
                f"there is no volume {missing[0]} on {listed(nodes) if nodes else 'any node that answers'}; "
                + (
                    "the list above has"
                    if readable
                    else f"`covey volume inspect --pretty {missing[0]}` lists"
                )
                + " its copies, and how to bring them back"
            )

    run(work)


@volume.command(
    short_help="Remove volumes and their files from all nodes.",
    epilog=example("covey volume rm data", "covey volume rm --node w1 data"),
)
@click.argument("names", nargs=-1, required=True, metavar="VOLUME...")
@click.option(
    "-f",
    "--force",
    is_flag=True,
    help="Do not ask for confirmation, ignore volumes that do not exist, and remove volumes of ended tasks.",
)
@of_nodes
@click.pass_obj
def rm(host: Host, names: Sequence[str], force: bool, nodes: Sequence[str]) -> None:
    """Remove one or more volumes with their files, on all nodes that have them. Volumes in use are refused.

    The files go to the trash: see `covey trash`. Directories and file servers that volumes were mounted from keep theirs.
    If a service has both its data and an old copy under this name, as after a move, --node must say which one is meant.
    """

    async def work() -> None:
        async with connect_for_nodes(host, nodes) as (cluster, chosen):
            show_part = partial(print_removal, files=trashed)
            done = await remove_volumes(cluster, names, chosen, force=force, confirm=_sure, done=show_part)
        if done.errors:
            raise SomeFailedError

    with undo_note() as trashed:
        run(work)


def _sure(copies: Sequence[NodeVolume]) -> bool:
    """Ask before the data of several nodes is deleted."""
    echo(f"{several_copies_text(copies)}.", err=True)
    return click.confirm("Remove all of them? (--node chooses one, --force does not ask)", err=True)


@volume.command(
    short_help="Remove the anonymous volumes that no task uses, with their files.",
    epilog=example("covey volume prune", "covey volume prune --all --filter label!=keep"),
)
@click.option(
    "-a",
    "--all",
    "named",
    is_flag=True,
    help="Also remove volumes that have names, and the files that restores have set aside.",
)
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@filters("label label!", short=False)
@of_nodes
@click.pass_obj
def prune(host: Host, named: bool, force: bool, filters: Filters, nodes: Sequence[str]) -> None:
    """Remove the anonymous volumes that no task uses, with their files, and print what was removed.

    A volume stays while a service names it, even if that service is stopped or has no replicas.
    Also kept are a volume that is being
    moved, and the older copy that a service has left behind. `covey volume rm` removes those.
    """
    if not force:
        kind = "" if named else "anonymous "
        where = listed(nodes) if nodes else "all nodes"
        echo(
            f"This removes all {kind}volumes that no task or service uses, with their files, on {where}.",
            err=True,
        )
        if named:
            echo("It also removes the files that restores have set aside, even of volumes in use.", err=True)
        if not click.confirm("Continue?", err=True):
            return
    labels = [f"{'!' if key == 'label!' else ''}{value}" for key, value in filters]

    async def work() -> None:
        async with connect_for_nodes(host, nodes) as (cluster, chosen):
            done = await prune_volumes(cluster, chosen, named=named, labels=labels)
        trashed.extend(done.files)
        for title, volumes in (
            ("REMOVED VOLUME", done.removed),
            ("REMOVED REPLACED FILES OF", done.set_aside),
        ):
            if volumes:
                echo(text.table(("NODE", title), [(each.node, each.name) for each in sorted(volumes)]))
        print_notes(done.notes)
        echo(f"Total reclaimed space: {data_size(done.freed_bytes, 4)}")
        for node, error in done.errors:
            print_error(f"{node}: {error}")
        if done.errors:
            raise SomeFailedError

    with undo_note() as trashed:
        run(work)
