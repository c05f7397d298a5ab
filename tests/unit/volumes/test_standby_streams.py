"""A stream between two nodes has back pressure and a bound, and ends at the first error of either."""

import asyncio
from collections.abc import AsyncIterator
from typing import cast

import pytest

from covey import limits
from covey.errors import Corrupt, CoveyError, NotFound, ResourceExhausted, Unavailable
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.standbys_pb2 import SnapshotVolume
from manager.api.node_calls import NodeCallServer
from manager.standbys.node_link import CALLS_AT_ONCE, PIECES_BUFFERED, NodeLink
from manager.store.tables import Tables

PIECES = 50


class Agents:
    """The sender and the receiver. The `faulty` one fails after three pieces, or hangs; so do all of the volume `big`."""

    def __init__(self, faulty: str = "", error: CoveyError | None = None) -> None:
        self.faulty, self.error = faulty, error
        self.sent, self.open = 0, 0
        self.received = list[str]()
        self.link = NodeLink(Tables(), cast(NodeCallServer, self))

    async def _fail(self, who: str, number: int) -> None:
        if who in (self.faulty, "big") and number == 3:
            await asyncio.sleep(0 if self.error else 3600)
            raise self.error

    async def call_for_manager(self, request: NodeCallRequest) -> AsyncIterator[NodeCallResponse]:
        self.open += 1
        try:
            for number in range(PIECES):
                await self._fail("big" if request.send_snapshot.volume.name == "big" else "sender", number)
                self.sent += 1
                yield NodeCallResponse(data=b"x")
        finally:
            self.open -= 1

    async def call_with_input(
        self, requests: AsyncIterator[NodeCallRequest]
    ) -> AsyncIterator[NodeCallResponse]:
        self.open += 1
        try:
            async for request in requests:
                await self._fail("receiver", len(self.received))
                self.received.append(request.WhichOneof("kind"))
            yield NodeCallResponse()
        finally:
            self.open -= 1


def test_a_whole_stream_is_followed_by_its_end() -> None:
    agents = Agents()
    asyncio.run(agents.link.transfer(SnapshotVolume(), "a", "b"))
    assert agents.received == ["receive_snapshot", *["data"] * PIECES, "end_of_input"]


@pytest.mark.parametrize("faulty", ["sender", "receiver"])
@pytest.mark.parametrize("error", [NotFound("gone"), Corrupt("bad"), None])
def test_a_fault_ends_both_calls_and_the_stream_never_looks_complete(
    faulty: str, error: CoveyError | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "standby_stall_s", 60 if error else 0.05)
    agents = Agents(faulty, error)
    with pytest.raises(type(error) if error else Unavailable):
        asyncio.run(agents.link.transfer(SnapshotVolume(), "a", "b"))
    assert (agents.open, "end_of_input" in agents.received) == (0, False)
    assert agents.sent <= 4 + PIECES_BUFFERED


@pytest.mark.parametrize("faulty", ["sender", "receiver"])
def test_a_full_disk_is_named_by_its_node(faulty: str) -> None:
    link = Agents(faulty, ResourceExhausted("the disk is full")).link
    with pytest.raises(ResourceExhausted, match=f"node {faulty}: the disk is full"):
        asyncio.run(link.transfer(SnapshotVolume(), "sender", "receiver"))


def test_slow_whole_copies_hold_up_no_difference() -> None:
    async def story() -> None:
        agents = Agents()
        whole = [
            asyncio.create_task(agents.link.transfer(SnapshotVolume(name="big"), "a", "b")) for _ in range(20)
        ]
        await asyncio.sleep(0)
        await agents.link.transfer(SnapshotVolume(parent_id="1"), "a", "b")
        assert agents.open == 2 * limits.standby_whole_copies_at_once
        for each in whole:
            each.cancel()
        await asyncio.gather(*whole, return_exceptions=True)

    asyncio.run(story())


def test_calls_to_one_node_take_turns_and_hold_up_none_to_another() -> None:
    async def story() -> None:
        agents, slow = Agents(), NodeCallRequest(node_id="a")
        slow.send_snapshot.volume.name = "big"
        calls = [asyncio.create_task(agents.link.call(slow)) for _ in range(3 * CALLS_AT_ONCE)]
        await asyncio.sleep(0)
        await agents.link.call(NodeCallRequest(node_id="b"))
        assert agents.open == CALLS_AT_ONCE
        for each in calls:
            each.cancel()
        await asyncio.gather(*calls, return_exceptions=True)

    asyncio.run(story())
