"""Routes to tasks that speak HTTP/2 or TLS, with a real HAProxy, and grpcio at both ends."""

import subprocess
import sys
from contextlib import ExitStack

import pytest
from msgspec.structs import replace

from covey.model.networks.tables import NetworkTable
from devcluster import namespaces
from tests.support.routes.grpc_client import SERVER, grpc_client
from tests.support.routes.proxy_bed import PORT, ProxyBed, route, table_of
from tests.support.routes.route_access import as_user, client_at, send_logins
from tests.support.routes.route_clients import echoes
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
SHOP = "https://shop.test"
PROTOCOLS = ["h2c", pytest.param("https", marks=pytest.mark.campaign)]


def table(protocol: str, *tasks: int, draining: tuple[int, ...] = (), **limits: object) -> NetworkTable:
    routes = [
        replace(each, protocol=protocol)
        for each in (route("shop.test"), route("plain.test", plain_http=True))
    ]
    made = table_of({"shop": (routes, tasks)}, draining=draining)
    return replace(made, services=(replace(made.services[0], **limits),))


def sockets(bed: ProxyBed, state: str, task: int) -> str:
    command = ["ss", "-Htn", "state", state, "src", f"127.0.1.{task}:{PORT}"]
    return subprocess.check_output(namespaces.command(bed.namespace, command), text=True, timeout=60)


def start_tasks(bed: ProxyBed, protocol: str, *tasks: int) -> None:
    (pem := bed.run / "task.pem").write_bytes(bed.certificate("another.test"))
    for task in tasks:
        words = [f"127.0.1.{task}:{PORT}", str(task), *([str(pem)] if protocol == "https" else [])]
        bed.tasks[task] = bed.start([sys.executable, "-I", str(SERVER), *words])
    wait_until("the tasks", lambda: all(sockets(bed, "listening", task) for task in tasks))


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_all_kinds_of_calls_pass_the_limits_and_outlast_a_drain(bed: ProxyBed, protocol: str) -> None:
    start_tasks(bed, protocol, 1, 2)
    bed.apply(table("", 1))
    send_logins(bed, staff="ada:pw")
    with grpc_client(client_at(bed, "192.0.2.1"), SHOP) as client:
        assert client.unary() == "UNAVAILABLE"
        bed.apply(table(protocol, 1))
        assert (client.unary(), client.unary(b"fail")) == ("1", "NOT_FOUND")
        client.check_streams()
        keeps_status = {client.refused_stream() for _ in range(20)} == {"UNIMPLEMENTED"}
        assert keeps_status is (bed.version >= (3, 0)), "serve-https.md says which versions do"
        with grpc_client(bed.client, "http://plain.test") as plain:
            plain.check_streams()

        with client.calling() as calls:
            with client.stream() as echo:
                assert echo(b"before") == b"before"
                bed.apply(table(protocol, 2, draining=(1,)))
                wait_until("calls of the new task", lambda: calls.tasks["2"] > 10)
                assert echo(b"after") == b"after"
            wait_until("no idle connection to hold up the drain", lambda: not sockets(bed, "established", 1))
            wait_until("the old servers to be deleted", lambda: len(bed.api.read_state().servers) == 2)
        assert not calls.lost

        bed.apply(table(protocol, 2, route_login="staff"))
        ada = as_user("ada:pw")["Authorization"]
        assert (client.unary(), client.unary(authorization=ada)) == ("UNAUTHENTICATED", "2")
        bed.apply(table(protocol, 2, allow_from=("198.51.100.0/24",)))
        assert client.unary() == "PERMISSION_DENIED"


@pytest.mark.campaign
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_call_whose_task_dies_reaches_no_other(bed: ProxyBed, protocol: str) -> None:
    """curl would send it again if it were told that nobody has read it."""
    start_tasks(bed, protocol, 1, 2)
    bed.apply(table(protocol, 1, 2))
    send_logins(bed)
    url, command = f"{SHOP}/test.Task/Unary", list[str]()
    for word in ("one", "two", "die"):
        (bed.run / word).write_bytes(b"\0\0\0\0\3" + word.encode())
        options = ("-H", "content-type: application/grpc", "-H", "te: trailers", "-o", "/dev/null")
        one = bed.client.curl(url, *options, "-w", "%{http_code} ", "--data-binary", f"@{bed.run / word}")
        command += ["--next", *one[one.index("--http2") :]] if command else one
    assert subprocess.check_output(command, text=True, timeout=60) == "200 200 502 "
    with grpc_client(bed.client, SHOP) as client:
        assert {client.unary() for _ in range(4)} in ({"1"}, {"2"})


@pytest.mark.campaign
@pytest.mark.parametrize("alpn", ["", "alpn h2,http/1.1"])
def test_a_task_with_tls_is_told_the_host_and_gets_websockets(bed: ProxyBed, alpn: str) -> None:
    """The task is another HAProxy, which refuses a handshake without its name."""
    bed.start_tasks(2)
    (bed.run / "task.pem").write_bytes(bed.certificate("shop.test"))
    (bed.run / "task.cfg").write_text(
        "global\n maxconn 50\nlisten task\n mode http\n timeout client 1m\n timeout server 1m\n timeout connect 1m\n"
        f" bind 127.0.1.1:{PORT} ssl crt task.pem strict-sni {alpn}\n server plain 127.0.1.2:{PORT}\n"
    )
    bed.start(["haproxy", "-C", str(bed.run), "-f", "task.cfg"])
    wait_until("the task", lambda: sockets(bed, "listening", 1))
    bed.apply(table("https", 1))
    send_logins(bed)
    assert [bed.client.get(SHOP).task for _ in range(3)] == ["2"] * 3
    with bed.client.websocket(SHOP) as websocket:
        assert echoes(websocket)


def test_a_hundred_open_streams_block_no_call(bed: ProxyBed) -> None:
    start_tasks(bed, "h2c", 1)
    bed.apply(table("h2c", 1))
    with grpc_client(bed.client, "http://plain.test") as client, ExitStack() as streams:
        for _ in range(100):
            assert streams.enter_context(client.stream())(b"open") == b"open"
        assert client.unary() == "1"
