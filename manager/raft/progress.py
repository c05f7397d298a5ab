"""What a leader knows of a member's log, and how many messages it may send before it gets an answer.

probe       one message, then wait: it is not known up to where the member's log agrees with ours
replicate   the normal state: message after message without waiting (thesis 10.2.1), within the window
snapshot    the member needs entries that were compacted away; only heartbeats are sent until it has the snapshot
"""

from collections import deque
from enum import Enum

from covey import limits

from .entry import Member

RAFT_INFLIGHT_MESSAGES_MAX = 256  # sent to a member and not acknowledged yet
RAFT_INFLIGHT_BYTES_MAX = 8 * 1024 * 1024


class ProgressState(Enum):
    """How entries are sent to a member; see the module."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class PeerProgress:
    """A member's progress: `match` and `next` are figure 2's matchIndex and nextIndex."""

    __slots__ = (
        "_probe",
        "_sizes",
        "backoff_ticks",
        "confirmed_round",
        "id",
        "inflight",
        "inflight_bytes",
        "match",
        "match_before",
        "next",
        "paused",
        "probe_sent",
        "sent_commit",
        "silent_ticks",
        "snapshot_index",
        "state",
    )

    def __init__(self, member: Member, next: int) -> None:
        self.id = member.id
        self.match = 0
        self.next = next
        self.state = ProgressState.PROBE
        # Whether nothing is sent before the member answers: a probe is in flight, or the member is unreachable.
        self.paused = False
        self.probe_sent = False  # a probe with entries was sent; if it must be repeated, then without them
        self._probe = (0, 0)  # the last index and the size of its entries
        self.silent_ticks = 0
        self.sent_commit = 0
        self.confirmed_round = 0  # the latest read round that it has confirmed
        self.snapshot_index = 0  # of the snapshot in flight
        self.backoff_ticks = 0  # after a snapshot that did not arrive, before the next attempt
        self.match_before = 0  # at its last heartbeat
        self.inflight: deque[int] = deque()  # last index of each message not acknowledged
        self._sizes: deque[int] = deque()
        self.inflight_bytes = 0

    @property
    def window_full(self) -> bool:
        """Whether no more entries may be sent before some are acknowledged."""
        return (
            len(self.inflight) >= RAFT_INFLIGHT_MESSAGES_MAX or self.inflight_bytes >= RAFT_INFLIGHT_BYTES_MAX
        )

    # --- what is sent ---

    def note_sent(self, last_index: int, size: int) -> None:
        """Note that entries up to `last_index` were sent."""
        if self.state is ProgressState.PROBE:
            if not self.probe_sent:
                self._probe = last_index, size
            self.paused = self.probe_sent = True
            return
        self.next = last_index + 1
        self.inflight.append(last_index)
        self._sizes.append(size)
        self.inflight_bytes += size

    def probe(self, paused: bool = False) -> None:
        """Go back to one message at a time, starting after the last entry the member is known to have.

        After a snapshot, start after the snapshot.
        """
        after = self.match
        if self.state is ProgressState.SNAPSHOT:
            after = max(after, self.snapshot_index)
        self._change(ProgressState.PROBE, after + 1, paused)

    def replicate(self) -> None:
        """Send message after message without waiting.

        A repeated probe is answered while the member still writes the entries of the first. Those stay in flight.
        """
        last_index, size = self._probe
        in_flight = self.probe_sent and self.next == self.match + 1 <= last_index
        self._change(ProgressState.REPLICATE, self.match + 1, paused=False)
        if in_flight:
            self.note_sent(last_index, size)
            self.sent_commit = 0  # so an empty message follows, which is rejected if they were lost

    def await_snapshot(self, index: int) -> None:
        """Send nothing until a snapshot of `index` has arrived, or failed."""
        self._change(ProgressState.SNAPSHOT, self.next, paused=True)
        self.snapshot_index = index

    def snapshot_failed(self) -> None:
        """Try again later: once the backoff has passed and the member answers a heartbeat."""
        self.snapshot_index = 0
        self.backoff_ticks = limits.raft_election_ticks
        self.probe(paused=True)

    def _change(self, pace: ProgressState, next: int, paused: bool) -> None:
        self.state = pace
        self.next = next
        self.paused = paused
        self.probe_sent = False
        self.snapshot_index = 0
        self.inflight.clear()
        self._sizes.clear()
        self.inflight_bytes = 0

    # --- what the member answers ---

    def acknowledged(self, index: int) -> bool:
        """Note that the member has entries up to `index`; False if that was known."""
        under_way = self.inflight
        while under_way and under_way[0] <= index:
            under_way.popleft()
            self.inflight_bytes -= self._sizes.popleft()
        if index > self.match:
            self.match = index
            self.next = max(self.next, index + 1)
            return True
        return index == self.match and self.state is ProgressState.PROBE

    def rejected(self, index: int, agrees_at: int) -> bool:
        """Note that the member refused a message whose `previous_index` was `index`; False if that is an old answer.

        `agrees_at` is the last index at which the logs can agree.
        """
        if index <= self.match or self.state is ProgressState.SNAPSHOT:
            return False
        if self.state is ProgressState.REPLICATE:
            self.probe()
            return True
        if index != self.next - 1:
            return False
        self.next = max(min(index, agrees_at + 1), self.match + 1)
        self.paused = self.probe_sent = False
        return True

    def stuck(self) -> bool:
        """Whether nothing was acknowledged since the last heartbeat, though entries are in flight: they may be lost."""
        stuck = (
            self.match == self.match_before and self.state is ProgressState.REPLICATE and bool(self.inflight)
        )
        self.match_before = self.match
        return stuck
