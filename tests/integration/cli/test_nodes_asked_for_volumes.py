"""Many nodes are asked for their volumes at the same time, and some do not answer."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterable
from pathlib import Path

import pytest

from covey.client.volumes import find_volumes
from covey.errors import NotFound, Unavailable
from covey.model.objects import Node, NodeDescription
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import Volume, VolumeList
from covey.wire.channel import connect_unix
from covey.wire.method import Caller, bind
from covey.wire.server import serve_unix
from covey.wire.services import NodeCallsService


async def call_node(
    requests: AsyncIterable[NodeCallRequest], _: Caller
) -> AsyncGenerator[NodeCallResponse, None]:
    request = await anext(aiter(requests))
    match request.node_id:
        case "down":
            raise Unavailable("node down is down")
        case "without":
            raise NotFound("there is no volume data on this node")
        case "hangs":
            await asyncio.Event().wait()
    yield NodeCallResponse(volumes=VolumeList(volumes=[Volume(name="data")]))


@pytest.mark.campaign
def test_the_others_are_listed_when_some_nodes_do_not_answer(tmp_path: Path) -> None:
    names = [f"n{number:02}" for number in range(40)]
    nodes = [
        Node(id=name, description=NodeDescription(hostname=name))
        for name in ("hangs", "down", "without", *names)
    ]

    async def main() -> None:
        server = await serve_unix(tmp_path / "socket", [bind(NodeCallsService.call_node, call_node)])
        async with connect_unix(tmp_path / "socket") as channel:
            found = await find_volumes(channel, nodes, most_s=3)
        await server.stop()
        assert [each.node for each in found.volumes] == names
        assert [(node.id, str(error)) for node, error in found.problems] == [
            ("down", "node down is down"),
            ("hangs", "no answer within 3 s"),
        ]

    asyncio.run(main())
