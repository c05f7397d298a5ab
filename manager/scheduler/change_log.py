"""A log of the nodes that have changed. Each reader has a cursor of its own."""

from collections.abc import Iterable
from typing import NamedTuple

_KEPT = 1_000  # changes, beyond two for each node


class Cursor(NamedTuple):
    """How far a reader has followed the changes."""

    resets: int
    changes: int


START = Cursor(-1, 0)
"""The cursor of a reader that has seen nothing yet."""


class ChangeLog:
    """The indexes of nodes that changed, the newest last. A reader that needs dropped ones must look at all nodes."""

    __slots__ = ("_dropped", "_indexes", "_resets")

    def __init__(self) -> None:
        self._resets = 0
        self._indexes: list[int] = []
        self._dropped = 0  # how many there were before those

    def reset(self) -> None:
        """Start again: a node was removed, so others have new indexes."""
        self._resets += 1

    def note(self, index: int, nodes: int) -> None:
        """Note that one of so many nodes has changed, or is new."""
        self._indexes.append(index)
        if len(self._indexes) > 2 * (nodes + _KEPT):
            dropped = len(self._indexes) // 2
            del self._indexes[:dropped]
            self._dropped += dropped

    def since(self, cursor: Cursor) -> tuple[Iterable[int] | None, Cursor]:
        """Return the indexes of the nodes that have changed (None if all may have), and the cursor for the next call."""
        now = Cursor(self._resets, self._dropped + len(self._indexes))
        first = cursor.changes - self._dropped
        if cursor.resets != self._resets or first < 0:
            return None, now
        return set(self._indexes[first:]), now
