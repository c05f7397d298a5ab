"""Linearizable reads without a log entry: read-index (thesis 6.4).

A leader notes its commit index, has a majority confirm that it still leads, and only then allows the read at that
index. All waiting reads are confirmed together, by one round of heartbeats. A follower asks its leader. This relies
on no clock: a lease would cost less, but could be wrong (thesis 6.4.1).
"""

from collections import deque
from random import Random

from msgspec import Struct

from covey import limits


class ReadRequester(Struct, frozen=True):
    """The member that wants to read, this one or another. It chose `key`, and gets it back with the answer."""

    id: int
    key: int


class ReadRound(Struct, frozen=True):
    """Reads that are confirmed together, at `index`, once a majority answers the heartbeat with `number`."""

    number: int
    index: int
    requesters: tuple[ReadRequester, ...]


class Reads:
    """A leader's reads: those that wait for the next round, and the rounds in progress."""

    __slots__ = ("_rounds", "_waiting", "number")

    def __init__(self) -> None:
        self.number = 0
        self._waiting: list[ReadRequester] = []
        self._rounds: deque[ReadRound] = deque()

    def add(self, requester: ReadRequester) -> None:
        """Add a read to the next round."""
        self._waiting.append(requester)

    @property
    def waiting(self) -> bool:
        """Whether a round can start: reads wait, and no round is in progress."""
        return bool(self._waiting) and not self._rounds

    def start(self, commit: int) -> int:
        """Start a round for all waiting reads; gives its number."""
        self.number += 1
        self._rounds.append(ReadRound(self.number, commit, tuple(self._waiting)))
        self._waiting.clear()
        return self.number

    def confirmed(self, number: int) -> list[ReadRound]:
        """Take the rounds up to `number`, which a majority has confirmed."""
        done = []
        while self._rounds and self._rounds[0].number <= number:
            done.append(self._rounds.popleft())
        return done

    def give_up(self) -> list[ReadRequester]:
        """Take all reads that are not confirmed: this member no longer leads."""
        requesters = [requester for round in self._rounds for requester in round.requesters] + self._waiting
        self._rounds.clear()
        self._waiting = []
        return requesters


class ForwardedReads:
    """A follower's reads, for which it has asked its leader.

    Requests are numbered from a random start, so that an answer to a request from before a restart matches none now.
    """

    __slots__ = ("_asked", "_next")

    def __init__(self, rng: Random) -> None:
        self._next = rng.getrandbits(62)
        self._asked: dict[int, tuple[int, int]] = {}  # by our number: key, ticks waited

    def ask(self, key: int) -> int:
        """Add a read; gives the number for the request."""
        self._next += 1
        self._asked[self._next] = (key, 0)
        return self._next

    def answered(self, number: int) -> int | None:
        """Take the key of an answered read; None if it is no longer waited for."""
        asked = self._asked.pop(number, None)
        return asked[0] if asked else None

    def tick(self) -> list[int]:
        """Take the keys of reads that nobody waits for any more: request or answer was lost."""
        if not self._asked:
            return []
        self._asked = {number: (key, waited + 1) for number, (key, waited) in self._asked.items()}
        ticks_max = limits.raft_read_timeout_s * 1000 / limits.raft_tick_ms
        late = [n for n, (_, waited) in self._asked.items() if waited >= ticks_max]
        return [self._asked.pop(number)[0] for number in late]

    def give_up(self) -> list[int]:
        """Take the keys of all reads: the leader that was asked no longer leads."""
        keys = [key for key, _ in self._asked.values()]
        self._asked.clear()
        return keys
