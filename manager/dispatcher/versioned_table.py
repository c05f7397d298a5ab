"""The table of one network on the leader: kept up to date row by row, with the changes since each recent version.

A change costs as much as the rows it concerns, however large the table is. An agent that lacks several versions gets
one delta, which has each changed row once.

Invariant: once all commits have been passed to `update`, the rows are those of `network_table`.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from covey.model.networks.tables import (
    EndpointRow,
    NetworkTable,
    NetworkTableDelta,
    PeerRow,
    ServiceRow,
    table_digest,
)
from covey.model.objects import ClusterVersion, Endpoint, Network
from covey.model.states import EndpointState
from manager.dispatcher.dirty_set import DirtyRows
from manager.dispatcher.network_table import RowBuilder
from manager.store.view import BY_NETWORK, View

CHANGED_ROWS_KEPT_MIN = 1_024  # or as many as the table has: beyond that, the whole table is no larger

R = TypeVar("R", EndpointRow, ServiceRow, PeerRow)


class _Step(NamedTuple):
    """The ids of the rows that differ between a version and the next."""

    applies_to: ClusterVersion
    endpoints: list[str]
    services: list[str]
    peers: list[str]

    @property
    def size(self) -> int:
        return len(self.endpoints) + len(self.services) + len(self.peers)


@dataclass(slots=True)
class _ServiceEndpoints:
    """What decides whether a service sends to tasks that are not healthy yet (`RowBuilder.is_namesake`), by id."""

    active: set[str] = field(default_factory=set[str])
    named: set[str] = field(default_factory=set[str])  # joining, and with a hostname


class VersionedTable:
    """The rows of a network's table by id, at `version`. `view` is the store's; it is only read.

    `withdrawn_at` is the last version in which an endpoint began to drain, or an active one went.
    """

    def __init__(self, view: View, network: Network, version: ClusterVersion) -> None:
        self._view = view
        self._network_id = network.id
        self._stored: dict[str, EndpointRow] = {}  # with the states that the store has
        self._endpoints: dict[str, EndpointRow] = {}
        self._services: dict[str, ServiceRow] = {}
        self._peers: dict[str, PeerRow] = {}
        self._by_service: dict[str, _ServiceEndpoints] = {}
        self._rows_on_node: dict[str, int] = {}
        self._steps = deque[_Step]()
        self._step_number: dict[ClusterVersion, int] = {}  # by `applies_to`
        self._steps_made = self._ids_kept = 0
        self._by_digest: dict[bytes, ClusterVersion] = {}
        self._digested = ClusterVersion()
        self._whole: NetworkTable | None = None
        self._deltas: dict[ClusterVersion, NetworkTableDelta] = {}  # to `version`
        self.version = self.withdrawn_at = version
        self._rebuild(network, DirtyRows(whole=True), version)

    def update(self, network: Network, dirty: DirtyRows, version: ClusterVersion) -> bool:
        """Build the `dirty` rows again. If one differs, the table gets `version`; tells whether it did."""
        step = self._rebuild(network, dirty, version)
        if not step.size:
            return False
        self._step_number[self.version] = self._steps_made
        self._steps.append(step)
        self._steps_made += 1
        self._ids_kept += step.size
        self.version, self._whole, self._deltas = version, None, {}
        while len(self._steps) > 1 and self._ids_kept > max(CHANGED_ROWS_KEPT_MIN, len(self._endpoints)):
            oldest = self._steps.popleft()
            self._ids_kept -= oldest.size
            self._step_number.pop(oldest.applies_to, None)
        return True

    def whole(self) -> NetworkTable:
        """Return the whole table: the same object, until it changes."""
        if self._whole is None:
            endpoints, services, peers = self._endpoints, self._services, self._peers
            rows = _sorted(endpoints, endpoints), _sorted(services, services), _sorted(peers, peers)
            self._whole = NetworkTable(self._network_id, self.version, *rows)
        return self._whole

    def missing_since(
        self, held: ClusterVersion | None, digest: bytes = b""
    ) -> NetworkTable | NetworkTableDelta | None:
        """Return what an agent that holds version `held` lacks: nothing, one delta, or else the whole table.

        Tables of the same version are equal, whichever leader built them: they are built from the same objects. But
        a new leader gives its tables new versions, so it knows those of the leader before only by their `digest`.
        """
        if held == self.version:
            return None
        if held is None:
            return self.whole()
        if held in self._step_number:
            return self._delta(held)
        if digest and (same := self._version_with(digest)) is not None:
            return replace(self._delta(same), applies_to=held)
        return self.whole()

    def _version_with(self, digest: bytes) -> ClusterVersion | None:
        if digest not in self._by_digest and self._digested != self.version:
            self._by_digest = {key: at for key, at in self._by_digest.items() if at in self._step_number}
            self._by_digest[table_digest(self.whole())] = self._digested = self.version
        found = self._by_digest.get(digest)
        return found if found == self.version or found in self._step_number else None

    def _delta(self, since: ClusterVersion) -> NetworkTableDelta:
        if since not in self._deltas:
            endpoints, services, peers = set[str](), set[str](), set[str]()
            count = 0 if since == self.version else self._steps_made - self._step_number[since]
            for step in islice(reversed(self._steps), count):
                endpoints.update(step.endpoints)
                services.update(step.services)
                peers.update(step.peers)
            self._deltas[since] = NetworkTableDelta(
                self._network_id,
                since,
                self.version,
                *_changed_and_removed(self._endpoints, endpoints),
                *_changed_and_removed(self._services, services),
                *_changed_and_removed(self._peers, peers),
            )
        return self._deltas[since]

    def _rebuild(self, network: Network, dirty: DirtyRows, version: ClusterVersion) -> _Step:
        builder = RowBuilder(self._view, network)
        endpoint_ids, service_ids = set(dirty.endpoints), set(dirty.services)
        if dirty.whole:
            endpoint_ids.update(
                self._stored, (e.id for e in self._view.find(Endpoint, BY_NETWORK, network.id))
            )
            service_ids.update(self._services, builder.candidate_services())
        services = [id for id in service_ids if _put(self._services, id, builder.service_row(id))]
        node_ids = set[str]()
        for id in endpoint_ids:
            for row in self._store_row(id, builder.endpoint_row(id)):
                node_ids.add(row.node_id)
                service_ids.add(row.service_id)
        for id in service_ids & self._by_service.keys():
            endpoint_ids |= self._by_service[id].named
        endpoints = [id for id in endpoint_ids if self._show_row(builder, id, version)]
        rows = ((id, builder.peer_row(id) if id in self._rows_on_node else None) for id in node_ids)
        return _Step(
            self.version, endpoints, services, [id for id, row in rows if _put(self._peers, id, row)]
        )

    def _store_row(self, id: str, row: EndpointRow | None) -> list[EndpointRow]:
        """Replace an endpoint's row, and what is counted of it. Returns the old and the new one, if they exist."""
        old = self._stored.pop(id, None)
        if old is not None:
            self._rows_on_node[old.node_id] -= 1
            if not self._rows_on_node[old.node_id]:
                del self._rows_on_node[old.node_id]
            if (known := self._by_service.get(old.service_id)) is not None:
                known.active.discard(id)
                known.named.discard(id)
                if not (known.active or known.named):
                    del self._by_service[old.service_id]
        if row is not None:
            self._stored[id] = row = old if old is not None and old == row else row
            self._rows_on_node[row.node_id] = self._rows_on_node.get(row.node_id, 0) + 1
            if row.state is EndpointState.ACTIVE:
                self._by_service.setdefault(row.service_id, _ServiceEndpoints()).active.add(id)
            elif row.state is EndpointState.JOINING and row.hostname:
                self._by_service.setdefault(row.service_id, _ServiceEndpoints()).named.add(id)
        return [each for each in (old, row) if each is not None]

    def _show_row(self, builder: RowBuilder, id: str, version: ClusterVersion) -> bool:
        """Put an endpoint's row into the table as agents get it; tells whether it has changed."""
        old, row = self._endpoints.get(id), self._stored.get(id)
        if row is not None and row.hostname and row.state is EndpointState.JOINING:
            is_served = bool(self._by_service[row.service_id].active)
            if not is_served and builder.is_namesake(row, self._services.get(row.service_id)):
                row = replace(row, state=EndpointState.ACTIVE)
        before, after = old and old.state, row and row.state
        if before is not after and (before is EndpointState.ACTIVE or after is EndpointState.DRAINING):
            self.withdrawn_at = version
        return _put(self._endpoints, id, row)


def _put(rows: dict[str, R], id: str, row: R | None) -> bool:
    """Set a row, or remove it; tells whether that is a change."""
    if rows.get(id) == row:
        return False
    if row is None:
        del rows[id]
    else:
        rows[id] = row
    return True


def _sorted(rows: Mapping[str, R], ids: Iterable[str]) -> tuple[R, ...]:
    return tuple(map(rows.__getitem__, sorted(ids)))


def _changed_and_removed(rows: dict[str, R], ids: set[str]) -> tuple[tuple[R, ...], tuple[str, ...]]:
    if not ids:
        return (), ()
    removed = ids.difference(rows)
    return _sorted(rows, ids - removed if removed else ids), tuple(sorted(removed))
