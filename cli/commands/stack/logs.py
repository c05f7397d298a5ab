"""`covey stack logs`, and the logs of several services at once, which `covey compose` shows too."""

import asyncio
import sys
from collections.abc import AsyncGenerator, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing
from typing import Any, TypeVar

import click
from msgspec.structs import replace

from cli.app import print_warnings, run
from cli.options import example
from cli.show.log_writer import LogWriter
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import LogLine, LogOptions, ServiceDetail
from covey.errors import FailedPrecondition, NotFound
from covey.io.waiting import cancel_and_wait
from covey.wording.text import date

from ..service.logs import SourceNames, log_options, same_file, wanted_lines
from .group import services_of

T = TypeVar("T")


@click.command(epilog=example("covey stack logs -f --tail 20 shop", "covey stack logs --since 10m shop"))
@click.argument("name", metavar="STACK")
@log_options
@click.option("--raw", is_flag=True, help="Print the lines without the name of their task.")
@click.pass_obj
def logs(
    host: Host, name: str, follow: bool, since: str | None, tail: int, timestamps: bool, raw: bool
) -> None:
    """Show the logs of all services of a stack."""
    wanted = wanted_lines(follow, since, tail)

    async def work() -> None:
        async with connect(host) as cluster:
            services = list(await services_of(cluster, name))
            await StackLogs(cluster, name, services, timestamps=timestamps, raw=raw).print(wanted)

    run(work)


class StackLogs:
    """Prints the logs of services, each line after the name of its task in the stack: `web.1@node1`.

    With `all_to_stdout`, also what containers write to stderr goes to stdout, as in Compose.
    """

    def __init__(
        self,
        cluster: ClusterClient,
        stack: str,
        services: Sequence[ServiceDetail],
        *,
        timestamps: bool = False,
        raw: bool = False,
        all_to_stdout: bool = False,
    ) -> None:
        self._cluster = cluster
        self._prefix = f"{stack}_"
        self._names = {each.service.id: each.service.name for each in services}
        self._sources = {id: SourceNames(cluster, id, False, True, False) for id in self._names}
        self._timestamps = timestamps
        self._raw = raw
        errors = sys.stdout if all_to_stdout else sys.stderr
        self._writer = LogWriter(sys.stdout.buffer, errors.buffer, all_to_stdout or same_file())
        self._longest_name = max(map(len, self._names.values()), default=0)
        self._width = 0
        self._printed_ns = dict[str, int]()  # the time of the last line, by task

    async def print(self, wanted: LogOptions) -> None:
        """Print the lines of all services: as they come if they are followed, and else in the order of their times."""
        each = dict.fromkeys(self._names, wanted)
        await (self._follow(each) if wanted.follow else self._print_merged(each, {}))

    async def _follow(self, wanted: Mapping[str, LogOptions]) -> None:
        """Print lines as they come, until the services, which are given by id, are removed."""

        async def of_service(service_id: str) -> None:
            async with aclosing(self._lines(service_id, replace(wanted[service_id], follow=True))) as lines:
                async for line in lines:
                    await self._write(service_id, line)

        readers = [asyncio.create_task(of_service(id)) for id in wanted]
        try:
            await asyncio.gather(*readers)
        finally:
            await cancel_and_wait(*readers)
            self._writer.end_lines()

    async def follow_during(self, wanted: Mapping[str, LogOptions], work: Coroutine[Any, Any, T]) -> T:
        """Follow the logs until `work` is done, and then print the lines that were still on their way."""
        following, working = asyncio.create_task(self._follow(wanted)), asyncio.create_task(work)
        try:
            await asyncio.wait((following, working), return_when=asyncio.FIRST_COMPLETED)
            if following.done():
                following.result()  # raises its error
            outcome = await working
        finally:
            await cancel_and_wait(following, working)
        present = await self._cluster.service_names()
        left = {id: options for id, options in wanted.items() if self._names[id] in present}
        await self._print_merged(left, dict(self._printed_ns))
        return outcome

    async def _print_merged(self, wanted: Mapping[str, LogOptions], after_ns: Mapping[str, int]) -> None:
        async with AsyncExitStack() as opened:
            streams = {
                id: await opened.enter_async_context(aclosing(self._lines(id, options)))
                for id, options in wanted.items()
            }
            heads = {id: line for id, stream in streams.items() if (line := await anext(stream, None))}
            while heads:
                service_id = min(heads, key=lambda id: heads[id].at_ns)
                line = heads.pop(service_id)
                if line.at_ns > after_ns.get(line.task_id, -1):
                    await self._write(service_id, line)
                if following := await anext(streams[service_id], None):
                    heads[service_id] = following
        self._writer.end_lines()

    async def _lines(self, service_id: str, wanted: LogOptions) -> AsyncGenerator[LogLine, None]:
        """Yield the lines of a service. One that has no logs, or is gone, does not keep the others from being shown."""
        try:
            async with aclosing(self._cluster.logs(wanted, service_id)) as lines:
                async for line in lines:
                    if isinstance(line, str):
                        self._warn(line)
                    else:
                        yield line
        except (FailedPrecondition, NotFound) as error:
            self._warn(f"{self._names[service_id]}: {error}")

    def _warn(self, message: str) -> None:
        self._writer.end_lines()
        print_warnings([message])

    async def _write(self, service_id: str, line: LogLine) -> None:
        begin = f"{date(line.at_ns)} " if self._timestamps else ""
        if not self._raw:
            source = (await self._sources[service_id].name(line.task_id, line.node_id)).removeprefix(
                self._prefix
            )
            self._width = max(self._width, len(source) + self._longest_name - len(self._names[service_id]))
            begin += f"{source.ljust(self._width)} | "
        self._writer.write(line, begin.encode())
        self._printed_ns[line.task_id] = line.at_ns
