"""Counts the active tasks on this node, for the answers of health ports."""

from collections.abc import Iterable, Mapping

from covey.model.networks.tables import NetworkTable
from covey.model.states import EndpointState, MeshMode

TaskCounts = Mapping[str, int]
"""Active tasks on this node, by the name of their service."""


TasksByPort = Mapping[int, Mapping[str, frozenset[str]]]
"""Active tasks on this node, by health port and the name of their service."""


class ActiveTasks:
    """Counts active tasks by health port. Usually only one table has changed, so the others' counts are kept."""

    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        self._by_network: dict[str, tuple[NetworkTable, TasksByPort]] = {}

    def by_health_port(self, tables: Iterable[NetworkTable]) -> dict[int, TaskCounts]:
        """For each health port, the services that it answers for, with their number of tasks here."""
        self._by_network = {table.network_id: (table, self._tasks_of(table)) for table in tables}
        found: dict[int, dict[str, set[str]]] = {}
        for _, ports in self._by_network.values():
            for port, services in ports.items():
                for name, tasks in services.items():
                    found.setdefault(port, {}).setdefault(name, set()).update(tasks)
        return {
            port: {name: len(tasks) for name, tasks in services.items()} for port, services in found.items()
        }

    def _tasks_of(self, table: NetworkTable) -> TasksByPort:
        counted, tasks = self._by_network.get(table.network_id, (None, {}))
        return tasks if counted is table else _read_table(table, self._node_id)


def _read_table(table: NetworkTable, node_id: str) -> TasksByPort:
    with_health_ports = {
        service.service_id: (service.name, ports)
        for service in table.services
        if (
            ports := [
                port.health_port for port in service.ports if port.mesh is MeshMode.LOCAL and port.health_port
            ]
        )
    }
    here: dict[str, set[str]] = {service_id: set() for service_id in with_health_ports}
    for row in table.endpoints if with_health_ports else ():
        if row.node_id == node_id and row.state is EndpointState.ACTIVE and row.service_id in here:
            here[row.service_id].add(row.task_id)
    found: dict[int, dict[str, frozenset[str]]] = {}
    for service_id, (name, ports) in with_health_ports.items():
        for port in ports:
            found.setdefault(port, {})[name] = frozenset(here[service_id])
    return found
