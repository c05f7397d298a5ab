"""The streams of `docker exec`, through the gateway's process, from an agent whose commands answer at once."""

import asyncio
import json
import select
import socket
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

import pytest

from agent.calls.received_call import ReceivedCall
from agent.local_server import LocalServer
from covey.client.host import Host
from covey.v1.containers_pb2 import ContainerDetails, ContainerPhase
from covey.v1.exec_pb2 import ExecStarted, Exited
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.server import serve_unix
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.gateway_process import gateway
from tests.support.docker_api.unix_http import TIMEOUT_S, UnixConnection, ask
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

TASK = "t" * 25
MAY_END = Event()
FRAME = b"\1\0\0\0\0\0\0\5"


async def list_containers(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
    response = NodeCallResponse()
    running = ContainerDetails(id=TASK, phase=ContainerPhase.CONTAINER_PHASE_RUNNING)
    running.revision.spec.name = "web"
    response.containers.containers.append(running)
    yield response


async def say_words(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
    assert call.request.exec.keeps_background
    yield NodeCallResponse(exec_started=ExecStarted(pid=7))
    if call.request.exec.interactive:
        yield NodeCallResponse(data=(await anext(call.requests)).data)
        await asyncio.to_thread(MAY_END.wait, TIMEOUT_S)
    yield NodeCallResponse(data=b"words")
    yield NodeCallResponse(exited=Exited(code=0))


@pytest.fixture(scope="module")
def api() -> Iterator[Path]:
    agent = LocalServer()
    agent.calls.operations = {"list_containers": list_containers, "exec": say_words}
    with TemporaryDirectory(prefix=f"{prefix()}-api-") as folder, FakeCluster(Path(folder)) as cluster:
        address = Host(cluster.root / "covey.sock").agent_socket
        server = cluster.start(serve_unix(address, agent.bindings())).result(TIMEOUT_S)
        try:
            with gateway(cluster) as (path, _):
                yield path
        finally:
            cluster.start(server.stop()).result(TIMEOUT_S)


def start(api: Path, connection: UnixConnection, *, created: bool, started: bool) -> socket.socket:
    """Run a command with these values of `Tty`. Returns the socket once the answer has begun to arrive."""
    wanted = {"Cmd": ["cat"], "AttachStdout": True, "Tty": created}
    made = json.loads(ask(api, f"/containers/{TASK}/exec", "POST", given=wanted)[1])
    headers = {"Content-Type": "application/json", "Connection": "Upgrade", "Upgrade": "tcp"}
    connection.request("POST", f"/exec/{made['Id']}/start", json.dumps({"Tty": started}), headers)
    stream: socket.socket = connection.sock
    assert select.select([stream], [], [], TIMEOUT_S)[0]
    return stream


def rest_of(stream: socket.socket) -> bytes:
    return b"".join(iter(lambda: stream.recv(4096), b""))


def test_a_slow_client_gets_no_output_with_the_headers(api: Path) -> None:
    """docker-py reads the headers through a buffer, and then the output from the socket itself."""
    with closing(UnixConnection(api)) as connection:
        stream = start(api, connection, created=False, started=False)
        hung_up = select.poll()
        hung_up.register(stream, select.POLLRDHUP)
        hung_up.poll(200)  # a gateway that does not wait has sent everything by then
        assert stream.recv(8192).endswith(b"\r\n\r\n")
        assert rest_of(stream) == FRAME + b"words"


@pytest.mark.parametrize("created", [False, True])
@pytest.mark.parametrize("started", [False, True])
def test_the_start_decides_whether_output_has_frames(api: Path, created: bool, started: bool) -> None:
    with closing(UnixConnection(api)) as connection:
        headers, _, output = rest_of(start(api, connection, created=created, started=started)).partition(
            b"\r\n\r\n"
        )
    assert output == (b"words" if started else FRAME + b"words")
    assert (b"raw-stream" if started else b"multiplexed-stream") in headers


@pytest.mark.parametrize("sends_keys", [True, False])
def test_a_command_goes_on_after_its_client_has_detached(api: Path, sends_keys: bool) -> None:
    """The `docker` command does not send the keys, but closes its connection."""
    MAY_END.clear()
    wanted = {"Cmd": ["sh"], "AttachStdin": True, "AttachStdout": True, "Tty": True, "DetachKeys": "ctrl-a,d"}
    id = json.loads(ask(api, f"/containers/{TASK}/exec", "POST", given=wanted)[1])["Id"]

    def exit_code() -> object:
        return json.loads(ask(api, f"/exec/{id}/json")[1])["ExitCode"]

    with closing(UnixConnection(api)) as connection:
        connection.request("POST", f"/exec/{id}/start", '{"Tty": true}')
        stream = connection.sock
        assert stream.recv(4096).endswith(b"\r\n\r\n")
        stream.sendall(b"l\1s\1")
        assert stream.recv(4096) == b"l\1s"
        if sends_keys:
            stream.sendall(b"d")
            assert rest_of(stream) == b""
    assert exit_code() is None
    MAY_END.set()
    wait_until("the end of the command", lambda: exit_code() is not None)
    assert exit_code() == 0


def test_a_command_is_started_detached(api: Path) -> None:
    id = json.loads(ask(api, f"/containers/{TASK}/exec", "POST", given={"Cmd": ["date"]})[1])["Id"]
    assert not ask(api, f"/exec/{id}/start", "POST", given={"Detach": True})[1]
    wait_until("its exit code", lambda: json.loads(ask(api, f"/exec/{id}/json")[1])["ExitCode"] == 0)


def test_a_second_start_is_refused_in_the_stream_and_the_command_goes_on(api: Path) -> None:
    wanted = {"Cmd": ["cat"], "AttachStdin": True, "AttachStdout": True}
    id = json.loads(ask(api, f"/containers/{TASK}/exec", "POST", given=wanted)[1])["Id"]
    with closing(UnixConnection(api)) as connection:
        connection.request("POST", f"/exec/{id}/start", "{}")
        assert connection.sock.recv(4096).endswith(b"\r\n\r\n")
        for detach, status in ((False, 200), (True, 409)):
            answer, body = ask(api, f"/exec/{id}/start", "POST", given={"Detach": detach})
            assert (answer.status, b"has already run" in body) == (status, True)
        assert json.loads(ask(api, f"/exec/{id}/json")[1])["Running"]


def test_unknown_detach_keys_are_refused(api: Path) -> None:
    answer = ask(api, f"/containers/{TASK}/exec", "POST", given={"Cmd": ["sh"], "DetachKeys": "alt-x"})
    assert "Invalid detach keys" in json.loads(answer[1])["message"]
