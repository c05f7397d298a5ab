"""Selects the manager to connect to next."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random

from covey import limits
from covey.statemachine.backoff import doubled

MANAGER_SUSPECT_MS = 3_000  # how long an agent avoids a manager that failed; longer each time
MANAGER_SUSPECT_MS_MAX = 6_000  # short enough to find the manager again if it becomes the leader
LEADERLESS_PAUSE_MS_MIN = 50  # between two managers that know no leader; an election takes a second
LEADERLESS_PAUSE_MS_MAX = 200
# Then they grow, up to `limits.search_pause_ms_max`, since there may be no quorum.
LEADERLESS_PAUSES_SHORT = 12
REDIRECTS_IN_A_ROW_MAX = 3


@dataclass(slots=True)
class ManagerSelector:
    """Remembers which managers failed lately.

    A manager that failed is avoided for a while, longer after each failure. Others are tried first. A manager that
    names an avoided one as the leader must prove that by a check-in: it may not have noticed the failure yet. If all are
    avoided, the one whose time ends first is chosen.
    """

    rng: Random
    avoid_until_ms: dict[str, int] = field(default_factory=dict[str, int])  # by address
    failures: dict[str, int] = field(default_factory=dict[str, int])  # by address, since its last answer
    redirects: int = 0  # in a row, without a session in between
    leaderless: int = 0  # answers in a row that named no leader to connect to
    named_leader: str = ""  # by the last answer of this search
    asked_for_proof: set[str] = field(default_factory=set[str])  # since the last failure

    def choose(self, managers: Sequence[str], last: str, now_ms: int) -> str:
        """Choose one of `managers`.

        The `last` one, and those that failed lately, are chosen only if there is no other.
        """
        good = [address for address in managers if not self.is_avoided(address, now_ms)]
        others = [address for address in good if address != last] or good
        if others:
            return self.rng.choice(others)
        waiting = [address for address in managers if address != last] or list(managers)
        return min(waiting, key=lambda address: self.avoid_until_ms[address])

    def is_avoided(self, address: str, now_ms: int) -> bool:
        """Whether a manager failed lately."""
        return now_ms < self.avoid_until_ms.get(address, now_ms)

    def failed(self, address: str, now_ms: int) -> None:
        """The manager did not answer, or sent something invalid."""
        failures = self.failures[address] = self.failures.get(address, 0) + 1
        avoid_ms = doubled(MANAGER_SUSPECT_MS, MANAGER_SUSPECT_MS_MAX, failures - 1)
        self.avoid_until_ms[address] = now_ms + avoid_ms
        self.asked_for_proof.clear()

    def answered(self, address: str) -> None:
        """The manager answered."""
        self.avoid_until_ms.pop(address, None)
        self.failures.pop(address, None)

    def serves(self, address: str) -> None:
        """The manager has started a session with this agent: the search is over."""
        self.answered(address)
        self.redirects = self.leaderless = 0
        self.named_leader = ""

    def redirected(self, by: str, leader: str, now_ms: int) -> bool:
        """The manager `by` does not lead. Returns whether to connect to the `leader` that it named at once.

        Redirects in a row are bounded: two managers might each take the other for the leader.
        """
        self.redirects += 1
        self.named_leader = leader
        self.answered(by)
        named = leader not in ("", by) and not self.is_avoided(leader, now_ms)
        if named and self.redirects <= REDIRECTS_IN_A_ROW_MAX:
            return True
        self.redirects = 0
        self.leaderless += 1
        return False

    def wants_proof(self, by: str, leader: str, now_ms: int) -> bool:
        """Whether to check in with the manager `by`, because the `leader` that it names has failed. Once a failure."""
        if by in self.asked_for_proof or not self.is_avoided(leader, now_ms):
            return False
        self.asked_for_proof.add(by)
        return True

    def leaderless_pause_ms(self) -> int:
        """How long to wait before asking the next manager for the leader.

        It is random, so that agents ask at different times.
        """
        grown = max(0, self.leaderless - LEADERLESS_PAUSES_SHORT)
        longest_ms = doubled(LEADERLESS_PAUSE_MS_MAX, limits.search_pause_ms_max, grown)
        return round(self.rng.uniform(max(LEADERLESS_PAUSE_MS_MIN, longest_ms // 4), longest_ms))
