"""What waits for a session's stream is sent as one message, and is bounded."""

import asyncio

import pytest

from agent.session.manager_streams import join_pieces, unpack
from covey import limits
from covey.v1.dispatcher_pb2 import CloneRefused, ManagerMessage
from manager.dispatcher.send_queue import BACKLOG_BYTES, SESSION_QUEUE_MESSAGES_MAX, SendQueue


def message(text: str) -> bytes:
    return ManagerMessage(clone_refused=CloneRefused(reason=text)).SerializeToString()


def drain(queue: SendQueue) -> list[list[str] | None]:
    """The texts in each message that is due; None for the end of the stream."""

    async def run() -> list[list[str] | None]:
        taken: list[list[str] | None] = []
        while None not in taken:
            waiting = asyncio.create_task(queue.next())
            await asyncio.sleep(0)
            if not waiting.done():
                waiting.cancel()
                break
            sent = waiting.result()
            taken.append(None if sent is None else [each.clone_refused.reason for each in unpack(sent)])
        return taken

    return asyncio.run(run())


def test_waiting_messages_are_batched() -> None:
    queue = SendQueue()
    queue.put(message("a"))
    queue.put(message("b"))
    queue.end("")
    assert drain(queue) == [["a", "b"], None]


def test_a_message_that_can_wait_goes_with_the_next() -> None:
    queue = SendQueue()
    queue.put(message("a"), can_wait=True)
    assert drain(queue) == []
    queue.put(message("b"))
    queue.end("")
    assert drain(queue) == [["a", "b"], None]


def test_a_backlog_is_reported_when_it_begins_and_when_it_has_been_sent() -> None:
    reported = list[bool]()
    queue = SendQueue(reported.append)
    for _ in range(4):
        queue.put(message("x" * (BACKLOG_BYTES // 3)))
    assert reported == [True]
    assert len(drain(queue)) > 4, "each goes in pieces"
    assert reported == [True, False]


@pytest.mark.parametrize(
    ("count", "size"), [(SESSION_QUEUE_MESSAGES_MAX, 1), (2, limits.message_bytes_max // 2)]
)
def test_an_agent_that_is_too_far_behind_is_disconnected(count: int, size: int) -> None:
    queue, encoded = SendQueue(), message("x" * size)
    for _ in range(count + 3):
        queue.put(encoded)
    queue.end("something else")
    assert drain(queue) == [None]
    assert f"{count} messages behind" in queue.reason


def test_large_messages_go_in_pieces_and_keep_their_places() -> None:
    queue, texts = (
        SendQueue(),
        ["a", "b" * 3 * limits.session_piece_bytes, "c" * limits.session_piece_bytes, "d"],
    )
    for text in texts:
        queue.put(message(text))
    queue.end("")
    begun, received = bytearray(), list[str]()
    while (sent := asyncio.run(queue.next())) is not None:
        assert sent.ByteSize() < limits.session_piece_bytes + 20
        received += [each.clone_refused.reason for each in unpack(join_pieces(sent, begun))]
    assert list(filter(None, received)) == texts
