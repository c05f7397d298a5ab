"""The simulated network between managers, agents and clients, with delays, bandwidth, loss and partitions."""

from collections import Counter
from collections.abc import Callable
from random import Random

from tests.sim.clock import Clock


class Network:
    """Delivers messages between named hosts. `cut` holds the one-way links that are down."""

    def __init__(self, clock: Clock, rng: Random) -> None:
        self._clock, self._rng = clock, rng
        self.cut: set[tuple[str, str]] = set()
        self.loss = self.duplication = 0.0
        self.delay_ms = (0.3, 2.0)
        self.stream_delay_ms_max = 1e9
        self.distance_ms: dict[str, float] = {}  # added for each end of a message between managers
        self.bytes_per_ms: float | None = None  # of each way between two managers
        self.bytes_sent = Counter[tuple[str, str]]()
        self._busy_until_ms: dict[tuple[str, str], float] = {}

    def is_up(self, source: str, target: str, via: str = "") -> bool:
        """Whether the link from source to target is up, or both links by way of a third host."""
        if via:
            return self.is_up(source, via) and self.is_up(via, target)
        return (source, target) not in self.cut

    def send_unreliable(self, source: str, target: str, deliver: Callable[[], None]) -> None:
        """Send a message that may be lost, duplicated or reordered."""
        if not self.is_up(source, target) or self._rng.random() < self.loss:
            return
        for _ in range(2 if self._rng.random() < self.duplication else 1):
            delay_ms = self._delay() + self.way_ms(source, target)
            self._clock.after(delay_ms, lambda: self._arrive(source, target, deliver))

    def send_data(self, source: str, target: str, size: int, deliver: Callable[[], None]) -> None:
        """Send entries. With a bandwidth they queue in order, and other messages pass them, as on two connections."""
        if self.bytes_per_ms is None:
            self.send_unreliable(source, target, deliver)
        elif self.is_up(source, target):
            self.bytes_sent[source, target] += size
            self._clock.after(
                self.transfer_ms(source, target, size), lambda: self._arrive(source, target, deliver)
            )

    def transfer_ms(self, source: str, target: str, size: int) -> float:
        """Occupy a link for so many bytes, and return the time until they have arrived."""
        if self.bytes_per_ms is None:
            return 0.0
        now_ms, way = self._clock.now_ms, (source, target)
        self._busy_until_ms[way] = max(self._busy_until_ms.get(way, 0), now_ms) + size / self.bytes_per_ms
        return self._busy_until_ms[way] - now_ms + self.way_ms(source, target)

    def way_ms(self, source: str, target: str) -> float:
        """The part of a message's delay that comes from the distance."""
        return self.distance_ms.get(source, 0.0) + self.distance_ms.get(target, 0.0)

    def _arrive(self, source: str, target: str, deliver: Callable[[], None]) -> None:
        if self.is_up(source, target):
            deliver()

    def _delay(self) -> float:
        low, high = self.delay_ms
        late = self._rng.random() < 0.02
        return self._rng.uniform(low, high) * (30 if late else 1)

    def connect(self, source: str, target: str, via: str = "") -> "Connection":
        """Open a stream, which delivers in order and breaks instead of losing a message."""
        return Connection(self, self._clock, source, target, via)


class Connection:
    """A stream between two hosts. A long partition, or a crash of one end, breaks it for both.

    `on_break` has one callback for each end, in the order of `ends`.
    """

    break_ms = 10_000  # `limits.keepalive_timeout_ms`: nodes are marked down before that

    def __init__(self, network: Network, clock: Clock, source: str, target: str, via: str = "") -> None:
        self._network, self._clock, self._via = network, clock, via
        self.ends = source, target
        self.broken = False
        self.on_break: list[Callable[[], None]] = []
        self._last_ms = {source: 0.0, target: 0.0}

    def send(self, sender: str, deliver: Callable[[], None]) -> None:
        """Send a message to the other end, in order."""
        receiver = self.ends[1] if sender == self.ends[0] else self.ends[0]
        delay = min(self._network._delay(), self._network.stream_delay_ms_max)
        due = max(self._clock.now_ms + delay, self._last_ms[sender])
        self._last_ms[sender] = due
        self._clock.after(due - self._clock.now_ms, lambda: self._arrive(sender, receiver, deliver, due))

    def _arrive(self, sender: str, receiver: str, deliver: Callable[[], None], since_ms: float) -> None:
        if self.broken:
            return
        if self._network.is_up(sender, receiver, self._via):
            deliver()
        elif self._clock.now_ms - since_ms > self.break_ms:
            self.end()
        else:  # retransmit; later messages wait behind this one
            self._last_ms[sender] = max(self._last_ms[sender], self._clock.now_ms + 200)
            self._clock.after(200, lambda: self._arrive(sender, receiver, deliver, since_ms))

    def end(self, by: str = "", *, silently: bool = False) -> None:
        """Break the connection, and notify each end once.

        If the end `by` breaks it, the other end notices only after the keepalive timeout if the link is down, or if
        `by` crashed without closing it (`silently`).
        """
        if self.broken:
            return
        self.broken = True
        for host, notify in zip(self.ends, self.on_break, strict=True):
            immediately = not by or host == by or (not silently and self._network.is_up(by, host, self._via))
            self._clock.after(1.0 if immediately else self.break_ms, notify)
