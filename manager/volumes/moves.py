"""Calls off the move of a volume: on request, or when its command stops renewing the lease."""

from collections.abc import Iterator

from covey import limits
from covey.model.objects import SwitchRecord, VolumeLocation, VolumeMove
from manager.store.draft import Draft

from . import copies

CALL_OFF_RETRY_MS = 500  # until the next attempt, in case the transaction that calls a move off is refused


def call_off(draft: Draft, location: VolumeLocation) -> None:
    """Cancel a move at its source or target. The source stays the current copy, and the target stays a leftover.

    No file is copied before the target's agent has reported the volume. So a target that is not reported yet is empty,
    and its location is deleted.
    """
    if location.leftover and not location.reported:
        copies.delete(draft, location)
    else:
        draft.put(copies.move_cancelled(location))


class MoveLeases:
    """The leases of moves. Each counts from when this leader saw its last renewal, so no two clocks are compared."""

    def __init__(self) -> None:
        self._moves: dict[str, VolumeMove] = {}  # by location
        self._until_ms: dict[str, int] = {}  # missing until the next pass, which has a clock

    def observe(self, id: str, location: VolumeLocation | None) -> None:
        """Take note of a location as it is now; None if it was deleted."""
        move = None if location is None else location.move
        if move != self._moves.pop(id, None):
            self._until_ms.pop(id, None)
        if move is not None:
            self._moves[id] = move

    @property
    def due_ms(self) -> Iterator[int]:
        """When the leases end."""
        return iter(self._until_ms.values())

    def call_off_expired(self, draft: Draft, now_ms: int) -> None:
        """Call off the moves that have not been renewed in time. A switch that the leader carries out needs no lease."""
        for id, move in self._moves.items():
            if self._until_ms.setdefault(id, now_ms + limits.volume_move_lease_ms) <= now_ms:
                self._until_ms[id] = now_ms + CALL_OFF_RETRY_MS
                location = draft.get(VolumeLocation, id)
                switch = draft.get(SwitchRecord, move.id)
                if location is not None and location.move == move and (switch is None or switch.has_ended):
                    call_off(draft, location)
