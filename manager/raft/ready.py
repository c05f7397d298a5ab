"""What the core asks its caller to do, as data."""

from enum import Enum

from msgspec import Struct

from .entry import NOBODY, HardState, RaftEntry, SnapshotMark
from .messages import AnyMessage


class RaftRole(Enum):
    """The role of a member."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class SoftState(Struct, frozen=True):
    """Term, role and leader, which need not be stored. `first_index`: of a leader's own term in the log, else 0."""

    term: int = 0
    role: RaftRole = RaftRole.FOLLOWER
    leader: int = NOBODY
    first_index: int = 0


class ReadAnswer(Struct, frozen=True):
    """The answer to `Raft.read(key)`: apply up to `index`, then read. None: no leader answered, ask again."""

    key: int
    index: int | None


class Ready(Struct, frozen=True):
    """What to do, in this order; then call `Raft.advance()`.

    1. Send `messages`: they rely on nothing that is not on disk (a leader may replicate while it writes
       itself, thesis 10.2.1).
    2. Install `snapshot`, if any: make it durable, and forget the whole log.
    3. Make `hard_state` and `entries` durable in one transaction. `entries` replace everything at and after
       the first one's index.
    4. Send `replies`: votes and acknowledgements, which rely on what was just written.
    5. Apply `committed`, in order; if `applies_early`, that may be done before the write.

    `reads` may be answered at any time.
    """

    messages: tuple[AnyMessage, ...] = ()
    snapshot: SnapshotMark | None = None
    hard_state: HardState | None = None
    entries: tuple[RaftEntry, ...] = ()
    replies: tuple[AnyMessage, ...] = ()
    committed: tuple[RaftEntry, ...] = ()
    reads: tuple[ReadAnswer, ...] = ()
    soft_state: SoftState | None = None  # if it has changed

    @property
    def applies_early(self) -> bool:
        """Whether there are entries to write, and `committed` has only earlier ones, which are on our disk."""
        if self.snapshot is not None or not self.committed or not self.entries:
            return False
        return self.committed[-1].index < self.entries[0].index


class PeerStatus(Struct, frozen=True):
    """What a leader knows of another member: it has the log up to `match`, and last answered `silent_ticks` ago."""

    id: int
    match: int
    silent_ticks: int
    snapshotting: bool = False
    round_trip_ms: float | None = None
    silent_ticks_max: int = 0  # how long the two wait for each other


class Status(Struct, frozen=True):
    """What a member knows of itself and, if it leads, of the others."""

    id: int
    soft_state: SoftState
    commit: int
    last_index: int
    peers: tuple[PeerStatus, ...] = ()  # a leader's only
    write_error: str = ""  # why its disk refuses writes at the moment
