"""Elections: pre-vote and vote, and when neither is granted (section 5.2, 5.4.1; thesis 4.2.3, 9.6).

    follower ──silence──► pre-candidate ──would be elected──► candidate ──elected──► leader
        ▲                      │ would not                        │ not elected
        └──────────────────────┴──────────── a leader speaks ─────┘

A pre-candidate only asks whether it would be elected. Its term stays, so a member that comes back after a
while cannot unseat a leader that the others hear. A candidate's own vote counts once it is on disk, and the
others are asked only then.
"""

from covey import limits

from .entry import NOBODY
from .member_state import MemberState
from .membership import majority
from .messages import RequestVote, VoteReply
from .ready import RaftRole

RAFT_RETRY_TICKS_MAX = 6  # pause before the next attempt after a lost election or a broken connection


class Election:
    """The election timer, and the votes of the current election."""

    __slots__ = (
        "_elapsed",
        "_own_vote_counts",
        "_rounds",
        "_state",
        "_term",
        "_timeout",
        "_trusts_leader",
        "_votes",
    )

    def __init__(self, state: MemberState) -> None:
        self._state = state
        self._votes: dict[int, bool] = {}
        self._own_vote_counts = False
        self._trusts_leader = True  # until the connection to it breaks
        self._elapsed = 0
        self._timeout = 0  # at the quickest pace; a slower one stretches it
        self._term = state.term
        self._rounds = 0  # the terms that have begun since a leader was known
        self.reset_timer()

    # --- the timer ---

    def reset_timer(self) -> None:
        """Restart the timer with a random timeout, so that few members campaign at once (section 5.2)."""
        self.count_rounds()
        self._elapsed = 0
        self._trusts_leader = True
        self._timeout = limits.raft_election_ticks + self._state.rng.randrange(limits.raft_election_ticks)

    def retry_soon(self) -> None:
        """Restart the timer with a short timeout. Pre-vote makes sure that this disturbs nobody."""
        self._elapsed = 0
        self._timeout = 1 + self._state.rng.randrange(RAFT_RETRY_TICKS_MAX)

    def leader_lost(self) -> None:
        """Assume no longer that the leader is alive: the connection to it broke."""
        self._trusts_leader = False
        self.retry_soon()

    def tick(self) -> bool:
        """Note that a tick has passed; True once it is time to campaign."""
        state = self._state
        if state.leader == NOBODY:
            self.count_rounds()
            if not state.is_vote_persisted:
                return (
                    False  # nobody has heard of our vote yet, and another term would only need another write
                )
        self._elapsed += 1
        if self._elapsed < self._timeout:
            return False
        return self._elapsed * limits.raft_election_ticks >= self._timeout * self._shortest_ticks()

    def count_rounds(self) -> None:
        """Take note of a new term, or of a leader."""
        state = self._state
        self._rounds = 0 if state.leader != NOBODY else self._rounds + (1 if state.term != self._term else 0)
        self._term = state.term

    def _shortest_ticks(self) -> int:
        """The timeout without its random part, at the present pace."""
        state, ticks = self._state, limits.raft_election_ticks
        if state.leader != NOBODY:
            return state.pace.silence_ticks(state.leader) if self._trusts_leader else ticks
        if state.role is RaftRole.PRE_CANDIDATE or not self._rounds:
            # A pre-vote disturbs nobody, so failures do not slow it: a majority that comes back is found at once.
            ticks += state.pace.majority_ticks(state.memberships.voters, writes=0)
        else:
            # A voter may have to finish another write first. Doubling covers whatever was not measured.
            ticks += state.pace.majority_ticks(state.memberships.voters, writes=2)
            ticks = max(ticks, limits.raft_election_ticks << (self._rounds - 1))
        return min(ticks, limits.raft_election_ticks_max)

    @property
    def hears_leader(self) -> bool:
        """Whether a leader was heard within the shortest timeout: then no other is elected (thesis 4.2.3).

        This does not grow with the round trip, or a far member would hold up the election of a near one.
        """
        if self._state.role is RaftRole.LEADER:
            return True
        heard = self._trusts_leader and self._elapsed < limits.raft_election_ticks
        return self._state.leader != NOBODY and heard

    # --- campaigning ---

    def campaign(self, pre: bool, transfer: bool = False) -> bool:
        """Ask for votes, or in a pre-vote whether they would be granted; True if our own is enough.

        In a real election our own vote counts only once it is on disk: see `count_own_vote`.
        """
        state = self._state
        state.leader = NOBODY
        self.reset_timer()
        self._votes = {}
        if pre:
            state.role = RaftRole.PRE_CANDIDATE
            term = state.term + 1
        else:
            state.role = RaftRole.CANDIDATE
            state.term += 1
            state.vote = state.id
            term = state.term
            self._own_vote_counts = False
        for voter in sorted(state.memberships.voters - {state.id}):
            vote = RequestVote(
                sender=state.id,
                to=voter,
                term=term,
                last_index=state.log.last_index,
                last_term=state.log.last_term,
                pre=pre,
                transfer=transfer,
            )
            # A real request implies that we have voted for ourselves. That must still be true after a crash.
            (state.outbox.send if pre else state.outbox.send_after_write)(vote)
        return pre and self.count_vote(state.id, granted=True)

    def count_own_vote(self) -> bool:
        """Count our own vote once it is on disk; True if that elects us."""
        if (
            self._state.role is not RaftRole.CANDIDATE
            or self._own_vote_counts
            or not self._state.is_persisted
        ):
            return False
        self._own_vote_counts = True
        return self.count_vote(self._state.id, granted=True)

    def count_vote(self, voter: int, granted: bool) -> bool:
        """Count a vote; True if a majority elects us. If none can any more, be a follower again and retry soon."""
        voters = self._state.memberships.voters
        if voter in voters:
            self._votes.setdefault(voter, granted)
        needed = majority(len(voters))
        given = sum(granted for id, granted in self._votes.items() if id in voters)
        refused = sum(not granted for id, granted in self._votes.items() if id in voters)
        if given >= needed:
            return True
        if refused > len(voters) - needed:
            self._state.role = RaftRole.FOLLOWER
            self.retry_soon()
        return False

    # --- voting ---

    def handle_request(self, vote: RequestVote) -> None:
        """Grant a vote or refuse it (figure 2, RequestVote). The request is of our term; a pre-vote may be of any."""
        state = self._state
        up_to_date = not state.log.newer_than(vote.last_index, vote.last_term)
        if vote.pre:
            granted = up_to_date and vote.term > state.term and not self.hears_leader
            self._reply(vote, granted, vote.term if granted else state.term)
            return
        may_vote = state.vote == vote.sender or (state.vote == NOBODY and state.leader == NOBODY)
        granted = up_to_date and may_vote and vote.term == state.term
        if granted:
            state.vote = vote.sender
            self.reset_timer()
        self._reply(vote, granted, state.term)

    def _reply(self, vote: RequestVote, granted: bool, term: int) -> None:
        state = self._state
        reply = VoteReply(sender=state.id, to=vote.sender, term=term, granted=granted, pre=vote.pre)
        if vote.pre:
            state.reply(reply)
        else:
            state.outbox.send_after_write(reply)
