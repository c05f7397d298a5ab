"""Refuses conflicts: a host and path belongs to one service, and while there are routes, the proxies' ports to none.
Redirects must form no loop.

Nothing is allocated for a route, so only these checks prevent conflicts. A change that passes them touches the `Cluster`
object: of two concurrent ones, one fails its version check, is retried, and then sees the other.
"""

from collections.abc import Container, Iterable, Mapping, Sequence

from covey import limits
from covey.errors import AlreadyExists, ResourceExhausted
from covey.model.objects import Cluster, Service
from covey.model.routing.routes import route_key, route_settings
from covey.model.specs import HttpRoute, PortConfig, RouteSettings, ServiceSpec
from covey.model.states import Protocol
from covey.model.updates.canaries import until_trial_ends
from covey.validation.routes import check_redirects
from manager.store.draft import Draft
from manager.store.routes import claimed_routes
from manager.store.view import View

from .ports import claimed_ports, services_naming

_MOVE = "`covey cluster update --route-http-port PORT --route-https-port PORT`"


def claim_routes(
    draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str] = ()
) -> None:
    """Refuse the new routes and ports of a service that collide with those of others, apart from `together`."""
    _check_count(len(spec.endpoint.routes))  # first, as it bounds the search for loops
    settings = route_settings(draft.all(Cluster))
    had = before.endpoint if before is not None else ServiceSpec().endpoint
    if spec.endpoint.routes != had.routes and not together:
        _refuse_loops(draft, spec, had.routes)
    keys = set(map(route_key, had.routes))
    new = [key for key in map(route_key, spec.endpoint.routes) if key not in keys]
    port = _proxy_port(spec.endpoint.ports, settings)
    if not new and (not port or _proxy_port(had.ports, settings)):
        return

    def counts(other: Service) -> bool:
        return other.name != spec.name and other.name not in together

    taken = {route_key(route): other for other, route in claimed_routes(draft) if counts(other)}
    if port and (
        name := spec.name if spec.endpoint.routes else next((each.name for each in taken.values()), "")
    ):
        raise ResourceExhausted(
            f"port {port}/tcp serves the routes of the cluster, such as those of {name}; use a route instead, "
            f"publish another port, or move routes with {_MOVE}"
        )
    if new:
        _check_free(spec, new, taken)
        for other, number in _publishers(draft, settings):
            if counts(other):
                raise ResourceExhausted(
                    f"routes need port {number}/tcp of every node, which service {other.name} publishes; "
                    f"give that service a route or another port instead, or move routes with {_MOVE}"
                )
    for cluster in draft.all(Cluster):
        draft.touch(cluster)


def _refuse_loops(draft: Draft, spec: ServiceSpec, had: Sequence[HttpRoute]) -> None:
    """Refuse routes that close a loop. Removing one can, too: another with a shorter prefix takes its requests.

    A service can always be removed. If that leaves a loop, proxies answer 503 in its place.
    """
    others = [route for other, route in claimed_routes(draft) if other.name != spec.name]
    # Of the two sides of a trial, the redirect counts.
    others.sort(key=lambda route: bool(route.redirect_host))
    if any(route.redirect_host for route in (*others, *spec.endpoint.routes)):
        check_redirects([*others, *spec.endpoint.routes], [*others, *had])
        for cluster in draft.all(Cluster):
            draft.touch(cluster)


def _check_free(spec: ServiceSpec, new: Iterable[str], taken: Mapping[str, Service]) -> None:
    """Refuse routes that others have, and too many. `taken` has the others by route."""
    for key in new:
        if key in taken:
            raise AlreadyExists(
                f"route {key} is taken by service {taken[key].name}{until_trial_ends(taken[key])}; use another host or "
                f"path, or remove it from that service with `covey service update --route-rm {key} {taken[key].name}`"
            )
    _check_count(len(taken) + len(spec.endpoint.routes))


def _check_count(count: int) -> None:
    if count > limits.routes_max:
        raise ResourceExhausted(
            f"the cluster would have {count} routes, more than the maximum of {limits.routes_max}; remove some"
        )


def check_proxy_ports(view: View, settings: RouteSettings) -> None:
    """Refuse to move the routes that a cluster has to a port that a service publishes."""
    if any(claimed_routes(view)):
        for other, number in _publishers(view, settings):
            raise ResourceExhausted(
                f"routes cannot move to port {number}/tcp, which service {other.name} publishes; choose another port"
            )


def _proxy_port(ports: Iterable[PortConfig], settings: RouteSettings) -> int:
    """Return the first of the proxies' ports that these ports open, in any mode and on any address; else 0."""
    opened = (
        each.published_port for port in ports for each in port.opened() if each.protocol is Protocol.TCP
    )
    return next((number for number in opened if number in (settings.http_port, settings.https_port)), 0)


def _publishers(view: View, settings: RouteSettings) -> list[tuple[Service, int]]:
    """List the services that publish one of the proxies' ports, each with its number."""
    services = services_naming(view, (settings.http_port, settings.https_port))
    found = ((each, claimed_ports(view, each)) for each in services if not each.pending_delete)
    return [(each, number) for each, ports in found if (number := _proxy_port(ports, settings))]
