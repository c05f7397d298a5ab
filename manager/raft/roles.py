"""The roles of a member (follower, candidate, leader), what changes them, and which messages count in each (figure 4)."""

from collections.abc import Callable
from typing import Any

from covey import errors

from .election import Election
from .entry import NOBODY
from .follower import check_committed_entries, handle_append, handle_heartbeat, handle_snapshot
from .member_state import MemberState
from .messages import (
    AnyMessage,
    AppendEntries,
    AppendReply,
    HeartbeatReply,
    InstallSnapshot,
    RaftHeartbeat,
    ReadReply,
    ReadRequest,
    RequestVote,
    TimeoutNow,
    VoteReply,
)
from .reads import ForwardedReads
from .ready import RaftRole
from .replication import Leadership


class Roles:
    """The member's present role, with the parts that each role needs. `leadership` is there while it leads."""

    def __init__(self, state: MemberState) -> None:
        self.state = state
        self.leadership: Leadership | None = None
        self.forwarded = ForwardedReads(state.rng)
        self._election = Election(state)
        self._handlers: dict[type, Callable[[Any], None]] = {
            RequestVote: self._on_vote,
            VoteReply: self._on_member,
            AppendEntries: self._on_leader,
            AppendReply: self._on_member,
            RaftHeartbeat: self._on_leader,
            HeartbeatReply: self._on_member,
            InstallSnapshot: self._on_leader,
            TimeoutNow: self._on_timeout_now,
            ReadRequest: self._on_member,
            ReadReply: self._on_read_reply,
        }

    # --- time ---

    def tick(self) -> None:
        """Note that a tick has passed."""
        self.state.outbox.answer_reads(self.forwarded.tick(), None)
        if self.leadership is not None:
            if not self.leadership.tick():
                self._become_follower(NOBODY)  # check-quorum (thesis 6.2)
        elif self._election.tick():
            self.campaign()

    def campaign(self, transfer: bool = False) -> None:
        """Campaign, if this member may. Ask for pre-votes first, unless the leader wants this member to lead."""
        self._fail_forwarded_reads()
        if not self.state.electable:
            self.state.leader = NOBODY
            self._election.reset_timer()
        elif transfer or self._election.campaign(pre=True):
            self._election.campaign(pre=False, transfer=transfer)

    def connection_lost(self, peer: int) -> None:
        """Note that the connection to a peer broke. It may be dead, but need not be."""
        if self.leadership is not None:
            self.leadership.connection_lost(peer)
        elif peer == self.state.leader:
            self._election.leader_lost()

    # --- messages ---

    def step(self, message: AnyMessage) -> None:
        """Handle a message that `check_message` has accepted."""
        self._handlers[type(message)](message)

    def _on_vote(self, message: RequestVote) -> None:
        state = self.state
        if message.sender in state.committed_membership.removed:
            return  # it does not know yet that it was removed
        if not message.pre:
            if self._election.hears_leader and not message.transfer:
                return  # ignore its term too: it must not depose a leader that we hear (thesis 4.2.3)
            if message.term > state.term:
                self._enter_term(message.term, NOBODY)
        self._election.handle_request(message)

    def _on_leader(self, message: AppendEntries | RaftHeartbeat | InstallSnapshot) -> None:
        """Handle a leader's message, even if it is no member we know: it was elected in its term (thesis 4.1)."""
        state = self.state
        if message.term < state.term:
            # The old leader learns our term from this and steps down. Without it, a member whose campaign failed
            # would have a higher term than the leader, and could never be part of the group again.
            state.reply(AppendReply(sender=state.id, to=message.sender, term=state.term, index=0))
            return
        if message.term == state.term and state.leader not in (NOBODY, message.sender):
            raise errors.PeerFault(
                f"member {message.sender} leads in term {message.term}, which {state.leader} leads already"
            )
        check_committed_entries(state, message)
        self._enter_term(message.term, message.sender)
        if isinstance(message, AppendEntries):
            handle_append(state, message)
        elif isinstance(message, RaftHeartbeat):
            handle_heartbeat(state, message)
        else:
            handle_snapshot(state, message)

    def _on_member(self, message: VoteReply | AppendReply | HeartbeatReply | ReadRequest) -> None:
        """Handle messages that count only if they come from a member of the membership in force."""
        state = self.state
        if message.sender not in state.memberships.ids:
            return
        if message.term > state.term and not (
            isinstance(message, VoteReply) and message.pre and message.granted
        ):
            self._enter_term(message.term, NOBODY)
        leadership = self.leadership if message.term == state.term else None
        if isinstance(message, AppendReply):
            if leadership is not None and leadership.on_append_reply(message):
                self._commit()
        elif isinstance(message, HeartbeatReply):
            if leadership is not None:
                leadership.on_heartbeat_reply(message)
        elif isinstance(message, VoteReply):
            self._on_vote_reply(message)
        else:
            self._on_read_request(message)

    def _on_vote_reply(self, message: VoteReply) -> None:
        state = self.state
        if message.pre:
            # A refused pre-vote has the voter's term, which is at most ours by now.
            if state.role is not RaftRole.PRE_CANDIDATE or (
                message.granted and message.term != state.term + 1
            ):
                return
            if self._election.count_vote(message.sender, message.granted):
                self._election.campaign(pre=False)
        elif state.role is not RaftRole.CANDIDATE or message.term != state.term:
            return
        elif self._election.count_vote(message.sender, message.granted):
            self._become_leader()

    def _on_timeout_now(self, message: TimeoutNow) -> None:
        """Campaign at once if our leader asks for it. It may be one that is being removed."""
        state = self.state
        told = message.sender == state.leader and message.term == state.term
        if told and state.id in state.memberships.voters:
            self.campaign(transfer=True)

    def _on_read_reply(self, message: ReadReply) -> None:
        key = self.forwarded.answered(message.key)
        if key is not None:
            self.state.outbox.answer_reads([key], message.index)

    def _on_read_request(self, message: ReadRequest) -> None:
        state = self.state
        if self.leadership is not None:
            self.leadership.read(message.sender, message.key)
        else:
            state.reply(
                ReadReply(sender=state.id, to=message.sender, term=state.term, key=message.key, index=None)
            )

    # --- changes of role ---

    def _enter_term(self, term: int, leader: int) -> None:
        """Be a follower in `term`, which is ours or a later one. Hearing a leader restarts the election timer."""
        state = self.state
        if term > state.term:
            state.term, state.vote = term, NOBODY
            self._become_follower(leader)
        elif state.role is not RaftRole.FOLLOWER or state.leader != leader:
            self._become_follower(leader)
        elif leader != NOBODY:
            self._election.reset_timer()

    def _become_follower(self, leader: int) -> None:
        state = self.state
        if self.leadership is not None:
            self.leadership.fail_reads()
            self.leadership = None
        if state.leader != leader:
            self._fail_forwarded_reads()
        state.role = RaftRole.FOLLOWER
        state.leader = leader
        self._election.reset_timer()

    def _fail_forwarded_reads(self) -> None:
        self.state.outbox.answer_reads(self.forwarded.give_up(), None)

    def written(self) -> None:
        """Count what is durable now: our own vote as a candidate, our own entries as a leader."""
        if self._election.count_own_vote():
            self._become_leader()
        self._commit()

    def _become_leader(self) -> None:
        state = self.state
        state.role = RaftRole.LEADER
        state.leader = state.id
        self._election.count_rounds()
        self.leadership = Leadership(state)

    def _commit(self) -> None:
        """Commit what a majority has; step down if that removes us from the membership (thesis 4.2.2)."""
        leadership, state = self.leadership, self.state
        if leadership is None or not leadership.advance_commit():
            return
        if state.id not in state.memberships.ids and state.memberships.latest_index <= state.log.commit:
            leadership.flush()  # so that the others learn that it is committed
            leadership.send_timeout_now()
            self._become_follower(NOBODY)
