"""Notices that the leader's own clock is the wrong one: most nodes then report an offset from it, all the same way.

Without this, every node but the leader's would have a condition, and the leader's would get all new tasks.
"""

from dataclasses import dataclass, field
from statistics import median_low

MEDIANS_PER_PERIOD = 16  # of heartbeats, in a large cluster


@dataclass(slots=True)
class ClockOffsets:
    """The offsets that sessions have reported, by session; only those that are not 0."""

    reported_ns: dict[str, int] = field(default_factory=dict[str, int])
    _median_ns: int = 0
    _kept_for: int = 0  # answers; each costs as much as there are sessions

    def note(self, session_id: str, offset_ns: int) -> None:
        """Take a session's last report; 0 if it has ended."""
        if offset_ns:
            self.reported_ns[session_id] = offset_ns
        else:
            self.reported_ns.pop(session_id, None)

    def common_ns(self, sessions: int) -> int:
        """If more than half of the `sessions` are ahead, or more than half behind, the median of those; else 0."""
        if 2 * len(self.reported_ns) <= sessions:
            self._kept_for = 0
            return 0
        self._kept_for -= 1
        if self._kept_for <= 0:
            ways = ([each for each in self.reported_ns.values() if sign * each > 0] for sign in (1, -1))
            self._median_ns = next((median_low(off) for off in ways if 2 * len(off) > sessions), 0)
            self._kept_for = sessions // MEDIANS_PER_PERIOD
        return self._median_ns
