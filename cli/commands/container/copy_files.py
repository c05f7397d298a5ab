"""`covey cp`."""

import click

from cli.app import as_usage_error, run
from cli.copy_places import parse_place
from cli.find_task import find_task
from cli.options import example
from cli.task_copy import TaskCopy
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.model.quantity import data_size


@click.command(
    epilog=example(
        "covey cp web.1:/var/log/app.log .",
        "covey cp ./site/. web.1:/srv/www",
        "covey cp web.1:/data - | tar -tv",
    )
)
@click.argument("source", metavar="SRC")
@click.argument("target", metavar="DEST")
@click.option(
    "-a",
    "--archive",
    is_flag=True,
    help="Keep the owners of files. Without it, copies belong to root in a task, and to you on this machine.",
)
@click.option("-L", "--follow-link", is_flag=True, help="If SRC is a symbolic link, copy its target.")
@click.option("-q", "--quiet", is_flag=True, help="Do not print how much was copied.")
@click.pass_obj
def cp(host: Host, source: str, target: str, archive: bool, follow_link: bool, quiet: bool) -> None:
    """Copy files from a task to this machine, or the other way round.

    One of SRC and DEST is TASK:PATH, the other one a path on this machine, or - for a tar archive on standard input or
    output. TASK is a task's id or name, a service, or SERVICE.SLOT. A copy goes into DEST if that is a folder, and else
    gets this name; SRC/. is only what is in the folder SRC.
    """
    places = as_usage_error(lambda: (parse_place(source), parse_place(target)))
    if bool(places[0].task) == bool(places[1].task):
        raise click.UsageError("Exactly one of SRC and DEST must be in a task, like web.1:/etc/hosts.")

    async def work() -> int:
        async with open_manager(host) as channel:
            place = places[0] if places[0].task else places[1]
            task = await find_task(ClusterClient(channel), place.task, ended=True)
            copy = TaskCopy(channel, task.id, *places, archive, follow_link)
            return await (copy.download() if places[0].task else copy.upload())

    size = run(work)
    if not quiet:
        click.echo(f"Copied {data_size(size)} to {places[1]}", err=True)
