"""What this node's networks should be, what the kernel holds as far as we know, and what happens next. Pure.

`NetlinkNetworks` changes what is wanted here, and then makes attempts to bring the kernel there. The phase says what is
known of the kernel, and so how the next attempt begins:

    UNREAD     nothing is known                      read everything back, plan every namespace
    CURRENT    the kernel holds `have`               plan only the namespaces that the change concerns
    RETRYING   nothing, since an attempt has failed  as UNREAD; if this one fails too, the caller gets the error

    any phase        ── attempt succeeded ────────────► CURRENT
    UNREAD, CURRENT  ── attempt failed ───────────────► RETRYING
    RETRYING         ── attempt failed ───────────────► UNREAD, and the error is raised
    UNREAD, CURRENT  ── attempt failed: VNI is taken ─► UNREAD, the network is blocked; try again without it
    RETRYING         ── attempt failed: VNI is taken ─► RETRYING, likewise
    CURRENT          ── the host changed by itself ───► UNREAD

The second try is there because what was read can be out of date at once: the kernel removes the links of deleted
namespaces a moment later.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum

from covey.errors import FailedPrecondition
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network

from . import names
from .blocked_networks import BlockedNetworks
from .desired import NetworkFacts, desired_netns, gateway, netns_names
from .desired.facts import NetworkHostInfo, overlay_attachments
from .desired.gone_addresses import GoneAddresses
from .desired.macvlan import parent_interfaces
from .desired.task import uses_gateway
from .desired.transit import forwarding_families
from .firewall import Family
from .host_problems import HostRequirements, host_requirements
from .networks import NetworkFault, Sandbox
from .ops import NetworkOperation
from .plan import plan
from .state import NODE, Namespaces, Netns


class Phase(Enum):
    """What is known of the kernel; the module's docstring has the transitions."""

    UNREAD = "unread"
    CURRENT = "current"
    RETRYING = "retrying"


@dataclass(frozen=True, slots=True)
class Attempt:
    """What one attempt covers: the namespaces `names`, what they hold and what they should hold.

    A name that is not in `want` is removed. `unbound` are those of the names to which no namespace is bound.
    """

    names: frozenset[str]
    have: Namespaces
    want: Namespaces
    unbound: tuple[str, ...]
    covers_all: bool
    excluded_tasks: frozenset[str]

    def plan(self) -> list[NetworkOperation]:
        """The operations that lead from one to the other."""
        return plan(self.have, self.want, self.unbound)


@dataclass(slots=True)
class ReconcileState:
    """The wanted `networks`, `tables` and `sandboxes` by id, and what is known of the node.

    `have` is what each namespace holds while the phase is CURRENT, and empty otherwise. `facts` are those of the last
    attempt; they stay when the phase changes, for whoever asks meanwhile. A new gateway bridge has `gateway_subnet`; "":
    one that is free.
    """

    gateway_subnet: str = ""

    networks: dict[str, Network] = field(default_factory=dict[str, Network])
    tables: dict[str, NetworkTable] = field(default_factory=dict[str, NetworkTable])
    sandboxes: dict[str, Sandbox] = field(default_factory=dict[str, Sandbox])
    blocked: BlockedNetworks = field(default_factory=BlockedNetworks)
    phase: Phase = Phase.UNREAD
    have: dict[str, Netns] = field(default_factory=dict[str, Netns])
    unbound: tuple[str, ...] = ()
    facts: NetworkFacts | None = None
    built: dict[str, Netns] = field(
        default_factory=dict[str, Netns]
    )  # the self-managed namespaces, as we left them
    _gone: dict[str, GoneAddresses] = field(default_factory=dict[str, GoneAddresses])  # by network
    _excluded_tasks: frozenset[str] = frozenset()  # of the last attempt that succeeded
    _remote_vteps: frozenset[str] | None = None  # that the node's firewall lets in

    def forget_kernel(self) -> None:
        """Have the next attempt read everything back: nobody knows any more what the kernel holds."""
        self.have = {}
        if self.phase is Phase.CURRENT:
            self.phase = Phase.UNREAD

    def unblock(self, network_ids: Collection[str], now_ms: int) -> bool:
        """Let blocked networks be tried again; tell whether any of these was. Raises `NetworkFault` if it is too soon."""
        unblocked = self.blocked.retry(network_ids, now_ms)
        if unblocked:
            self.forget_kernel()
        return unblocked

    def must_read_back(self) -> bool:
        """Tell whether an attempt has to begin by reading everything back.

        Also when a task is no longer excluded: that concerns more namespaces than the change that let it back. And when
        no interface had the data address yet: then no MTU is known.
        """
        if self.facts is not None and not self.facts.host.mtu:
            return True
        no_longer_excluded = self._excluded_tasks - self.blocked.blocked_tasks(self.sandboxes)
        return self.phase is not Phase.CURRENT or not no_longer_excluded.isdisjoint(self.sandboxes)

    def take_node(
        self, host: NetworkHostInfo, node: Namespaces, unbound: tuple[str, ...], foreign_routes: Iterable[str]
    ) -> None:
        """Record what was read back: the host, each namespace, and which gateway addresses tasks have.

        Raises `FailedPrecondition` if the data address is gone; to remove everything, none is needed.
        """
        if self.networks or self.sandboxes:
            require_data_address(host)
        taken = [*foreign_routes, *self.host_requirements(host.vtep).subnets]
        found = gateway.recover(node, taken)
        if self.facts is not None and (known := self.facts.gateway).task_addresses:
            # Tasks keep their addresses, also if a link or the bridge's address was removed.
            read = found.task_addresses if found is not None and found.subnet == known.subnet else {}
            found = replace(known, task_addresses={**read, **known.task_addresses})
        found = found or gateway.choose(taken, self.gateway_subnet)
        self.have, self.unbound = dict(node), unbound
        self.facts = NetworkFacts(host, found)

    def begin(self, concerned: Collection[str] | None) -> Attempt:
        """Begin an attempt on the namespaces that a change concerns; on all if that is None."""
        facts = self.current_facts()
        self._gone = {
            id: (self._gone.get(id) or GoneAddresses()).after(facts.own_table_index(id).endpoints)
            for id in facts.tables
        }
        facts = self.facts = replace(facts, gone=self._gone)
        excluded = self.blocked.blocked_tasks(self.sandboxes)
        wanted = netns_names(facts)
        selected = (wanted | self.have.keys() | set(self.unbound)) - excluded
        if concerned is not None:
            senders_changed = self._remote_vteps is not facts.remote_vteps()
            selected &= {*concerned, NODE} if senders_changed else set(concerned)
        return Attempt(
            frozenset(selected),
            {name: self.have[name] for name in sorted(selected) if name in self.have},
            {name: desired_netns(facts, name) for name in sorted(selected & wanted)},
            tuple(name for name in self.unbound if name in selected),
            covers_all=concerned is None,
            excluded_tasks=frozenset(excluded),
        )

    def self_managed(self, want: Namespaces) -> dict[str, Netns]:
        """The self-managed ones of these namespaces, as they were built. An earlier agent has built what is wanted."""
        names = (name for name in want if name in self.sandboxes and self.sandboxes[name].self_managed)
        return {name: self.built.get(name, want[name]) for name in names}

    def succeed(self, attempt: Attempt) -> None:
        """The kernel holds what the attempt wanted."""
        assert self.facts is not None, "an attempt begins with facts"
        for name in attempt.names - attempt.want.keys():
            self.have.pop(name, None)
            self.built.pop(name, None)
            self.facts.cache.forget_task(name)
        self.have.update(attempt.want)
        self.built.update({name: attempt.want[name] for name in self.self_managed(attempt.want)})
        self.unbound = tuple(name for name in self.unbound if name not in attempt.names)
        self._excluded_tasks = attempt.excluded_tasks
        if NODE in attempt.names:
            self._remote_vteps = self.facts.remote_vteps()
            self.facts = _after_settings(self.facts, attempt.want[NODE].sysctls)
        self.phase = Phase.CURRENT

    def fail(self, error: BaseException, now_ms: int) -> str | None:
        """Decide what follows a failed attempt: None if the error is to be raised, else there is another attempt.

        Returns the id of the network that was blocked, "" if there was none to block. Attempts come to an end, since a
        network is blocked only once.
        """
        retried = self.phase is Phase.RETRYING
        if isinstance(error, NetworkFault):
            self.forget_kernel()
            if network_id := self.blocked.find_by_vni(error.vni, self._all_networks()):
                self.blocked.add(network_id, str(error), now_ms)
                return network_id
            if not retried:
                self.phase = Phase.RETRYING
                return ""
        if retried:
            self.phase = Phase.UNREAD
        return None

    def host_changed(
        self, interfaces: frozenset[str], bridge_filtered: frozenset[Family] | None, *, damaged: bool
    ) -> bool:
        """Record the host's current state; tell whether the networks must follow.

        They must if something of ours is `damaged`, if the host began or ceased to filter bridged frames
        (None: not looked at), or if interfaces changed while a task is on a macvlan network.
        """
        if self.facts is None:
            return False
        before = self.facts.host
        if interfaces != before.interfaces:
            self.facts = self.facts.with_interfaces(interfaces)
        parents_changed = interfaces != before.interfaces and bool(parent_interfaces(self.sandboxes))
        filter_changed = bridge_filtered not in (None, before.bridge_filtered)
        if not (damaged or parents_changed or filter_changed):
            return False
        self.forget_kernel()
        return True

    def host_requirements(self, data_address: str) -> HostRequirements:
        """What the networks need of the host now."""
        mtu, peers = (self.facts.host.mtu, self.facts.remote_vteps()) if self.facts else (0, ())
        parents = parent_interfaces(self.sandboxes)
        needed = host_requirements(self._all_networks(), data_address, mtu, peers, parents)
        return replace(needed, gateway=str(self.facts.gateway.subnet)) if self.facts else needed

    def current_facts(self) -> NetworkFacts:
        """What the desired state is computed from now: without blocked networks, nor the tasks on them."""
        assert self.facts is not None, "the host was never read"
        excluded = self.blocked.blocked_tasks(self.sandboxes)
        sandboxes = {task: each for task, each in self.sandboxes.items() if task not in excluded}
        return replace(
            self.facts,
            gateway=self.facts.gateway.with_tasks(
                [task for task, sandbox in sandboxes.items() if uses_gateway(sandbox)]
            ),
            networks={id: each for id, each in self.networks.items() if id not in self.blocked.reasons},
            tables=dict(self.tables),
            sandboxes=sandboxes,
            gone=self._gone,
        )

    def netns_of_network(self, network_id: str) -> set[str]:
        """The namespaces that a change of a network or its table concerns."""
        return netns_of_network(network_id, self.networks, self.sandboxes)

    def _all_networks(self) -> list[Network]:
        attached = (each.network for box in self.sandboxes.values() for each in box.attachments)
        return [*self.networks.values(), *attached]


def _after_settings(facts: NetworkFacts, sysctls: Mapping[str, str]) -> NetworkFacts:
    """The facts once the host has these settings. Forwarding stays on when no network needs it any more."""
    routing = replace(facts.host.routing, forwarding=forwarding_families(facts.host.routing, sysctls))
    return (
        facts if routing == facts.host.routing else replace(facts, host=replace(facts.host, routing=routing))
    )


def require_data_address(host: NetworkHostInfo) -> None:
    """Raise `FailedPrecondition` unless an interface had the data address when the host was read."""
    if not host.mtu:
        raise FailedPrecondition(
            f"no interface of this host has the data address {host.vtep}; bring that interface up, or choose an address "
            "that is there with `covey node set-address --data-path-addr`"
        )


def netns_of_network(
    network_id: str, networks: Mapping[str, Network], sandboxes: Mapping[str, Sandbox]
) -> set[str]:
    """The namespaces that a network shows in: the tasks on it, its own, and the node's if it is the ingress network."""
    members = {
        task_id
        for task_id, sandbox in sandboxes.items()
        if any(each.network.id == network_id for each in overlay_attachments(sandbox))
    }
    network = networks.get(network_id)
    mesh = {NODE} if network is None or network.spec.ingress else set()
    return mesh | members | ({names.overlay_netns(network_id)} if members else set())


def netns_of_sandboxes(*sandboxes: Sandbox | None) -> set[str]:
    """The namespaces that tasks show in: the node's, their own, and those of their overlay networks."""
    found = {NODE}
    for sandbox in sandboxes:
        if sandbox is not None:
            networks = (each.network.id for each in overlay_attachments(sandbox))
            found |= {sandbox.task_id, *map(names.overlay_netns, networks)}
    return found
