"""The messages that wait to be sent to one peer: bounded, entries last."""

from collections import deque
from collections.abc import Iterable

from . import messages
from .log import ENTRY_OVERHEAD_BYTES
from .messages import AnyMessage, AppendEntries

RAFT_OUTBOX_BYTES_MAX = 16 * 1024 * 1024  # per peer; further messages are dropped, and sent again later
RAFT_FRAME_BYTES_MAX = 2 * 1024 * 1024  # of messages sent together; a larger one is sent alone

MESSAGE_BYTES = 64  # about what a message takes beside its entries


class RaftSendQueue:
    """Messages for one peer, until its stream takes them. If there are too many, new ones are dropped.

    To the core, a dropped message is a lost one. `AppendEntries` keep their order, also empty ones: the peer would
    reject one that comes early, and get all entries again. Other messages overtake them.
    """

    def __init__(self) -> None:
        self._small: list[AnyMessage] = []
        self._large: deque[tuple[int, AppendEntries]] = deque()
        self._bytes = 0
        self.dropped = 0

    @property
    def has_pending(self) -> bool:
        """Whether anything waits."""
        return bool(self._small or self._large)

    def put(self, new: Iterable[AnyMessage]) -> None:
        """Add messages, as far as there is room."""
        for message in new:
            entries = message.entries if isinstance(message, AppendEntries) else ()
            size = MESSAGE_BYTES + sum(len(entry.data) + ENTRY_OVERHEAD_BYTES for entry in entries)
            if self._bytes and self._bytes + size > RAFT_OUTBOX_BYTES_MAX:
                self.dropped += 1
                continue
            self._bytes += size
            if isinstance(message, AppendEntries):
                self._large.append((size, message))
            else:
                self._small.append(message)

    def take(self) -> bytes | None:
        """Take the messages to send together next, encoded; None if nothing waits."""
        if not self.has_pending:
            return None
        taken, self._small = self._small, []
        size = MESSAGE_BYTES * len(taken)
        while self._large and (not taken or size + self._large[0][0] <= RAFT_FRAME_BYTES_MAX):
            more, message = self._large.popleft()
            size += more
            taken.append(message)
        self._bytes -= size
        return messages.encode(taken)
