"""The least that code outside the managers needs for reading a cluster's objects. A view of the store has it."""

from collections.abc import Iterable
from typing import Protocol, TypeVar

from .objects import Object

T = TypeVar("T", bound=Object)


class StoredObjects(Protocol):
    """A consistent state of the cluster."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        ...

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind."""
        ...
