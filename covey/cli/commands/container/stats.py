"""`covey stats`."""

import json
from collections.abc import Callable, Sequence

import click
from msgspec.structs import asdict
from rich.text import Text

from covey.cli.app import print_warnings, run
from covey.cli.find_task import find_task
from covey.cli.options import example, no_trunc, output_format
from covey.cli.show.screen import Screen
from covey.cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.usage import TaskUsage, UsageWatch
from covey.errors import NotFound
from covey.model.names import node_name
from covey.model.objects import Task
from covey.wording.usage import FIELD_HEADERS, usage_fields, usage_table


@click.command(epilog=example("covey stats web", "covey stats --no-stream --format json"))
@click.argument("targets", nargs=-1, metavar="[SERVICE|TASK]...")
@click.option("--no-stream", is_flag=True, help="Print the statistics once, and exit.")
@output_format
@no_trunc
@click.pass_obj
def stats(
    host: Host, targets: tuple[str, ...], no_stream: bool, form: str | ListTemplate, no_trunc: bool
) -> None:
    """Show the resource usage of running tasks: of services, of single tasks, or of the whole cluster.

    The table is refreshed each second. One busy processor is 100 %. JSON has one line for each task.
    """

    def text(figures: Sequence[TaskUsage]) -> str:
        if isinstance(form, ListTemplate):
            return form.render(map(usage_fields, figures), FIELD_HEADERS).removesuffix("\n")
        if form == "json":
            return "\n".join(json.dumps(asdict(each), ensure_ascii=False) for each in figures)
        return usage_table(figures, whole=no_trunc)

    async def work() -> None:
        async with open_manager(host) as channel:
            watch = UsageWatch(channel, lambda: _wanted(ClusterClient(channel), targets))
            try:
                await watch.start()
                if no_stream or not watch.tasks:
                    click.echo(text(watch.figures()))
                    print_warnings(watch.problems())
                else:
                    await _follow(watch, text, redrawn=form == "table")
            finally:
                await watch.stop()

    run(work)


async def _follow(watch: UsageWatch, text: Callable[[Sequence[TaskUsage]], str], *, redrawn: bool) -> None:
    """Show the figures each second until somebody interrupts the command, or no task is left."""
    screen = Screen(transient=False)
    reported = list[str]()
    if redrawn and screen.redraws:
        with screen:
            while watch.tasks:
                lines = text(watch.figures()).splitlines()
                room = screen.height(2 + len(watch.problems()))
                if len(lines) > room:
                    lines = [*lines[: room - 1], *lines[-1:]]
                screen.redraw(Text("\n".join([*lines, *watch.problems()])))
                await watch.next()
        return
    while watch.tasks:
        if shown := text(watch.figures()):
            click.echo(shown)
        if (problems := watch.problems()) != reported:
            print_warnings(problems)
            reported = problems
        await watch.next()


async def _wanted(cluster: ClusterClient, targets: Sequence[str]) -> tuple[list[Task], dict[str, str]]:
    """Return the tasks of the targets, or else all, and the names of nodes."""
    found = [] if targets else await cluster.tasks()
    for target in targets:
        try:
            service = await cluster.get_service(target)
        except NotFound:
            found.append(await find_task(cluster, target))
        else:
            found += await cluster.tasks(service_id=service.service.id)
    return found, {node.id: node_name(node) for node in await cluster.nodes()}
