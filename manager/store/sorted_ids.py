"""A sorted set of ids that is cheap to change, also with 100,000 of them."""

from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from threading import Lock

_FEW = 8  # up to this many new ids are inserted one by one, which is faster than sorting a long list again
_LONG = 2_000  # from this length on, removals are lazy too, because deleting from the list is slow

_merging = Lock()


class SortedIds:
    """A set of ids that is sorted lazily, when it is read.

    Thousands of tasks may be stored before that, and inserting each in order would take a third of the time. Readers
    may be in several threads.
    """

    __slots__ = ("_added", "_ids", "_removed")

    def __init__(self, ids: Iterable[str] = ()) -> None:
        self._ids = sorted(ids)
        self._added: list[str] = []
        self._removed: set[str] | None = None

    def __len__(self) -> int:
        return len(self._ids) + len(self._added) - len(self._removed or ())

    def add(self, id: str) -> None:
        """Add an id that is not there."""
        if self._removed and id in self._removed:
            self._removed.remove(id)  # it is still in one of the lists
        else:
            self._added.append(id)

    def remove(self, id: str) -> None:
        """Remove an id that is there."""
        if len(self._ids) + len(self._added) >= _LONG:
            self._removed = self._removed or set()
            self._removed.add(id)
            return
        self.read()
        place = bisect_left(self._ids, id)
        assert self._ids[place : place + 1] == [id], f"{id} is in the list"
        del self._ids[place]

    def read(self) -> Sequence[str]:
        """Give all ids in their order. Do not change the list: it is this object's own."""
        if self._added or self._removed:
            with _merging:
                self._merge()
        return self._ids

    def _merge(self) -> None:
        """Put the changes into a new list, since somebody may be reading the old one."""
        added, removed = self._added, self._removed
        ids = [id for id in self._ids if id not in removed] if removed else self._ids.copy()
        if removed:
            added = [id for id in added if id not in removed]
        if len(added) <= _FEW:
            for id in added:
                insort(ids, id)
        else:
            ids += added
            ids.sort()
        assert len(ids) == len(self), "every id is added once, and removed once"
        self._ids, self._added, self._removed = ids, [], None
