"""`covey backup files` and `covey backup cp`."""

import os
import stat
import sys
import time
from contextlib import aclosing

import click

from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.backup_copy import BackupCopy
from cli.copy_places import CopyPlace, parse_place
from cli.options import example
from covey.archives.entry import shown
from covey.client.backups import BackupClient
from covey.client.cluster import connect
from covey.client.host import Host
from covey.model.quantity import data_size
from covey.v1.backups_pb2 import BackupFile

_NAME = "SERVICE[.SLOT]|SERIES[:BACKUP]"


@click.command(
    "files",
    short_help="List the files in a backup.",
    epilog=example("covey backup files shop_files", "covey backup files shop_files:5e0c77ab /uploads/2026"),
)
@click.argument("name", metavar=_NAME)
@click.argument("path", default="")
@click.pass_obj
def list_files(host: Host, name: str, path: str) -> None:
    """List the files in a backup, or those at and below PATH. Without :BACKUP, the newest backup is taken.

    A volume's files are shown below its mount point, and a database's dump as `dump`. Times are in UTC.
    """

    async def work() -> None:
        async with (
            connect(host) as cluster,
            aclosing(BackupClient(cluster.channel).list_files(name, os.fsencode(path))) as pages,
        ):
            async for page in pages:
                print_notes(filter(None, [page.progress.note]))
                print_warnings(filter(None, [page.progress.warning]))
                click.echo("".join(map(_line, page.files)), nl=False)

    run(work)


def _line(file: BackupFile) -> str:
    modified = time.strftime("%Y-%m-%d %H:%M", time.gmtime(file.modified_ns // 10**9))
    size = data_size(file.size_bytes) if file.size_bytes >= 0 else "-"
    return f"{stat.filemode(file.mode)}  {size:>8}  {modified}  {shown(file.path)}\n"


@click.command(
    "cp",
    short_help="Copy one file, folder or dump out of a backup.",
    epilog=example(
        "covey backup cp shop_files /uploads/logo.png .",
        "covey backup cp shop_files:5e0c77ab /uploads/2026 shop_files:/uploads",
        "covey backup cp shop_db dump - | less",
    ),
)
@click.argument("name", metavar=_NAME)
@click.argument("path")
@click.argument("target", metavar="DEST")
@click.option(
    "-f", "--force", is_flag=True, help="Replace files that exist, and add to folders. This cannot be undone."
)
@click.pass_obj
def copy_files(host: Host, name: str, path: str, target: str, force: bool) -> None:
    """Copy one file, folder or dump out of a backup. Without :BACKUP, the newest backup is taken.

    PATH is as `covey backup files` shows it. DEST is a path on this machine, TASK:PATH in a running task, or - for
    standard output, where a folder is a tar archive. The copy goes into DEST if that is a folder, and else gets this
    name. In a task, files get their owners back; on this machine, they belong to you. An SQLite file comes with its
    log, and then cannot go to standard output. Not even --force replaces a database.
    """
    place = as_usage_error(lambda: parse_place(target))
    if place.is_stream and sys.stdout.isatty():
        raise click.UsageError("standard output is a terminal; redirect it, or name a file as DEST")

    async def work() -> tuple[int, CopyPlace]:
        async with connect(host) as cluster:
            return await BackupCopy(cluster, name, path, place, force).run()

    size, made = run(work)
    if not made.is_stream:
        click.echo(f"Copied {data_size(size)} to {made}", err=True)
