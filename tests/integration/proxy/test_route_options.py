"""The options of routes with a real HAProxy. Each is set and taken away while the same process runs."""

import re
import select
import socket
import ssl
import subprocess
from contextlib import closing
from email.message import Message
from typing import Any

import pytest
from msgspec.structs import replace

from agent.proxy.config import configuration
from covey.io import netns
from covey.model.networks.tables import NetworkTable
from covey.model.specs import HttpRoute, RouteSettings
from covey.parse.routes import routes
from tests.support.routes.proxy_bed import PORT, ProxyBed, table_of
from tests.support.routes.route_clients import echoes

pytestmark = pytest.mark.root

TRUSTING = RouteSettings(trusted_proxies=("127.0.0.0/8",))
HSTS = "strict-transport-security"


def table(**services: tuple[str, list[int]]) -> NetworkTable:
    return table_of(
        {
            name: (
                [replace(each, target_port=80 if each.redirect_host else PORT) for each in routes(text)],
                tasks,
            )
            for name, (text, tasks) in services.items()
        },
        TRUSTING,
    )


def serve(bed: ProxyBed, *hosts: str, **services: tuple[str, list[int]]) -> int:
    """Start the tasks and HAProxy, and return its process id."""
    bed.start_tasks(*{task for _, tasks in services.values() for task in tasks})
    bed.apply(table(**services))
    bed.set_certificates({host: bed.certificate(host) for host in hosts})
    return bed.pid


def headers(bed: ProxyBed, url: str, sent: dict[str, str] | None = None) -> Message:
    with closing(bed.client.connect(url)) as connection:
        connection.request("GET", "/" + url.split("/", 3)[3], headers=sent or {})
        with connection.getresponse() as response:
            return response.headers


def cookie(bed: ProxyBed, url: str, sent: str = "") -> str:
    return headers(bed, url, {"Cookie": sent}).get("set-cookie", "").partition(";")[0]


def tasks_with(bed: ProxyBed, url: str, sent: str) -> set[str]:
    return {bed.client.get(url, {"Cookie": sent}).task for _ in range(6)}


def test_a_cookie_keeps_a_client_at_its_task_until_that_goes(bed: ProxyBed) -> None:
    pid, url = serve(bed, "a.test", web=("a.test", [1, 2]), api=("a.test/api", [3, 4])), "https://a.test/"
    assert not cookie(bed, url)
    api = ("a.test/api,sticky=true http://plain.test,sticky=My.id", [3, 4])
    bed.apply(table(web=("a.test,sticky=true", [1, 2]), api=api))
    assert re.fullmatch(
        r"covey_task=[0-9a-f]{20}; Path=/; HttpOnly; SameSite=Lax; Secure", headers(bed, url)["set-cookie"]
    )
    assert re.fullmatch(
        r"My\.id=\w+; Path=/; HttpOnly; SameSite=Lax", headers(bed, "http://plain.test/")["set-cookie"]
    )
    assert "; Path=/api; " in headers(bed, f"{url}api/x")["set-cookie"]

    first, second, for_api = cookie(bed, url), cookie(bed, url), cookie(bed, f"{url}api")
    (task,), (other,) = (
        tasks_with(bed, url, first),
        tasks_with(bed, url, f"a=b; {for_api}; c=; {second}; d=e"),
    )
    assert {task, other} == {"1", "2"}
    assert len(tasks_with(bed, f"{url}api", f"{first}; {for_api}")) == 1
    assert not cookie(bed, url, first)
    by_h2 = subprocess.run(
        bed.client.curl(url, "-H", "Cookie: a=b", "-H", f"Cookie: {first}", url, url),
        capture_output=True,
        check=True,
        text=True,
    )
    assert by_h2.stdout.count(f"task={task} ") == 3
    for unknown in (for_api, "covey_task=", "covey_task=e1_127.0.1.1_8000", "covey_task=%[src]", "x" * 9000):
        assert tasks_with(bed, url, unknown) == {"1", "2"}
        assert cookie(bed, url, unknown) in (first, second)

    bed.tasks[int(task)].kill()  # and is still in the table
    bed.tasks[int(task)].wait()
    assert (tasks_with(bed, url, first), cookie(bed, url, first)) == ({other}, second)
    bed.start_tasks(int(task))
    bed.apply(table(web=("a.test,sticky=true", [int(other)])))
    assert (tasks_with(bed, url, first), cookie(bed, url, first)) == ({other}, second)
    bed.apply(table(web=("a.test", [1, 2])))
    assert (tasks_with(bed, url, second), cookie(bed, url), bed.pid) == ({"1", "2"}, "", pid)


def test_a_redirect_keeps_path_query_and_port_and_a_loop_is_not_served(bed: ProxyBed) -> None:
    pid, get = serve(bed, "a.test", "www.a.test", web=("a.test www.a.test", [1])), bed.client.get
    bed.apply(
        table(web=("a.test www.a.test,redirect=a.test www.a.test/kept http://old.test,redirect=a.test", [1]))
    )
    assert get("https://www.a.test/a%20b?c=%[src]")[::2] == (308, "https://a.test/a%20b?c=%[src]")
    assert (
        get("https://www.a.test//b.test", {"Host": "WWW.a.test:8443"}).location
        == "https://a.test:8443//b.test"
    )
    assert get("http://www.a.test/x").location == "https://www.a.test/x"
    assert get("http://www.a.test/x", {"X-Forwarded-Proto": "https"}).location == "https://a.test/x"
    assert get("http://old.test/x").location == "http://a.test/x"
    assert get("https://www.a.test/kept").task == "1"
    bed.apply(table(web=("a.test,redirect=www.a.test www.a.test,redirect=a.test", [1])))
    assert get("https://a.test").status == 503
    bed.apply(table(web=("a.test www.a.test", [1])))
    assert (get("https://www.a.test").task, bed.pid) == ("1", pid)


def test_hsts_comes_with_every_answer_by_https_and_none_by_http(bed: ProxyBed) -> None:
    pid = serve(bed, "a.test", web=("a.test", [1]))
    assert HSTS not in headers(bed, "https://a.test/")
    bed.apply(
        table(
            web=("a.test,hsts=true a.test/old,hsts=1h,redirect=b.test", [1]), none=("a.test/none,hsts=0s", [])
        )
    )
    ages = {path: headers(bed, f"https://a.test/{path}")[HSTS] for path in ("", "old", "none")}
    assert ages == {"": "max-age=31536000", "old": "max-age=3600", "none": "max-age=0"}
    assert HSTS not in headers(bed, "http://a.test/")
    assert HSTS in headers(bed, "http://a.test/", {"X-Forwarded-Proto": "https"})
    assert bed.pid == pid


def test_a_stripped_prefix_is_told_in_a_header(bed: ProxyBed) -> None:
    def received(path: str) -> tuple[str, list[str] | None]:
        reply = bed.client.get(f"https://a.test{path}")
        return reply.text.split("\n")[1].split(" ")[1], reply.sent_headers.get("x-forwarded-prefix")

    pid = serve(bed, "a.test", web=("a.test a.test/v1.0/api", [1]))
    assert received("/v1.0/api/headers") == ("/v1.0/api/headers", None)
    bed.apply(table(web=("a.test a.test/v1.0/api,strip-prefix=true", [1])))
    for rest in ("/headers", "//headers", "/v1.0/api/headers", "/a%2F|\\1$0/headers", "/?a=/headers"):
        assert received(f"/v1.0/api{rest}") == (rest, ["/v1.0/api"])
    for spelled in ("/v1.0/%61pi", "//v1.0/./api", "/v1.0/api/../api"):
        assert received(f"{spelled}/a%2F+b/headers") == ("/a%2F+b/headers", ["/v1.0/api"])
    assert received("/v1.0/api?a=/headers")[0] == "/?a=/headers"
    assert received("/v1x0/api/headers") == ("/v1x0/api/headers", None)
    by_h2 = subprocess.run(
        bed.client.curl("https://a.test/v1.0/api/headers"), capture_output=True, check=True
    )
    assert b"\nGET /headers HTTP/1.1" in by_h2.stdout
    assert bed.pid == pid


def test_a_timeout_ends_requests_of_its_route_only_and_no_websocket(bed: ProxyBed) -> None:
    pid = serve(bed, "a.test", web=("a.test a.test/slow", [1]))
    bed.apply(table(web=("a.test,timeout=1s a.test/slow,timeout=24h", [1])))
    with bed.client.websocket("https://a.test") as opened:
        assert bed.client.get("https://a.test/?ms=20000").status == 504
        assert bed.client.get("https://a.test/slow?ms=1500").status == 200
        assert echoes(opened)
    assert bed.pid == pid


def test_a_wildcard_serves_one_level_of_names_that_have_no_route_of_their_own(bed: ProxyBed) -> None:
    pid, get = (
        serve(bed, "own.a.test", web=("own.a.test part.a.test/api", [1]), rest=("", [2])),
        bed.client.get,
    )
    bed.apply(table(web=("own.a.test part.a.test/api", [1]), rest=("*.a.test *.a.test/api/v2", [2])))
    bed.set_certificates({host: bed.certificate(host) for host in ("own.a.test", "*.a.test")}, "thumb")
    urls = {"x.a.test": "2", "own.a.test/api/v2": "1", "part.a.test/api": "1", "part.a.test/other": "2"}
    assert {url: get(f"https://{url}").task for url in urls} == urls
    assert get("http://x.a.test/y").location == "https://x.a.test/y"
    for host in ("a.test", "x.y.a.test", "*.a.test", ".a.test", "xa.test"):
        assert get("https://x.a.test", {"Host": host}).status in (400, 404), host
    with pytest.raises(ssl.SSLError):
        get("https://x.y.a.test")
    bed.apply(table(web=("own.a.test", [1])))
    assert (get("http://x.a.test").status, bed.pid) == (404, pid)


def test_an_option_that_managers_would_refuse_never_reaches_haproxy(bed: ProxyBed) -> None:
    serve(bed, web=("http://a.test", [1]))
    odd = HttpRoute("b.test", target_port=PORT, plain_http=True, sticky_cookie="a\nc.test/ r1:http:0:0:0")
    bed.apply(table_of({"web": ([odd, HttpRoute("a.test", "", PORT, plain_http=True)], [1])}))
    assert [bed.client.get(f"http://{name}.test").status for name in "abc"] == [200, 404, 404]


@pytest.mark.campaign
@pytest.mark.parametrize("version", ["--http1.1", "--http2"])
def test_a_long_timeout_is_not_cut_short_by_that_for_clients(
    bed: ProxyBed, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    """The default of five minutes is made one second here. The task is silent before its answer, and within it."""

    def with_short_timeouts(*given: Any, **more: Any) -> tuple[str, str]:
        text, digest = configuration(*given, **more)
        text, count = re.subn(r"(timeout (client|server)) \d+s", r"\1 1s", text)
        assert count == 2
        return text, digest

    monkeypatch.setattr("agent.proxy.node_proxy.configuration", with_short_timeouts)
    serve(bed, "a.test", web=("a.test", [1]))
    bed.apply(table(web=("a.test,timeout=1m", [2])))
    with netns.socket_inside(bed.namespace, socket.AF_INET, socket.SOCK_STREAM) as listener:
        listener.bind(("127.0.1.2", PORT))
        listener.listen()
        listener.settimeout(30)
        with (
            subprocess.Popen(
                bed.client.curl("https://a.test", version, "-m30"), stdout=subprocess.PIPE
            ) as curl,
            listener.accept()[0] as task,
        ):
            task.recv(4096)
            for part in (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na", b"b"):
                assert not select.select([task], [], [], 1.5)[0], "the proxy has closed the connection"
                task.sendall(part)
            assert curl.communicate()[0] == b"ab"
