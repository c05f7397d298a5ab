"""Networks in memory, for tests: with the same checks as the real ones, and errors on demand."""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address

from agent.audit_result import AuditResult
from agent.network.desired.facts import check_sandbox
from agent.network.desired.task import uses_gateway
from agent.network.networks import NO_PROCESSES, Listener, Networks, Sandbox
from covey.errors import CoveyError
from covey.io.netns import PinnedProcess
from covey.model.diagnosis.audit import Finding
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network, NetworkRepair, Subnet


@dataclass(slots=True)
class FakeNetworks:
    """Remembers what it was asked for. `fail` maps a task or network id to the error that its next call raises, and
    "" to that of `reconcile`.

    `denied` are the networks that `reconcile` reports as blocked. `connected` maps the pid of a container with
    connections to an event that is set once the last one has ended. `processes` are those of the last call.
    """

    directory: str = "/fake/netns"
    networks: dict[str, Network] = field(default_factory=dict[str, Network])
    tables: dict[str, NetworkTable] = field(default_factory=dict[str, NetworkTable])
    sandboxes: dict[str, Sandbox] = field(default_factory=dict[str, Sandbox])
    fail: dict[str, CoveyError] = field(default_factory=dict[str, CoveyError])
    denied: frozenset[str] = frozenset()
    connected: dict[int, asyncio.Event] = field(default_factory=dict[int, asyncio.Event])
    listening: tuple[Listener, ...] = (Listener(IPv4Address(0), 80),)  # in every container
    closed: bool = False
    remarks_said: tuple[str, ...] = ()
    interfaces_there: tuple[str, ...] = ()
    planted_findings: list[Finding] = field(default_factory=list[Finding])
    processes: dict[str, PinnedProcess] = field(default_factory=dict[str, PinnedProcess])

    async def learn(self, network: Network) -> None:
        """See `Networks.learn`."""
        self._raise_injected_error(network.id)
        self.networks[network.id] = network

    async def attach(self, sandbox: Sandbox) -> str:
        """See `Networks.attach`."""
        self._raise_injected_error(sandbox.task_id)
        check_sandbox(sandbox)
        for attachment in sandbox.attachments:
            self.networks[attachment.network.id] = attachment.network
        self.sandboxes[sandbox.task_id] = sandbox
        return f"{self.directory}/{sandbox.task_id}"

    async def detach(self, task_id: str) -> None:
        """See `Networks.detach`."""
        self._raise_injected_error(task_id)
        self.sandboxes.pop(task_id, None)

    async def close_ports(self, task_id: str) -> None:
        """See `Networks.close_ports`."""
        self._raise_injected_error(task_id)
        if task_id in self.sandboxes:
            self.sandboxes[task_id] = replace(self.sandboxes[task_id], host_ports=())

    async def leave_alone(self, task_id: str) -> None:
        """See `Networks.leave_alone`."""
        if task_id in self.sandboxes:
            self.sandboxes[task_id] = replace(self.sandboxes[task_id], self_managed=True)

    async def limit_ports(self, task_id: str, allow_from: tuple[str, ...], *, closed: bool = False) -> None:
        """See `Networks.limit_ports`."""
        self._raise_injected_error(task_id)
        if task_id in self.sandboxes:
            self.sandboxes[task_id] = replace(self.sandboxes[task_id], allow_from=allow_from, closed=closed)

    async def listeners(self, pid: int) -> tuple[Listener, ...]:
        """See `Networks.listeners`."""
        return self.listening

    async def wait_drained(self, pid: int) -> None:
        """See `Networks.wait_drained`."""
        if pid in self.connected:
            await self.connected[pid].wait()

    async def apply(self, table: NetworkTable) -> None:
        """See `Networks.apply`."""
        self._raise_injected_error(table.network_id)
        self.tables[table.network_id] = table

    async def forget(self, network_id: str) -> None:
        """See `Networks.forget`."""
        self._raise_injected_error(network_id)
        self.tables.pop(network_id, None)
        self.networks.pop(network_id, None)

    async def reconcile(
        self,
        networks: Iterable[Network],
        tables: Iterable[NetworkTable],
        sandboxes: Iterable[Sandbox],
        processes: Mapping[str, PinnedProcess] = NO_PROCESSES,
    ) -> frozenset[str]:
        """See `Networks.reconcile`."""
        self._raise_injected_error("")
        self.processes = dict(processes)
        self.networks = {network.id: network for network in networks}
        self.tables = {table.network_id: table for table in tables}
        self.sandboxes = {sandbox.task_id: sandbox for sandbox in sandboxes}
        return self.denied

    def last_repair(self) -> NetworkRepair:
        """There is none."""
        return NetworkRepair()

    def remarks(self) -> tuple[str, ...]:
        """See `Networks.remarks`."""
        return self.remarks_said

    def gateway_addresses(self, task_id: str) -> tuple[str, ...]:
        """See `Networks.gateway_addresses`."""
        on_bridge = task_id in self.sandboxes and uses_gateway(self.sandboxes[task_id])
        return ("172.29.0.2",) if on_bridge else ()

    def gateway_subnets(self) -> tuple[Subnet, ...]:
        """See `Networks.gateway_subnets`."""
        return (Subnet("172.29.0.0/16", "172.29.0.1"),)

    def interfaces(self) -> tuple[str, ...]:
        """See `Networks.interfaces`."""
        return self.interfaces_there

    async def audit(
        self, *, repair: bool = False, processes: Mapping[str, PinnedProcess] = NO_PROCESSES
    ) -> AuditResult:
        """Return `planted_findings`; a repair removes them."""
        self.processes = dict(processes)
        if repair:
            self.planted_findings.clear()
        return AuditResult(len(self.sandboxes), tuple(self.planted_findings))

    async def close(self) -> None:
        """See `Networks.close`."""
        self.closed = True

    def _raise_injected_error(self, key: str) -> None:
        error = self.fail.pop(key, None)
        if error is not None:
            raise error


_: type[Networks] = FakeNetworks
