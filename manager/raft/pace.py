"""How long a member waits for the others: its timers follow the round trips and disk writes that it sees.

Heartbeats wait for no disk, so only the link to a peer decides how long that peer may be silent. Votes and entries are
written before they are answered, so elections, transfers and requests also get the time that the disks need.
These times decide when a member gives up, and never what it may do: safety does not depend on them (section 5.6).

Settings were rejected: people find them after the outage, and one value must then serve the worst link on its worst
day. Longer fixed timeouts would make every cluster on a LAN pay at each failover. A round trip includes the time that
both processes take, so overloaded managers become more patient too. A leader that has waited 2.5 s for its disk hands
over only to a manager whose disk is eight times as fast.
"""

from collections import deque
from collections.abc import Collection

from covey import limits

from .membership import majority

RAFT_SILENT_ROUND_TRIPS = 10  # enough for TCP to lose a packet three times
RAFT_ROUND_TRIP_SAMPLES = 3  # the shortest of them counts: one stall or outage says nothing about the link
RAFT_FASTER_DISK_FACTOR = 8  # a write that meets a checkpoint takes several syncs, so less proves nothing
RAFT_REPORT_TICKS_MAX = 40  # without a measurement for longer, a peer is not expected to answer


def _ticks(ms: float) -> int:
    return int(ms / limits.raft_tick_ms)


class _Recent:
    """A time in milliseconds that is forgotten after a while."""

    __slots__ = ("_ms", "_until")

    def __init__(self) -> None:
        self._ms, self._until = 0.0, 0

    def set(self, ms: float, now: int) -> None:
        self._ms, self._until = ms, now + limits.raft_pace_memory_ticks

    def get(self, now: int) -> float:
        return self._ms if now < self._until else 0.0


class _PeerTimes:
    """What was measured of one peer."""

    __slots__ = ("answers_until", "longest_round_trip", "round_trips_ms", "sampled_at", "write")

    def __init__(self) -> None:
        self.round_trips_ms = deque[float](maxlen=RAFT_ROUND_TRIP_SAMPLES)
        self.longest_round_trip = _Recent()
        self.write = _Recent()
        self.answers_until = self.sampled_at = 0


_UNMEASURED = _PeerTimes()


class RaftPace:
    """One member's measurements, and the timeouts that follow from them. Without any, these are the shortest."""

    __slots__ = ("_id", "_last_write", "_now", "_peers", "_slow_ticks", "_write_began")

    def __init__(self, id: int) -> None:
        self._id = id
        self._now = 0  # in ticks
        self._peers: dict[int, _PeerTimes] = {}
        self._write_began: int | None = None
        self._last_write = _Recent()
        self._slow_ticks = 0

    # --- measurements ---

    def tick(self) -> None:
        """Note that a tick has passed."""
        self._now += 1

    def measured(self, peer: int, round_trip_ms: float, write_ms: int) -> None:
        """Note a round trip to a peer, and what it reports as its `write_ms`."""
        now = self._now
        if (times := self._peers.get(peer)) is None:
            oldest = now - limits.raft_pace_memory_ticks
            self._peers = {id: each for id, each in self._peers.items() if each.answers_until > oldest}
            times = self._peers[peer] = _PeerTimes()
        times.answers_until = now + RAFT_REPORT_TICKS_MAX
        times.write.set(write_ms, now)
        samples = times.round_trips_ms
        if samples and now - _ticks(round_trip_ms) < times.sampled_at:
            return  # it overlaps the last one, as do all that the same outage has held up
        times.sampled_at = now
        samples.append(round_trip_ms)
        if len(samples) == samples.maxlen and min(samples) >= times.longest_round_trip.get(now):
            times.longest_round_trip.set(min(samples), now)

    def connection_lost(self, peer: int) -> None:
        """Expect no answer from a peer until it is measured again."""
        if peer in self._peers:
            self._peers[peer].answers_until = self._now

    def write_began(self) -> None:
        """Note that our disk begins a write, or tries one again that it has refused."""
        self._write_began = self._now
        if not self._last_write.get(self._now):
            self._slow_ticks = 0

    def write_ended(self) -> None:
        """Note that the write is durable, if there was one."""
        if self._write_began is not None:
            took_ms = (self._now - self._write_began) * limits.raft_tick_ms
            self._slow_ticks = self.blocked_ticks if took_ms >= limits.disk_slow_sync_ms else 0
            self._last_write.set(took_ms, self._now)
            self._write_began = None

    @property
    def write_ms(self) -> int:
        """How long our last write took, or the present one if that is longer."""
        present = 0 if self._write_began is None else self._now - self._write_began
        return max(present * limits.raft_tick_ms, int(self._last_write.get(self._now)))

    @property
    def blocked_ticks(self) -> int:
        """How long the present write has taken, with the slow ones right before it; 0 if there is none."""
        return 0 if self._write_began is None else self._slow_ticks + self._now - self._write_began

    def round_trip_ms(self, peer: int) -> float | None:
        """The present round trip to a peer; None if it is not being measured."""
        times = self._times(peer)
        return min(times.round_trips_ms) if self._now < times.answers_until else None

    def has_faster_disk(self, peer: int) -> bool:
        """Whether a peer's disk is so much faster than our slow one that an election is worth it."""
        return self._times(peer).write.get(self._now) <= self.write_ms / RAFT_FASTER_DISK_FACTOR

    def _times(self, peer: int) -> _PeerTimes:
        return self._peers.get(peer, _UNMEASURED)

    # --- timeouts ---

    def silence_ticks(self, peer: int) -> int:
        """How long a leader and a follower wait for a sign of life from each other."""
        ticks = _ticks(RAFT_SILENT_ROUND_TRIPS * self._times(peer).longest_round_trip.get(self._now))
        return max(limits.raft_election_ticks, min(ticks, limits.raft_silence_ticks_max))

    def answer_ticks(self, peer: int, writes: int) -> int:
        """The extra time for a peer's answer, if that takes so many writes; 0 on a LAN with quick disks."""
        times, now = self._times(peer), self._now
        ticks = _ticks(2 * times.longest_round_trip.get(now) + writes * times.write.get(now))
        return min(ticks, limits.raft_election_ticks_max)

    def majority_ticks(self, voters: Collection[int], writes: int) -> int:
        """The same for the quickest majority. Our own disk counts too: those of idle peers may be like it."""
        alive = (id for id in voters if self._now < self._times(id).answers_until)
        needed = majority(len(voters)) - (1 if self._id in voters else 0)
        quickest = sorted(self.answer_ticks(id, writes) for id in alive)[:needed]
        return min(max([_ticks(writes * self.write_ms), *quickest]), limits.raft_election_ticks_max)
