"""Applies deltas to network tables."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from operator import attrgetter
from typing import TypeVar

from covey.errors import PeerFault
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, PeerRow, ServiceRow

TableRowT = TypeVar("TableRowT", EndpointRow, ServiceRow, PeerRow)


def apply_delta(table: NetworkTable | None, delta: NetworkTableDelta) -> NetworkTable:
    """The table after `delta`. Raises `PeerFault` if the delta does not apply to this version of the table."""
    if table is None or table.version != delta.applies_to:
        held = "none" if table is None else f"{table.version.epoch}.{table.version.index}"
        raise PeerFault(
            f"a change of network {delta.network_id}'s table applies to version "
            f"{delta.applies_to.epoch}.{delta.applies_to.index}, but this node has {held}"
        )
    return NetworkTable(
        network_id=table.network_id,
        version=delta.version,
        endpoints=_merged(
            table.endpoints, delta.endpoints, delta.endpoints_removed, attrgetter("endpoint_id")
        ),
        services=_merged(table.services, delta.services, delta.services_removed, attrgetter("service_id")),
        peers=_merged(table.peers, delta.peers, delta.peers_removed, attrgetter("node_id")),
    )


def _merged(
    old: Sequence[TableRowT],
    changed: Sequence[TableRowT],
    removed: Iterable[str],
    id_of: Callable[[TableRowT], str],
) -> tuple[TableRowT, ...]:
    """The rows after a change. They are ordered by id, so each is found by bisection, and nothing is sorted again."""
    rows = list(old)
    for gone in removed:
        place = bisect_left(rows, gone, key=id_of)
        if place < len(rows) and id_of(rows[place]) == gone:
            del rows[place]
    for row in changed:
        place = bisect_left(rows, id_of(row), key=id_of)
        if place < len(rows) and id_of(rows[place]) == id_of(row):
            rows[place] = row
        else:
            rows.insert(place, row)
    return tuple(rows)
