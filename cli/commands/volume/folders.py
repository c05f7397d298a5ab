"""`covey volume copy-folder`."""

import click
from click import echo

from cli.app import print_notes, print_warnings, run
from cli.nodes import find_node
from cli.options import example
from covey.client import folder_copies
from covey.client.cluster import connect
from covey.client.host import Host


@click.command(
    "copy-folder",
    epilog=example(
        "covey volume copy-folder /srv/gitea/data gitea_data",
        "covey volume copy-folder --node w1 /srv/files files",
        "covey volume copy-folder chat_data:/media_store chat_media",
    ),
)
@click.argument("folder")
@click.argument("name", metavar="VOLUME")
@click.option(
    "--node",
    default="",
    metavar="NODE",
    help="Node of the folder. [default: the node where tasks last had it]",
)
@click.pass_obj
def copy_folder(host: Host, folder: str, name: str, node: str) -> None:
    """Copy a folder of a node or of a volume into a named volume.

    FOLDER is an absolute path on the node, or SOURCE:/PATH for a folder in the volume SOURCE. It stays as it is.
    Owners, modes, times and links are kept. Stop the services that can write to it first, and start them with the
    volume in its place.

    VOLUME is created on that node. If it exists, it must be empty, or an earlier copy that no task has written to.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            chosen = await find_node(cluster, host, node) if node else None
            done = await folder_copies.copy_folder(cluster, folder, name, chosen)
        echo(name)
        print_notes(done.notes)
        print_warnings(done.warnings)

    run(work)
