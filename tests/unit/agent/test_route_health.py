"""When a node reports that a route fails, and when it takes that back."""

from agent.proxy.route_health import ERRORS_FORGOTTEN_MS, RouteHealth
from covey import limits
from covey.model.objects import NodeDescription, RouteFault
from covey.model.routing.route_faults import first_faults
from covey.v1 import objects_pb2
from covey.v1.route_traffic_pb2 import RouteTraffic
from covey.wire.codec import to_message


class Checks:
    """One route, checked every 5 s."""

    def __init__(self, old_errors: int = 0) -> None:
        self.health, self.now_ms, self.probes = RouteHealth(), 0, 0
        self.traffic = RouteTraffic(host="a.test", requests=old_errors, server_errors=old_errors)
        self.health.count([self.traffic], 0)

    def __call__(self, good: int = 0, bad: int = 0, probe: str = "", port: int = 81) -> str:
        self.now_ms += 5_000
        self.traffic.requests += good + bad
        self.traffic.server_errors += bad
        self.health.count([self.traffic], self.now_ms)
        for key in self.health.suspects:
            self.probes += 1
            self.health.probed(key, port, probe)
        return " ".join(each.reason for each in self.health.faults())


def test_a_route_that_mostly_works_is_not_probed() -> None:
    check = Checks()
    assert [check(100, 20) for _ in range(5)] == [""] * 5
    assert check.probes == 0


def test_a_closed_port_is_reported_until_it_opens_even_without_requests() -> None:
    check = Checks()
    assert [check(bad=30, probe="refused"), check(probe="refused")] == ["", "refused"]
    check.now_ms += 2 * ERRORS_FORGOTTEN_MS
    assert [check(probe="refused"), check(bad=5), check()] == ["refused", "", ""]


def test_a_task_that_listens_a_moment_late_is_not_reported() -> None:
    check = Checks()
    assert [check(bad=50, probe="refused"), check(5, 20), check(50)] == ["", "", ""]


def test_another_port_starts_anew() -> None:
    check = Checks()
    check(bad=1, probe="refused")
    assert [check(probe="refused"), check(probe="refused", port=82)] == ["refused", ""]


def test_errors_of_tasks_count_until_requests_succeed_or_are_old() -> None:
    check = Checks()
    assert [check(bad=6), check(), check(bad=6), check(), check(good=3)] == ["", "", "errors", "errors", ""]
    assert check(bad=10) == "errors"
    check.now_ms += ERRORS_FORGOTTEN_MS
    assert check() == ""


def test_a_new_agent_finds_a_closed_port_again_but_not_old_errors() -> None:
    closed, mended = Checks(old_errors=100), Checks(old_errors=100)
    assert [closed(probe="refused"), closed(probe="refused")] == ["", "refused"]
    assert [mended(), mended()] == ["", ""]


def test_counters_that_begin_again_are_not_negative() -> None:
    check = Checks()
    check(good=1_000)
    check.traffic = RouteTraffic(host="a.test")
    assert check(bad=10) == "errors"


def test_many_faults_leave_room_in_the_description() -> None:
    faults = first_faults(RouteFault(f"host{n}.example.com/api", 65_535, "no-answer") for n in range(1_000))
    size = to_message(NodeDescription(route_faults=faults), objects_pb2.NodeDescription).ByteSize()
    assert len(faults) > 20
    assert size <= limits.node_route_faults_chars_max + 10
