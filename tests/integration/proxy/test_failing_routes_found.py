"""A route that fails is found from the counters of a real HAProxy."""

from contextlib import closing
from unittest.mock import patch

import pytest

from agent.proxy.route_watcher import RouteWatcher
from covey.model.objects import RouteFault
from covey.usage_metrics import ServiceTraffic
from tests.support.routes.proxy_bed import PORT, ProxyBed, route, table_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root


def test_a_dead_route_is_named_although_its_clients_leave_before_the_answer(bed: ProxyBed) -> None:
    table = table_of({"shop": ([route("plain.test", plain_http=True)], [1])})
    bed.apply(table)
    watcher = RouteWatcher(bed.proxy, lambda: [table], lambda _answers: None)
    assert bed.wait(watcher.check) == ()
    with patch.object(bed.proxy, "read_traffic", side_effect=AssertionError("idle routes are not read")):
        assert bed.wait(watcher.check) == ()
    with closing(bed.client.connect("http://plain.test")) as connection:
        connection.request("GET", "/")
        wait_until("the request to have a task", lambda: " srv=e1_" in bed.api.ask("show sess"))
    assert wait_until("the fault", lambda: bed.wait(watcher.check)) == (
        RouteFault("plain.test", PORT, "refused"),
    )


def test_requests_from_before_the_agent_are_not_counted_although_it_takes_over_late(bed: ProxyBed) -> None:
    table, answers = table_of({"shop": ([route("plain.test", plain_http=True)], [1])}), list[ServiceTraffic]()
    bed.start_tasks(1)
    bed.apply(table)
    for _ in range(5):
        bed.client.get("http://plain.test")
    bed.stop_agent()
    bed.start_agent()
    watcher = RouteWatcher(bed.proxy, lambda: [table], answers.extend)
    bed.wait(watcher.check)
    bed.apply(table)
    bed.wait(watcher.check)
    assert answers == []
    bed.client.get("http://plain.test")
    wait_until("the new request", lambda: bed.wait(watcher.check) or answers)
    assert [each[:-1] for each in answers] == [("shop", 1, 0, 0, 1)]
