"""The DNS names of one network, computed from its table.

The rules are Swarm's (`tasks.` and aliases included), with one addition: a service keeps its name even if another
service has it as an alias, or a task as its hostname, whichever came first.

To compute a zone with ten thousand rows takes a fifth of a second, and no query would be answered meanwhile. So this is
done once. After that, a change of the table updates only the names of the changed rows.

An alias wins over an equal hostname, and equal aliases or hostnames are shared. One with dots is not forwarded, and
loses to another service's `SERVICE.NETWORK`. A task that has its service's name as its hostname does not take that
name, but counts as active on its networks while no task of the service is healthy. Inside a single container, and
inside the only replica of a service until it is active, the own name has the own address, as in Docker. The ingress
network has no names.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from covey.errors import FailedPrecondition
from covey.model.networks.changes import table_delta
from covey.model.networks.tables import NetworkTable, NetworkTableDelta, PeerRow
from covey.model.objects import ClusterVersion
from covey.model.states import EndpointState

from .codec import Records
from .name_index import NameIndex, NameOwner, NamePriority
from .row_names import NO_ADDRESSES, ServiceNames, TaskNames, service_names, task_names

_NO_VERSION = ClusterVersion()


@dataclass(frozen=True, slots=True)
class SrvTarget:
    """One answer to `_PORT._PROTOCOL.SERVICE`: a name with its port and addresses."""

    name: str
    port: int
    records: Records


@dataclass(slots=True)
class Zone:
    """The names of one network. Keys are wire names; those of `reverse` end in in-addr.arpa or ip6.arpa.

    - `SERVICE` and its aliases: the virtual addresses, or with dnsrr the addresses of all active endpoints.
    - `tasks.SERVICE` (or an alias): the addresses of all active endpoints.
    - A task's name, its container's hostname and its short id: the addresses of its endpoint. They resolve before the
      endpoint is active, so that the members of a clustered application can find each other while they start, and until
      it drains.
    - Reverse lookups: an endpoint's address gives the task's name, a virtual address the service's.
    """

    network_id: str = ""
    version: ClusterVersion = _NO_VERSION
    names: dict[bytes, Records] = field(default_factory=dict[bytes, Records])
    reverse: dict[bytes, tuple[str, ...]] = field(default_factory=dict[bytes, tuple[str, ...]])
    _tasks: dict[str, TaskNames] = field(default_factory=dict[str, TaskNames])
    _services: dict[str, ServiceNames] = field(default_factory=dict[str, ServiceNames])
    _peers: tuple[PeerRow, ...] = ()
    _owners: NameIndex = field(default_factory=NameIndex)
    _active: dict[str, dict[str, None]] = field(default_factory=dict[str, dict[str, None]])
    _records: dict[str, Records] = field(default_factory=dict[str, Records])
    """The addresses of the active endpoints, by service."""
    _of_stacks: dict[tuple[str, bytes], Records | None] = field(
        default_factory=dict[tuple[str, bytes], Records | None]
    )
    """What `lookup` has found for stacks since the last change."""

    def set_table(self, table: NetworkTable) -> tuple[str, ...]:
        """Replace the table. Returns names in changed rows that DNS does not allow.

        Raises ValueError, and changes nothing, if an address in the table is not valid.
        """
        found = self._change(table_delta(self.table(), table))
        self.network_id, self._peers = table.network_id, table.peers
        return found

    def change(self, change: NetworkTableDelta) -> tuple[str, ...]:
        """Apply a delta to the table; else as `set_table`. Raises FailedPrecondition if it applies to another version."""
        if change.applies_to != self.version:
            raise FailedPrecondition(
                f"the table of network {self.network_id} has version {self.version}, but the delta applies to version "
                f"{change.applies_to}; send the complete table"
            )
        return self._change(change)

    def table(self) -> NetworkTable:
        """The table of this zone."""
        return NetworkTable(
            network_id=self.network_id,
            version=self.version,
            endpoints=tuple(self._tasks[id].row for id in sorted(self._tasks)),
            services=tuple(self._services[id].row for id in sorted(self._services)),
            peers=self._peers,
        )

    def lookup(self, name: bytes, stack: str) -> Records | None:
        """The records of a name. With a `stack`, only its services and their tasks count."""
        records = self.names.get(name)
        if records is None or not stack:
            return records
        if (key := (stack, name)) not in self._of_stacks:
            self._of_stacks[key] = self._joined(self._owners_in(stack, name))
        return self._of_stacks[key]

    def has_service(self, name: bytes) -> bool:
        """Whether this wire name is `SERVICE` or `tasks.SERVICE`, not an alias or a name of a task."""
        owners = self._owners.owners(name)
        return bool(owners) and owners[0].rank is NamePriority.SERVICE

    def is_active(self, service_id: str, task_id: str) -> bool:
        """Whether the names of a service lead to this task."""
        return any(self._tasks[id].row.task_id == task_id for id in self._active.get(service_id, ()))

    def is_name_of(self, service_id: str, name: bytes, stack: str) -> bool:
        """Whether this wire name is the name or an alias of this service alone; with a `stack`, among its services."""
        return {(each.id, each.tasks) for each in self._owners_in(stack, name)} == {(service_id, False)}

    def virtual(self, service_id: str) -> Records:
        """The virtual addresses of a service, if it has any."""
        service = self._services.get(service_id)
        return (service.virtual if service else None) or NO_ADDRESSES

    def targets(
        self, port: str, protocol: str, service: bytes, stack: str = ""
    ) -> tuple[SrvTarget, ...] | None:
        """The targets of the port named `port` of `service`; None if there is no such service, or none in `stack`.

        A service with a virtual address is one target. Else, and for `tasks.SERVICE`, each task is a target.
        """
        owners = self._owners_in(stack, service)
        if not owners or owners[0].rank is NamePriority.TASK:
            return None
        found: list[SrvTarget] = []
        for owner in owners:
            row = self._services[owner.id].row
            named = [
                each.target_port
                for each in row.ports
                if (each.name.lower(), each.protocol.name.lower()) == (port, protocol)
            ]
            virtual = None if owner.tasks else self._services[owner.id].virtual
            for number in named:
                if virtual is not None:
                    found.append(SrvTarget(row.name, number, virtual))
                else:
                    found += [SrvTarget(t.name, number, t.records) for t in self._active_tasks(owner.id)]
        return tuple(found)

    def _change(self, change: NetworkTableDelta) -> tuple[str, ...]:
        # What may raise comes first: an invalid table must change nothing.
        tasks = [task_names(row) for row in change.endpoints]
        services = [service_names(row) for row in change.services]
        changed_services: set[str] = set()
        for endpoint_id in change.endpoints_removed:
            changed_services.add(self._remove_task(endpoint_id))
        for task in tasks:
            changed_services |= {self._remove_task(task.row.endpoint_id), self._add_task(task)}
        for service_id in change.services_removed:
            self._remove_service(service_id)
        for service in services:
            self._remove_service(service.row.service_id)
            self._add_service(service)
        changed_services |= {service.row.service_id for service in services}
        for service_id in changed_services - {""}:
            self._update_service(service_id)
        self._update_names()
        self._of_stacks.clear()
        self.version = change.version
        if change.peers or change.peers_removed:
            self._peers = _merged_peers(self._peers, change)
        unusable = [*(each.unusable for each in tasks), *(each.unusable for each in services)]
        return tuple(name for names in unusable for name in names)

    def _add_task(self, task: TaskNames) -> str:
        row = task.row
        self._tasks[row.endpoint_id] = task
        if not row.task_id:
            return ""
        owner = NameOwner(NamePriority.TASK, row.endpoint_id)
        if row.state is not EndpointState.DRAINING:
            self._owners.add(task.wires, owner)
        self._owners.add_reverse(task.reverse, owner, task.name)
        if row.state is EndpointState.ACTIVE and row.service_id:
            self._active.setdefault(row.service_id, {})[row.endpoint_id] = None
            return row.service_id
        return ""

    def _remove_task(self, endpoint_id: str) -> str:
        task = self._tasks.pop(endpoint_id, None)
        if task is None or not task.row.task_id:
            return ""
        owner = NameOwner(NamePriority.TASK, endpoint_id)
        self._owners.remove(task.wires, owner)
        self._owners.remove_reverse(task.reverse, owner, task.name)
        service_id = task.row.service_id
        active = self._active.get(service_id, {})
        if endpoint_id not in active:
            return ""
        del active[endpoint_id]
        if not active:
            del self._active[service_id]
        return service_id

    def _add_service(self, service: ServiceNames) -> None:
        service_id = service.row.service_id
        self._services[service_id] = service
        for wires, owner in _owners_of_service(service):
            self._owners.add(wires, owner)
        self._owners.add_reverse(
            service.reverse, NameOwner(NamePriority.SERVICE, service_id), service.row.name
        )

    def _remove_service(self, service_id: str) -> None:
        service = self._services.pop(service_id, None)
        if service is None:
            return
        for wires, owner in _owners_of_service(service):
            self._owners.remove(wires, owner)
        self._owners.remove_reverse(
            service.reverse, NameOwner(NamePriority.SERVICE, service_id), service.row.name
        )
        self._records.pop(service_id, None)

    def _update_service(self, service_id: str) -> None:
        """Compute the addresses of a service's tasks again, and mark its names as dirty."""
        service = self._services.get(service_id)
        if service is None:
            return
        tasks = [task.records for task in self._active_tasks(service_id)]
        self._records[service_id] = Records.joined(tasks) if tasks else NO_ADDRESSES
        self._owners.mark_dirty(wire for wires, _ in _owners_of_service(service) for wire in wires)

    def _update_names(self) -> None:
        """Update the records of all dirty names."""
        for wire in self._owners.take_dirty():
            if (records := self._joined(self._owners.owners(wire))) is None:
                self.names.pop(wire, None)
            else:
                self.names[wire] = records
        for wire in self._owners.take_dirty_reverse():
            names = self._owners.reverse_names(wire)
            if names:
                self.reverse[wire] = names
            else:
                self.reverse.pop(wire, None)

    def _owners_in(self, stack: str, name: bytes) -> list[NameOwner]:
        def is_in_stack(owner: NameOwner) -> bool:
            is_task = owner.rank is NamePriority.TASK
            service = self._services.get(self._tasks[owner.id].row.service_id if is_task else owner.id)
            return service is not None and service.row.stack == stack

        return self._owners.owners(name, is_in_stack if stack else None)

    def _joined(self, owners: list[NameOwner]) -> Records | None:
        if len(owners) < 2:
            return self._records_of(owners[0]) if owners else None
        return Records.joined([self._records_of(owner) for owner in owners])

    def _records_of(self, owner: NameOwner) -> Records:
        if owner.rank is NamePriority.TASK:
            return self._tasks[owner.id].records
        virtual = self._services[owner.id].virtual
        return self._records[owner.id] if owner.tasks or virtual is None else virtual

    def _active_tasks(self, service_id: str) -> Iterator[TaskNames]:
        return (self._tasks[id] for id in sorted(self._active.get(service_id, ())))


def _owners_of_service(service: ServiceNames) -> Iterable[tuple[tuple[bytes, ...], NameOwner]]:
    service_id = service.row.service_id
    return (
        (service.wires, NameOwner(NamePriority.SERVICE, service_id)),
        (service.tasks_wires, NameOwner(NamePriority.SERVICE, service_id, tasks=True)),
        (service.alias_wires, NameOwner(NamePriority.ALIAS, service_id)),
        (service.tasks_alias_wires, NameOwner(NamePriority.ALIAS, service_id, tasks=True)),
    )


def _merged_peers(peers: tuple[PeerRow, ...], change: NetworkTableDelta) -> tuple[PeerRow, ...]:
    # They have no names. They are kept so that the table is complete.
    kept = {row.node_id: row for row in peers if row.node_id not in set(change.peers_removed)}
    kept |= {row.node_id: row for row in change.peers}
    return tuple(kept[id] for id in sorted(kept))
