"""Which errors of the proxy reach the node's log. tests/integration/proxy has the lines of a real HAProxy."""

from agent.proxy.request_log import ErrorLimiter, parse_request
from covey import limits
from covey.v1.route_traffic_pb2 import RouteRequest


def test_errors_beyond_the_allowance_of_their_cause_are_summed_when_the_period_ends() -> None:
    limiter, most = ErrorLimiter(), limits.proxy_errors_logged_max
    flood, other = [RouteRequest(cause="a")] * (most + 5), RouteRequest(cause="b")
    assert len(limiter.messages(flood, 7, 100)) == most
    assert limiter.messages([*flood, other, RouteRequest(status=500)], 0, 159) == ["- - - - 0B 0ms - (b)"]
    assert limiter.messages([], 0, 160) == [
        f"{most + 10} more requests failed within 1m: a",
        "7 more requests failed within 1m: too many to read their causes",
    ]
    assert len(limiter.messages(flood, 0, 161)) == most


def test_a_path_cannot_steer_a_terminal_and_other_lines_are_no_requests() -> None:
    found = parse_request("R 1 200 9 -- 3 192.0.2.1 e1_10.0.0.1_80 GET a.test /\x1b[2J\x9b", {})
    assert found
    assert (found.path, found.task) == ("/\\x1b[2J\\x9b", "10.0.0.1:80")
    for line in (
        "",
        "3 events dropped",
        "R 1 200 9 -- 3 192.0.2.1",
        "No such event sink. Possible values are :",
    ):
        assert parse_request(line, {}) is None
