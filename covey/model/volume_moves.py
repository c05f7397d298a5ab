"""Moves of volumes between nodes, as the managers plan them and the command carries them out."""

from .objects import Part, VolumeLocation


class PlannedMove(Part, frozen=True):
    """Volumes that go to another node together, as tasks need all of them. Tasks of `service_ids` stop for it.

    It is a *switch* if some are `standby_volumes`: those are made from their standbys on the target, not copied. The
    source then keeps the standbys, unless the move `leaves_node`. A switch after a loss has `equal_at_ns`, the time that
    was reported to the user: what the source has written since may be given up.
    """

    id: str = ""
    from_node_id: str = ""
    to_node_id: str = ""
    volumes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()
    standby_volumes: tuple[str, ...] = ()
    leaves_node: bool = False
    equal_at_ns: int = 0


def is_reported(copy: VolumeLocation, created_ns: int) -> bool:
    """Tell whether a node has reported the volume that it created at this time, and not just an earlier one of its name.

    A move must not end before that. The report of the earlier volume's removal may still be on its way, and would delete
    the record of the moved data. Reports arrive in order, so it has come once the new volume is listed.
    """
    return copy.reported and copy.created_ns in (0, created_ns)
