"""`covey stats`."""

import json
import re
import time
from collections.abc import Callable, Sequence
from itertools import groupby

import click
from msgspec.structs import asdict
from rich.text import Text

from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.find_task import find_task
from cli.options import example, no_trunc, output_format
from cli.show.screen import Screen
from cli.show.templates import ListTemplate
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.usage import TaskUsage, UsageWatch
from covey.client.usage_history import Usage, read_history
from covey.errors import NotFound, Unavailable
from covey.gotemplate import Fields
from covey.model.names import node_name
from covey.model.objects import Task
from covey.parse import amounts
from covey.wording import usage_history as wording
from covey.wording.text import table
from covey.wording.usage import FIELD_HEADERS, usage_fields, usage_table


@click.command(
    epilog=example("covey stats web", "covey stats --no-stream --format json", "covey stats --since 12h")
)
@click.argument("targets", nargs=-1, metavar="[SERVICE|TASK]...")
@click.option("--no-stream", is_flag=True, help="Print the statistics once, and exit.")
@click.option(
    "--since",
    help="Print the history of services since this time: 12h or 7d ago, or a date such as "
    "2030-01-31T12:00:00Z. Without a service, also that of the nodes and the cluster.",
)
@click.option(
    "--until", help="End the history at this time, which is written like that of --since. [default: now]"
)
@output_format
@no_trunc
@click.pass_obj
def stats(
    host: Host,
    targets: tuple[str, ...],
    no_stream: bool,
    since: str | None,
    until: str | None,
    form: str | ListTemplate,
    no_trunc: bool,
) -> None:
    """Show the resource usage of running tasks: of services, of single tasks, or of the whole cluster.

    The table is refreshed each second. One busy processor is 100 %. JSON has one line for each task.

    With --since, the table has the mean, the peak and the time of the peak. It goes metric by metric, with the highest
    mean first. JSON has one line with all points for each service or node.
    """
    if since is not None:
        since_s, until_s = _range_s(since, until)
        run(lambda: _print_history(host, targets, since_s, until_s, form))
        return
    if until is not None:
        raise click.UsageError("--until ends the history, which needs a beginning; add --since")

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


def _range_s(since: str, until: str | None) -> tuple[int, int]:
    now_ns = time.time_ns()
    since_ns = as_usage_error(lambda: amounts.since_ns(_days_as_hours(since), now_ns))
    if since_ns > now_ns:
        raise click.UsageError(f"--since {since!r} is in the future; a date without a zone is in UTC")
    if until is None:
        return since_ns // 10**9, now_ns // 10**9
    until_ns = as_usage_error(lambda: amounts.since_ns(_days_as_hours(until), now_ns))
    if until_ns <= since_ns:
        raise click.UsageError(
            f"--until {until!r} is not after --since {since!r}; a duration means so long ago"
        )
    return since_ns // 10**9, min(until_ns - 1, now_ns) // 10**9  # without the step that begins then


def _days_as_hours(text: str) -> str:
    """Go's durations have no days, but the history is about them."""
    return re.sub(r"^(\d{1,5})d$", lambda days: f"{int(days[1]) * 24}h", text)


async def _print_history(
    host: Host, targets: Sequence[str], since_s: int, until_s: int, form: str | ListTemplate
) -> None:
    async with open_manager(host) as channel:
        cluster = ClusterClient(channel)
        names = {each: await _service_name(cluster, each) for each in targets}
        wanted = [name or target for target, name in names.items()]  # a removed service keeps its history
        nodes = sorted(await cluster.nodes(), key=node_name)
        history = await read_history(channel, nodes, since_s, until_s, wanted or None)
    if history.total is None:
        raise Unavailable("\n".join(history.problems))
    print_warnings(history.problems)
    unless = wording.among_read(history)
    if unknown := [target for target, name in names.items() if not name and target not in history.services]:
        raise NotFound(
            f"there is no service {unknown[0]!r}, and no history of one in this range{unless}; "
            "--since takes services, not tasks"
        )
    print_notes(
        f"{name} has no history in this range{unless}" for name in wanted if name not in history.services
    )
    shown = list[tuple[str, str, Usage]]()
    if not targets:
        shown.append(("cluster", "", history.total))
        shown += [("node", node_name(n), history.nodes[n.id]) for n in nodes if n.id in history.nodes]
    shown += [("service", name, usage) for name, usage in history.services.items()]
    rows = (
        row
        for kind, group in groupby(shown, lambda each: each[0])
        for row in wording.history_rows(kind, {name: usage for _, name, usage in group})
    )
    if isinstance(form, ListTemplate):
        click.echo(form.render((Fields(**row) for row in rows), wording.FIELD_HEADERS), nl=False)
    elif form == "json":
        for each in shown:
            click.echo(json.dumps(wording.history_json(*each), ensure_ascii=False))
    else:
        click.echo(table(list(wording.FIELD_HEADERS.values()), (list(row.values()) for row in rows)))
    print_notes(wording.range_notes(history.total, since_s, until_s, time.time_ns() // 10**9))
    if form != "json":
        print_notes(wording.table_notes(history.total, unless))
        print_notes([wording.SUM_NOTE] if any(usage.is_sum for *_, usage in shown) else [])
    hosts = {id for ids in history.hosts.values() for id in ids}
    print_notes(wording.gap_notes(history, [node for node in nodes if node.id in hosts or not targets]))


async def _service_name(cluster: ClusterClient, target: str) -> str:
    try:
        return (await cluster.get_service(target)).service.name
    except NotFound:
        return ""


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
