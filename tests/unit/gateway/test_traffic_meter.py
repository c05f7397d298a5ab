"""The dashboard's numbers of a route, from the counters of several nodes."""

from covey.client.route_traffic import NodeTraffic
from covey.errors import Unavailable
from covey.model.objects import Node
from covey.v1.route_traffic_pb2 import RouteTraffic
from gateway.dashboard.pages.traffic_meter import RouteLoad, TrafficMeter

S = 10**9


def reading(node: str, at_s: int, requests: int, errors: int = 0, ms: int = 0) -> NodeTraffic:
    counted = RouteTraffic(requests=requests, server_errors=errors, response_ms=ms)
    return NodeTraffic(Node(node), at_s * S, {"a.test": counted}, None)


def test_nodes_are_added_up_each_by_its_own_clock() -> None:
    meter = TrafficMeter()
    meter.add(
        [reading("a", 10, requests=30, errors=1, ms=10), reading("b", 500, requests=10, ms=50)], 100 * S
    )
    assert meter.load("a.test") == RouteLoad(
        requests=40, client_errors=0, server_errors=1, response_ms=20, requests_per_s=None, is_failing=False
    )
    meter.add([reading("a", 12, requests=50, errors=2), reading("b", 504, requests=30)], 102 * S)
    assert meter.load("a.test") == RouteLoad(
        requests=80, client_errors=0, server_errors=2, response_ms=0, requests_per_s=15, is_failing=True
    )
    assert meter.load("b.test") == RouteLoad(
        requests=0, client_errors=0, server_errors=0, response_ms=None, requests_per_s=None, is_failing=False
    )


def test_a_proxy_that_restarts_and_a_node_that_returns_make_no_rate() -> None:
    meter = TrafficMeter()
    meter.add(
        [reading("a", 1, 900), NodeTraffic(Node("b"), 0, {}, Unavailable("")), reading("c", 1, 0)], 100 * S
    )
    meter.add([reading("a", 2, 5), reading("b", 2, 900, 9), reading("c", 2, 3)], 102 * S)
    load = meter.load("a.test")
    assert load.requests_per_s == 3
    assert not load.is_failing


def test_an_error_counts_for_a_while() -> None:
    meter, failing = TrafficMeter(), list[bool]()
    for at_s, errors in ((100, 0), (102, 1), (104, 1), (110, 1), (120, 1)):
        meter.add([reading("a", at_s, at_s, errors)], at_s * S)
        failing.append(meter.load("a.test").is_failing)
    assert failing == [False, True, True, True, False]
