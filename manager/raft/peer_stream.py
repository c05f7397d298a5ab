"""The state of one stream between this member and another.

Sending costs far more than what is sent, so a message that says little new waits a moment for others, and goes with them:
a new commit index without entries, and the answer to it.
"""

import asyncio
from collections.abc import Sequence

from covey import limits
from covey.v1.raft_pb2 import RaftTimes

from .messages import AnyMessage, AppendEntries, AppendReply
from .send_queue import RaftSendQueue

RAFT_COMMIT_NOTICE_MS = 10  # how long news of commits may wait, to be sent together with further entries
RAFT_TIMES_PERIOD_S = 0.25  # between two measurements of the round trip, at least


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
        self.id = 0  # see `Hello.stream_id`
        self.entries: PeerStream | None = None  # the stream that takes this one's entries
        self.main: PeerStream | None = None  # the stream whose entries this one takes
        self._times_due_s = now
        self._clock_offset_us: int | None = None  # the last `sent_us` less our clock when it came
        self._sending = RaftSendQueue()
        self._acknowledged = (0, 0)  # the term and index of the last acknowledgement
        self._waiting: asyncio.TimerHandle | None = None  # until what is queued is sent at the latest

    def split(self, id: int) -> None:
        """Send entries on a stream of their own, so that nothing waits behind them. They queue until it is open."""
        self.entries = PeerStream(self.peer, self.incarnation, self.last_received_s)
        self.id = self.entries.id = id
        self.entries.main = self

    def send(self, messages: Sequence[AnyMessage]) -> None:
        """Queue messages to be sent."""
        if self.entries is not None and (appends := [m for m in messages if isinstance(m, AppendEntries)]):
            self.entries.send(appends)
            if not (messages := [m for m in messages if not isinstance(m, AppendEntries)]):
                return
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

    def take_times(self, now: float) -> RaftTimes | None:
        """Give the times for the next frame, if they are due."""
        if now < self._times_due_s or self.entries is None:
            return None
        self._times_due_s, now_us = now + RAFT_TIMES_PERIOD_S, int(now * 1e6)
        offset_us, self._clock_offset_us = self._clock_offset_us, None
        return RaftTimes(sent_us=now_us, echo_us=0 if offset_us is None else now_us + offset_us)

    def note_times(self, times: RaftTimes, now: float) -> float | None:
        """Note the times of a frame that has just come; gives the round trip in milliseconds, if they tell it."""
        now_us = int(now * 1e6)
        self._clock_offset_us = times.sent_us - now_us
        return max(now_us - times.echo_us, 1) / 1000 if times.echo_us else None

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
        """End the stream from this side, and the one that belongs to it."""
        other, self.entries, self.main = self.entries or self.main, None, None
        if other is not None:
            other.entries = other.main = None
            other.close()
        self.closed = True
        self._stop_waiting()
        self.wakeup.set()
        if self.reader is not None:
            self.reader.cancel()
