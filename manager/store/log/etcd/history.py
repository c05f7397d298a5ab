"""Whether the log in etcd is still the one that a manager has read. Pure.

A restored etcd has an earlier log, which then grows again with other entries at the same indexes. But every value
begins with a salt and a number that no other has (`value_cipher`). So if the last entry that a manager has read is still
there with that beginning, so is all before it.
"""

from enum import Enum, auto

from msgspec import Struct

from .layout import LogHead


class LogPosition(Struct, frozen=True):
    """The last key that a manager has read, and the `nonce` of its value; that is empty just after a snapshot."""

    index: int = 0
    nonce: bytes = b""


class Continuity(Enum):
    """How the log in etcd relates to what a manager has read."""

    CONTINUES = auto()
    COMPACTED = auto()  # the position is before the first entry, so only a snapshot can continue
    DIVERGED = auto()  # it is older, or has other entries


class StoredLog(Struct, frozen=True):
    """The log at one revision of etcd: its end, its first key, and whether it has the entry of a position."""

    revision: int
    head: LogHead
    begins: int
    has_position: bool

    def continuity(self, position: LogPosition, known_record: int = 0) -> Continuity:
        """Compare it with a position, and with the last record that was known to exist before it was read."""
        if self.head.index < position.index or self.head.record < known_record:
            return Continuity.DIVERGED
        if not position.nonce:
            return Continuity.CONTINUES if position.index >= self.begins - 1 else Continuity.COMPACTED
        if position.index < self.begins:
            return Continuity.COMPACTED
        return Continuity.CONTINUES if self.has_position else Continuity.DIVERGED
