"""Moves of volumes between nodes, as the managers plan them and the command carries them out."""

from .objects import Part


class PlannedMove(Part, frozen=True):
    """Volumes that go to another node together, as tasks need all of them. Tasks of `service_ids` stop for it."""

    id: str = ""
    from_node_id: str = ""
    to_node_id: str = ""
    volumes: tuple[str, ...] = ()
    service_ids: tuple[str, ...] = ()
