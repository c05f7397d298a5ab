"""Adds up what the nodes' proxies have counted for each route, and makes rates of it. Pure."""

from collections.abc import Iterable
from typing import NamedTuple

from covey.client.route_traffic import NodeTraffic
from covey.v1.route_traffic_pb2 import RouteTraffic

_WINDOW_NS = 10_000_000_000  # rates are of one to two such times
_PERIOD_NS_MIN = 1_500_000_000
_PERIOD_NS_PER_NODE = 20_000_000  # each reading passes through a manager


class RouteLoad(NamedTuple):
    """What a route has served since the proxies started. It `is_failing` if server errors are recent, or all it has had.

    `requests_per_s` is None before the second reading, and `response_ms` before the first request.
    """

    requests: int
    client_errors: int
    server_errors: int
    response_ms: float | None
    requests_per_s: float | None
    is_failing: bool


class TrafficMeter:
    """The last readings, and earlier ones to compare them with, by node id."""

    def __init__(self) -> None:
        self.readings = dict[str, NodeTraffic]()
        self._before = dict[str, NodeTraffic]()
        self._next_before = dict[str, NodeTraffic]()
        self._read_ns = self._window_ns = 0

    def is_due(self, now_ns: int) -> bool:
        """Tell whether it is time to ask the nodes again."""
        return abs(now_ns - self._read_ns) >= max(_PERIOD_NS_MIN, len(self.readings) * _PERIOD_NS_PER_NODE)

    def add(self, readings: Iterable[NodeTraffic], now_ns: int) -> None:
        """Take the answers of all nodes."""
        self.readings, self._read_ns = {each.node.id: each for each in readings}, now_ns
        if abs(now_ns - self._window_ns) >= _WINDOW_NS:
            answered = {id: each for id, each in self.readings.items() if each.error is None}
            self._before, self._next_before = self._next_before or answered, answered
            self._window_ns = now_ns

    def load(self, route: str) -> RouteLoad:
        """Add up the nodes for a host and path."""
        found = [each.routes[route] for each in self.readings.values() if route in each.routes]
        requests = sum(each.requests for each in found)
        server_errors = sum(each.server_errors for each in found)
        changes = [change for id in self.readings if (change := self._change(id, route)) is not None]
        return RouteLoad(
            requests,
            sum(each.client_errors for each in found),
            server_errors,
            sum(each.response_ms * each.requests for each in found) / requests if requests else None,
            sum(rate for rate, _ in changes) if changes else None,
            0 < requests <= server_errors or any(failed for _, failed in changes),
        )

    def _change(self, node_id: str, route: str) -> tuple[float, bool] | None:
        """Return a node's requests per second, by its own clock, and whether some failed. None after a restart."""
        before, after = self._before.get(node_id), self.readings[node_id]
        if before is None or route not in after.routes:
            return None
        old, new = before.routes.get(route, RouteTraffic()), after.routes[route]
        if new.requests < old.requests or after.at_ns <= before.at_ns:
            return None
        rate = (new.requests - old.requests) * 1e9 / (after.at_ns - before.at_ns)
        return rate, new.server_errors > old.server_errors
