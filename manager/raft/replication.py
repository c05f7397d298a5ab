"""What a leader does: it replicates its log and finds out what a majority has (section 5.3, 5.4.2).

Entries are not sent one by one as they are proposed. `flush` is called when messages are taken, and then sends every
member what it lacks in as few messages as possible. So under load entries travel in batches.
"""

from collections.abc import Sequence

from covey import limits

from .entry import NOBODY, EntryKind, RaftEntry, RaftMembership
from .member_state import MemberState
from .membership import encode_membership, majority
from .messages import (
    AppendEntries,
    AppendReply,
    HeartbeatReply,
    InstallSnapshot,
    RaftHeartbeat,
    ReadReply,
    TimeoutNow,
)
from .progress import PeerProgress, ProgressState
from .reads import ReadRequester, Reads
from .ready import PeerStatus
from .transfer import LeadershipTransfer

RAFT_APPEND_BYTES_MAX = 1024 * 1024  # of entries in one message; a larger entry is sent alone


class Leadership:
    """A leader's volatile state (figure 2); created when a member is elected, dropped when it no longer leads."""

    def __init__(self, state: MemberState) -> None:
        self._state = state
        self.peers: dict[int, PeerProgress] = {}
        self.reads = Reads()
        self.transfer = LeadershipTransfer(state)
        self.flush_due = True  # whether there may be something to send
        self._ticks_to_heartbeat = limits.raft_heartbeat_ticks
        self._track_members(state.membership)
        # What a former leader left uncommitted can only be committed together with an entry of our own (section 8).
        self.first_index = state.log.last_index + 1
        state.append([RaftEntry(self.first_index, state.term, EntryKind.NOTHING)])

    def _track_members(self, membership: RaftMembership) -> None:
        """Keep a `PeerProgress` for each member but ourselves, and for nobody else."""
        members = {member.id: member for member in membership.members if member.id != self._state.id}
        next = self._state.log.last_index + 1
        self.peers = {id: self.peers.get(id) or PeerProgress(member, next) for id, member in members.items()}

    # --- proposals ---

    def propose(self, datas: Sequence[bytes]) -> range:
        """Append entries; gives their indexes."""
        state = self._state
        first, term, kind = state.log.last_index + 1, state.term, EntryKind.DATA
        state.log.append([RaftEntry(index, term, kind, data) for index, data in enumerate(datas, first)])
        self.flush_due = True
        return range(first, first + len(datas))

    def change(self, membership: RaftMembership) -> int:
        """Append a membership, which is in force from now on; gives its index."""
        state = self._state
        index = state.log.last_index + 1
        data = encode_membership(membership)
        self._track_members(membership)
        state.append([RaftEntry(index, state.term, EntryKind.MEMBERSHIP, data)])
        self.transfer.check_target(membership)
        self.flush_due = True
        return index

    # --- time ---

    def tick(self) -> bool:
        """Note that a tick has passed; False if no majority was heard for an election timeout: then step down."""
        self.transfer.tick()
        voters = self._state.memberships.voters
        heard = int(self._state.id in voters)
        for peer in self.peers.values():
            peer.silent_ticks += 1
            peer.backoff_ticks = max(peer.backoff_ticks - 1, 0)
            if peer.id in voters and self._hears(peer):
                heard += 1
        if heard < majority(len(voters)):
            return False
        self._ticks_to_heartbeat -= 1
        if self._ticks_to_heartbeat <= 0 and not self._start_reads():
            self._send_heartbeats()
        return True

    def _hears(self, peer: PeerProgress) -> bool:
        silent = peer.silent_ticks
        return silent < limits.raft_election_ticks or silent < self._state.pace.silence_ticks(peer.id)

    def _note_answer(self, peer: PeerProgress) -> None:
        self.flush_due |= peer.silent_ticks >= limits.raft_election_ticks
        peer.silent_ticks = 0

    def _send_heartbeats(self) -> None:
        state = self._state
        self._ticks_to_heartbeat = limits.raft_heartbeat_ticks
        for peer in self.peers.values():
            # A member may commit only what agrees with our log: no further than where we know that it does.
            commit = min(peer.match, state.log.commit)
            number = self.reads.number
            beat = RaftHeartbeat(sender=state.id, to=peer.id, term=state.term, commit=commit, read=number)
            state.outbox.send(beat)

    # --- sending ---

    def flush(self) -> None:
        """Put into the outbox what each member lacks."""
        if not self.flush_due:
            return
        self.flush_due = False
        self._start_reads()
        for peer in self.peers.values():
            # A silent member gets nothing more. What is in flight may still arrive, so it is not sent again either.
            if self._hears(peer):
                self._send_missing(peer)

    def _send_missing(self, peer: PeerProgress) -> None:
        log = self._state.log
        while not peer.paused:
            if peer.next <= log.base_index:
                self._begin_snapshot(peer)
            elif peer.state is ProgressState.PROBE and peer.probe_sent:
                self._send_entries(peer, peer.next - 1)
            elif peer.state is ProgressState.PROBE or (peer.next <= log.last_index and not peer.window_full):
                self._send_entries(peer, log.batch_end(peer.next - 1, RAFT_APPEND_BYTES_MAX))
            else:
                break
        if peer.state is ProgressState.REPLICATE and peer.sent_commit < log.commit:
            self._send_entries(peer, peer.next - 1)

    def _send_entries(self, peer: PeerProgress, through: int) -> None:
        state, log = self._state, self._state.log
        after = peer.next - 1
        term = log.term_at(after)
        assert term is not None, f"entry {after} was compacted away, and the next one is to be sent"
        message = AppendEntries(
            sender=state.id,
            to=peer.id,
            term=state.term,
            previous_index=after,
            previous_term=term,
            commit=log.commit,
            entries=log.between(after, through),
        )
        state.outbox.send(message)
        peer.sent_commit = log.commit
        if through > after or peer.state is ProgressState.PROBE:
            peer.note_sent(through, log.bytes_between(after, through))

    def _begin_snapshot(self, peer: PeerProgress) -> None:
        """Have our newest snapshot sent to a member whose next entry is compacted away (section 7, figure 13).

        The message asks our own transport to send it. The other core gets the message once the whole snapshot is there,
        which may be a newer one by then.
        """
        state, mark = self._state, self._state.snapshot
        peer.await_snapshot(mark.index)
        state.outbox.send(InstallSnapshot(sender=state.id, to=peer.id, term=state.term, mark=mark))

    # --- replies ---

    def on_append_reply(self, message: AppendReply) -> bool:
        """A member has taken entries, or refused them because its log differs; True if it has more than before."""
        peer = self.peers.get(message.sender)
        if peer is None:
            return False
        self._note_answer(peer)
        if message.rejected:
            agrees_at, _ = self._state.log.last_with_term(message.hint_index, message.hint_term)
            self.flush_due |= peer.rejected(message.index, agrees_at)
            return False
        if not peer.acknowledged(message.index):
            return False
        if peer.state is ProgressState.PROBE or (
            peer.state is ProgressState.SNAPSHOT and peer.match >= self._state.log.base_index
        ):
            peer.replicate()
        self.flush_due = True
        self.transfer.check_caught_up(peer)
        return True

    def on_heartbeat_reply(self, message: HeartbeatReply) -> None:
        """A member is alive, and confirms that we led when the heartbeat was sent."""
        peer = self.peers.get(message.sender)
        if peer is None:
            return
        self._note_answer(peer)
        if peer.paused and peer.state is ProgressState.PROBE:
            peer.paused = peer.backoff_ticks > 0
            self.flush_due = True
        elif peer.stuck():
            # What is in flight was lost, or is slow. If it was lost, the member refuses what follows it.
            if peer.next > self._state.log.base_index:
                self._send_entries(peer, peer.next - 1)
            self.flush_due = True
        if message.read > peer.confirmed_round:
            peer.confirmed_round = message.read
            self._answer_reads()
        self.transfer.check_caught_up(peer)  # an earlier TimeoutNow may have been lost

    def connection_lost(self, id: int) -> None:
        """The connection to a member broke: what was in flight may not have arrived."""
        peer = self.peers.get(id)
        if peer is not None and peer.state is ProgressState.REPLICATE:
            peer.probe(paused=True)

    def snapshot_sent(self, id: int, ok: bool) -> None:
        """The transport has sent a snapshot, or given up."""
        peer = self.peers.get(id)
        if peer is None or peer.state is not ProgressState.SNAPSHOT:
            return
        if ok:
            peer.probe()
            self.flush_due = True
        else:
            peer.snapshot_failed()

    # --- what a majority has ---

    def commit_index(self) -> int:
        """The last index that can be committed: a majority has it, and it is of our term. Else the present commit index.

        An older term's entry is never committed by counting who has it: it could still be replaced (section 5.4.2,
        figure 8). It is committed together with one of our term.
        """
        state = self._state
        # Of our own log only what is on disk counts, and nothing if we are being removed.
        held = self._majority_has({id: peer.match for id, peer in self.peers.items()}, state.log.durable)
        return held if held >= self.first_index else state.log.commit

    def advance_commit(self) -> bool:
        """Commit what can be committed; True if there was anything."""
        index = self.commit_index()
        if not self._state.log.commit_to(index):
            return False
        self.flush_due = True
        return True

    def _majority_has(self, peers: dict[int, int], own: int) -> int:
        """The largest number that a majority of the voters has reached."""
        state = self._state
        reached = sorted(own if id == state.id else peers.get(id, 0) for id in state.memberships.voters)
        return reached[(len(reached) - 1) // 2]

    # --- reads ---

    def read(self, requester: int, key: int) -> None:
        """Add a read, which the next round confirms."""
        self.reads.add(ReadRequester(requester, key))
        self.flush_due = True

    def _start_reads(self) -> bool:
        """Begin a round if reads wait and an entry of our term is committed.

        Before that our commit index need not be the latest (section 8; thesis 6.4, step 1).
        """
        log = self._state.log
        if not self.reads.waiting or log.commit < self.first_index:
            return False
        self.reads.start(log.commit)
        self._send_heartbeats()
        self._answer_reads()
        return True

    def _answer_reads(self) -> None:
        confirmed = self._majority_has(
            {id: peer.confirmed_round for id, peer in self.peers.items()}, self.reads.number
        )
        for round in self.reads.confirmed(confirmed):
            for requester in round.requesters:
                self._answer_read(requester, round.index)
        self.flush_due |= self.reads.waiting

    def fail_reads(self) -> None:
        """Answer all waiting reads with None: we no longer lead."""
        for requester in self.reads.give_up():
            self._answer_read(requester, None)

    def _answer_read(self, requester: ReadRequester, index: int | None) -> None:
        state = self._state
        if requester.id == state.id:
            state.outbox.answer_reads([requester.key], index)
        else:
            reply = ReadReply(
                sender=state.id, to=requester.id, term=state.term, key=requester.key, index=index
            )
            state.outbox.send(reply)

    # --- status, and who leads next ---

    def status(self) -> tuple[PeerStatus, ...]:
        """What we know of the others."""
        pace = self._state.pace
        return tuple(
            PeerStatus(
                peer.id,
                peer.match,
                peer.silent_ticks,
                peer.state is ProgressState.SNAPSHOT,
                pace.round_trip_ms(peer.id),
                pace.silence_ticks(peer.id),
            )
            for peer in self.peers.values()
        )

    def transfer_target(self) -> PeerProgress | None:
        """Who should lead next: the voter that has most of the log, of those that were heard lately."""
        return max(self._heard_voters(), key=lambda peer: peer.match, default=None)

    def _heard_voters(self) -> list[PeerProgress]:
        voters = self._state.memberships.voters
        return [peer for peer in self.peers.values() if peer.id in voters and self._hears(peer)]

    def transfer_to_faster_disk(self) -> None:
        """Start a transfer to a member that has written what we still write, and quickly. If all are slow, we stay."""
        log, pace = self._state.log, self._state.pace
        faster = [p for p in self._heard_voters() if p.match >= log.persisting and pace.has_faster_disk(p.id)]
        if faster and self.transfer.to == NOBODY:
            self.transfer.begin(max(faster, key=lambda peer: peer.match))

    def send_timeout_now(self) -> None:
        """Have the best member campaign at once: we are about to stop leading."""
        state, target = self._state, self.transfer_target()
        if target is not None:
            state.outbox.send(TimeoutNow(sender=state.id, to=target.id, term=state.term))
