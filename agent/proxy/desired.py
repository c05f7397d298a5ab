"""What the proxy should serve, computed from the table of the ingress network. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from covey.model.networks.tables import EndpointRow, NetworkTable
from covey.model.routing.routes import redirect_loops, route_key
from covey.model.specs import HttpRoute, RouteSettings
from covey.model.states import EndpointState
from covey.validation.routes import route_fault

from .access import RouteAccess, route_access
from .client_rules import ClientRules, client_rules


class ServedRoute(NamedTuple):
    """A route with its active tasks: `ADDRESS:PORT` by the name of the server."""

    route: HttpRoute
    service_name: str
    servers: Mapping[str, str]
    access: RouteAccess
    rules: ClientRules = ClientRules()


class ServedRoutes(Struct, frozen=True):
    """All routes of the cluster, by host and path."""

    network_id: str
    settings: RouteSettings
    routes: Mapping[str, ServedRoute]

    @property
    def https_hosts(self) -> set[str]:
        """The hosts that need a certificate."""
        return {each.route.host for each in self.routes.values() if not each.route.plain_http}

    @property
    def logins(self) -> set[str]:
        """The names of the logins that routes ask for."""
        return {each.access.login for each in self.routes.values()} - {""}


def served_routes(table: NetworkTable) -> ServedRoutes | None:
    """Return the routes in a table; None if it has none.

    Managers refuse invalid routes. They are left out here as well, because their text could become a command. They
    refuse loops of redirects, too, but removing a service can leave one. A route without tasks then takes its place.
    """
    services = [each for each in table.services if each.routes]
    if not services:
        return None
    active = defaultdict[str, list[EndpointRow]](list)
    for row in table.endpoints:
        if row.state is EndpointState.ACTIVE and row.addresses:
            active[row.service_id].append(row)
    routes = {
        route_key(route): ServedRoute(
            route,
            service.name,
            {} if route.redirect_host else dict(_server(row, route) for row in active[service.service_id]),
            route_access(service),
            rules,
        )
        for service in services
        for rules in [client_rules(service)]
        for route in service.routes
        if not route_fault(route)
    }
    for key in redirect_loops(each.route for each in routes.values()):
        routes[key] = routes[key]._replace(route=replace(routes[key].route, redirect_host=""))
    return ServedRoutes(table.network_id, services[0].route_settings or RouteSettings(), routes)


class ReachableTasks(NamedTuple):
    """The tasks that can still answer: their names by `endpoint_of`, and their addresses."""

    names: Mapping[str, str]
    addresses: frozenset[str]

    def ended(self, servers: Iterable[str]) -> set[str]:
        """Return the `ADDRESS:PORT` of the servers whose tasks have ended, or whose nodes are down.

        An address that another task has got is left out. That task resets the old connections when they are probed.
        """
        found = (name.rpartition("/")[2].split("_") for name in servers)
        return {
            f"{words[1]}:{words[2]}" for words in found if len(words) >= 3 and words[1] not in self.addresses
        }


def reachable_tasks(table: NetworkTable) -> ReachableTasks:
    """Return those of a table, also the ones that drain, or whose service has lost its routes."""
    rows = [row for row in table.endpoints if not row.node_down]
    names = {_endpoint(row): row.task_name for row in rows}
    return ReachableTasks(names, frozenset(address for row in rows for address in row.addresses))


def endpoint_of(server: str) -> str:
    """Return the part of a server's name that stands for its endpoint."""
    return server.partition("_")[0]


def _endpoint(row: EndpointRow) -> str:
    return "".join(filter(str.isalnum, row.endpoint_id))


def _server(row: EndpointRow, route: HttpRoute) -> tuple[str, str]:
    """The name and the address of a server. Another protocol, or another task at the same address, is another server."""
    address, port = min(map(ip_address, row.addresses), key=lambda each: each.version), route.target_port
    return f"{_endpoint(row)}_{address}_{port}_{route.protocol}".removesuffix("_"), f"{address}:{port}"
