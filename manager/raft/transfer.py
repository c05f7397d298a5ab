"""Leadership transfer (thesis 3.10): the target catches up, then campaigns at once."""

from covey import limits

from .entry import NOBODY, RaftMembership
from .member_state import MemberState
from .messages import TimeoutNow
from .progress import PeerProgress


class LeadershipTransfer:
    """A leader's transfer to the member `to`, if it is not `NOBODY`; given up if it takes too long."""

    __slots__ = ("_extra_ticks", "_state", "_ticks", "to")

    def __init__(self, state: MemberState) -> None:
        self._state = state
        self.to = NOBODY
        self._ticks = self._extra_ticks = 0

    def begin(self, peer: PeerProgress) -> None:
        """Start a transfer. Meanwhile proposals are refused, so that the member can catch up."""
        if self.to == peer.id:
            return
        self.to = peer.id
        self._ticks = 0
        # It ends its present write, writes the last entries, and then its vote.
        self._extra_ticks = self._state.pace.answer_ticks(peer.id, writes=3)
        self.check_caught_up(peer)

    def check_caught_up(self, peer: PeerProgress) -> None:
        """Have the member campaign if it is the target and has the whole log by now."""
        state = self._state
        if peer.id == self.to and peer.match == state.log.last_index:
            state.outbox.send(TimeoutNow(sender=state.id, to=peer.id, term=state.term))

    def check_target(self, membership: RaftMembership) -> None:
        """Give up if the target is no voter any more."""
        if self.to not in membership.voters:
            self.to = NOBODY

    def tick(self) -> None:
        """Give up if it takes too long, and continue to lead."""
        self._ticks += 1
        if self._ticks >= limits.raft_election_ticks + self._extra_ticks:
            self.to = NOBODY
