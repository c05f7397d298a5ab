"""`covey route logs`: the requests that the nodes' proxies serve."""

import json
import time
from collections.abc import Sequence
from contextlib import aclosing

import click
from click import echo
from click.core import ParameterSource

from cli.app import as_usage_error, print_notes, print_warnings, run
from cli.options import example
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.route_log import NodeLog, read_route_log
from covey.errors import NotFound, Unavailable
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.quantity import counted
from covey.parse import amounts
from covey.parse.routes import route
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteRequest
from covey.wording import text
from covey.wording.route_requests import request_text

_TAIL_MAX = 10_000


@click.command(epilog=example("covey route logs", "covey route logs --errors --no-follow shop.example.com"))
@click.argument("name", metavar="[HOST]", default="")
@click.option(
    "--errors", is_flag=True, help="Only requests that failed at the proxy, or got a status of 500 or higher."
)
@click.option("--node", "node_names", multiple=True, metavar="NODE", help="Only this node; may be repeated.")
@click.option(
    "-n",
    "--tail",
    type=click.IntRange(0, _TAIL_MAX),
    default=20,
    help="Number of earlier requests to show first. With --since, the default is all.",
)
@click.option(
    "--since",
    help="Only requests since this time: 10m ago, or a date such as 2030-01-31T12:00:00Z. Each node keeps its last few "
    "thousand.",
)
@click.option("-f", "--follow/--no-follow", default=True, help="Keep printing new requests (the default).")
@click.option("--format", "form", type=click.Choice(["json"]), help="json: one object per line.")
@click.pass_obj
def logs(
    host: Host,
    *,
    name: str,
    errors: bool,
    node_names: Sequence[str],
    tail: int,
    since: str | None,
    follow: bool,
    form: str | None,
) -> None:
    """Follow the requests to routes on all nodes, or those for one host.

    A line has time, node, client, request, status, bytes, duration and task, and the cause if the request failed at the
    proxy. It is written when the request ends, and never has the query or a header.
    """
    now_ns = time.time_ns()
    since_ns = 0 if since is None else as_usage_error(lambda: amounts.since_ns(since, now_ns))
    if since_ns > now_ns:
        raise click.UsageError(f"--since {since!r} is in the future; a date without a zone is in UTC")
    is_default = click.get_current_context().get_parameter_source("tail") is ParameterSource.DEFAULT
    shown = None if since is not None and is_default else tail

    async def work() -> None:
        asked = ReadRouteLog(
            tail=_TAIL_MAX if shown is None else shown,
            follow=follow,
            errors=errors,
            host=route(name).host if name else "",
            since_ns=since_ns,
        )
        async with connect(host) as cluster:

            async def nodes() -> list[Node]:
                return [
                    each for each in await cluster.nodes() if not node_names or node_name(each) in node_names
                ]

            if unknown := sorted(set(node_names) - set(map(node_name, await nodes()))):
                raise NotFound(f"no node is named {unknown[0]}; `covey node ls` lists them")
            async with aclosing(read_route_log(cluster.channel, nodes, asked)) as answers:
                first = await anext(answers)
                _print(first, form, shown, since_ns)
                if not follow and (failed := [each.node for each in first if each.error]):
                    raise Unavailable(f"the requests of {text.first_few(failed)} are missing")
                async for more in answers:
                    _print(more, form)

    run(work)


def _print(answers: Sequence[NodeLog], form: str | None, tail: int | None = None, since_ns: int = 0) -> None:
    # Agents of the last release also send earlier ones.
    requests = [(each.node, one) for each in answers for one in each.log.requests if one.at_ns >= since_ns]
    requests.sort(key=lambda each: each[1].at_ns)
    for node, request in requests if tail is None else requests[max(len(requests) - tail, 0) :]:
        echo(_json(node, request) if form else f"{text.date(request.at_ns)} {node} {request_text(request)}")
    print_notes(
        f"{each.node} no longer has its requests from before {text.date(each.log.kept_since_ns)}"
        for each in answers
        if each.log.kept_since_ns
    )
    print_warnings(f"no requests from {each.node}: {each.error}" for each in answers if each.error)
    print_warnings(
        f"{each.node} serves too many requests to show all: {counted(each.log.skipped, 'request')} left out"
        for each in answers
        if each.log.skipped
    )


def _json(node: str, request: RouteRequest) -> str:
    fields = ("client", "method", "host", "path", "status", "size", "duration_ms", "task", "cause")
    return json.dumps(
        {"time": text.date(request.at_ns), "node": node} | {name: getattr(request, name) for name in fields}
    )
