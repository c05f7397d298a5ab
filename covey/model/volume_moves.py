"""Moves of volumes between nodes, as the managers plan them and the command carries them out."""

from .objects import Part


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
