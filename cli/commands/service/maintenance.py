"""`covey service maintenance`."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import click
from click import echo
from msgspec.structs import replace

from cli.app import as_usage_error, print_warnings, run
from cli.docker_compat import DockerCompatGroup
from cli.options import example
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.route_traffic import read_route_traffic
from covey.client.routes import set_maintenance
from covey.errors import InvalidArgument, Unavailable
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import Maintenance
from covey.model.states import NodeState
from covey.parse.access import allow_list
from covey.validation.client_rules import check_maintenance

CONFIRM_PAUSE_S, CONFIRM_WAIT_S = 0.1, 10.0

_services = click.argument("services", nargs=-1, required=True, metavar="SERVICE...")


@click.group(cls=DockerCompatGroup)
def maintenance() -> None:
    """Show visitors a maintenance page, or the site again."""


@maintenance.command(
    epilog=example(
        "covey service maintenance on --message 'Back at 14:00' --allow-from 192.0.2.7 web",
        "covey service maintenance on --page closed.html web",
    )
)
@_services
@click.option("--message", metavar="TEXT", help="Show this text on a plain page; '' shows the standard text.")
@click.option(
    "--page",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Show this HTML file instead. It must not need other files of the site.",
)
@click.option(
    "--allow-from",
    multiple=True,
    metavar="CIDR",
    help="Let these addresses and subnets still reach the site. Repeat it, or use commas; none admits nobody.",
)
@click.pass_obj
def on(
    host: Host, services: Sequence[str], message: str | None, page: Path | None, allow_from: Sequence[str]
) -> None:
    """Answer the requests to the routes of services with 503 and a page.

    No task is restarted, and deploys do not end it. A second call keeps what it does not give.
    """

    def checked() -> Maintenance:
        asked = Maintenance(0, _text(message or ""), _read(page) if page else "", _admitted(allow_from))
        check_maintenance(asked)
        return asked

    asked = as_usage_error(checked)

    def changed(had: Maintenance) -> Maintenance:
        shown = had if message is None and page is None else asked
        return replace(shown, allow_from=(asked if allow_from else had).allow_from)

    run(lambda: _set(host, services, changed))


@maintenance.command(epilog=example("covey service maintenance off web"))
@_services
@click.pass_obj
def off(host: Host, services: Sequence[str]) -> None:
    """End the maintenance of services."""
    run(lambda: _set(host, services, None))


def _text(message: str) -> str:
    if message.encode(errors="ignore").decode() != message:
        raise InvalidArgument("--message is not in UTF-8; set the terminal's encoding, or give a page")
    return message


def _read(page: Path) -> str:
    try:
        text = page.read_bytes().decode()
    except UnicodeError:
        raise InvalidArgument(f"{page} is not text in UTF-8; save it again as that") from None
    if not text.removeprefix("\N{BYTE ORDER MARK}").strip():
        raise InvalidArgument(f"{page} is empty; give a file with HTML, or use --message")
    return text


def _admitted(texts: Sequence[str]) -> tuple[str, ...]:
    if not texts or [each.strip().lower() for each in texts] == ["none"]:
        return ()
    if not (subnets := allow_list(",".join(texts))):
        raise InvalidArgument(
            "with --allow-from any, nobody would see the page; name addresses, or write none"
        )
    return subnets


async def _set(host: Host, names: Sequence[str], change: Callable[[Maintenance], Maintenance] | None) -> None:
    async with connect(host) as cluster:
        services = [(await cluster.get_service(name)).service for name in names]
        for each in services:
            asked = change(each.maintenance or Maintenance()) if change else None
            if asked is not None or each.maintenance is not None:
                print_warnings(await retry_on_conflict(partial(set_maintenance, cluster, each.id, asked)))
            echo(_state(each.name, asked))
        await _confirm(cluster, {each.name for each in services}, is_on=change is not None)


def _state(name: str, now: Maintenance | None) -> str:
    if now is None:
        return f"{name} is not in maintenance"
    admitted = f"only {', '.join(now.allow_from)}" if now.allow_from else "nobody"
    return f"{name} is in maintenance; its routes admit {admitted}"


async def _confirm(cluster: ClusterClient, names: set[str], *, is_on: bool) -> None:
    """Wait for the proxies, so that the next line of a script may change the site's data."""
    poll, nodes = Poll(CONFIRM_PAUSE_S, CONFIRM_WAIT_S), await cluster.nodes()
    away = [each for each in nodes if should_serve_routes(each) and each.status.state is not NodeState.READY]
    if away:
        print_warnings(
            [
                f"nodes that are not ready answer as before, if they still run: {listed(sorted(map(node_name, away)))}"
            ]
        )
    while nodes := [
        each.node
        for each in await read_route_traffic(cluster.channel, nodes)
        if each.error
        or any(e.in_maintenance != is_on for e in each.routes.values() if e.service_name in names)
    ]:
        if not await poll.again():
            raise Unavailable(
                f"the change is stored, but these nodes have not confirmed it: {listed(sorted(map(node_name, nodes)))}; "
                "`covey node ls` shows their problems, and repeating this command checks again"
            )
