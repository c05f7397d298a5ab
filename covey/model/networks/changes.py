"""Finds the differences between two lists of objects with ids, and between two versions of a network table."""

from collections.abc import Callable, Iterable, Sequence
from operator import is_not
from typing import Any, TypeVar

from covey.model.networks.tables import NetworkTable, NetworkTableDelta

T = TypeVar("T")


def _itself(item: Any) -> Any:
    return item


def changes(
    old: Iterable[T], new: Iterable[T], id_of: Callable[[T], str], essence: Callable[[T], T] = _itself
) -> tuple[tuple[T, ...], tuple[str, ...]]:
    """Return the items of `new` that are changed or missing in `old`, and the ids that only `old` has.

    Two items are equal if their `essence` is. Usually they are the same object, and most changes affect a few
    neighbouring items. So the common beginning and the common end are skipped first.
    """
    old, new = _middle(tuple(old), tuple(new))
    before = {id_of(item): item for item in old}
    changed = []
    for item in new:
        known = before.pop(id_of(item), None)
        if known is not item and (known is None or (known != item and essence(known) != essence(item))):
            changed.append(item)
    return tuple(changed), tuple(sorted(before))


def _middle(old: Sequence[T], new: Sequence[T]) -> tuple[Sequence[T], Sequence[T]]:
    """Return both sequences without their common beginning and end."""
    first = _alike(old, new)
    old, new = old[first:], new[first:]
    last = _alike(old[::-1], new[::-1])
    return old[: len(old) - last], new[: len(new) - last]


def _alike(old: Sequence[T], new: Sequence[T]) -> int:
    shorter = min(len(old), len(new))
    return next((place for place, other in enumerate(map(is_not, old, new)) if other), shorter)


def table_delta(old: NetworkTable, new: NetworkTable) -> NetworkTableDelta:
    """Return the changes from `old` to `new`. They have no rows if only the version differs."""
    endpoints, endpoints_removed = changes(old.endpoints, new.endpoints, lambda row: row.endpoint_id)
    services, services_removed = changes(old.services, new.services, lambda row: row.service_id)
    peers, peers_removed = changes(old.peers, new.peers, lambda row: row.node_id)
    return NetworkTableDelta(
        network_id=new.network_id,
        applies_to=old.version,
        version=new.version,
        endpoints=endpoints,
        endpoints_removed=endpoints_removed,
        services=services,
        services_removed=services_removed,
        peers=peers,
        peers_removed=peers_removed,
    )
