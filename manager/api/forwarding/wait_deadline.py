"""How long a request waits for a leader, and the error if there is none."""

from collections.abc import Callable
from dataclasses import dataclass, field

from covey import limits
from covey.errors import Unavailable

NO_LEADER = (
    "the cluster has no leader at the moment, or this one cannot reach the leader, so nothing can be changed "
    "here; `covey cluster status` shows why, and `--stale` shows what this manager knows"
)


@dataclass(slots=True)
class WaitDeadline:
    """A deadline, and the reason for which a request waits. `now_s` is the time of a monotonic clock."""

    now_s: float
    waits_s: float = field(default_factory=lambda: limits.forward_wait_s)
    reason: str = NO_LEADER
    extra_s: Callable[[], float] = float  # what slow links and disks add at the moment
    until_s: float = field(init=False)

    def __post_init__(self) -> None:
        self.until_s = self.now_s + self.waits_s

    def left_s(self, now_s: float) -> float:
        """Return how much longer to wait. Raises `Unavailable` with the reason once the deadline has passed."""
        until_s = self.until_s + self.extra_s()
        if now_s >= until_s:
            raise Unavailable(self.reason)
        return until_s - now_s
