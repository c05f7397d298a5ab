"""`covey logs`: `covey service logs`, which shows a one-off task as Docker shows a container."""

from typing import Any

import click

from covey.cli.app import run
from covey.cli.options import example
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.one_offs import OneOffs, OneOffTask
from covey.model.one_offs import starts_once

from ..service import logs as service_logs


@click.command(
    params=list(service_logs.logs.params), epilog=example("covey logs -f demo", "covey logs --tail 100 web")
)
@click.pass_context
def logs(ctx: click.Context, /, target: str, **options: Any) -> None:
    """Show the logs of a one-off task, a service or a single task.

    Of a one-off task without --restart, this is the output of its last run, and -f ends with it.
    """
    if (found := run(lambda: _one_off(ctx.obj, target))) is not None:
        target, options["raw"] = found.task.id if starts_once(found.spec) else found.id, True
    ctx.invoke(service_logs.logs, target=target, **options)


async def _one_off(host: Host, name: str) -> OneOffTask | None:
    async with connect(host) as cluster:
        return await OneOffs(cluster).find(name)
