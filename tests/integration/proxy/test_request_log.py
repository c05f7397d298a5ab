"""What a real HAProxy did can be seen: its own errors in the node's log, and all requests for those who ask."""

import ssl
import subprocess
from collections.abc import AsyncGenerator
from contextlib import aclosing

import pytest

from covey import limits
from covey.model.specs import RouteSettings
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog, RouteRequest
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
ROUTES = {
    "shop": ([route("shop.test", plain_http=True)], [1]),
    "none": ([route("none.test", plain_http=True)], []),
    "deaf": ([route("deaf.test", plain_http=True)], [2]),
}


def kept(bed: ProxyBed, asked: ReadRouteLog) -> list[RouteRequest]:
    async def read() -> list[RouteRequest]:
        return [request async for each in bed.proxy.read_log(asked) for request in each.requests]

    return bed.wait(read)


@pytest.mark.campaign
def test_each_error_is_logged_with_its_cause_at_a_bounded_rate(
    bed: ProxyBed, caplog: pytest.LogCaptureFixture
) -> None:
    bed.start_failing_tasks(1)
    bed.apply(table_of(ROUTES))
    for _ in range(3 * limits.proxy_errors_logged_max):
        bed.client.get("http://other.test/a")
    for url in (
        "shop.test/fine",
        "shop.test/close?token=secret",
        "none.test/",
        "deaf.test/",
        "x/covey-health",
    ):
        bed.client.get(f"http://{url}")
    bed.client.get("http://shop.test", {"Cookie": "x" * 40_000})
    with pytest.raises(ssl.SSLError):
        bed.client.get("https://other.test")

    wait_until("the last error", lambda: "the connection failed: SSL handshake failure" in caplog.text)
    logged = [each.getMessage() for each in caplog.records if each.levelname == "WARNING"]
    causes = [each.partition("(")[2].rstrip(")") for each in logged]
    assert causes[:-1] == [
        *["no route for this host and path"] * limits.proxy_errors_logged_max,
        "the task's connection ended without a valid answer",
        "the route has no active task",
        "no task accepted the connection",
        "the request is not valid HTTP, or its headers are too large or too many",
    ]
    assert logged[-5].startswith("127.0.0.1 GET shop.test/close 502 ")
    assert " shop.1 (" in logged[-5]
    assert "secret" not in caplog.text


def test_requests_are_kept_and_followed_also_into_the_next_process(bed: ProxyBed) -> None:
    bed.start_failing_tasks(1)
    bed.apply(table_of(ROUTES))
    for url in ("shop.test/a", "shop.test/b?token=secret", "none.test/c"):
        bed.client.get(f"http://{url}")
    leaving = bed.client.curl("http://shop.test/wait", "-m", "0.2", "--connect-to", "::127.0.0.1:")
    subprocess.run(leaving, capture_output=True, check=False)
    wait_until("all", lambda: len(kept(bed, ReadRouteLog(tail=9))) == 4)
    found = kept(bed, ReadRouteLog(tail=2, host="shop.test"))
    assert [(each.path, each.status, each.task, each.cause) for each in found] == [
        ("/b", 200, "shop.1", ""),
        ("/wait", 0, "shop.1", "the client disconnected"),
    ]
    assert [each.path for each in kept(bed, ReadRouteLog(tail=9, errors=True))] == ["/c", "/wait"]

    logs: AsyncGenerator[RouteLog, None] = bed.proxy.read_log(ReadRouteLog(follow=True))

    async def next_paths() -> list[str]:
        return [each.path for each in (await anext(logs)).requests]

    async def close() -> None:
        async with aclosing(logs):
            pass

    assert bed.wait(next_paths) == []
    bed.client.get("http://shop.test/d")
    assert bed.wait(next_paths) == ["/d"]
    bed.apply(table_of(ROUTES, RouteSettings(https_port=8443)))
    bed.client.get("http://shop.test/e")
    assert bed.wait(next_paths) == ["/e"]
    bed.wait(close)
