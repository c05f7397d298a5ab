"""Saves network tables on disk: each table complete, and after it the deltas that came since.

Writing a table of ten thousand rows for each row that changes would take megabytes a second. So deltas are saved beside
the table until they are a good part of its size. Then the complete table is written, and the deltas are removed, in one
transaction.
"""

import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

import msgspec

from agent.session.tables import apply_delta
from covey.errors import PeerFault
from covey.model.networks.tables import NetworkTable, NetworkTableDelta

TABLE_JOURNAL_ROWS_MIN = 500  # changed rows stored next to a table on disk before all of it is written again

log = logging.getLogger(__name__)

TABLE, CHANGE = "table", "change"


class Rows(Protocol):
    """Takes rows (`database.Database`)."""

    def put(self, kind: str, id: str, value: msgspec.Struct | None) -> None:
        """Replace a row by `value`, or remove it."""
        ...


@dataclass(slots=True)
class _SavedChanges:
    """The deltas of one network that are on disk: their ids, and how many rows they have."""

    ids: list[str] = field(default_factory=list[str])
    rows: int = 0


class TableJournal:
    """Decides for each new version of a table whether to write the table or its delta.

    `changes` are the deltas on disk.
    """

    def __init__(self, rows: Rows, changes: Iterable[str] = ()) -> None:
        self._rows = rows
        self._changes: dict[str, _SavedChanges] = {}
        for id in sorted(changes):
            kept = self._changes.setdefault(id.partition(" ")[0], _SavedChanges())
            kept.ids.append(id)
            kept.rows = TABLE_JOURNAL_ROWS_MIN  # not counted: the next table is written complete
        # Networks whose table this object has written, so that deltas can follow it.
        self._complete: set[str] = set()

    def use(self, table: NetworkTable, change: NetworkTableDelta | None) -> None:
        """Save `table`. `change` is the delta that led to it; None if it came complete."""
        kept = self._changes.setdefault(table.network_id, _SavedChanges())
        most = max(TABLE_JOURNAL_ROWS_MIN, len(table.endpoints) // 4)
        kept.rows += _size(change) if change is not None else 0
        if change is None or table.network_id not in self._complete or kept.rows >= most:
            self._forget_changes(table.network_id)
            self._rows.put(TABLE, table.network_id, table)
            self._complete.add(table.network_id)
            return
        version = change.version
        id = f"{table.network_id} {version.epoch:020d}.{version.index:020d}"
        kept.ids.append(id)
        self._rows.put(CHANGE, id, change)

    def drop(self, network_id: str) -> None:
        """Remove the network's table."""
        self._forget_changes(network_id)
        self._changes.pop(network_id, None)
        self._complete.discard(network_id)
        self._rows.put(TABLE, network_id, None)

    def _forget_changes(self, network_id: str) -> None:
        kept = self._changes.get(network_id, _SavedChanges())
        for id in kept.ids:
            self._rows.put(CHANGE, id, None)
        self._changes[network_id] = _SavedChanges()


def replay(
    tables: Mapping[str, NetworkTable], changes: Mapping[str, NetworkTableDelta]
) -> dict[str, NetworkTable]:
    """Apply the deltas on disk to their tables; returns the newest tables."""
    found = dict(tables)
    for id in sorted(changes):
        change = changes[id]
        table = found.get(change.network_id)
        try:
            found[change.network_id] = apply_delta(table, change)
        except PeerFault as error:  # the managers send the complete table in the next session
            log.warning("ignoring a delta of a network's table on disk: %s", error)
    return found


def _size(change: NetworkTableDelta) -> int:
    changed = len(change.endpoints) + len(change.services) + len(change.peers)
    removed = len(change.endpoints_removed) + len(change.services_removed) + len(change.peers_removed)
    return changed + removed
