"""`covey logs`: `covey service logs`, which shows a one-off task as Docker shows a container."""

from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from typing import Any

import click
from msgspec.structs import replace

from cli.app import run
from cli.options import example
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.node_calls import call_node
from covey.client.node_containers import log_lines, log_request
from covey.client.one_offs import OneOffs, OneOffTask
from covey.client.views import LogLine, LogOptions
from covey.errors import NotFound
from covey.model.one_offs import may_have_files, newest_task, starts_once
from covey.model.states import NodeState

from ..service import logs as service_logs


@click.command(
    params=list(service_logs.logs.params), epilog=example("covey logs -f demo", "covey logs --tail 100 web")
)
@click.pass_context
def logs(ctx: click.Context, /, target: str, **options: Any) -> None:
    """Show the logs of a single container, a service or a task.

    A single container has the output of all its runs on its node. Without --restart, -f ends with the last one.
    """
    if options["number"] is not None or not run(lambda: _print_one_off(ctx.obj, target, options)):
        ctx.invoke(service_logs.logs, target=target, **options)


async def _print_one_off(host: Host, name: str, options: dict[str, Any]) -> bool:
    """Print the log of a one-off task. Returns False if the name is that of something else."""
    wanted = service_logs.wanted_lines(options["follow"], options["since"], options["tail"])
    async with connect(host) as cluster:
        if (found := await OneOffs(cluster).find(name)) is None:
            return False
        sources = service_logs.SourceNames(cluster, found.id, True, True, True)
        await service_logs.print_lines(_lines(cluster, found, wanted), sources, options["timestamps"], True)
    return True


async def _lines(
    cluster: ClusterClient, found: OneOffTask, wanted: LogOptions
) -> AsyncIterator[LogLine | str]:
    """Yield what its node has kept. The rest comes as for services, which outlasts restarts of agents and managers."""
    task = newest_task(filter(may_have_files, await cluster.tasks(service_id=found.id)))
    ready = {each.id for each in await cluster.nodes() if each.status.state is NodeState.READY}
    log = found.spec.task.container.log
    if task is not None and task.node_id in ready and (log is None or log.driver != "none"):
        with suppress(NotFound):  # it has never had a container
            async with call_node(
                cluster.channel, log_request(task.id, replace(wanted, follow=False))
            ) as call:
                async for response in call.responses:
                    for line in log_lines(response):
                        wanted = replace(wanted, tail=None, since_ns=line.at_ns + 1)
                        yield line
        if not wanted.follow:
            return
    elif task is not None and task.id != found.task.id and starts_once(found.spec):
        found = found._replace(task=task)  # its last start has failed
    ids = ("", found.task.id) if starts_once(found.spec) else (found.id, "")
    async with aclosing(cluster.logs(wanted, *ids)) as lines:
        async for each in lines:
            yield each
