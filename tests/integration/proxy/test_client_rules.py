"""Deny lists, rate limits, maintenance and their counters in a real HAProxy."""

import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from threading import Event

import pytest
from msgspec.structs import replace

from covey import limits
from covey.model.networks.tables import UNKNOWN_LOGIN, NetworkTable
from covey.model.objects import Maintenance
from covey.model.specs import RouteSettings
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog, RouteTraffic
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.routes.route_access import client_at, send_logins
from tests.support.routes.route_clients import Reply, ask
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

SITE = "http://plain.test"
BALANCER = RouteSettings(trusted_proxies=("127.0.0.1/32",))


def table(tasks: tuple[int, ...] = (1,), **rules: object) -> NetworkTable:
    """`shop` has the rules, as managers send them, and `blog` none."""
    shop = [route("shop.test"), route("plain.test", plain_http=True)]
    made = table_of(
        {"shop": (shop, tasks), "blog": ([route("plain.test/blog", plain_http=True)], [2])}, BALANCER
    )
    first = replace(made.services[0], **{"route_login": UNKNOWN_LOGIN if rules else "", **rules})
    return replace(made, services=(first, *made.services[1:]))


def get(bed: ProxyBed, client: str, path: str = "/") -> Reply:
    return bed.client.get(SITE + path, {"X-Forwarded-For": client})


def headers(bed: ProxyBed, path: str = "/") -> dict[str, str]:
    with closing(bed.client.connect(SITE)) as connection:
        connection.request("GET", path)
        return {name.lower(): value for name, value in connection.getresponse().getheaders()}


def traffic(bed: ProxyBed) -> RouteTraffic:
    return next(each for each in bed.proxy.read_traffic() if (each.host, each.path) == ("plain.test", ""))


def until_counted(bed: ProxyBed, **figures: int) -> RouteTraffic:
    """HAProxy counts an answer only after it has sent it."""

    def find() -> RouteTraffic | None:
        now = traffic(bed)
        return now if all(getattr(now, name) == each for name, each in figures.items()) else None

    return wait_until(f"the counters {figures}", find, details=lambda: str(traffic(bed)))


def logged(bed: ProxyBed, asked: ReadRouteLog) -> RouteLog:
    async def read() -> RouteLog:
        return [each async for each in bed.proxy.read_log(asked)].pop()

    return bed.wait(read)


def test_a_deny_list_refuses_the_real_client_on_all_paths_or_below_one(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    bed.apply(table(route_deny=("192.0.2.64/27", "2001:db8:0:1::/64", "/admin=198.51.100.7/32")))
    answers = {
        "192.0.2.64": 403,
        "::ffff:192.0.2.95": 403,
        "2001:db8:0:1:f::9": 403,
        "192.0.2.70, 10.0.0.1": 200,
    }
    answers |= {"192.0.2.96": 200, "2001:db8:0:2::1": 200, "198.51.100.7": 200, "10.0.0.1, 192.0.2.70": 403}
    assert {each: get(bed, each).status for each in answers} == answers
    assert client_at(bed, "192.0.2.65").get(SITE, {"X-Forwarded-For": "10.0.0.1"}).status == 403
    assert (get(bed, "192.0.2.64", "/admin").status, get(bed, "192.0.2.64", "/blog").task) == (403, "2")
    below = (
        "/admin",
        "/admin/x",
        "/ADMIN",
        "/%61dmin",
        "//admin",
        "/x/../admin",
        "/admin;a",
        "/admin%2Fx",
        "/%2561dmin",
    )
    paths = dict.fromkeys(below, 403) | {"/x/..;/admin": 400, "/administrator": 200, "/x/../y": 200}
    assert {each: get(bed, "198.51.100.7", each).status for each in paths} == paths
    assert get(bed, "198.51.100.8", "/admin").status == 200
    wait_until("the log", lambda: logged(bed, ReadRouteLog(tail=1)).requests[0].status == 200)
    assert logged(bed, ReadRouteLog(tail=1, errors=True)).requests[0].cause == "the path is ambiguous"
    assert logged(bed, ReadRouteLog(tail=99)).requests[0].cause == "the client's address is on the deny list"
    assert not bed.wait(bed.proxy.audit).findings


def test_a_rate_limit_counts_each_client_and_the_longest_path(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    bed.apply(table(route_rate_limit=("5/h", "/login=2/h")))

    def statuses(client: str, *paths: str) -> list[int]:
        return [get(bed, client, each).status for each in paths]

    assert statuses("192.0.2.1", "/login", "/Login/", "/login", "/%6cogin;x") == [200, 200, 429, 429]
    assert statuses("192.0.2.1", *"//////", "/blog") == [*[200] * 5, 429, 200]
    assert statuses("::ffff:192.0.2.1", "/login") + statuses("192.0.2.2", "/login") == [429, 200]
    subnet = ("2001:db8::1", "2001:db8::2", "2001:db8::ffff:0:0:3", "2001:db8:0:1::1")
    assert [get(bed, each, "/login").status for each in subnet] == [200, 200, 429, 200]
    assert [headers(bed, "/login").get("retry-after") for _ in range(3)] == [None, None, "3600"]
    bed.apply(table(route_rate_limit=("/login=3/h",), route_deny=("/login/x=10.0.0.0/8",)))
    assert statuses("192.0.2.1", "/login/x", "/login", "/") == [200, 429, 200], (
        "refused ones have not counted"
    )


def test_a_client_that_waits_as_told_is_admitted_again(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table(route_rate_limit=("2/s",)))
    assert wait_until("a refusal", lambda: headers(bed).get("retry-after")) == "1"
    time.sleep(1.1)  # what the answer asks for is the subject here
    assert bed.client.get(SITE).status == 200


def test_maintenance_shows_its_page_to_all_but_named_clients_and_counts_no_error(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    message = 'Zoë\'s <script>x</script>\n"back" at 100%[src] \\n $HOME'
    bed.apply(table(maintenance=Maintenance(1, message, allow_from=("192.0.2.0/24",))))
    send_logins(bed)
    status, text, _ = get(bed, "198.51.100.7")
    assert status == 503
    assert "Zoë&#x27;s &lt;script&gt;x&lt;/script&gt;<br>&quot;back&quot; at 100%[src] \\n $HOME" in text
    sent = headers(bed)
    assert (sent["retry-after"], sent["cache-control"]) == (str(limits.maintenance_retry_after_s), "no-store")
    assert sent["content-type"] == "text/html; charset=utf-8"
    assert (get(bed, "192.0.2.9").task, get(bed, "198.51.100.7", "/blog").task) == ("1", "2")
    assert bed.client.get("http://shop.test/.well-known/acme-challenge/" + "t" * 43).status == 200
    assert bed.client.get("http://node/covey-health").status == 200
    until_counted(bed, requests=1, server_errors=0, refused=2, in_maintenance=True)
    assert logged(bed, ReadRouteLog(tail=99)).requests[0].cause == "the service is in maintenance"
    assert not logged(bed, ReadRouteLog(tail=9, errors=True)).requests

    page = "<p>\t€ %s; a</p>".ljust(limits.maintenance_page_bytes_max - 2, "x")
    bed.apply(table((), maintenance=Maintenance(1, page=page)))
    assert get(bed, "192.0.2.9")[:2] == bed.client.get("https://shop.test")[:2] == (503, page)
    assert not bed.wait(bed.proxy.audit).findings
    page = "\ufeff<p\r\nid=a>%0A\n</p><script>// b\nlet c = `d\ne`</script>\n"
    bed.apply(table(maintenance=Maintenance(1, page=page)))
    with closing(bed.client.connect(SITE)) as kept:
        for method, body in (("GET", page), ("HEAD", ""), ("POST", page)):
            kept.request(method, "/")
            assert kept.getresponse().read() == body.encode()
    bed.apply(table())
    assert (get(bed, "198.51.100.7").task, traffic(bed).in_maintenance) == ("1", False)
    assert bed.api.read_map("pages.map") == {}


def test_a_route_without_a_task_answers_with_a_page(bed: ProxyBed) -> None:
    bed.apply(table(()))
    status, text, _ = bed.client.get(SITE)
    assert (status, "<h1>Temporarily unavailable</h1>" in text, headers(bed)["retry-after"]) == (
        503,
        True,
        "10",
    )
    until_counted(bed, server_errors=2, refused=0)


def test_a_login_stays_in_force_beside_these_rules(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table(route_rate_limit=("2/h",), route_login=f"{UNKNOWN_LOGIN}staff"))
    send_logins(bed, staff="ada:secret")
    assert [bed.client.get(SITE).status for _ in range(3)] == [401, 401, 429]
    until_counted(bed, requests=0, refused=3)


def test_changes_of_the_rules_lose_no_request_and_admit_no_denied_client(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table(route_deny=("198.51.100.7/32",)))
    pid, done = bed.pid, Event()

    def visit(client: str) -> Counter[int]:
        seen = Counter[int]()
        with closing(bed.client.connect(SITE)) as kept:
            while not done.is_set():
                seen[ask(kept, "/login", {"X-Forwarded-For": client}).status] += 1
        return seen

    with ThreadPoolExecutor() as pool:
        visits = [pool.submit(visit, each) for each in ("192.0.2.9", "198.51.100.7")]
        try:
            for number in range(30):
                closed = Maintenance(1, str(number), allow_from=("192.0.2.9/32", f"10.0.0.{number}/32"))
                denied, rates = ("198.51.100.7/32", f"10.{number}.0.0/16"), (f"/login={900_000 + number}/m",)
                bed.apply(
                    table(
                        route_deny=denied, route_rate_limit=rates, maintenance=closed if number % 3 else None
                    )
                )
        finally:
            done.set()
    admitted, refused = (each.result() for each in visits)
    assert (set(admitted), set(refused), bed.pid) == ({200}, {403}, pid)
    until_counted(bed, answers=admitted[200], refused=refused[403])


def test_the_times_of_answers_are_summed_up_and_the_log_can_begin_at_a_time(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table())
    bed.client.get(f"{SITE}/first")
    before = until_counted(bed, answers=1)
    began_ns = time.time_ns()
    assert bed.client.get(f"{SITE}/?ms=300").status == 200
    took_ms = (time.time_ns() - began_ns) / 1e6
    after = until_counted(bed, answers=2)
    assert 290 <= after.answers_ms - before.answers_ms <= took_ms + 10
    since = ReadRouteLog(tail=9, since_ns=began_ns + 200_000_000)
    log = wait_until("the line", lambda: (found := logged(bed, since)).requests and found)
    assert ([each.path for each in log.requests], log.kept_since_ns) == (["/"], 0)
    within_its_millisecond = ReadRouteLog(tail=9, since_ns=log.requests[0].at_ns + 999_999)
    assert logged(bed, within_its_millisecond).requests == log.requests
    with closing(bed.client.connect(SITE)) as kept:
        for _ in range(limits.proxy_log_bytes // 800):
            ask(kept, "/" + "x" * 800)
    assert logged(bed, since).kept_since_ns > since.since_ns


def test_a_request_without_an_answer_counts_with_the_time_that_it_has_waited(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table())
    before, began_s = traffic(bed), time.monotonic()
    with closing(bed.client.connect(SITE)) as leaving:
        leaving.request("GET", "/?ms=20000")
        wait_until("the request", lambda: any(e.requests for e in bed.api.read_state().servers.values()))
        time.sleep(0.5)  # how long it waits is the subject here
    after = wait_until("its time", lambda: (now := traffic(bed)).answers > before.answers and now)
    assert after.answers - before.answers == 1
    assert 490 <= after.answers_ms - before.answers_ms <= (time.monotonic() - began_s) * 1000 + 10
    bed.apply(table(()))
    assert (bed.client.get(SITE).status, traffic(bed).answers) == (503, after.answers), (
        "it waited for no task"
    )


@pytest.mark.parametrize(
    ("rules", "status"), [({"maintenance": Maintenance(1)}, "503"), ({"route_rate_limit": ("1/h",)}, "429")]
)
def test_a_form_that_is_still_on_its_way_gets_its_refusal(bed: ProxyBed, rules: dict, status: str) -> None:
    bed.start_tasks(1, 2)
    bed.apply(table(**rules))
    send_logins(bed)
    bed.client.get("https://shop.test")
    form = ("--data-binary", "x" * limits.proxy_refused_body_bytes, "-o", "/dev/null", "-w", "%{http_code}")
    command = bed.client.curl("https://shop.test/", "--http2", *form)
    answers = [subprocess.run(command, capture_output=True, text=True, check=False) for _ in range(10)]
    assert {(each.returncode, each.stdout) for each in answers} == {(0, status)}
