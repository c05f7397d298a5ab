"""Which keys a node's tunnels have, and when they are replaced. Pure: time and new keys come in.

Managers count generations of keys (`manager.leader.tunnels`). A node has at most one key of each, and at most two
keys at a time: that of the current generation, and the one before it until nobody has used it for
`limits.tunnel_overlap_s`.

A node that is behind is reached with its old keys until the generation after the next begins, since each node has
only two devices. While no manager answers, keys stay in use for longer. Within a generation, WireGuard changes its
session keys every two minutes, so a key that is stolen later does not decrypt recorded traffic.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from covey import limits
from covey.model.networks.tables import PeerRow
from covey.model.objects import TunnelKey

from . import names
from .state import TunnelState

TUNNEL_CLOCK_BACK_S = 60.0  # if a clock is set back by less, it catches up before a WireGuard session ends

_CLOCK_BACK_MS = int(TUNNEL_CLOCK_BACK_S * 1000)


@dataclass(frozen=True, slots=True)
class KeyPair:
    """A key of this node's. The private part never leaves the node."""

    generation: int
    private_key: bytes = field(repr=False)
    public_key: str = ""

    @property
    def port(self) -> int:
        """The UDP port at which the node listens with it."""
        return limits.tunnel_port + self.generation % names.GENERATIONS_MAX

    def public(self) -> TunnelKey:
        """What peers are told of it."""
        return TunnelKey(self.generation, self.public_key, self.port)


@dataclass(slots=True)
class KeyRotation:
    """The keys of one node, oldest first, and when the older ones were last used."""

    node_id: str
    keys: tuple[KeyPair, ...] = ()
    used_ms: dict[str, int] = field(default_factory=dict[str, int])
    received: dict[str, int] = field(default_factory=dict[str, int])

    def next_keys(
        self,
        peers: Mapping[str, PeerRow],
        have: TunnelState,
        now_ms: int,
        make: Callable[[int], KeyPair],
        *,
        replace_all: bool,
        peers_known: bool,
    ) -> tuple[KeyPair, ...]:
        """Decide which keys the node should have now. `keys` stays as it is: the caller sets it once they are saved.

        With `replace_all` each key is replaced within its generation. A new generation gets a key. Then keys that
        nobody uses go, unless the peers are not known yet.
        """
        in_use = self.keys
        try:
            if replace_all:
                self.keys = tuple(make(key.generation) for key in in_use)
            if (generation := self.missing_generation(peers.values())) is not None:
                self.add(make(generation))
            if peers_known:
                self.retire(peers, have, now_ms)
            return self.keys
        finally:
            self.keys = in_use

    def missing_generation(self, peers: Iterable[PeerRow]) -> int | None:
        """The current generation if there is no key of it yet, else None."""
        current = current_generation(peers)
        if current is None or any(key.generation == current for key in self.keys):
            return None
        return current

    def add(self, key: KeyPair) -> None:
        """Add a key of a new generation, and keep the newest older one, unless both would need the same device."""
        older = [each for each in self.keys if each.generation < key.generation]
        kept = [each for each in older[-1:] if (key.generation - each.generation) % names.GENERATIONS_MAX]
        self.keys = (*kept, key)

    def retire(self, peers: Mapping[str, PeerRow], have: TunnelState, now_ms: int) -> bool:
        """Drop the older keys that were not used for a while, and all if there are no peers; tell whether any went."""
        before = self.keys
        if not peers:
            self.keys = ()
            return bool(before)
        overlap_ms = limits.tunnel_overlap_s * 1000
        self.keys = tuple(
            key
            for key in before
            if key is before[-1] or now_ms - self._last_used_ms(key, have, now_ms) < overlap_ms
        )
        kept = {key.public_key for key in self.keys}
        self.used_ms = {public_key: ms for public_key, ms in self.used_ms.items() if public_key in kept}
        return len(self.keys) < len(before)

    def _last_used_ms(self, key: KeyPair, have: TunnelState, now_ms: int) -> int:
        """When a packet last came in by a key, or one of our routes led over its device."""
        name = names.device(self.node_id, key.generation)
        device = have.devices.get(name)
        received = sum(peer.received_bytes for peer in device.peers.values()) if device is not None else 0
        used = name in have.routes.values() or received != self.received.get(key.public_key)
        if used or key.public_key not in self.used_ms:
            self.used_ms[key.public_key] = now_ms
        self.received[key.public_key] = received
        return self.used_ms[key.public_key]


def current_generation(peers: Iterable[PeerRow]) -> int | None:
    """The generation that managers have counted up to, by the newest row; None if there are no rows."""
    return max((row.generation for row in peers), default=None)


@dataclass(slots=True)
class ClockSteps:
    """Finds out whether the host's clock was set back: then the node needs new keys.

    A handshake contains the time of day. To prevent replays, a peer accepts only handshakes that are newer than the last
    one with the same key (https://www.wireguard.com/papers/wireguard.pdf, 5.1), and a session lasts some minutes. So if
    the clock was set back by hours, no peer would accept a new session for hours, unless the node has new keys.

    `ahead_ms` is by how much the time of day was ahead of a monotonic clock, at most, since a step was last reported.
    """

    ahead_ms: int | None = None

    def was_set_back(self, day_ms: int, steady_ms: int) -> bool:
        """Tell, once for each step, whether the clock was set back by more than a session outlasts."""
        ahead = day_ms - steady_ms
        back = self.ahead_ms is not None and self.ahead_ms - ahead > _CLOCK_BACK_MS
        if back or self.ahead_ms is None or ahead > self.ahead_ms:
            self.ahead_ms = ahead
        return back

    @staticmethod
    def is_before(day_ms: int, made_ms: int) -> bool:
        """Tell whether the time of day is before something that was made at `made_ms`."""
        return made_ms - day_ms > _CLOCK_BACK_MS
