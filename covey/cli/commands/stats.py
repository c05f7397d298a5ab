"""`covey stats`."""

import asyncio
import json
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress

import click
from msgspec.structs import asdict
from rich.console import Console
from rich.text import Text

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.node_calls import call_node
from covey.errors import CoveyError, NotFound
from covey.model.names import node_name
from covey.model.objects import Task
from covey.model.states import TaskState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.usage_pb2 import ReadUsage, UsageSamples
from covey.wire.channel import Channel
from covey.wording.usage import FIELD_HEADERS, TaskUsage, task_usage, usage_fields, usage_table

from ..app import print_warnings, run
from ..find_task import find_task
from ..options import example, no_trunc, output_format
from ..show.screen import LiveScreen
from ..show.templates import ListTemplate

USAGE_TASKS_PERIOD_S = 5.0  # how soon `covey stats` shows new tasks
USAGE_FIRST_S = 3.0  # how long it waits for all nodes before it shows the first figures


@click.command(epilog=example("covey stats web", "covey stats --no-stream --format json"))
@click.argument("targets", nargs=-1, metavar="[SERVICE|TASK]...")
@click.option("--no-stream", is_flag=True, help="Print the figures once.")
@output_format
@no_trunc
@click.pass_obj
def stats(
    host: Host, targets: tuple[str, ...], no_stream: bool, form: str | ListTemplate, no_trunc: bool
) -> None:
    """Show what running tasks use: of services, of single tasks, or of the whole cluster.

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
            watch = UsageWatch(channel, targets)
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


async def _follow(watch: "UsageWatch", text: Callable[[Sequence[TaskUsage]], str], *, redrawn: bool) -> None:
    """Show the figures each second until somebody interrupts the command, or no task is left."""
    console = Console()
    reported = list[str]()
    if redrawn and console.is_terminal:
        with LiveScreen(console, transient=False) as screen:
            while watch.tasks:
                lines = text(watch.figures()).splitlines()
                room = screen.height(2 + len(watch.problems()))
                if len(lines) > room:
                    lines = [*lines[: room - 1], *lines[-1:]]
                screen.redraw(Text("\n".join([*lines, *watch.problems()]), no_wrap=True, overflow="ellipsis"))
                await watch.next()
        return
    while watch.tasks:
        if shown := text(watch.figures()):
            click.echo(shown)
        if (problems := watch.problems()) != reported:
            print_warnings(problems)
            reported = problems
        await watch.next()


class UsageWatch:
    """Follows what the running tasks of some services use, or of all. Each node with such tasks sends it each second."""

    def __init__(self, channel: Channel, targets: Sequence[str]) -> None:
        self._channel = channel
        self._cluster = ClusterClient(channel)
        self._targets = targets
        self.tasks: Mapping[str, Collection[str]] = {}
        """The ids of the tasks, by node."""
        self._names = dict[str, str]()
        self._readers = dict[str, tuple[Collection[str], asyncio.Task[None]]]()
        self._samples = dict[str, list[UsageSamples]]()  # the last two
        self._heard_s = dict[str, float]()
        self._problems = dict[str, str]()
        self._news = asyncio.Event()
        self._listed_s = 0.0

    async def start(self) -> None:
        """Find the tasks, and wait until each node has sent two samples or failed, but not for long."""
        await self._list()
        with suppress(TimeoutError):
            async with asyncio.timeout(USAGE_FIRST_S):
                while any(
                    node not in self._problems and len(self._samples.get(node, [])) < 2 for node in self.tasks
                ):
                    await self._news.wait()
                    self._news.clear()

    async def next(self) -> None:
        """Wait for the next figures. Now and then, look for new tasks."""
        await asyncio.sleep(limits.usage_period_ms / 1000)
        if time.monotonic() > self._listed_s + USAGE_TASKS_PERIOD_S:
            await self._list()

    async def stop(self) -> None:
        """End all calls."""
        readers = [reader for _, reader in self._readers.values()]
        for each in readers:
            each.cancel()
        await asyncio.gather(*readers, return_exceptions=True)

    def figures(self) -> list[TaskUsage]:
        """Return what the tasks use, by name."""
        found = [
            each
            for node, samples in self._samples.items()
            if not self._problem(node)
            for each in task_usage(samples[0], samples[-1], self._names.get(node, node))
            if each.task_id in self.tasks.get(node, ())
        ]
        return sorted(found, key=lambda each: (each.name.rpartition(".")[0], len(each.name), each.name))

    def problems(self) -> list[str]:
        """Name the nodes that do not answer."""
        return [
            f"no figures from node {self._names.get(node, node)}: {problem}"
            for node in sorted(self.tasks)
            if (problem := self._problem(node))
        ]

    def _problem(self, node: str) -> str:
        """Return why there are no figures of a node, if so."""
        silent_s = time.monotonic() - self._heard_s.get(node, 0)
        silence = f"it has sent none for {USAGE_FIRST_S:g} s" if silent_s > USAGE_FIRST_S else ""
        return self._problems.get(node, silence)

    async def _list(self) -> None:
        """Find the running tasks, and follow each node that has some."""
        self._listed_s = time.monotonic()
        tasks = await self._wanted()
        self._names = {node.id: node_name(node) for node in await self._cluster.nodes()}
        by_node = dict[str, set[str]]()
        for task in tasks:
            if task.status.state is TaskState.RUNNING:
                by_node.setdefault(task.node_id, set()).add(task.id)
        self.tasks = by_node
        for node in {*by_node, *self._readers}:
            followed, reader = self._readers.get(node, (None, None))
            if followed == by_node.get(node):
                continue
            if reader is not None:
                reader.cancel()
                del self._readers[node]
            if node in by_node:
                self._readers[node] = (by_node[node], asyncio.create_task(self._read(node, by_node[node])))

    async def _wanted(self) -> Sequence[Task]:
        if not self._targets:
            return await self._cluster.tasks()
        found = dict[str, Task]()
        for target in self._targets:
            try:
                service = await self._cluster.get_service(target)
            except NotFound:
                tasks: Sequence[Task] = [await find_task(self._cluster, target)]
            else:
                tasks = await self._cluster.tasks(service_id=service.service.id)
            found |= {task.id: task for task in tasks}
        return list(found.values())

    async def _read(self, node: str, tasks: Collection[str]) -> None:
        """Take the samples of a node, and call it again when it has failed."""
        asked = ReadUsage(task_ids=tasks, period_ms=limits.usage_period_ms)
        while True:
            try:
                async with call_node(self._channel, NodeCallRequest(node_id=node, read_usage=asked)) as call:
                    async for response in call.responses:
                        self._samples[node] = [*self._samples.get(node, [])[-1:], response.usage]
                        self._heard_s[node] = time.monotonic()
                        self._problems.pop(node, None)
                        self._news.set()
            except CoveyError as error:
                self._problems[node] = str(error)
                self._news.set()
            await asyncio.sleep(USAGE_TASKS_PERIOD_S)
