"""`covey events`."""

import json
import time
from collections.abc import Callable
from contextlib import aclosing

import click

from covey import gotemplate, limits
from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.errors import CoveyError, InvalidArgument, Unavailable
from covey.gotemplate import Template
from covey.io.waiting import Poll, within
from covey.model.names import node_name
from covey.model.objects import ClusterVersion
from covey.parse import amounts
from covey.wording.events import FILTERS, ClusterEvent, EventReader, matches

from ..app import print_warnings, run
from ..options import Filters, OutputFormat, ParsedType, example
from ..show.docker_fields import event_fields


def _filter(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not equals or key not in FILTERS:
        raise InvalidArgument(
            f"{text!r} is not a filter; write one like type=node, with {', '.join(FILTERS)}"
        )
    return key, value


@click.command(
    epilog=example(
        "covey events --since 10m --filter type=task --filter event=failed", "covey events --format json"
    )
)
@click.option(
    "--since",
    help="Begin with the events since this time: 10m for ten minutes ago, or a date such as 2030-01-31T12:00:00Z. "
    "Managers keep those of the last few thousand changes.",
)
@click.option("--until", help="End at this time. [default: never]")
@click.option(
    "-f",
    "--filter",
    "filters",
    type=ParsedType("filter", _filter),
    multiple=True,
    help="Show only matching events: type=task, event=failed, name=web, node=w1 or id=ID. Several values of one key "
    "are alternatives.",
)
@click.option(
    "--format",
    "shown_as",
    type=OutputFormat(["line", "json"], gotemplate.parse),
    default="line",
    help="Output format: lines, JSON, or a Go template such as '{{.Type}} {{.Action}} {{.Actor.ID}}'.",
)
@click.pass_obj
def events(
    host: Host, since: str | None, until: str | None, filters: Filters, shown_as: str | Template
) -> None:
    """Stream the events of the cluster.

    Services, nodes, networks, secrets and configs are created, updated and removed; tasks change their state.
    Tasks with volumes may also be `waiting-for-data`, or have `started-without-data`; a single container that has left
    its node has `started-without-files`. The event `autoscale` says
    that a service has scaled itself, and why; `run`, that a run of a scheduled job has begun or ended; `oom`, that
    the kernel has killed a process of a running task for lack of memory.
    `network-repaired` says that a node has restored what another program had removed from its network.
    """
    times = ParsedType("time", lambda text: max(1, amounts.since_ns(text, time.time_ns())))  # 0: not given
    since_ns, until_ns = (times.convert(text, None, None) or 0 for text in (since, until))

    def show(event: ClusterEvent) -> None:
        if matches(event, filters) and not 0 < until_ns < event.at_ns:
            click.echo(_text(event, shown_as))

    async def bounded() -> None:
        left_s = (until_ns - time.time_ns()) / 1e9
        await within(left_s if left_s > 0 else None, _follow(host, since_ns, until_ns, show))

    run(bounded)


async def _follow(host: Host, since_ns: int, until_ns: int, show: Callable[[ClusterEvent], None]) -> None:
    """Show events until the time is over. If the manager is gone for a while, go on where it was."""
    reader: EventReader | None = None
    poll = Poll(1, limits.events_reconnect_s)

    async def watch(cluster: ClusterClient, after: ClusterVersion | None) -> Changes:
        nonlocal reader
        reader = reader or await _reader(cluster)
        return cluster.watch_changes(after, 0 if after else since_ns)

    async def retry(error: CoveyError | None) -> bool:
        if error is not None and not (isinstance(error, Unavailable) and await poll.again()):
            raise error
        return error is not None

    async with aclosing(follow_changes(lambda: host, watch, retry)) as changes:
        async for change in changes:
            assert reader is not None, "`watch` comes first"
            poll.restart()
            if not change.changes and 0 < until_ns <= time.time_ns():
                return
            if change.missed:
                print_warnings(["some events are missing: the event buffer overflowed"])
            for event in reader.read(change):
                show(event)


def _text(event: ClusterEvent, shown_as: str | Template) -> str:
    if isinstance(shown_as, Template):
        return shown_as.render(event_fields(event))
    return json.dumps(event.as_json(), ensure_ascii=False) if shown_as == "json" else str(event)


async def _reader(cluster: ClusterClient) -> EventReader:
    services = {each.service.id: each.service.name for each in await cluster.services()}
    return EventReader(services, {each.id: node_name(each) for each in await cluster.nodes()})
