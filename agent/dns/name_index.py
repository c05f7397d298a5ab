"""An index of who owns which DNS name. If several want a name, those with the best priority get it, and share it."""

from collections.abc import Callable, Iterable
from enum import IntEnum
from typing import Generic, NamedTuple, TypeVar


class NamePriority(IntEnum):
    """Who gets a name that several want. The lower number wins."""

    SERVICE = 0
    ALIAS = 1
    TASK = 2


class NameOwner(NamedTuple):
    """A service (by its name or an alias) or an endpoint that wants a name. `tasks`: the name is `tasks.SERVICE`.

    Owners are sorted, so that it makes no difference which came first.
    """

    rank: NamePriority
    id: str
    tasks: bool = False


Key = TypeVar("Key", bound=bytes)
OwnerT = TypeVar("OwnerT", NameOwner, tuple[NameOwner, str])


class _OwnersByName(Generic[Key, OwnerT]):
    """Owners by name. A name nearly always has a single owner, but may have ten thousand: both must be cheap.

    `dirty` are the names whose owners have changed since `take_dirty`.
    """

    __slots__ = ("_all", "dirty")

    def __init__(self) -> None:
        self._all: dict[Key, OwnerT | dict[OwnerT, None]] = {}
        self.dirty: set[Key] = set()

    def add(self, key: Key, owner: OwnerT) -> None:
        found = self._all.get(key)
        if found is None:
            self._all[key] = owner
        elif isinstance(found, dict):
            found[owner] = None
        elif found != owner:
            self._all[key] = {found: None, owner: None}
        self.dirty.add(key)

    def remove(self, key: Key, owner: OwnerT) -> None:
        found = self._all.get(key)
        if isinstance(found, dict):
            found.pop(owner, None)
            if len(found) == 1:
                (self._all[key],) = found
        elif found == owner:
            del self._all[key]
        self.dirty.add(key)

    def of(self, key: Key) -> list[OwnerT]:
        found = self._all.get(key)
        if found is None:
            return []
        return sorted(found) if isinstance(found, dict) else [found]

    def take_dirty(self) -> set[Key]:
        touched, self.dirty = self.dirty, set()
        return touched


class NameIndex:
    """Owners by wire name and, for reverse lookups, by address.

    Remembers which names are dirty: their owners have changed.
    """

    def __init__(self) -> None:
        self._names: _OwnersByName[bytes, NameOwner] = _OwnersByName()
        self._reverse: _OwnersByName[bytes, tuple[NameOwner, str]] = _OwnersByName()

    def add(self, wires: Iterable[bytes], owner: NameOwner) -> None:
        """Add `owner` to these names."""
        for wire in wires:
            self._names.add(wire, owner)

    def remove(self, wires: Iterable[bytes], owner: NameOwner) -> None:
        """Remove `owner` from these names. It is no error if it was not there."""
        for wire in wires:
            self._names.remove(wire, owner)

    def owners(self, wire: bytes, among: Callable[[NameOwner], bool] | None = None) -> list[NameOwner]:
        """The owners that get the name, sorted; with `among`, as if there were only these."""
        owners = self._names.of(wire)
        if among is not None:
            owners = list(filter(among, owners))
        if len(owners) < 2:
            return owners
        return [owner for owner in owners if owner.rank is owners[0].rank]

    def mark_dirty(self, wires: Iterable[bytes]) -> None:
        """Mark these names as changed."""
        self._names.dirty.update(wires)

    def take_dirty(self) -> set[bytes]:
        """Return the dirty names, and mark them as clean."""
        return self._names.take_dirty()

    def add_reverse(self, wires: Iterable[bytes], owner: NameOwner, name: str) -> None:
        """Let these addresses resolve to `name`."""
        for wire in wires:
            self._reverse.add(wire, (owner, name))

    def remove_reverse(self, wires: Iterable[bytes], owner: NameOwner, name: str) -> None:
        """Stop that."""
        for wire in wires:
            self._reverse.remove(wire, (owner, name))

    def reverse_names(self, wire: bytes) -> tuple[str, ...]:
        """The names to which an address resolves."""
        return tuple(dict.fromkeys(name for _, name in self._reverse.of(wire)))

    def take_dirty_reverse(self) -> set[bytes]:
        """As `take_dirty`, for addresses."""
        return self._reverse.take_dirty()
