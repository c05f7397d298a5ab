"""`Networks` on the kernel: runs all network work of the node on one thread, in the order of the calls.

`ReconcileState` decides; this file reads the kernel for it, applies its plans, and tells it what came of them. It runs
in the node's own network namespace, which in production is the host's.
"""

# shell: runs all kernel work on one thread, in the order of the calls

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TypeVar

from agent.audit_result import AuditResult, merge_results
from covey.errors import CoveyError
from covey.io.clock import now_ms
from covey.io.netns import PinnedProcess
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network, NetworkRepair, Subnet

from .blocked_networks import BlockedNetworks
from .desired.cache import DesiredStateCache
from .desired.facts import NetworkFacts, check_on_host, check_sandbox, ipv6_warnings, split_valid
from .desired.host import HostRouting
from .desired.macvlan import check_parents, macvlan_attachments
from .desired.node import forwarded_port_keys, host_port_keys
from .firewall import Family
from .io.apply_plan import apply_plan
from .io.audit import AuditExclusions, audit_namespaces
from .io.conntrack_cleaner import ConntrackCleaner
from .io.host_monitor import HostMonitor
from .io.inbound_connections import listeners, wait_drained
from .io.netns_channels import NetnsChannels
from .io.observe import macvlan_parents, observe_host, observe_node, with_sysctls
from .io.port_reservations import HostPorts
from .io.routing import observe_routing
from .networks import NO_PROCESSES, Listener, NetworkFault, Networks, Sandbox
from .reconcile_state import Attempt, Phase, ReconcileState, netns_of_sandboxes, require_data_address
from .self_managed import as_built
from .settings import NetworkSettings
from .stale_flows import can_leave_stale_flows
from .state import NODE

R = TypeVar("R")
T = TypeVar("T")
_log = logging.getLogger(__name__)


class NetlinkNetworks:
    """See `Networks`."""

    def __init__(self, settings: NetworkSettings) -> None:
        self._settings = settings
        self._channels = NetnsChannels(settings.netns_dir)
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="network")
        self._lock = asyncio.Lock()
        self._state = ReconcileState(settings.gateway_subnet)
        self._arriving = dict[str, Sandbox]()  # of tasks to be attached
        self._leaving = set[str]()  # tasks to be detached
        self._clean_all = False  # everything was read back: connections may have become stale meanwhile
        self._ports = HostPorts()
        self._monitor = HostMonitor(
            settings.netns_dir.parent / "probe",
            self._channels,
            settings.vxlan_port,
            lambda: self._state.host_requirements(settings.data_address),
            lambda: self._state.have,
            self._follow_host,
            self_managed=lambda: self._state.built,
        )
        self._cleaner = ConntrackCleaner(
            self._channels, self._run, lambda: self._state.facts, lambda name: name in self._state.have
        )

    async def learn(self, network: Network) -> None:
        """See `Networks.learn`."""
        state = self._state

        def work() -> None:
            unblocked = state.unblock([network.id], now_ms())
            known = state.phase is Phase.CURRENT and state.networks.get(network.id) == network
            before = state.networks.get(network.id, network)
            if (before.protection, before.spec.options) != (network.protection, network.spec.options):
                state.forget_kernel()  # it also concerns the node's firewall, and the MTU of tasks on ingress
            if unblocked or not known:
                self._replace(state.networks, network.id, network)
                state.blocked.check([network.id])

        is_new = network.id not in state.networks
        await self._run(work)
        if is_new:
            self._monitor.check_soon()  # its subnets may overlap a route

    async def attach(self, sandbox: Sandbox) -> str:
        """See `Networks.attach`."""
        self._arriving[sandbox.task_id] = sandbox
        try:
            await self._run(lambda: self._attach(sandbox))
        finally:
            self._arriving.pop(sandbox.task_id, None)
        return str(self._settings.netns_dir / sandbox.task_id)

    async def detach(self, task_id: str) -> None:
        """See `Networks.detach`."""
        self._leaving.add(task_id)
        await self._run(lambda: self._detach(task_id))

    async def close_ports(self, task_id: str) -> None:
        """See `Networks.close_ports`."""
        state = self._state

        def work() -> None:
            sandbox = state.sandboxes.get(task_id)
            if sandbox is not None and (sandbox.host_ports or state.phase is not Phase.CURRENT):
                state.sandboxes[task_id] = replace(sandbox, host_ports=())
                self._converge({NODE})

        await self._run(work)

    async def limit_ports(self, task_id: str, allow_from: tuple[str, ...], *, closed: bool = False) -> None:
        """See `Networks.limit_ports`."""
        state = self._state

        def work() -> None:
            if (sandbox := state.sandboxes.get(task_id)) is not None:
                state.sandboxes[task_id] = replace(sandbox, allow_from=allow_from, closed=closed)
                self._converge({NODE, task_id})

        await self._run(work)

    async def leave_alone(self, task_id: str) -> None:
        """See `Networks.leave_alone`."""
        state = self._state

        def work() -> None:
            if (sandbox := state.sandboxes.get(task_id)) is not None and not sandbox.self_managed:
                self._converge({task_id})  # what is missing now would never be made
                state.sandboxes[task_id] = replace(sandbox, self_managed=True)
                self._converge({task_id})
                self._monitor.check_rule_order()

        await self._run(work)

    async def listeners(self, pid: int) -> tuple[Listener, ...]:
        """See `Networks.listeners`."""
        return await asyncio.to_thread(listeners, pid)

    async def wait_drained(self, pid: int) -> None:
        """See `Networks.wait_drained`."""
        await wait_drained(pid)

    async def apply(self, table: NetworkTable) -> None:
        """See `Networks.apply`."""
        state, network_id = self._state, table.network_id

        def work() -> bool:
            before = state.facts.own_table_index(network_id) if state.facts is not None else None
            state.unblock([network_id], now_ms())
            self._replace(state.tables, network_id, table)
            state.blocked.check([network_id])
            if before is None or state.facts is None:
                return True
            return can_leave_stale_flows(before, state.facts.own_table_index(network_id))

        if await self._run(work):
            self._cleaner.clean([network_id])

    async def forget(self, network_id: str) -> None:
        """See `Networks.forget`."""
        state = self._state

        def work() -> None:
            concerned = state.netns_of_network(network_id)
            state.networks.pop(network_id, None)
            state.tables.pop(network_id, None)
            state.blocked.forget(network_id)
            self._converge(concerned)
            if state.facts is not None:
                state.facts.cache.forget_network(network_id)

        await self._run(work)

    async def reconcile(
        self,
        networks: Iterable[Network],
        tables: Iterable[NetworkTable],
        sandboxes: Iterable[Sandbox],
        processes: Mapping[str, PinnedProcess] = NO_PROCESSES,
    ) -> frozenset[str]:
        """See `Networks.reconcile`."""
        try:
            refused = await self._run(lambda: self._reconcile(networks, tables, sandboxes, processes))
            await self._run(self._monitor.check)
        finally:
            self._monitor.start(self._run)  # also while the data address is gone
        return frozenset(self._state.blocked.reasons) | refused

    def last_repair(self) -> NetworkRepair:
        """See `Networks.last_repair`."""
        return self._monitor.repairs.last

    def remarks(self) -> tuple[str, ...]:
        """See `Networks.remarks`."""
        facts, blocked = self._state.facts, self._state.blocked.reasons.values()
        without_ipv6 = ipv6_warnings(facts) if facts is not None else ()
        return (*self._monitor.remarks, *self._ports.remarks, *blocked, *without_ipv6)

    def gateway_addresses(self, task_id: str) -> tuple[str, ...]:
        """See `Networks.gateway_addresses`."""
        facts, sandbox = self._state.facts, self._state.sandboxes.get(task_id)
        if facts is None or sandbox is None or task_id not in facts.gateway.task_addresses:
            return ()
        return tuple(facts.gateway.task_address_in(each, task_id) for each in facts.families(sandbox))

    def gateway_subnets(self) -> tuple[Subnet, ...]:
        """See `Networks.gateway_subnets`."""
        facts = self._state.facts
        if facts is None or not (gateway := facts.gateway).task_addresses:
            return ()
        used = {each for sandbox in list(facts.sandboxes.values()) for each in facts.families(sandbox)}
        families = (each for each in (Family.IPV4, Family.IPV6) if each in used)
        return tuple(Subnet(str(gateway.subnet_in(each)), gateway.address_in(each)) for each in families)

    def facts(self) -> NetworkFacts | None:
        """What the networks were last built from; the same object until something changes."""
        return self._state.facts

    def interfaces(self) -> tuple[str, ...]:
        """See `Networks.interfaces`."""
        return self._monitor.interfaces

    async def audit(
        self, *, repair: bool = False, processes: Mapping[str, PinnedProcess] = NO_PROCESSES
    ) -> AuditResult:
        """See `Networks.audit`."""
        state = self._state

        def work() -> AuditResult:
            if repair:
                self._rebind(processes)
                state.forget_kernel()
                self._converge(None)
            if state.facts is None:
                return AuditResult()
            excluded = AuditExclusions(state.blocked.reasons, state.blocked.blocked_tasks(state.sandboxes))
            # computed from the tables alone, so that the cache is audited as well
            facts = replace(state.current_facts(), cache=DesiredStateCache())
            return audit_namespaces(self._channels, facts, excluded, processes)

        if repair:
            self._cleaner.clean(state.tables)
            await self._cleaner.settled()
        found = await self._run(work)
        return merge_results((found, await self._cleaner.audit({*state.networks, *state.tables})))

    async def close(self) -> None:
        """See `Networks.close`."""
        await self._cleaner.close()
        await self._monitor.close(self._run)
        await self._run(self._channels.close)
        self._ports.close()
        self._thread.shutdown()

    async def _run(self, work: Callable[[], R]) -> R:
        """Do something on the thread, after all that was asked for before."""
        async with self._lock:
            done = await asyncio.get_running_loop().run_in_executor(self._thread, work)
        if self._clean_all:
            self._clean_all = False
            self._cleaner.clean(self._state.tables)
        return done

    def _attach(self, sandbox: Sandbox) -> None:
        """Build a task's network, in one batch with those of the queued tasks.

        Each change costs more with more tasks on the node, but little more for several at once. If the batch fails,
        each is built alone, so that one that cannot be built stops no other.
        """
        if self._arriving.pop(sandbox.task_id, None) is None:
            return  # it came with another one
        if others := list(self._arriving.values()):
            try:
                self._attach_together([sandbox, *others])
            except (CoveyError, OSError) as error:
                _log.debug(
                    "attaching %d tasks one by one, since all together failed: %s", 1 + len(others), error
                )
            else:
                for each in others:
                    self._arriving.pop(each.task_id, None)
                return
        self._attach_together([sandbox])

    def _attach_together(self, sandboxes: Sequence[Sandbox]) -> None:
        state = self._state
        for each in sandboxes:
            self._check(each)
            if each.self_managed:
                state.forget_kernel()  # to see whether it still has our default route
        network_ids = list({each.network.id for sandbox in sandboxes for each in sandbox.attachments})
        state.unblock(network_ids, now_ms())
        for each in sandboxes:
            families = state.facts.families(each) if state.facts is not None else (Family.IPV4,)
            self._ports.reserve(host_port_keys(each, families))
        before = {each.task_id: state.sandboxes.get(each.task_id) for each in sandboxes}
        for attachment in (each for sandbox in sandboxes for each in sandbox.attachments):
            state.networks.setdefault(attachment.network.id, attachment.network)
        state.sandboxes.update({each.task_id: each for each in sandboxes})
        concerned = netns_of_sandboxes(*before.values(), *sandboxes)
        try:
            self._converge(concerned)
            state.blocked.check(network_ids)
        except BaseException:
            for task_id, known in before.items():
                _put_back(state.sandboxes, task_id, known)  # a container may be in it
            if state.phase is Phase.CURRENT:  # else the next call removes what was half built
                self._converge(concerned)
            raise
        for each in sandboxes:
            self._channels.close_routing(each.task_id)

    def _detach(self, task_id: str) -> None:
        """Remove a task's network, in one batch with those of the queued tasks.

        One after the other, 100 tasks that leave would hold up those that come by 2 s.
        """
        state = self._state
        is_there = any(task_id in names for names in (state.sandboxes, state.have, state.unbound))
        if state.phase is Phase.CURRENT and not is_there:
            self._leaving.discard(task_id)
            return  # it went with another one
        leaving = {task_id, *self._leaving}
        self._leaving -= leaving
        before = [state.sandboxes.pop(each, None) for each in leaving]
        self._converge(leaving | netns_of_sandboxes(*before))

    def _check(self, sandbox: Sandbox) -> None:
        """Refuse a sandbox that cannot be built, or cannot work on this host as it is now."""
        check_sandbox(sandbox)
        if self._state.facts is None:
            return
        if not self._state.facts.host.mtu:  # the interface with the data address may have come up since
            self._state.forget_kernel()
            self._read_back()
            require_data_address(self._state.facts.host)
        if macvlan_attachments(sandbox):
            self._follow_host(macvlan_parents(self._channels))
        check_parents(sandbox, self._state.facts.host)
        check_on_host(sandbox, self._state.facts)

    def _reconcile(
        self,
        networks: Iterable[Network],
        tables: Iterable[NetworkTable],
        sandboxes: Iterable[Sandbox],
        processes: Mapping[str, PinnedProcess],
    ) -> set[str]:
        """Build everything; returns the networks whose tables the kernel refuses.

        If it does not work with all tables, they are applied one by one, so that a bad one stops no other.
        """
        state = self._state
        state.networks = {network.id: network for network in networks}
        all_tables = state.tables = {table.network_id: table for table in tables}
        state.sandboxes, invalid = split_valid(sandboxes)
        for task_id, reason in invalid.items():
            _log.error("task %s gets no networks: %s", task_id, reason)
        state.forget_kernel()
        state.blocked = BlockedNetworks()
        self._rebind(processes)
        try:
            self._converge(None)
        except NetworkFault as fault:
            _log.error("applying the networks' tables one by one, since all together failed: %s", fault)
            state.tables = {}
            self._converge(None)
        return {
            id for id, table in all_tables.items() if id not in state.tables and not self._try_table(table)
        }

    def _try_table(self, table: NetworkTable) -> bool:
        try:
            self._replace(self._state.tables, table.network_id, table)
        except NetworkFault as fault:
            _log.error("cannot apply the table of network %s: %s", table.network_id, fault)
            return False
        return True

    def _replace(self, known: dict[str, T], network_id: str, new: T) -> None:
        """Apply a new version of a network or a table; if that fails, keep the old one, so that it stops no other
        change.
        """
        before = known.get(network_id)
        known[network_id] = new
        try:
            self._converge(self._state.netns_of_network(network_id))
        except BaseException:
            _put_back(known, network_id, before)
            raise

    def _converge(self, concerned: Collection[str] | None) -> None:
        """Bring the namespaces that a change concerns (None: all) to the desired state; see `reconcile_state`."""
        while True:
            try:
                attempt = self._attempt(concerned)
                break
            except BaseException as error:
                blocked = self._state.fail(error, now_ms())
                if blocked is None:
                    raise
                if blocked:
                    _log.error("network %s is blocked on this node, with its tasks: %s", blocked, error)
                else:
                    _log.warning("reading the node's networks back and trying once more: %s", error)
            concerned = None
        if NODE in attempt.names:
            self._ports.reserve_forwarded(forwarded_port_keys(self._state.have[NODE]))

    def _attempt(self, concerned: Collection[str] | None) -> Attempt:
        """Make one attempt, beginning with what the kernel holds if that is not known."""
        if self._state.must_read_back():
            self._read_back()
            concerned = None
        attempt = self._state.begin(concerned)
        if attempt.covers_all:
            have = {
                name: with_sysctls(self._channels, name, each, attempt.want.get(name))
                for name, each in attempt.have.items()
            }
            attempt = replace(
                attempt, have=as_built(have, attempt.want, self._state.self_managed(attempt.want))
            )
        try:
            apply_plan(self._channels, steps := attempt.plan())
        except BaseException:
            self._state.forget_kernel()
            self._channels.close()
            raise
        self._state.succeed(attempt)
        self._monitor.note_applied(steps)
        self._clean_all = self._clean_all or attempt.covers_all
        return attempt

    def _read_back(self) -> None:
        try:
            host = observe_host(self._channels, self._settings.data_address)
            node, routing = observe_node(self._channels), self._routing()
        except OSError as error:
            self._channels.close()
            raise NetworkFault(f"cannot read the node's networks: {error}") from error
        self._state.take_node(
            self._settings.host(host, routing), node.node, node.unbound, node.foreign_routes
        )

    def _routing(self) -> HostRouting:
        given = self._settings
        return observe_routing(
            self._channels, given.data_address, given.sysctl_root, forward_other=given.forward_other
        )

    def _rebind(self, processes: Mapping[str, PinnedProcess]) -> None:
        """Give the namespaces of running containers their names back, if they have lost them."""
        self._channels.close()  # an open channel would keep a namespace, and its VNI, that lost its name
        self._channels.rebind({id: each for id, each in processes.items() if id in self._state.sandboxes})

    def _follow_host(
        self,
        interfaces: frozenset[str],
        bridge_filtered: frozenset[Family] | None = None,
        damaged: bool = False,
    ) -> None:
        """Adapt the networks to what the host is like now."""
        facts = self._state.facts
        damaged = damaged or (facts is not None and facts.host.routing != self._routing())
        if self._state.host_changed(interfaces, bridge_filtered, damaged=damaged):
            self._converge(None)


def _put_back(known: dict[str, T], key: str, before: T | None) -> None:
    del known[key]
    if before is not None:
        known[key] = before


_: type[Networks] = NetlinkNetworks
