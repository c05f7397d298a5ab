"""The state that a member has in every role; all parts of the core share it."""

from collections.abc import Sequence
from random import Random

import msgspec

from covey import errors

from .entry import NOBODY, EntryKind, HardState, PersistentState, RaftEntry, RaftMembership, SnapshotMark
from .log import RaftLog
from .membership import Memberships, decode_membership
from .messages import AnyMessage
from .outbox import RaftOutbox
from .pace import RaftPace
from .ready import RaftRole


class MemberState:
    """Term, vote, log and the rest of figure 2's state. `snapshot` is the newest one on our disk."""

    __slots__ = (
        "_on_disk",
        "_writing",
        "id",
        "installing",
        "leader",
        "log",
        "memberships",
        "outbox",
        "pace",
        "rng",
        "role",
        "snapshot",
        "term",
        "vote",
    )

    def __init__(self, stored: PersistentState, rng: Random) -> None:
        check_stored(stored)
        self.id = stored.id
        self.rng = rng
        self.outbox = RaftOutbox()
        self.pace = RaftPace(stored.id)
        self.role = RaftRole.FOLLOWER
        self.leader = NOBODY
        self.term = stored.hard_state.term
        self.vote = stored.hard_state.vote
        self._on_disk = stored.hard_state
        self._writing = stored.hard_state
        self.snapshot = stored.snapshot
        # A snapshot that came from the leader and is not installed on our disk yet.
        self.installing: SnapshotMark | None = None
        mark = stored.snapshot
        last = stored.entries[-1].index if stored.entries else stored.kept_after.index
        commit = max(mark.index, min(stored.hard_state.commit, last))
        self.log = RaftLog(stored.kept_after, stored.entries, commit=commit, handed=mark.index)
        self.memberships = Memberships(mark.index, mark.membership)
        self._note_memberships([entry for entry in stored.entries if entry.index > mark.index])

    @property
    def membership(self) -> RaftMembership:
        """The membership in force, committed or not."""
        return self.memberships.latest

    @property
    def committed_membership(self) -> RaftMembership:
        """The newest committed membership."""
        return self.memberships.at(self.log.commit)

    @property
    def electable(self) -> bool:
        """Whether this member may campaign.

        One that is being removed may until that is committed: it can be the only one that has the entry (thesis 4.2.2).
        Learners may not.
        """
        return self.id in self.memberships.voters or self.id in self.committed_membership.voters

    def reply(self, message: AnyMessage) -> None:
        """Send a reply that rests only on our term: at once if the term is on disk, else after the next write."""
        if self.is_persisted:
            self.outbox.send(message)
        else:
            self.outbox.send_after_write(message)

    # --- the log, and the memberships in it ---

    def append(self, entries: Sequence[RaftEntry]) -> None:
        """Add entries after the last."""
        self.log.append(entries)
        self._note_memberships(entries)

    def replace_from(self, entries: Sequence[RaftEntry]) -> None:
        """Replace everything from the first entry's index on."""
        if entries[0].index <= self.log.last_index:
            self.log.truncate(entries[0].index)
            self.memberships.truncate(entries[0].index)
        self.append(entries)

    def _note_memberships(self, entries: Sequence[RaftEntry]) -> None:
        for entry in entries:
            if entry.kind is EntryKind.MEMBERSHIP:
                self.memberships.append(entry.index, decode_membership(entry.data))

    def restore(self, mark: SnapshotMark) -> None:
        """Replace the whole log by a snapshot."""
        self.log.restore(mark)
        self.memberships.restore(mark.index, mark.membership)
        self.snapshot = self.installing = mark

    # --- what is on disk ---

    @property
    def is_persisted(self) -> bool:
        """Whether term and vote are on disk, and no snapshot is being installed."""
        return self.is_vote_persisted and self.installing is None

    @property
    def is_vote_persisted(self) -> bool:
        """Whether term and vote are on disk."""
        return self.term == self._on_disk.term and self.vote == self._on_disk.vote

    @property
    def hard_state_changed(self) -> bool:
        """Whether term or vote have changed since they were last given out to be written."""
        return self.term != self._writing.term or self.vote != self._writing.vote

    def take_hard_state(self) -> HardState:
        """Give term, vote and commit index out to be written."""
        self._writing = HardState(self.term, self.vote, self.log.commit)
        return self._writing

    def written(self, installed: SnapshotMark | None) -> None:
        """Note that everything given out is durable."""
        self._on_disk = self._writing
        self.log.durable = self.log.persisting
        if installed is self.installing:
            self.installing = None


def check_stored(stored: PersistentState) -> None:
    """Check that what the disk holds fits together; raises `Corrupt`."""
    remedy = "remove this manager from the cluster, delete its state, and let it join again"
    if not 0 < stored.id < 2**63:
        raise errors.Corrupt(f"the log's member id is {stored.id}; {remedy}")
    if stored.kept_after.index > stored.snapshot.index:
        raise errors.Corrupt(
            f"the log begins after entry {stored.kept_after.index}, and the newest intact "
            f"snapshot ends at {stored.snapshot.index}: entries in between are gone; {remedy}"
        )
    index, term = stored.kept_after.index, stored.kept_after.term
    for entry in stored.entries:
        if entry.index != index + 1 or not term <= entry.term <= stored.hard_state.term:
            raise errors.Corrupt(
                f"the log has entry {entry.index} of term {entry.term} after entry {index} of term {term},"
                f" in term {stored.hard_state.term}; {remedy}"
            )
        if entry.kind is EntryKind.MEMBERSHIP:
            try:
                decode_membership(entry.data)
            except msgspec.MsgspecError as error:
                raise errors.Corrupt(
                    f"entry {entry.index} holds no membership ({error}); {remedy}"
                ) from error
        index, term = entry.index, entry.term
    if index < stored.snapshot.index:
        raise errors.Corrupt(
            f"the log ends at entry {index}, before its snapshot's {stored.snapshot.index}; {remedy}"
        )
