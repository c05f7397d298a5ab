"""Finds out from heartbeats whether this host's clock is off. Pure.

A heartbeat has this host's time, and its answer has that again, and the leader's. The leader read its clock between
the two moments, so the middle of them is off by at most half the round trip. Slow round trips are not used: a busy host
or a long pause then changes nothing.

The leader's clock may be the wrong one. So each heartbeat reports the last offset, and if most nodes have one, the leader
tells it (`manager/dispatcher/clock_offsets.py`). Then the others count as right.

Asking the kernel whether NTP has synchronised the clock would not do: many hosts have a right clock without NTP, and
the reverse. If the leader judged by the times in heartbeats alone, a delayed one would look like a clock that is
behind. Such a node is only ranked last, because its tasks work. In a cluster of two, the condition is always on the
node that does not lead.
"""

from dataclasses import dataclass

from covey import limits
from covey.model.nodes.conditions import CLOCK_OFF, EFFECT_RANK_LAST
from covey.model.objects import NodeCondition

from .messages import Alive, Heartbeat

CLOCK_ROUND_TRIP_MS_MAX = 1_000
# Samples that must agree. After the leader's clock has changed, it takes two until all nodes have said so.
CLOCK_SAMPLES = 4

_SECOND_NS = 1_000_000_000
_OFF_NS = limits.clock_offset_s_max * _SECOND_NS
_UNITS_S = (("days", 86_400), ("hours", 3_600), ("minutes", 60))


@dataclass(slots=True)
class ClockOffset:
    """Offsets are positive if this host's clock is ahead, and 0 if they are small.

    `reported_ns` is that of the condition. It follows only large changes, since each is a write to the cluster's log.
    """

    now_ns: int = 0
    from_leader_ns: int = 0
    reported_ns: int = 0
    _disagreeing: int = 0  # samples in a row that do not fit `reported_ns`

    def heartbeat(self) -> Heartbeat:
        """The heartbeat to send now."""
        return Heartbeat(self.now_ns, self.from_leader_ns)

    def answered(self, alive: Alive) -> None:
        """Take the answer to a heartbeat."""
        round_trip_ns = self.now_ns - alive.heartbeat_sent_ns
        if not alive.heartbeat_sent_ns or not 0 <= round_trip_ns <= CLOCK_ROUND_TRIP_MS_MAX * 1_000_000:
            return
        from_leader_ns = self.now_ns - round_trip_ns // 2 - alive.now_ns
        self.from_leader_ns = from_leader_ns if abs(from_leader_ns) > _OFF_NS / 2 else 0
        offset_ns = from_leader_ns - alive.common_offset_ns
        self._disagreeing = 0 if self._fits(offset_ns) else self._disagreeing + 1
        if self._disagreeing == CLOCK_SAMPLES:
            self.reported_ns, self._disagreeing = offset_ns if abs(offset_ns) > _OFF_NS else 0, 0

    def _fits(self, offset_ns: int) -> bool:
        if not self.reported_ns:
            return abs(offset_ns) <= _OFF_NS
        return 1 / 2 < offset_ns / self.reported_ns < 2

    def conditions(self) -> tuple[NodeCondition, ...]:
        """The condition, while the clock is off."""
        if not self.reported_ns:
            return ()
        seconds = abs(self.reported_ns) / _SECOND_NS
        unit, unit_s = next((each for each in _UNITS_S if seconds >= 1.9 * each[1]), ("seconds", 1))
        way = "ahead of" if self.reported_ns > 0 else "behind"
        cause = f"its clock is about {seconds / unit_s:.0f} {unit} {way} the cluster's"
        remedy = "compare `date -u` on the hosts, and run `timedatectl set-ntp true` where it is wrong"
        return (NodeCondition(CLOCK_OFF, cause, remedy, effect=EFFECT_RANK_LAST),)
