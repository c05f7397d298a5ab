"""Tells the requests that a node's failure can explain from those that a soak must not lose."""

from collections.abc import Sequence

from tests.support.routes.route_clients import TIMEOUT_S


class Losses:
    """Reads `lost`, to which the clients add, phase by phase."""

    def __init__(self, lost: Sequence[str]) -> None:
        self._lost, self._taken = lost, 0
        self._began_s = self._excused_until_s = 0.0

    def take(self, now_s: float, *, node_failed: bool) -> tuple[Sequence[str], bool]:
        """End a phase. Return its losses, and whether a client could still be waiting for a failed node when it began."""
        if node_failed:
            self._excused_until_s = now_s + TIMEOUT_S
        lost, is_excused = self._lost[self._taken :], self._began_s < self._excused_until_s
        self._taken += len(lost)
        self._began_s = now_s
        return lost, is_excused
