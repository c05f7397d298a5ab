"""What becomes of a request when its task, the task's node or the client goes away; and large or slow requests."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from covey import limits
from covey.model.states import EndpointState
from devcluster import namespaces
from tests.support.faults import delaying_relay
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.root
VERSIONS = ("--http2", "--http1.1")
URL = "https://shop.test"
SHOP = [route("shop.test")]


def serve(bed: ProxyBed, *tasks: int) -> None:
    bed.start_failing_tasks(*tasks)
    bed.apply(table_of({"shop": (SHOP, tasks)}))
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})


def curl(bed: ProxyBed, path: str, *options: str) -> list[str]:
    """Asks for `/first` and then for the path, on one connection: only there does a client send a request again."""
    report = ("-o", "/dev/null", "-o", "/dev/null", "-w", "%{http_code} ", "-m", str(TIMEOUT_S))
    return bed.client.curl(f"{URL}/{{first,{path}}}", *report, *options)


def statuses(command: list[str]) -> list[str]:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


@contextmanager
def waiting(bed: ProxyBed, path: str, *options: str) -> Iterator[list[subprocess.Popen[str]]]:
    """A request by each version of HTTP that has reached its task."""
    first, second = (curl(bed, path, version, *options) for version in VERSIONS)
    with (
        subprocess.Popen(first, stdout=subprocess.PIPE, text=True) as one,
        subprocess.Popen(second, stdout=subprocess.PIPE, text=True) as other,
    ):
        try:
            wait_until("both requests", lambda: bed.noted(f"got /{path}") == 2)
            yield [one, other]
        finally:
            one.kill()
            other.kill()


def cut_off(bed: ProxyBed, task: int) -> None:
    """As if its host had lost power: nothing comes back, not even a reset."""
    rules = (
        f"table ip off {{ chain in {{ type filter hook input priority 0; ip daddr 127.0.1.{task} drop; }}; }}"
    )
    subprocess.run(namespaces.command(bed.namespace, ["nft", rules]), check=True)


def test_a_request_that_a_task_has_read_is_not_delivered_again(bed: ProxyBed) -> None:
    serve(bed, 1, 2, 3)
    posts = [(path, "-d", "x=1") for path in ("close", "reset", "junk")]
    for version in VERSIONS:
        for path, *options in (*posts, ("close",), ("exit", "-d", "x=1")):
            before = bed.noted(f"got /{path}")
            assert statuses(curl(bed, path, version, *options)) == ["200", "502"], (version, path)
            assert bed.noted(f"got /{path}") == before + 1, (version, path)
    wait_until("one task to be left", lambda: sum(each.poll() is None for each in bed.tasks.values()) == 1)


def test_a_large_upload_is_not_delivered_again(bed: ProxyBed) -> None:
    serve(bed, 1, 2)
    (bed.run / "large").write_bytes(bytes(20_000_000))
    upload = ("--data-binary", f"@{bed.run / 'large'}", "-H", "Expect:")
    for number, version in enumerate(VERSIONS, 1):
        assert statuses(curl(bed, "close", version, *upload)) == ["200", "502"]
        assert bed.noted("got /close") == number
    # The task ends while the body is on its way. By HTTP/1.1, HAProxy 2.6 then closes the client's connection.
    for number, version in enumerate(VERSIONS[: 1 if bed.version < (3, 0) else 2], 1):
        assert statuses(curl(bed, "unread", version, *upload))[1] != "200"
        assert bed.noted("got /unread") == number


@pytest.mark.parametrize("path", ["wait", "stream"])
def test_a_task_learns_that_its_client_has_left(bed: ProxyBed, path: str) -> None:
    serve(bed, 1)
    with waiting(bed, path):
        assert not bed.noted(f"left /{path}")
    wait_until("the task to notice", lambda: bed.noted(f"left /{path}") == 2)
    assert [each.server_errors for each in bed.proxy.read_traffic()] == [0]


@pytest.mark.parametrize("end", ["task ended", "node down"])
def test_requests_stay_at_a_draining_task_and_end_when_it_is_gone(bed: ProxyBed, end: str) -> None:
    serve(bed, 1)
    bed.start_failing_tasks(2)
    table = table_of({"shop": (SHOP, [1, 2])})
    draining, other = changed(table.endpoints[0], state=EndpointState.DRAINING), table.endpoints[1]
    with waiting(bed, "wait", "-d", "x=1", "-m", str(limits.proxy_unreachable_s - 5)) as clients:
        bed.apply(changed(table, endpoints=(draining, other)))  # this waits a second for open requests
        assert [each.poll() for each in clients] == [None, None]
        cut_off(bed, 1)
        left = [changed(draining, node_down=True)] if end == "node down" else []
        bed.apply(changed(table, endpoints=(*left, other)))
        assert [each.communicate()[0] for each in clients] == ["200 502 "] * 2
    assert bed.noted("got /wait") == 2


@pytest.mark.campaign
def test_requests_at_a_dead_node_end_without_an_agent(bed: ProxyBed) -> None:
    serve(bed, 1)
    with waiting(bed, "wait", "-d", "x=1", "-m", str(2 * limits.proxy_unreachable_s)) as clients:
        bed.stop_agent()
        cut_off(bed, 1)
        assert [each.communicate()[0] for each in clients] == ["200 502 "] * 2


@pytest.mark.campaign
def test_a_task_that_is_too_slow_gives_504_once(bed: ProxyBed) -> None:
    serve(bed, 1)
    bed.apply(table_of({"shop": ([changed(SHOP[0], timeout_ns=1_000_000_000)], [1])}))
    with waiting(bed, "wait", "-d", "x=1") as clients:
        assert [each.communicate()[0] for each in clients] == ["200 504 "] * 2
    assert bed.noted("got /wait") == 2
    assert sum(each.answers_ms for each in bed.proxy.read_traffic()) >= 1_990, "both waits count"


@pytest.mark.campaign
def test_at_50_ms_an_upload_by_http2_takes_at_most_twice_as_long(bed: ProxyBed) -> None:
    serve(bed, 1)
    (bed.run / "large").write_bytes(bytes(20_000_000))
    # As much is under way as Linux lets a sender have (net.ipv4.tcp_wmem): 4 MB for each round trip.
    bed.start([sys.executable, "-IS", delaying_relay.__file__, "8443", "443", "25", str(2 << 20)])
    far = replace(bed.client, https_port=8443)
    wait_until("the relay", lambda: far.get(URL).status == 200)

    def seconds(version: str) -> float:
        options = (version, "-f", "-T", str(bed.run / "large"), "-H", "Expect:", "-w", "%{time_total}")
        return float(subprocess.run(far.curl(f"{URL}/up", *options), capture_output=True, check=True).stdout)

    by_http2, by_http1 = map(min, zip(*(map(seconds, VERSIONS) for _ in range(3)), strict=True))
    print(f"20 MB at 50 ms: {by_http2:.2f} s by HTTP/2, {by_http1:.2f} s by HTTP/1.1")
    assert by_http2 <= 2 * by_http1


def test_headers_pass_up_to_their_limits(bed: ProxyBed) -> None:
    serve(bed, 1)
    small = "; ".join(f"c{number}=1" for number in range(500))
    for version in VERSIONS:
        assert statuses(curl(bed, "many", version, "-H", f"Cookie: {small}")) == ["200", "200"]
        assert statuses(curl(bed, "a", version, "-H", f"Cookie: a={'x' * 30_000}")) == ["200", "200"]
    assert bed.client.get(URL, {f"x-{number}": "1" for number in range(500)}).status == 200
    assert bed.client.get(URL, {"Cookie": "x" * 40_000}).status in (400, 431)
