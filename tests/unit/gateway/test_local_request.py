"""Requests about this node: waiting for its agent, and finding the caller's own container."""

import asyncio
import socket
from pathlib import Path
from tempfile import TemporaryDirectory

from covey.client.host import Host
from covey.v1 import node_pb2
from covey.v1.containers_pb2 import ContainerDetails
from covey.wire import server as wire
from covey.wire.method import Caller, bind
from covey.wire.services import NodeDaemonService
from gateway.docker_api.local.local_request import own_container, until_agent_listens
from tests.support.commands.fake_cluster import daemon_bindings
from tests.support.runs.leftovers import prefix


def test_a_task_finds_only_itself_by_its_host_name() -> None:
    one, other = ContainerDetails(id="t1", hostname="caddy"), ContainerDetails(id="t2", hostname="caddy")
    assert own_container([one, other], {"covey", "t2"}, "caddy") == [other]
    assert own_container([one, other], {"covey", "t2"}, "web") == []
    assert own_container([one, other], {"user.slice"}, "caddy") == []


def test_requests_wait_for_the_agent_of_a_node_but_not_on_other_hosts() -> None:
    async def main(host: Host, agent: socket.socket) -> None:
        asked = list[str]()

        async def info(_request: node_pb2.InfoRequest, _caller: Caller) -> node_pb2.InfoResponse:
            """The host is a node from the second question on, and its agent starts at the fourth."""
            asked.append("n1" if asked else "")
            if len(asked) == 4:
                agent.bind(str(host.agent_socket))
                agent.listen()
            return node_pb2.InfoResponse(node_id=asked[-1])

        others = [each for each in daemon_bindings() if each.method is not NodeDaemonService.info]
        server = await wire.serve_unix(host.daemon_socket, [bind(NodeDaemonService.info, info), *others])
        try:
            await until_agent_listens(host)
            assert len(asked) == 1
            await until_agent_listens(host)
            assert len(asked) == 4
        finally:
            await server.stop(0)

    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-wait-") as folder, socket.socket(socket.AF_UNIX) as agent:
        asyncio.run(main(Host(Path(folder) / "covey.sock"), agent))
