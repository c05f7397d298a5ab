"""`covey stack history`."""

import time

import click
from click import echo

from covey.cli.app import run
from covey.cli.options import example, output_format_of_one, stale
from covey.cli.show.jsonable import formatted
from covey.cli.show.templates import ListTemplate
from covey.client.cluster import connect
from covey.client.host import Host
from covey.wording.releases import history_json, history_table


@click.command(epilog=example("covey stack history shop", "covey stack history --format json shop"))
@click.argument("name", metavar="STACK")
@output_format_of_one
@stale
@click.pass_obj
def history(host: Host, name: str, form: str | ListTemplate) -> None:
    """List the releases of a stack, newest first.

    Each deploy and each rollback is a release. The list says who made it, how it ended, and which images and settings
    of services it changed. It also has, without a number, the changes of images by pipelines and other clients.
    `covey stack rollback --to RELEASE` returns to a release.
    """

    async def work() -> None:
        async with connect(host) as cluster:
            found = await cluster.stack_history(name)
        echo(formatted(form, list(history_json(found)), lambda: history_table(found, time.time_ns())))

    run(work)
