"""Requests, errors and times by route, for people and for Prometheus. Pure."""

from collections.abc import Iterator, Mapping, Sequence

from covey.metrics.family import MetricFamily, counter, gauge
from covey.v1.route_traffic_pb2 import RouteTraffic

from .client_rules import is_in_maintenance
from .desired import ServedRoutes
from .state import BackendFigures, RouteEntry


def route_traffic(
    served: ServedRoutes, entries: Mapping[str, RouteEntry], backends: Mapping[str, BackendFigures]
) -> Iterator[RouteTraffic]:
    """Return the figures of the routes that HAProxy has, from those of their backends."""
    for key in sorted(entries.keys() & served.routes.keys()):
        each, (counts, response_ms, abandoned) = served.routes[key], backends[entries[key].backend]
        own = counts.since(entries[key].before)
        yield RouteTraffic(
            host=each.route.host,
            path=each.route.path,
            service_name=each.service_name,
            requests=own.requests,
            client_errors=own.client_errors,
            server_errors=own.server_errors,
            response_ms=response_ms if own.requests else 0,
            abandoned=abandoned,
            refused=own.refused,
            answers=own.answers,
            answers_ms=own.answers_ms,
            in_maintenance=is_in_maintenance(entries[key].rules),
        )


def route_families(traffic: Sequence[RouteTraffic]) -> Iterator[MetricFamily]:
    """Return the metrics of routes."""
    labels = ("route", "service")
    routes = {(each.host + each.path, each.service_name): each for each in traffic}
    yield counter(
        "covey_route_requests_total",
        "Requests that this node's proxy has received for a route, without those that it redirected or refused.",
        {key: each.requests for key, each in routes.items()},
        labels,
    )
    yield counter(
        "covey_route_errors_total",
        "Requests for a route that were answered with a `code` of `4xx` or `5xx`, by a task or by the proxy.",
        {
            (*key, code): number
            for key, each in routes.items()
            for code, number in (("4xx", each.client_errors), ("5xx", each.server_errors))
        },
        (*labels, "code"),
    )
    yield gauge(
        "covey_route_response_seconds",
        "Time until a task begins to answer: a moving average over about 1,000 requests.",
        {key: each.response_ms / 1000 for key, each in routes.items()},
        labels,
    )
