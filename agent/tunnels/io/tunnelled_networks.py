"""Joins networks and tunnels: the tunnels of an encrypted network are built before its VXLAN device, and removed
after it.
"""

import logging
from collections.abc import Iterable, Mapping

from agent.audit_result import AuditResult, merge_results
from agent.network.desired.facts import is_encrypted
from agent.network.networks import NO_PROCESSES, Listener, Networks, Sandbox
from covey.errors import CoveyError
from covey.io.netns import PinnedProcess
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network, NetworkRepair, Subnet

from ..tunnels import EncryptedNetwork, Tunnels
from .wireguard import Unguarded

_log = logging.getLogger(__name__)


class TunnelledNetworks:
    """See `Networks`. Passes everything on to `networks`, and builds `tunnels` for the encrypted ones."""

    def __init__(self, networks: Networks, tunnels: Tunnels) -> None:
        self._inner = networks
        self._tunnels = tunnels
        self._networks: dict[str, Network] = {}
        self._tables: dict[str, NetworkTable] = {}

    async def learn(self, network: Network) -> None:
        """See `Networks.learn`."""
        self._networks[network.id] = network
        await self._prepare(network.id)
        await self._inner.learn(network)
        await self._release(network.id)

    async def attach(self, sandbox: Sandbox) -> str:
        """See `Networks.attach`."""
        for each in sandbox.attachments:
            self._networks.setdefault(each.network.id, each.network)
            await self._prepare(each.network.id)
        return await self._inner.attach(sandbox)

    async def detach(self, task_id: str) -> None:
        """See `Networks.detach`."""
        await self._inner.detach(task_id)

    async def close_ports(self, task_id: str) -> None:
        """See `Networks.close_ports`."""
        await self._inner.close_ports(task_id)

    async def limit_ports(self, task_id: str, allow_from: tuple[str, ...], *, closed: bool = False) -> None:
        """See `Networks.limit_ports`."""
        await self._inner.limit_ports(task_id, allow_from, closed=closed)

    async def leave_alone(self, task_id: str) -> None:
        """See `Networks.leave_alone`."""
        await self._inner.leave_alone(task_id)

    async def listeners(self, pid: int) -> tuple[Listener, ...]:
        """See `Networks.listeners`."""
        return await self._inner.listeners(pid)

    async def wait_drained(self, pid: int) -> None:
        """See `Networks.wait_drained`."""
        await self._inner.wait_drained(pid)

    async def apply(self, table: NetworkTable) -> None:
        """See `Networks.apply`."""
        self._tables[table.network_id] = table
        await self._prepare(table.network_id)
        await self._inner.apply(table)
        await self._release(table.network_id)

    async def forget(self, network_id: str) -> None:
        """See `Networks.forget`."""
        await self._inner.forget(network_id)
        self._networks.pop(network_id, None)
        self._tables.pop(network_id, None)
        await self._tunnels.drop(network_id)

    async def reconcile(
        self,
        networks: Iterable[Network],
        tables: Iterable[NetworkTable],
        sandboxes: Iterable[Sandbox],
        processes: Mapping[str, PinnedProcess] = NO_PROCESSES,
    ) -> frozenset[str]:
        """See `Networks.reconcile`."""
        boxes = tuple(sandboxes)
        attached = {each.network.id: each.network for box in boxes for each in box.attachments}
        listed = {each.id: each for each in networks}
        self._networks = attached | listed
        self._tables = {each.network_id: each for each in tables}
        wanted = [found for id in self._networks if (found := self._encrypted(id)) is not None]
        if wanted:
            await self._start(wanted)
        blocked = await self._inner.reconcile(listed.values(), self._tables.values(), boxes, processes)
        if not wanted:
            await self._start(())
        return blocked

    def last_repair(self) -> NetworkRepair:
        """See `Networks.last_repair`."""
        return max(self._inner.last_repair(), self._tunnels.last_repair(), key=lambda each: each.at_ns)

    def remarks(self) -> tuple[str, ...]:
        """See `Networks.remarks`."""
        return (*self._inner.remarks(), *self._tunnels.remarks())

    def gateway_addresses(self, task_id: str) -> tuple[str, ...]:
        """See `Networks.gateway_addresses`."""
        return self._inner.gateway_addresses(task_id)

    def gateway_subnets(self) -> tuple[Subnet, ...]:
        """See `Networks.gateway_subnets`."""
        return self._inner.gateway_subnets()

    def interfaces(self) -> tuple[str, ...]:
        """See `Networks.interfaces`."""
        return self._inner.interfaces()

    async def audit(
        self, *, repair: bool = False, processes: Mapping[str, PinnedProcess] = NO_PROCESSES
    ) -> AuditResult:
        """See `Networks.audit`."""
        tunnels = await self._tunnels.audit(repair=repair)
        return merge_results([tunnels, await self._inner.audit(repair=repair, processes=processes)])

    async def close(self) -> None:
        """See `Networks.close`."""
        await self._inner.close()
        await self._tunnels.close()

    def _encrypted(self, network_id: str) -> EncryptedNetwork | None:
        network = self._networks.get(network_id)
        if network is None or not network.vni or not is_encrypted(network) or not self._tunnels.address:
            return None  # if this node cannot encrypt, `agent.network` refuses the task
        if network_id in self._tables and not self._tables[network_id].peers:
            return None  # it is the only node, or the table is from before a switch
        table = self._tables.get(network_id, NetworkTable())
        return EncryptedNetwork(network_id, network.vni, table.version, table.peers)

    async def _prepare(self, network_id: str) -> None:
        if (found := self._encrypted(network_id)) is not None:
            await self._tunnels.use(found)

    async def _release(self, network_id: str) -> None:
        """Let go of the tunnels of a network that needs them no more. Its VXLAN device in them is gone by now."""
        if self._encrypted(network_id) is None:
            await self._tunnels.drop(network_id)

    async def _start(self, wanted: Iterable[EncryptedNetwork]) -> None:
        """Build the tunnels when the agent starts. Errors are logged, and tried again; but without the guard nothing
        is built.
        """
        try:
            await self._tunnels.reconcile(wanted)
        except Unguarded:
            raise
        except CoveyError as error:
            _log.error("cannot build all tunnels yet, trying again: %s", error)


_: type[Networks] = TunnelledNetworks
