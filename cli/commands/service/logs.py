"""`covey service logs`."""

import os
import sys
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import aclosing

import click

from cli.app import print_warnings, run
from cli.options import BoundedInt, ParsedType, example, several
from cli.show.log_writer import LogWriter
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import LogLine, LogOptions
from covey.errors import NotFound
from covey.model.names import node_name
from covey.model.objects import Task
from covey.parse import amounts
from covey.wording.tasks import ServiceName, service_names, task_name
from covey.wording.text import date, short

log_options = several(
    click.option("-f", "--follow", is_flag=True, help="Keep printing new lines as they are written."),
    click.option(
        "--since",
        help="Show only lines since this time: 10m for ten minutes ago, or a date such as 2030-01-31T12:00:00Z.",
    ),
    click.option(
        "-n",
        "--tail",
        type=ParsedType("lines", amounts.tail),
        default="all",
        show_default=True,
        help="Number of lines to show from the end of the logs of each task.",
    ),
    click.option("-t", "--timestamps", is_flag=True, help="Print the time of each line."),
)


def wanted_lines(follow: bool, since: str | None, tail: int) -> LogOptions:
    """Return what these options ask for."""
    since_ns = ParsedType("time", lambda text: amounts.since_ns(text, time.time_ns())).convert(
        since, None, None
    )
    return LogOptions(follow=follow, tail=tail, since_ns=since_ns or 0)


@click.command(epilog=example("covey service logs -f --tail 100 web", "covey service logs --since 10m web"))
@click.argument("target", metavar="SERVICE|TASK")
@log_options
@click.option("--run", "number", type=BoundedInt(1, 10**18), help="Show only this run of a scheduled job.")
@click.option("--raw", is_flag=True, help="Print the lines without the name of their task.")
@click.option("--no-resolve", is_flag=True, help="Print ids instead of names.")
@click.option("--no-task-ids", is_flag=True, help="Do not print task ids.")
@click.option("--no-trunc", is_flag=True, help="Do not shorten ids.")
@click.pass_obj
def logs(
    host: Host,
    target: str,
    follow: bool,
    since: str | None,
    tail: int,
    number: int | None,
    timestamps: bool,
    raw: bool,
    no_resolve: bool,
    no_task_ids: bool,
    no_trunc: bool,
) -> None:
    """Show the logs of a service or of a single task."""
    wanted = wanted_lines(follow, since, tail)

    async def work() -> None:
        async with connect(host) as cluster:
            service_id, task_id = await _find(cluster, target)
            sources = await SourceNames.read(cluster, service_id, no_resolve, no_task_ids, no_trunc)
            of_run = None if number is None else await _tasks_of_run(cluster, service_id, target, number)
            async with aclosing(cluster.logs(wanted, service_id, task_id)) as lines:
                await print_lines(lines if of_run is None else _only(lines, of_run), sources, timestamps, raw)

    run(work)


async def _tasks_of_run(cluster: ClusterClient, service_id: str, name: str, number: int) -> set[str]:
    tasks = await cluster.tasks(service_id=service_id) if service_id else []
    if found := {task.id for task in tasks if task.run == number}:
        return found
    raise NotFound(
        f"no tasks of a run {number} of {name} are kept; `covey service runs JOB` lists the last runs"
    )


async def _only(lines: AsyncIterator[LogLine | str], task_ids: set[str]) -> AsyncIterator[LogLine | str]:
    async for line in lines:
        if isinstance(line, str) or line.task_id in task_ids:
            yield line


async def print_lines(
    lines: AsyncIterator[LogLine | str], sources: "SourceNames", timestamps: bool, raw: bool
) -> None:
    """Print the lines of logs, and the warnings between them."""
    writer = LogWriter(sys.stdout.buffer, sys.stderr.buffer, same_file())
    async for line in lines:
        if isinstance(line, str):
            writer.end_lines()
            print_warnings([line])
            continue
        begin = f"{date(line.at_ns)} ".encode() if timestamps else b""
        if not raw:
            source = await sources.name(line.task_id, line.node_id)
            begin += f"{source.ljust(sources.width)} | ".encode()
        writer.write(line, begin)
    writer.end_lines()


def same_file() -> bool:
    """Whether stdout and stderr are the same terminal or file."""
    try:
        return os.path.sameopenfile(1, 2)
    except OSError:  # one is closed
        return False


async def _find(cluster: ClusterClient, target: str) -> tuple[str, str]:
    """Find the ids of a service, or of a task and its service."""
    try:
        return (await cluster.get_service(target)).service.id, ""
    except NotFound:
        found = [task for task in await cluster.tasks() if target and task.id.startswith(target)]
    if len(found) > 1:
        raise NotFound(f"{len(found)} task ids start with {target!r}; use a longer prefix")
    if not found:
        raise NotFound(
            f"no service or task {target!r}; `covey service ls` lists services, and "
            "`covey service ps SERVICE` lists their tasks"
        )
    return "", found[0].id


class SourceNames:
    """Names the source of each log line: `web.3.abcdef123456@node1`. Requests the names again when a new task
    appears.
    """

    def __init__(
        self, cluster: ClusterClient, service_id: str, no_resolve: bool, no_task_ids: bool, whole: bool
    ) -> None:
        self._cluster = cluster
        self._service_id = service_id
        self._no_resolve = no_resolve
        self._no_task_ids = no_task_ids
        self._whole = whole
        self._tasks: dict[str, Task] = {}
        self._services: Mapping[str, ServiceName] = {}
        self._nodes: dict[str, str] = {}
        self._names: dict[str, str] = {}
        self.width = 0

    @classmethod
    async def read(
        cls, cluster: ClusterClient, service_id: str, no_resolve: bool, no_task_ids: bool, whole: bool
    ) -> "SourceNames":
        """Read the current names of services and nodes."""
        made = cls(cluster, service_id, no_resolve, no_task_ids, whole)
        await made._ask()
        return made

    async def name(self, task_id: str, node_id: str) -> str:
        """Return the name of the source of a log line."""
        if task_id not in self._names:
            self._names[task_id] = await self._find_name(task_id, node_id)
        return self._names[task_id]

    async def _find_name(self, task_id: str, node_id: str) -> str:
        if task_id not in self._tasks:
            await self._ask()
        task = self._tasks.get(task_id)
        name = short(task_id, self._whole)
        if task is not None and not self._no_resolve:
            named = task_name(task, self._services)
            name = named if self._no_task_ids else f"{named}.{name}"
        source = f"{name}@{self._nodes.get(node_id, short(node_id, self._whole))}"
        self.width = max(self.width, len(source))
        return source

    async def _ask(self) -> None:
        self._tasks = {task.id: task for task in await self._cluster.tasks(service_id=self._service_id)}
        if not self._no_resolve:
            self._services = service_names(await self._cluster.services())
            nodes = await self._cluster.nodes()
            self._nodes = {node.id: node_name(node) for node in nodes}
