"""Moves of volumes between nodes, as the managers plan them and the command carries them out."""

from msgspec.structs import replace

from .objects import Part, Volume, VolumeMark, VolumeOperation
from .states import OperationKind

STAMP_LEAP = 10**11  # more than a source can raise its stamp during a move, or before it has reported that


class PlannedMove(Part, frozen=True):
    """Volumes that go to another node together, as tasks need all of them. Tasks of `service_ids` stop for it.

    It is a *switch* if some are `standby_volumes`: those are made from their standbys on the target, not copied. The
    source then keeps the standbys, unless the move `leaves_node`. A switch after a loss has `equal_at_ns`, the time that
    was reported to the user: what the source has written since may be given up. `marks` are those of the
    `volumes` when the move was planned.
    """

    id: str = ""
    from_node_id: str = ""
    to_node_id: str = ""
    volumes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()
    standby_volumes: tuple[str, ...] = ()
    leaves_node: bool = False
    equal_at_ns: int = 0
    marks: tuple[VolumeMark, ...] = ()
    is_chosen: bool = False
    """A person has named the standbys, so they are taken as they are even if the source is up."""


def move_operation(volume: Volume) -> VolumeOperation | None:
    """Return the operation of a volume, if that is a move or a switch."""
    operation = volume.operation
    return operation if operation is not None and operation.kind is OperationKind.MOVE else None


def moved_mark(mark: VolumeMark) -> VolumeMark:
    """Return the mark for the target of a move. Its stamp is above any that the directory which it leaves can have."""
    return replace(mark, stamp=mark.stamp + STAMP_LEAP)
