"""Calls off the move of a volume: on request, or when its command stops renewing the lease."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Retirement, SwitchRecord, Volume, VolumeOperation
from covey.model.volume_moves import move_operation
from manager.store.draft import Draft

from . import records

CALL_OFF_RETRY_MS = 500  # until the next attempt, in case the transaction that calls a move off is refused


def call_off(draft: Draft, volume: Volume) -> None:
    """Cancel the move of a volume. What it may have put on its target goes to the trash."""
    assert volume.operation is not None, "it is being moved"
    target_id = volume.operation.to_node_id
    records.cancel(draft, volume)
    if records.at_place(draft, target_id, volume.name) is None:
        records.leave(draft, volume, target_id, Retirement(), volume.meta.updated_at_ns)


def renew(draft: Draft, volume: Volume) -> None:
    """Let the lease of a volume's move begin again."""
    operation = volume.operation
    assert operation is not None, "it is being moved"
    records.amend(draft, replace(volume, operation=replace(operation, renewals=operation.renewals + 1)))


class MoveLeases:
    """The leases of moves. Each counts from when this leader saw its last renewal, so no two clocks are compared."""

    def __init__(self) -> None:
        self._moves: dict[str, VolumeOperation] = {}  # by volume
        self._until_ms: dict[str, int] = {}  # missing until the next pass, which has a clock

    def observe(self, id: str, volume: Volume | None) -> None:
        """Take note of a volume as it is now; None if it was deleted."""
        move = None if volume is None else move_operation(volume)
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
                volume, switch = draft.get(Volume, id), draft.get(SwitchRecord, move.id)
                if volume is not None and volume.operation == move and (switch is None or switch.has_ended):
                    call_off(draft, volume)
