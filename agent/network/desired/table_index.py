"""The index of a network's table: what the namespaces of this node need to know of it, kept up to date row by row.

A table can have ten thousand rows, of which a change concerns one or two, and every namespace is computed from it. So an
index is made from the one before it: the entries of rows that went or changed are taken out, those of new rows are put
in, and all others are copied (`DeltaDict`). Whoever computes firewall chains from an index is told which services
changed.

Invariant: it does not matter which index a new one was made from, or whether from any: the result is the same.

That holds only while no two rows have an entry of the same key, such as one address. Else taking out one row's entry
would take out the other's, and the order of the rows decides whose counts. Such an index is `ambiguous`, and the next one
is made from the whole table.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Generic, TypeVar

from covey.model.networks.addressing import mac
from covey.model.networks.changes import table_delta
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, ServiceRow
from covey.model.states import EndpointMode, EndpointState

from ..delta_dict import DeltaDict, changed_keys
from ..firewall import FAMILIES, Family, family_of
from .host import NetworkHostInfo

K = TypeVar("K")
SNAT_CHAIN = "to-unkept"
"""The mesh's chain for connections to nodes that cannot keep the client's address."""

LinkEntries = DeltaDict[tuple[str, str], str]
"""By device and MAC or IP address."""

EndpointsByService = DeltaDict[str, tuple[EndpointRow, ...]]
AddressesByService = DeltaDict[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class ServiceBackends:
    """Where new connections to services may go, in one family."""

    active: AddressesByService = field(default_factory=AddressesByService)
    # those of them on this node
    local: AddressesByService = field(default_factory=AddressesByService)
    # those of them on nodes that cannot keep the client's address, each with the chain for such
    needs_snat: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])


@dataclass(frozen=True, slots=True)
class TableIndex:
    """What follows from a table on this node; see the module's docstring for how it is kept up to date."""

    table: NetworkTable
    # where this node's packets of the network come from, and whether the network has IPv6 here
    local_vtep: str = ""
    ipv6: bool = True
    # entries of the network's VXLAN device for the endpoints on other nodes: MAC to VTEP, IP to MAC
    vxlan_fdb: LinkEntries = field(default_factory=LinkEntries)
    neighbours: LinkEntries = field(default_factory=LinkEntries)
    # where the other nodes' packets come from
    remote_vteps: frozenset[str] = frozenset()
    # this node's endpoint on the ingress network
    own_endpoint: EndpointRow | None = None
    # the MAC addresses of all nodes there, as the elements of a set
    node_macs: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    services: DeltaDict[str, ServiceRow] = field(default_factory=DeltaDict[str, ServiceRow])
    virtual_ips: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    backends: Mapping[Family, ServiceBackends] = field(
        default_factory=lambda: {each: ServiceBackends() for each in FAMILIES}
    )
    # addresses that may have connections: not those of endpoints that are only joining, or abandoned
    live_addresses: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    abandoned_addresses: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    # the service behind each address of a task, in whatever state
    service_at: DeltaDict[str, str] = field(default_factory=DeltaDict[str, str])
    # what the next index is made from
    endpoints: DeltaDict[str, EndpointRow] = field(default_factory=DeltaDict[str, EndpointRow])
    service_endpoints: EndpointsByService = field(default_factory=EndpointsByService)
    rows_per_vtep: DeltaDict[str, int] = field(default_factory=DeltaDict[str, int])
    ambiguous: bool = False

    def services_changed_since(self, before: "TableIndex", family: Family) -> set[str]:
        """The services whose rows, or whose backends in a family, may differ from those in `before`."""
        then, now = before.backends[family], self.backends[family]
        return {
            *changed_keys(then.active, now.active),
            *changed_keys(then.local, now.local),
            *changed_keys(before.services, self.services),
        }


def index_table(
    table: NetworkTable, host: NetworkHostInfo, device: str, local_vtep: str, before: TableIndex | None = None
) -> TableIndex:
    """Index a table for this node, from the index `before` of another version of it if there is one.

    `device` is the network's VXLAN device.
    """
    if before is None or before.ambiguous or (before.local_vtep, before.ipv6) != (local_vtep, host.ipv6):
        before = TableIndex(NetworkTable(network_id=table.network_id))
    delta = table_delta(before.table, table)
    new_rows = delta.endpoints
    old_rows = _replaced_rows(before, delta)
    endpoints = before.endpoints.with_changes(
        {row.endpoint_id: row for row in new_rows}, delta.endpoints_removed
    )
    new_services = {row.service_id: row for row in delta.services}
    virtual_ips = _virtual_ip_edit(before, delta)
    edits = _EndpointEdits(host, device, local_vtep)
    edits.replace_rows(old_rows, new_rows)
    service_endpoints = _service_endpoints(before.service_endpoints, old_rows, new_rows)
    rows_per_vtep = _rows_per_vtep(before.rows_per_vtep, old_rows, new_rows)
    index = TableIndex(
        table,
        local_vtep,
        host.ipv6,
        vxlan_fdb=edits.vxlan_fdb.applied_to(before.vxlan_fdb),
        neighbours=edits.neighbours.applied_to(before.neighbours),
        remote_vteps=_remote_vteps(before.remote_vteps, rows_per_vtep, host),
        own_endpoint=_own_endpoint(before.own_endpoint, new_rows, endpoints, host),
        node_macs=edits.node_macs.applied_to(before.node_macs),
        services=before.services.with_changes(new_services, delta.services_removed),
        virtual_ips=virtual_ips.applied_to(before.virtual_ips),
        backends={
            family: _backends(before, service_endpoints, host, family, edits.needs_snat[family])
            for family in FAMILIES
        },
        live_addresses=edits.live_addresses.applied_to(before.live_addresses),
        abandoned_addresses=edits.abandoned_addresses.applied_to(before.abandoned_addresses),
        service_at=edits.service_at.applied_to(before.service_at),
        endpoints=endpoints,
        service_endpoints=service_endpoints,
        rows_per_vtep=rows_per_vtep,
    )
    if not any(edit.conflict for edit in (virtual_ips, *edits.all())):
        return index
    from_whole_table = not before.endpoints and not before.services
    return replace(
        index if from_whole_table else index_table(table, host, device, local_vtep), ambiguous=True
    )


@dataclass(slots=True)
class _Edit(Generic[K]):
    """Changes to one mapping of the index: keys to drop, then entries to put.

    There is a `conflict` if two rows put the same key, or one puts a key that another row has and keeps.
    """

    drop: set[K] = field(default_factory=set[K])
    put: dict[K, str] = field(default_factory=dict[K, str])
    conflict: bool = False

    def set(self, key: K, value: str) -> None:
        self.conflict = self.conflict or key in self.put
        self.put[key] = value

    def applied_to(self, before: DeltaDict[K, str]) -> DeltaDict[K, str]:
        self.conflict = self.conflict or any(key in before and key not in self.drop for key in self.put)
        return before.with_changes(self.put, self.drop)


class _EndpointEdits:
    """What endpoint rows that come and go change in the index."""

    def __init__(self, host: NetworkHostInfo, device: str, local_vtep: str) -> None:
        self._host = host
        self._device = device
        self._vxlan_family = family_of(local_vtep)
        self.vxlan_fdb = _Edit[tuple[str, str]]()
        self.neighbours = _Edit[tuple[str, str]]()
        self.live_addresses = _Edit[str]()
        self.abandoned_addresses = _Edit[str]()
        self.node_macs = _Edit[str]()
        self.service_at = _Edit[str]()
        self.needs_snat = {family: _Edit[str]() for family in FAMILIES}

    def all(self) -> tuple[_Edit[Any], ...]:
        return (
            self.vxlan_fdb,
            self.neighbours,
            self.live_addresses,
            self.abandoned_addresses,
            self.node_macs,
            self.service_at,
            *self.needs_snat.values(),
        )

    def replace_rows(self, old_rows: Iterable[EndpointRow], new_rows: Iterable[EndpointRow]) -> None:
        for row in old_rows:
            for edit, key, _ in self._entries(row):
                edit.drop.add(key)
        for row in new_rows:
            for edit, key, value in self._entries(row):
                # in a full subnet, a new endpoint gets the address of one that leaves
                yields = edit is self.service_at and row.state is EndpointState.DRAINING
                edit.set(key, edit.put.get(key, value) if yields else value)

    def _entries(self, row: EndpointRow) -> Iterator[tuple[_Edit[Any], object, str]]:
        """All entries that a row adds to the index: the mapping's edit, key and value."""
        if not row.task_id:
            yield self.node_macs, mac(row.number), ""
        for address in row.addresses if row.task_id else ():
            yield self.service_at, address, row.service_id
        if not is_joining(row):
            for address in row.addresses:
                yield (
                    self.abandoned_addresses if row.abandoned else self.live_addresses,
                    address,
                    row.endpoint_id,
                )
        addresses = _usable_addresses(row, self._host)
        if self._is_reachable_by_vxlan(row):
            own_mac = mac(row.number)
            yield self.vxlan_fdb, (self._device, own_mac), row.vtep
            for address in addresses:
                yield self.neighbours, (self._device, address), own_mac
        if _takes_connections(row) and not row.keeps_client_address:
            for address in addresses:
                yield self.needs_snat[family_of(address)], address, SNAT_CHAIN

    def _is_reachable_by_vxlan(self, row: EndpointRow) -> bool:
        """Tell whether an endpoint is on another node, at a VTEP that the device can send to.

        A device sends to one family only. If the kernel were asked for an entry of the other, or for one with a zone
        (`fe80::1%eth0`), it would refuse all that is asked for with it.
        """
        is_remote = row.node_id != self._host.node_id and bool(row.vtep) and row.vtep != self._host.vtep
        return is_remote and family_of(row.vtep) is self._vxlan_family and "%" not in row.vtep


def _replaced_rows(before: TableIndex, delta: NetworkTableDelta) -> list[EndpointRow]:
    changed_ids = (*delta.endpoints_removed, *(row.endpoint_id for row in delta.endpoints))
    return [row for id in changed_ids if (row := before.endpoints.get(id)) is not None]


def _virtual_ip_edit(before: TableIndex, delta: NetworkTableDelta) -> _Edit[str]:
    edit = _Edit[str]()
    for service_id in (*delta.services_removed, *(row.service_id for row in delta.services)):
        edit.drop.update(virtual_ips_of(before.services.get(service_id)))
    for service in delta.services:
        for address in virtual_ips_of(service):
            edit.set(address, service.service_id)
    return edit


def is_joining(row: EndpointRow | None) -> bool:
    """Tell whether a row is of an endpoint to which no connection was sent yet."""
    return row is not None and row.state is EndpointState.JOINING and not row.keeps_connections


def virtual_ips_of(row: ServiceRow | None) -> tuple[str, ...]:
    """The virtual addresses of a service; none if it has only names."""
    return row.virtual_ips if row is not None and row.mode is EndpointMode.VIP else ()


def _takes_connections(row: EndpointRow) -> bool:
    return row.state is EndpointState.ACTIVE and bool(row.service_id)


def _usable_addresses(row: EndpointRow, host: NetworkHostInfo) -> Sequence[str]:
    """The row's addresses of the families that this host has."""
    return row.addresses if host.ipv6 else [each for each in row.addresses if family_of(each) is Family.IPV4]


def _service_endpoints(
    before: EndpointsByService, old_rows: Iterable[EndpointRow], new_rows: Iterable[EndpointRow]
) -> EndpointsByService:
    """The rows of each service that take connections, sorted by id, so that all nodes have the same order."""
    changed: dict[str, dict[str, EndpointRow]] = {}

    def rows_of(service_id: str) -> dict[str, EndpointRow]:
        if service_id not in changed:
            changed[service_id] = {row.endpoint_id: row for row in before.get(service_id, ())}
        return changed[service_id]

    for row in old_rows:
        if _takes_connections(row):
            rows_of(row.service_id).pop(row.endpoint_id, None)
    for row in new_rows:
        if _takes_connections(row):
            rows_of(row.service_id)[row.endpoint_id] = row
    put = {service_id: tuple(rows[id] for id in sorted(rows)) for service_id, rows in changed.items() if rows}
    return before.with_changes(put, changed.keys() - put.keys())


def _backends(
    before: TableIndex,
    service_endpoints: EndpointsByService,
    host: NetworkHostInfo,
    family: Family,
    needs_snat: _Edit[str],
) -> ServiceBackends:
    """The backends of one family, computed again for the services whose endpoints changed."""
    changed = list(changed_keys(before.service_endpoints, service_endpoints))
    active, local = dict[str, tuple[str, ...]](), dict[str, tuple[str, ...]]()
    for service_id in changed:
        rows = service_endpoints.get(service_id, ())
        local_rows = [row for row in rows if row.node_id == host.node_id]
        if addresses := _addresses_in(family, rows, host):
            active[service_id] = addresses
        if addresses := _addresses_in(family, local_rows, host):
            local[service_id] = addresses
    known = before.backends[family]
    return ServiceBackends(
        known.active.with_changes(active, changed),
        known.local.with_changes(local, changed),
        needs_snat.applied_to(known.needs_snat),
    )


def _addresses_in(family: Family, rows: Iterable[EndpointRow], host: NetworkHostInfo) -> tuple[str, ...]:
    return tuple([each for row in rows for each in _usable_addresses(row, host) if family_of(each) is family])


def _rows_per_vtep(
    before: DeltaDict[str, int], old_rows: Iterable[EndpointRow], new_rows: Iterable[EndpointRow]
) -> DeltaDict[str, int]:
    """How many rows name each VTEP: one that no row names any more belongs to no node here."""
    counts: dict[str, int] = {}
    for rows, step in ((old_rows, -1), (new_rows, 1)):
        for row in rows:
            counts[row.vtep] = counts.get(row.vtep, before.get(row.vtep, 0)) + step
    put = {vtep: count for vtep, count in counts.items() if count}
    return before.with_changes(put, counts.keys() - put.keys())


def _remote_vteps(
    before: frozenset[str], rows_per_vtep: Mapping[str, int], host: NetworkHostInfo
) -> frozenset[str]:
    """The VTEPs of other nodes; the same object while they are the same, so that comparing them costs nothing."""
    now = rows_per_vtep.keys() - {"", host.vtep}
    return before if before == now else frozenset(now)


def _own_endpoint(
    before: EndpointRow | None,
    new_rows: Iterable[EndpointRow],
    endpoints: DeltaDict[str, EndpointRow],
    host: NetworkHostInfo,
) -> EndpointRow | None:
    """The endpoint that is the node's and no task's, with the lowest id if there are several.

    All rows are searched only if the one known so far has gone or changed.
    """
    candidates: Iterable[EndpointRow]
    if before is None:
        candidates = new_rows
    elif endpoints.get(before.endpoint_id) is before:
        candidates = [before, *new_rows]
    else:
        candidates = endpoints.values()
    own = (row for row in candidates if row.node_id == host.node_id and not row.task_id and row.addresses)
    return min(own, key=lambda row: row.endpoint_id, default=None)
