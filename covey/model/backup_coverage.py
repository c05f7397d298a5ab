"""A line of the list of what backups save, and what they do not."""

from msgspec import Struct


class CoveredData(Struct, frozen=True):
    """A volume, a folder, a dump without either, or one of the cluster's own series.

    It is saved by a `schedule`, or else for a `reason` it is not. `bytes` is 0 unless the managers know its size.
    """

    name: str = ""
    service: str = ""
    node_id: str = ""
    schedule: str = ""
    reason: str = ""
    is_dumped: bool = False
    bytes: int = 0
