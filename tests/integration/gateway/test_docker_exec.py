"""The streams of `docker exec`, through the gateway's process, from an agent whose commands answer at once."""

import json
import select
import socket
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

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

TASK = "t" * 25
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
