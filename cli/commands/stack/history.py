"""`covey stack history`."""

import time
from collections.abc import Sequence
from contextlib import suppress

import click
from click import echo
from msgspec.structs import replace

from cli.app import run
from cli.options import example, output_format_of_one, stale
from cli.plan_option import show_values_option, shows_values
from cli.show.jsonable import formatted
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.errors import NotFound
from covey.model.objects import Release
from covey.model.specs import ServiceSpec
from covey.wording.hidden_values import HiddenValues
from covey.wording.releases import history_json, history_table


@click.command(epilog=example("covey stack history shop", "covey stack history --format json shop"))
@click.argument("name", metavar="STACK")
@output_format_of_one
@show_values_option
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
            found = found if shows_values() else await _without_values(cluster, found)
        echo(formatted(form, list(history_json(found)), lambda: history_table(found, time.time_ns())))

    run(work)


async def _without_values(cluster: ClusterClient, releases: Sequence[Release]) -> list[Release]:
    """The reason of a failure can quote a command, or the output of a health check."""
    specs = list[ServiceSpec]()
    for service_id in {one.service_id for each in releases if each.reason for one in each.services}:
        with suppress(NotFound):  # it has been removed
            specs += (each.spec for each in await cluster.revisions(service_id))
    hidden = HiddenValues(specs)
    return [replace(each, reason=hidden.in_message(each.reason)) for each in releases]
