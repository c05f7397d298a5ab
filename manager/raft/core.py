"""The core of Raft: one member as a state machine, without clock, randomness, disk or network of its own."""

from collections.abc import Sequence
from random import Random

from covey import errors, limits

from .entry import NOBODY, EntryKind, PersistentState, RaftEntry, RaftMembership, SnapshotMark
from .log import RaftLog
from .member_state import MemberState
from .membership import encode_membership, next_membership
from .messages import (
    AnyMessage,
    ReadRequest,
)
from .pace import RaftPace
from .ready import ReadAnswer, Ready, SoftState, Status
from .replication import Leadership
from .roles import Roles
from .validation import check_message

RAFT_WRITE_TICKS_MAX = 50  # a leader whose disk blocks it for longer hands over to one with a faster disk
RAFT_COMMITTED_ENTRIES_MAX = 4096  # passed on to be applied at once


class Raft:
    """One member. Its caller passes in time, messages and requests, and carries out what `ready` returns."""

    def __init__(self, stored: PersistentState, rng: Random, bootstrap: RaftMembership | None = None) -> None:
        """Start from what the disk holds.

        A member with an empty disk waits until a leader sends it entries, unless `bootstrap` is given: then it starts
        a new group, of which it is the only member.
        """
        self.state = state = MemberState(stored, rng)  # others only read this, and `leadership`
        self._roles = Roles(state)
        self._unfinished: Ready | None = None
        self._reported = SoftState()
        empty = state.log.last_index == 0 and state.term == 0
        if bootstrap is not None and empty:
            if bootstrap.voters != {state.id} or len(bootstrap.members) != 1:
                raise errors.InvalidArgument(f"a new group has one member, {state.id}, and not {bootstrap}")
            state.term = 1
            state.append([RaftEntry(1, 1, EntryKind.MEMBERSHIP, encode_membership(bootstrap))])
        if state.memberships.voters == {state.id}:
            self._roles.campaign()  # there is nobody to wait for

    # --- time, messages, connections ---

    def tick(self) -> None:
        """Note that `limits.raft_tick_ms` have passed."""
        self.pace.tick()
        self._roles.tick()
        if self.leadership is not None and self.pace.blocked_ticks >= RAFT_WRITE_TICKS_MAX:
            self.leadership.transfer_to_faster_disk()  # a leader that cannot write cannot apply either

    def step(self, message: AnyMessage) -> None:
        """Handle a message. Raises `PeerFault`, and changes nothing, if no correct member would send it."""
        if message.to != self.id:
            return  # for a member that had this address before
        check_message(message, self.state)
        self._roles.step(message)

    def connection_lost(self, peer: int) -> None:
        """Note that the connection to a peer broke. It may be dead, but need not be."""
        self.state.pace.connection_lost(peer)
        self._roles.connection_lost(peer)

    # --- requests ---

    def propose(self, datas: Sequence[bytes]) -> tuple[int, range]:
        """Append entries; gives the term and their indexes.

        They are not committed yet: a leader of a later term may replace them. Raises `NotLeader`, and
        `ResourceExhausted` while too many bytes wait to be committed.
        """
        leadership = self._require_leadership()
        if leadership.transfer.to != NOBODY:
            raise errors.NotLeader(
                f"member {self.id} is transferring leadership to {leadership.transfer.to}; try again"
            )
        log = self.state.log
        waiting = log.bytes_between(log.commit, log.last_index)
        if waiting + sum(map(len, datas)) > limits.raft_uncommitted_bytes_max and waiting:
            raise errors.ResourceExhausted(
                f"{waiting} bytes of changes are already waiting for a majority of managers; try again later"
            )
        return self.state.term, leadership.propose(datas)

    def change(self, membership: RaftMembership) -> int:
        """Append a membership that differs in one member; gives its index. It is in force from now on.

        Ids of removed members are added to `removed`. Raises `NotLeader`, and `FailedPrecondition` with the reason.
        """
        leadership, state = self._require_leadership(), self.state
        if leadership.transfer.to != NOBODY:
            raise errors.FailedPrecondition(
                f"leadership is being transferred to member {leadership.transfer.to}; try again"
            )
        if state.log.commit < leadership.first_index:
            # Or two leaders could each change the same membership, into two without a common majority
            # (Ongaro, "bug in single-server membership changes", raft-dev, 2015).
            raise errors.FailedPrecondition("the leader has just been elected; try again in a moment")
        if state.memberships.latest_index > state.log.commit:
            raise errors.FailedPrecondition(
                "another change of members is not committed yet; try again in a moment"
            )
        try:
            return leadership.change(next_membership(state.membership, membership))
        except ValueError as error:
            raise errors.FailedPrecondition(f"the members were not changed: {error}") from error

    def transfer(self, to: int) -> None:
        """Transfer leadership to a voter; given up if it takes too long. Raises `FailedPrecondition`."""
        leadership = self._require_leadership()
        if to == self.id:
            return
        if to not in self.state.memberships.voters:
            raise errors.FailedPrecondition(f"member {to} cannot become the leader: it has no vote")
        leadership.transfer.begin(leadership.peers[to])

    def transfer_target(self) -> int:
        """Who should lead next: the voter that has most of the log and answers; `NOBODY` if there is none."""
        target = self.leadership.transfer_target() if self.leadership is not None else None
        return target.id if target is not None else NOBODY

    def read(self, key: int) -> None:
        """Ask for the index at which a read is linearizable; `Ready.reads` answers under the same key."""
        state = self.state
        if self.leadership is not None:
            self.leadership.read(state.id, key)
        elif state.leader != NOBODY:
            number = self._roles.forwarded.ask(key)
            state.outbox.send(ReadRequest(sender=state.id, to=state.leader, term=state.term, key=number))
        else:
            state.outbox.answer_reads([key], None)

    def _require_leadership(self) -> Leadership:
        if self.leadership is None:
            leader = self.state.leader
            who = f"member {leader} is" if leader != NOBODY else "there is no leader at the moment"
            raise errors.NotLeader(f"member {self.id} is not the leader; {who}")
        return self.leadership

    # --- snapshots ---

    def snapshot_sent(self, peer: int, ok: bool) -> None:
        """Note whether the snapshot of an `InstallSnapshot` from `Ready.messages` arrived. To be called once for each."""
        if self.leadership is not None:
            self.leadership.snapshot_sent(peer, ok)

    def compact(self, mark: SnapshotMark, keep_entries: int) -> None:
        """Note that a snapshot of our own is durable, and drop the entries before it, except the last `keep_entries`."""
        state = self.state
        if mark.index <= state.snapshot.index:
            return
        state.snapshot = mark
        state.memberships.forget(mark.index)
        state.log.compact(mark.index - keep_entries)

    def mark_at(self, index: int) -> SnapshotMark | None:
        """Describe a snapshot taken after applying `index`; None if the leader has sent a newer one."""
        state = self.state
        if index < state.snapshot.index:
            return None
        term = state.log.term_at(index)
        assert term is not None, f"entry {index} is not in the log"
        assert index <= state.log.applying, f"entry {index} cannot have been applied yet"
        return SnapshotMark(index, term, state.memberships.at(index))

    # --- what the caller has to do ---

    def has_ready(self) -> bool:
        """Whether there is anything to do; False while the last `Ready` is being carried out."""
        if self._unfinished is not None:
            return False
        state, out, leadership = self.state, self.state.outbox, self._roles.leadership
        return bool(
            out.messages
            or out.replies
            or out.reads
            or (leadership is not None and leadership.flush_due)
            or state.installing is not None
            or state.hard_state_changed
            or state.log.persisting < state.log.last_index
            or state.log.applying < state.log.commit
            or self._soft_state_changed()
        )

    def ready(self) -> Ready:
        """Take what there is to do. Call `advance` when it is done, before taking the next."""
        assert self._unfinished is None, "the last Ready is not done: call advance()"
        state, log = self.state, self.state.log
        messages = self.take_messages()
        entries = log.take_unsaved()
        # The commit index alone is not worth a write.
        due = state.hard_state_changed or bool(entries) or state.installing is not None
        hard_state = state.take_hard_state() if due else None
        if due:
            state.pace.write_began()
        soft_state = None
        if self._soft_state_changed():
            soft_state = self._reported = self.soft_state
        self._unfinished = Ready(
            messages=messages,
            snapshot=state.installing,
            hard_state=hard_state,
            entries=entries,
            replies=state.outbox.take_replies(),
            committed=log.take_committed(RAFT_COMMITTED_ENTRIES_MAX),
            reads=state.outbox.take_reads(),
            soft_state=soft_state,
        )
        return self._unfinished

    def advance(self) -> None:
        """Note that the last `Ready` was carried out: what was to be written is durable."""
        done = self._unfinished
        assert done is not None, "there is no Ready that could be done"
        self._unfinished = None
        state = self.state
        state.pace.write_ended()
        state.written(done.snapshot)
        self._roles.written()

    def take_messages(self) -> tuple[AnyMessage, ...]:
        """Take only `Ready.messages`, which need not wait for the disk; allowed while a `Ready` is being carried out.

        So a slow disk delays no heartbeat, and the others get entries while a leader still writes them.
        """
        if self._roles.leadership is not None:
            self._roles.leadership.flush()
        return self.state.outbox.take_messages()

    def take_reads(self) -> tuple[ReadAnswer, ...]:
        """Take only `Ready.reads`, which need not wait for the disk either."""
        return self.state.outbox.take_reads()

    # --- state, to read ---

    @property
    def pace(self) -> RaftPace:
        """The timers. The caller passes in the round trips that it measures, as it passes in ticks."""
        return self.state.pace

    @property
    def id(self) -> int:
        """This member's id."""
        return self.state.id

    @property
    def leadership(self) -> Leadership | None:
        """What a leader knows of the others."""
        return self._roles.leadership

    @property
    def log(self) -> RaftLog:
        """The log, to read."""
        return self.state.log

    @property
    def membership(self) -> RaftMembership:
        """The membership in force, committed or not."""
        return self.state.membership

    @property
    def committed_membership(self) -> RaftMembership:
        """The newest membership that cannot be undone."""
        return self.state.committed_membership

    @property
    def soft_state(self) -> SoftState:
        """Term, role and leader as they are now, even if no `Ready` has reported them yet."""
        state = self.state
        first = self.leadership.first_index if self.leadership is not None else 0
        return SoftState(state.term, state.role, state.leader, first)

    def _soft_state_changed(self) -> bool:
        state, reported = self.state, self._reported
        return (
            state.term != reported.term or state.role is not reported.role or state.leader != reported.leader
        )

    def status(self) -> Status:
        """What this member knows of itself and, if it leads, of the others."""
        log = self.state.log
        peers = self.leadership.status() if self.leadership is not None else ()
        return Status(self.id, self.soft_state, log.commit, log.last_index, peers)
