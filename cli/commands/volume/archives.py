"""`covey volume backup`, `restore` and `revert`."""

import asyncio
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
from click import echo

from cli.app import print_notes, print_warnings, run
from cli.chosen_nodes import choose_nodes, connect_for_nodes
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.options import example
from cli.output_file import output_file
from covey import limits
from covey.client.host import Host
from covey.client.node_calls import call_node
from covey.client.volume_restores import VolumeRestore, find_current, restore_volume, revert_volume
from covey.errors import InvalidArgument, NotFound
from covey.io.file_pieces import read_pieces
from covey.model.names import listed
from covey.model.volume_marks import mark_of
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.objects_pb2 import VolumeMark
from covey.v1.volumes_pb2 import BackUpVolume
from covey.wire.codec import to_message

on_node = click.option(
    "--node", default="", metavar="NODE", help="Node of the volume. [default: the node whose copy tasks use]"
)
despite_tasks = click.option(
    "-f",
    "--force",
    is_flag=True,
    help="Proceed even if tasks use the volume. They see its files change at once.",
)
without_keeping = click.option(
    "--no-keep",
    is_flag=True,
    help="Delete the replaced files instead of moving them to the trash.",
)


@click.command(
    epilog=example(
        "covey volume backup data -o data.tar",
        "covey volume backup --node w1 data | gzip > data.tar.gz",
    )
)
@click.argument("name", metavar="VOLUME")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), help="File for the archive. [default: standard output]"
)
@on_node
@click.pass_obj
def backup(host: Host, name: str, output: Path | None, node: str) -> None:
    """Write the files of a volume to a tar archive.

    An existing file is replaced, but only once the archive is complete. Tasks can use the volume meanwhile. A
    database that Covey recognizes is saved as of one moment, which freezes them briefly. Other files are read one after
    the other.
    """
    if output is None and sys.stdout.isatty():
        raise click.UsageError("standard output is a terminal; use -o FILE, or a pipe")

    async def work() -> None:
        async with choose_nodes(host, [node] if node else []) as chosen:
            copies, found, notes = await find_current(chosen, name)
            print_notes(notes)
            if found is None:
                raise NotFound(f"there is no volume {name}; `covey volume ls` lists all volumes")
            if found.used_by:
                print_notes([f"{listed(found.used_by)} may change files during the backup"])
            wanted, known = BackUpVolume(name=name), copies.records.get((found.node_id, name))
            if (
                not node and known is not None and known.is_marked
            ):  # with --node, its files are meant as they are
                wanted.expected.CopyFrom(to_message(mark_of(known), VolumeMark))
            request = NodeCallRequest(node_id=found.node_id, back_up_volume=wanted)
            async with call_node(chosen.channel, request) as call:
                with output_file(output) as file:
                    async for response in call.responses:
                        await asyncio.to_thread(file.write, response.data)

    run(work)


@click.command(
    epilog=example(
        "covey volume restore data data.tar",
        "covey volume backup --node w1 data | covey volume restore --node w2 data",
    )
)
@click.argument("name", metavar="VOLUME")
@click.argument("file", required=False, type=click.Path(path_type=Path))
@despite_tasks
@without_keeping
@on_node
@no_restart_option
@click.pass_obj
def restore(
    host: Host, name: str, file: Path | None, force: bool, no_keep: bool, node: str, no_restart: bool
) -> None:
    """Replace all files of a volume by those of a tar archive: FILE, or standard input.

    The volume is created if it does not exist. Its files are replaced only after the whole archive is received. A
    truncated or damaged archive is refused. It may be compressed with gzip, bzip2, xz or zstd.

    If the volume that tasks use is lost or on a node that is down, they get the one that you restore with --node.

    Its previous files are set aside, unless it has options: `covey volume revert` brings them back.
    """
    if file is None and sys.stdin.isatty():
        raise click.UsageError("standard input is a terminal; name a file, or use a pipe")
    restarts = DependentRestarts(host, spared=no_restart)

    async def work() -> None:
        with _read(file) as fd:
            async with connect_for_nodes(host, [node] if node else []) as (cluster, nodes):
                await restarts.begin(cluster, volumes=[name])
                archive, size = read_pieces(fd, limits.node_call_data_bytes), os.fstat(fd).st_size
                done = await restore_volume(
                    cluster,
                    name,
                    archive,
                    nodes,
                    force=force,
                    keep=not no_keep,
                    size_bytes=size,
                    warn=print_warnings,
                )
        print_restore(done)

    with restarts.reporting():
        run(work)


@click.command(epilog=example("covey volume revert data", "covey volume revert --node w1 --oldest data"))
@click.argument("name", metavar="VOLUME")
@click.option(
    "--oldest", is_flag=True, help="If there are several copies, use the one that was set aside first."
)
@click.option(
    "--newest", is_flag=True, help="If there are several copies, use the one that was set aside last."
)
@despite_tasks
@without_keeping
@on_node
@no_restart_option
@click.pass_obj
def revert(
    host: Host, name: str, oldest: bool, newest: bool, force: bool, no_keep: bool, node: str, no_restart: bool
) -> None:
    """Undo a restore: bring back the files that it has set aside.

    The files that the volume has now are set aside in turn. Nothing is copied. `covey volume ls` shows what is set aside.
    """
    if oldest and newest:
        raise click.UsageError("--oldest and --newest cannot be combined; choose one")
    restarts = DependentRestarts(host, spared=no_restart)

    async def work() -> None:
        async with connect_for_nodes(host, [node] if node else []) as (cluster, nodes):
            await restarts.begin(cluster, volumes=[name])
            done = await revert_volume(
                cluster,
                name,
                nodes,
                oldest=oldest,
                newest=newest,
                force=force,
                keep=not no_keep,
                warn=print_warnings,
            )
        print_restore(done)

    with restarts.reporting():
        run(work)


@contextmanager
def _read(path: Path | None) -> Iterator[int]:
    if path is None:
        yield sys.stdin.fileno()
        return
    try:
        with path.open("rb") as file:
            yield file.fileno()
    except OSError as error:
        raise InvalidArgument(f"cannot read {path}: {error.strerror or error}") from error


def print_restore(done: VolumeRestore) -> None:
    """Print the name of a restored volume, how to undo the restore, and what it means for tasks."""
    echo(done.volume.name)
    print_notes(done.notes)
    print_warnings(done.warnings)
