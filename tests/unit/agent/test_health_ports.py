"""What health ports tell load balancers outside the cluster."""

import asyncio
import json
import socket
from collections.abc import Iterable

import pytest
from msgspec.structs import replace

from agent.health_ports.active_tasks import ActiveTasks, TaskCounts
from agent.health_ports.health_port_server import HealthPortServer, reply
from covey import limits
from covey.io import call_errors
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import PortConfig
from covey.model.states import EndpointState, MeshMode
from tests.support.faults.injected_bug import bug
from tests.support.waiting import until, wait_until_async

LOCAL = PortConfig(target_port=80, published_port=8080, mesh=MeshMode.LOCAL, health_port=8081)


def row(task_id: str, node_id: str = "here", **more: EndpointState) -> EndpointRow:
    state = more.get("state", EndpointState.ACTIVE)
    return EndpointRow(task_id, task_id=task_id, node_id=node_id, service_id="s", state=state)


def table(*rows: EndpointRow, ports: tuple[PortConfig, ...] = (LOCAL,)) -> NetworkTable:
    return NetworkTable("n", endpoints=rows, services=(ServiceRow("s", "shop", ports=ports),))


def answers(tables: Iterable[NetworkTable], node_id: str) -> dict[int, TaskCounts]:
    return ActiveTasks(node_id).by_health_port(tables)


def test_active_tasks_of_this_node_count_once() -> None:
    draining = row("t3", state=EndpointState.DRAINING)
    seen = table(row("t1"), row("t2", "there"), draining)
    assert answers([seen], "here") == {8081: {"shop": 1}}
    assert answers([seen, replace(seen, network_id="m")], "here") == {8081: {"shop": 1}}
    assert answers([table(row("t2", "there"), draining)], "here") == {8081: {"shop": 0}}


def test_only_changed_tables_are_counted_again() -> None:
    following = ActiveTasks("here")
    seen, other = table(row("t1")), replace(table(row("t2")), network_id="m")
    assert following.by_health_port([seen, other]) == {8081: {"shop": 2}}
    assert following.by_health_port([seen, replace(other, endpoints=())]) == {8081: {"shop": 1}}
    assert following.by_health_port([other]) == {8081: {"shop": 1}}
    assert following.by_health_port([]) == {}


def test_a_service_without_health_port_is_not_counted() -> None:
    assert answers([table(row("t1"), ports=(PortConfig(target_port=80, published_port=8080),))], "here") == {}


def test_http_responses() -> None:
    said = reply(b"GET / HTTP/1.1\r\n\r\n", {"shop": 2})
    head, body = said.split(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200 OK\r\n")
    assert json.loads(body) == {"active_tasks": {"shop": 2}}
    assert f"Content-Length: {len(body)}".encode() in head
    assert reply(b"HEAD /x HTTP/1.0\r\n\r\n", {"shop": 0}).startswith(b"HTTP/1.1 503 ")
    assert reply(b"HEAD /x HTTP/1.0\r\n\r\n", {"shop": 0}).endswith(b"\r\n\r\n")
    assert reply(b"POST / HTTP/1.1\r\n\r\n", {"shop": 1}).startswith(b"HTTP/1.1 405 ")


def status(port: int, request: bytes = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n") -> bytes:
    """The first line of the response; empty if there is none."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=30) as asking:
            asking.sendall(request)
            return asking.recv(1000).split(b"\r\n")[0]
    except ConnectionError:
        return b""


def test_ports_are_opened_and_a_port_in_use_is_reported() -> None:
    async def test() -> None:
        ports = HealthPortServer(retry_s=0.05)
        running = asyncio.create_task(ports.run())
        with socket.create_server(("0.0.0.0", 0)) as taken:
            port = int(taken.getsockname()[1])
            ports.update({port: {"shop": 1}})
            await until(lambda: bool(ports.remarks()))
            assert f"cannot listen on health port {port}: " in ports.remarks()[0]
        await until(lambda: not ports.remarks())
        assert await asyncio.to_thread(status, port) == b"HTTP/1.1 200 OK"
        ports.update({port: {"shop": 0}})
        assert await asyncio.to_thread(status, port) == b"HTTP/1.1 503 Service Unavailable"
        too_long = b"GET /" + b"x" * (2 * limits.health_request_bytes_max)
        assert await asyncio.to_thread(status, port, too_long) == b""
        ports.update({})
        await until(lambda: asyncio.to_thread(refused, port))
        running.cancel()
        await asyncio.wait([running])

    asyncio.run(test())


def refused(port: int) -> bool:
    return status(port) == b""


def test_a_bug_fails_only_that_request() -> None:
    async def test() -> None:
        ports, before = HealthPortServer(), call_errors.count()
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = int(free.getsockname()[1])
        ports.update({port: {"shop": 1}})
        running = asyncio.create_task(ports.run())
        await wait_until_async("the port", lambda: asyncio.to_thread(status, port))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("agent.health_ports.health_port_server.reply", bug)
            assert await asyncio.to_thread(status, port) == b""
        assert call_errors.count() == before + 1
        assert await asyncio.to_thread(status, port) == b"HTTP/1.1 200 OK"
        running.cancel()
        await asyncio.wait([running])

    asyncio.run(test())
