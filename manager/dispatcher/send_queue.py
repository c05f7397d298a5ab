"""The messages that one session's stream has yet to send."""

# shell: the stream waits here for its next message

import asyncio
from collections import deque
from collections.abc import Callable

from covey import limits
from covey.v1.dispatcher_pb2 import Batch, ManagerMessage, Piece

SESSION_QUEUE_MESSAGES_MAX = 10_000
BACKLOG_BYTES = 1024 * 1024  # in the queue, from which on a stream is backlogged


class SendQueue:
    """Encoded messages, in order. It is bounded, so that a stuck agent costs little.

    Small ones are sent as one, and a large one as several. `on_backlog` is called with True when much is waiting,
    and then with False when all of it has been taken.
    """

    def __init__(self, on_backlog: Callable[[bool], None] = lambda _: None) -> None:
        self.reason = ""
        self._on_backlog = on_backlog
        self._messages = deque[bytes]()
        self._bytes = 0
        self._offset = 0  # how much of the first message has been sent in pieces
        self._is_backlogged = False
        self._is_due = asyncio.Event()
        self._ended = False

    def put(self, encoded: bytes, *, can_wait: bool = False) -> None:
        """Queue a `ManagerMessage`; one that `can_wait` goes with the next. Ends the stream if it is too far behind."""
        if self._ended:
            return
        count = len(self._messages)
        if count >= SESSION_QUEUE_MESSAGES_MAX or self._bytes > limits.message_bytes_max:
            self._messages.clear()
            self.end(f"the agent is {count} messages behind ({self._bytes} bytes); it must register again")
            return
        self._messages.append(encoded)
        self._bytes += len(encoded)
        if self._bytes > BACKLOG_BYTES and not self._is_backlogged:
            self._is_backlogged = True
            self._on_backlog(True)
        if not can_wait or self._is_backlogged or count >= SESSION_QUEUE_MESSAGES_MAX // 2:
            self._is_due.set()

    def end(self, reason: str) -> None:
        """End the stream once the queued messages have been sent. The first reason counts."""
        if not self._ended:
            self._ended, self.reason = True, reason
            self._is_due.set()

    async def next(self) -> ManagerMessage | None:
        """Wait for the next message; None means the stream is to end."""
        await self._is_due.wait()
        if not self._messages:
            return None
        is_large = len(self._messages[0]) > limits.session_piece_bytes
        message = self._take_piece() if is_large else self._take_batch()
        if not (self._messages or self._ended):
            self._is_due.clear()
            if self._is_backlogged:
                self._is_backlogged = False
                self._on_backlog(False)
        return message

    def _take_piece(self) -> ManagerMessage:
        data = self._messages[0][self._offset : self._offset + limits.session_piece_bytes]
        self._offset += len(data)
        self._bytes -= len(data)
        if self._offset == len(self._messages[0]):
            self._messages.popleft()
            self._offset = 0
        return ManagerMessage(piece=Piece(data=data, last=not self._offset))

    def _take_batch(self) -> ManagerMessage:
        taken = [self._messages.popleft()]
        size, most = len(taken[0]), limits.session_piece_bytes
        while self._messages and size + len(self._messages[0]) <= most:
            taken.append(self._messages.popleft())
            size += len(taken[-1])
        self._bytes -= size
        return ManagerMessage(batch=Batch(messages=taken))
