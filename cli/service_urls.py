"""Prints where services answer: at their routes, and those of a dev cluster on this machine."""

from collections.abc import Collection, Iterable

from click import echo
from msgspec.structs import replace

from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.localhost import LocalhostForwards, localhost_forwards
from covey.errors import Unavailable
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import Cluster, Node
from covey.model.routing.routes import route_settings, route_url, unserved_texts
from covey.model.specs import RouteSettings, ServiceSpec
from covey.model.states import Protocol

from .app import print_warnings, run


def print_urls(host: Host, services: Collection[str], *, err: bool = False) -> None:
    """Print a line for each published port of the services with these names; nothing unless it is a dev cluster."""
    forwards = forwards_or_warning(host)
    for port in forwards.ports if forwards else ():
        if port.service in services:
            echo(port, err=err)


def print_routes(host: Host, specs: Iterable[ServiceSpec], *, err: bool = False) -> None:
    """Print a line for each route of services that the manager has just accepted."""
    routes = [(spec.name, route) for spec in specs for route in spec.endpoint.routes]
    if not routes:
        return

    async def read() -> tuple[Cluster, list[Node]]:
        async with connect(host) as manager:
            return await manager.cluster(), await manager.nodes()

    cluster, nodes = run(read)
    settings = _on_this_machine(host, route_settings([cluster]))
    for name, route in routes:
        echo(f"{name} answers at {route_url(route, settings)}", err=err)
    willing = [node for node in nodes if should_serve_routes(node)]
    print_warnings(unserved_texts(willing or nodes))


def _on_this_machine(host: Host, settings: RouteSettings) -> RouteSettings:
    """Return the settings with the ports of localhost that lead to them, if this is a dev cluster."""
    forwards = forwards_or_warning(host)
    local = {
        port.published: port.local
        for port in (forwards.ports if forwards else ())
        if port.protocol is Protocol.TCP and not port.problem
    }
    http, https = settings.http_port, settings.https_port
    return replace(settings, http_port=local.get(http, http), https_port=local.get(https, https))


def forwards_or_warning(host: Host) -> LocalhostForwards | None:
    """Return what a dev cluster forwards. If it has ceased to, warn: the command can do its work without."""
    try:
        return localhost_forwards(host)
    except Unavailable as error:
        print_warnings([str(error)])
        return None
