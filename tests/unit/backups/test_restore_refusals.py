"""A restore is not refused with advice about a node that has just died."""

import asyncio
from collections.abc import AsyncGenerator

import pytest

from covey.errors import Unavailable
from covey.model.objects import Node, NodeDescription
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.backups.restore_plan import NodeHasData
from manager.backups.runner import refusals


@pytest.mark.parametrize("state", ["alive", "silent", "disconnected"])
def test_only_a_node_that_answers_is_said_to_run_a_service(
    state: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def call_node(request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        if state == "disconnected":
            raise Unavailable("it has no session")
        if state == "silent":
            await asyncio.Event().wait()
        yield NodeCallResponse()

    monkeypatch.setattr(refusals, "NODE_PROBE_S", 0.01)
    refusal = NodeHasData(Node(description=NodeDescription(hostname="w2")), "stop it first")
    text = str(asyncio.run(refusals.checked_refusal(call_node, refusal)))
    assert ("stop it first" in text, "does not answer" in text) == (state == "alive", state != "alive")
