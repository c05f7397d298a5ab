"""Finds the peers that do not answer. Usually a firewall between the nodes is the reason, and nothing else would show it.
Pure.

A peer with which there was no handshake yet is unreachable if that lasts. One that has answered before may be silent, but
it answers each packet, after 10 s at the latest with an empty one (https://www.wireguard.com/papers/wireguard.pdf, 6.5).
Only empty packets are not answered, and there is at most one of these after each packet that comes.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from covey import limits

from .state import TunnelState, WireGuardPeer

_EMPTY_BYTES = 32  # of a transport message without data
_MOST_MS = int(limits.tunnel_unreachable_s * 1000)


@dataclass(frozen=True, slots=True)
class TrafficSample:
    """The byte counters of a peer when it last sent something, and since when an answer is outstanding."""

    received_bytes: int
    sent_bytes: int
    unanswered_since_ms: int | None = None

    def updated(self, peer: WireGuardPeer, now_ms: int) -> "TrafficSample":
        """The sample after the counters were read again."""
        if peer.received_bytes != self.received_bytes or peer.sent_bytes < self.sent_bytes:
            return TrafficSample(peer.received_bytes, peer.sent_bytes)
        if self.unanswered_since_ms is None and peer.sent_bytes - self.sent_bytes > _EMPTY_BYTES:
            return replace(self, unanswered_since_ms=now_ms)
        return self

    def is_answering(self, now_ms: int) -> bool:
        """Tell whether the peer still answers, as far as can be seen."""
        return self.unanswered_since_ms is None or now_ms - self.unanswered_since_ms < _MOST_MS


@dataclass(slots=True)
class UnreachablePeers:
    """Since when peers have not answered, by endpoint, and the traffic of each by device and key."""

    since_ms: dict[str, int] = field(default_factory=dict[str, int])
    traffic: dict[tuple[str, str], TrafficSample] = field(
        default_factory=dict[tuple[str, str], TrafficSample]
    )

    def note(self, have: TunnelState, now_ms: int) -> None:
        """Record what was read. A peer answers if it does on any device, that is, with the key of any generation."""
        peers = {
            (name, key): peer for name, device in have.devices.items() for key, peer in device.peers.items()
        }
        first = {each: TrafficSample(peer.received_bytes, peer.sent_bytes) for each, peer in peers.items()}
        self.traffic = {
            each: self.traffic.get(each, first[each]).updated(peer, now_ms) for each, peer in peers.items()
        }
        answering = {
            peer.address
            for each, peer in peers.items()
            if peer.answered and self.traffic[each].is_answering(now_ms)
        }
        silent = {peer.endpoint for peer in peers.values() if peer.address not in answering}
        self.since_ms = {each: self.since_ms.get(each, now_ms) for each in sorted(silent)}

    def awaits_any(self) -> bool:
        """Tell whether some peer owes a handshake or an answer."""
        return bool(self.since_ms) or any(e.unanswered_since_ms is not None for e in self.traffic.values())

    def remarks(self, now_ms: int) -> Iterator[str]:
        """A warning that names the peers that have not answered for too long."""
        silent = [each for each, since in self.since_ms.items() if now_ms - since >= _MOST_MS]
        if silent:
            ports = f"{limits.tunnel_port} and {limits.tunnel_port + 1}"
            yield (
                f"no tunnel answers at {', '.join(silent[:5])}{' and others' if silent[5:] else ''}, so encrypted "
                f"networks do not work there; open UDP ports {ports} between all nodes"
            )
