"""The state of one stream between this member and another.

Sending costs far more than what is sent, so a message that says little new waits a moment for others, and goes with them:
a new commit index without entries, and the answer to it.
"""

import asyncio
from collections.abc import Sequence

from covey import limits

from .messages import AnyMessage, AppendEntries, AppendReply
from .send_queue import RaftSendQueue

RAFT_COMMIT_NOTICE_MS = 10  # how long news of commits may wait, to be sent together with further entries


class PeerStream:
    """What is to be sent on a stream, and when something was last received. Either side may close it, once."""

    def __init__(self, peer: int, life: int, now: float) -> None:
        self.peer = peer
        self.incarnation = life  # the other side's; 0 until its hello
        self.last_received_s = now  # seconds of the loop's clock
        self.last_sent_s = now  # likewise
        self.closed = False
        self.keepalive_due = False  # nothing was sent for a while
        self.wakeup = asyncio.Event()
        self.reader: asyncio.Task[None] | None = None
        self._sending = RaftSendQueue()
        self._acknowledged = (0, 0)  # the term and index of the last acknowledgement
        self._waiting: asyncio.TimerHandle | None = None  # until what is queued is sent at the latest

    def send(self, messages: Sequence[AnyMessage]) -> None:
        """Queue messages to be sent."""
        self._sending.put(messages)
        wait_s = min(map(self._may_wait_ms, messages), default=0) / 1000
        if not wait_s:
            self._stop_waiting()
            self.wakeup.set()
            return
        loop = asyncio.get_running_loop()
        if self._waiting is None or loop.time() + wait_s < self._waiting.when():
            self._stop_waiting()
            self._waiting = loop.call_later(wait_s, self.wakeup.set)

    def _may_wait_ms(self, message: AnyMessage) -> int:
        """Return how long a message may wait for others."""
        if isinstance(message, AppendEntries) and not message.entries:
            return RAFT_COMMIT_NOTICE_MS
        if isinstance(message, AppendReply) and not message.rejected:
            known, self._acknowledged = self._acknowledged, (message.term, message.index)
            if known == self._acknowledged:  # it can go with the answer to the next heartbeat
                return limits.raft_tick_ms * limits.raft_heartbeat_ticks
        return 0

    def _stop_waiting(self) -> None:
        if self._waiting is not None:
            self._waiting.cancel()
            self._waiting = None

    def send_keepalive(self) -> None:
        """Queue a keepalive."""
        self.keepalive_due = True
        self.wakeup.set()

    @property
    def has_pending(self) -> bool:
        """Whether messages wait to be sent."""
        return self._sending.has_pending

    def take(self, now: float) -> bytes | None:
        """Take what to send next: messages, or empty bytes as a keepalive; None if there is nothing to send."""
        data = self._sending.take()
        if data is None and self.keepalive_due:
            data = b""
        if data is not None:
            self.last_sent_s, self.keepalive_due = now, False
            if not self.has_pending:
                self._stop_waiting()
        return data

    def close(self) -> None:
        """End the stream from this side."""
        self.closed = True
        self._stop_waiting()
        self.wakeup.set()
        if self.reader is not None:
            self.reader.cancel()
