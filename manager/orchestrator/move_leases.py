"""The leases of volume moves: one that its command does not renew is called off, so that the tasks start again.

The time counts from when this leader saw the last renewal. So clocks of two hosts are never compared, and a new leader
counts anew.
"""

from collections.abc import Iterator

from covey import limits
from covey.model.objects import VolumeLocation, VolumeMove
from manager.store.draft import Draft
from manager.volumes.moves import call_off

CALL_OFF_RETRY_MS = 500  # the plan that calls a move off may be refused


class MoveLeases:
    """Until when the moves may last."""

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
        """Call off the moves that have not been renewed in time."""
        for id, move in self._moves.items():
            if self._until_ms.setdefault(id, now_ms + limits.volume_move_lease_ms) <= now_ms:
                self._until_ms[id] = now_ms + CALL_OFF_RETRY_MS
                location = draft.get(VolumeLocation, id)
                if location is not None and location.move == move:
                    call_off(draft, location)
