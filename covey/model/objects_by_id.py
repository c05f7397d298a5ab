"""An implementation of `StoredObjects` that reads from dictionaries."""

from collections.abc import Iterable, Mapping
from typing import Any

from covey.model.objects import Object
from covey.model.stored_objects import T


class ObjectsById:
    """Reads objects from a nested mapping, `rows[kind][id]`. A kind that is missing from it has no objects."""

    def __init__(self, rows: Mapping[Any, Mapping[str, Any]]) -> None:
        self._rows = rows

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        found: T | None = self._rows.get(kind, {}).get(id)
        return found

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind."""
        return self._rows.get(kind, {}).values()


def rows_of(objects: Iterable[Object]) -> dict[type[Object], dict[str, Object]]:
    """Sort objects into such a mapping."""
    rows = dict[type[Object], dict[str, Object]]()
    for each in objects:
        rows.setdefault(type(each), {})[each.id] = each
    return rows
