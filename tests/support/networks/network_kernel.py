"""Runs `NetlinkNetworks` on a model of the kernel, with injected failures and VNIs that are already in use."""

import errno
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from dataclasses import replace as with_
from itertools import groupby
from pathlib import Path
from random import Random

import pytest

from agent.network import netlink_networks, ops
from agent.network.desired import desired_namespaces
from agent.network.desired.cache import DesiredStateCache
from agent.network.desired.host import HostRouting
from agent.network.io import sysctl
from agent.network.io.netns_channels import NetnsChannels
from agent.network.io.observe import HostConditions, ObservedNode
from agent.network.netlink_networks import NetlinkNetworks
from agent.network.networks import NetworkFault
from agent.network.ops import NetworkOperation
from agent.network.settings import NetworkSettings
from agent.network.state import FORWARDING, NODE
from tests.support.networks.kernel_model import EMPTY_NODE, Kernel, settled

NODE_ID, VTEP = "n1", "192.0.2.1"


@dataclass
class Host:
    """A model of a kernel, with its injected faults.

    `plans` counts the plans applied, and `failures` is how many more will fail. `refused` are VTEPs that no FDB
    accepts. With `sockets_gone`, no port can be reserved.
    """

    rng: Random = field(default_factory=lambda: Random(1))
    kernel: Kernel = field(default_factory=lambda: Kernel(EMPTY_NODE, set()))
    ipv6: bool = True
    mtu: int = 1500
    interfaces: frozenset[str] = frozenset({"eth7"})
    taken: set[int] = field(default_factory=set)
    refused: set[str] = field(default_factory=set)
    failures: int = 0
    sockets_gone: bool = False
    now_ms: int = 0
    swept: set[str] = field(default_factory=set)
    plans: int = 0

    def apply_plan(self, _places: NetnsChannels, steps: Iterable[NetworkOperation]) -> None:
        """As `apply_plan`: a batch continues after one of its operations failed, and the next one does not begin."""
        self.plans += 1
        steps = list(steps)
        fails = set[int]()
        if self.failures and steps:
            self.failures -= 1
            fails = {self.rng.randrange(len(steps)) for _ in range(2)}
        batches = groupby(
            enumerate(steps), lambda each: (each[1].netns, isinstance(each[1], ops.UNBATCHED) and each[0])
        )
        for _, batch in batches:
            error, vni = "", 0
            for place, step in batch:
                if isinstance(step, ops.CreateLink) and step.link.vxlan and step.link.vxlan.vni in self.taken:
                    error, vni = "its VNI is taken", step.link.vxlan.vni
                elif place in fails:
                    error = "no memory"
                elif isinstance(step, ops.SetVxlanFdbEntry) and step.vtep in self.refused:
                    error = "the VTEP is refused"
                else:
                    error = self._step(step, error)
            if error:
                raise NetworkFault(error, vni)

    def _step(self, step: NetworkOperation, error: str) -> str:
        before = dict(self.kernel.node)
        try:
            self.kernel.step(step)
        except (AssertionError, KeyError):
            if not error:  # no fault was injected, so the plan itself is wrong
                raise
            self.kernel.node = before
        return error

    def observe(self, _places: NetnsChannels) -> ObservedNode:
        """As `observe_node`."""
        return ObservedNode(self.kernel.read(), tuple(sorted(self.kernel.broken)), ())

    def observe_host(self, _places: NetnsChannels, _vtep: str) -> HostConditions:
        """As `observe_host`."""
        return HostConditions(self.mtu, self.ipv6, False, self.interfaces)

    def observe_routing(self, *_given: object, **_named: object) -> HostRouting:
        """As `observe_routing`."""
        known = self.kernel.node[NODE].sysctls
        return HostRouting(frozenset(family for family, path in FORWARDING.items() if path in known))

    def read(self, place: Path | None, paths: Collection[str]) -> dict[str, str]:
        """As `sysctl.read`."""
        known = self.kernel.node[place.name if place else NODE].sysctls
        return {path: known[path] for path in paths if path in known}

    def clean(self, network_ids: Collection[str]) -> None:
        """As `ConntrackCleaner.clean`."""
        self.swept |= set(network_ids)

    async def close(self) -> None:
        """There is nothing to close."""


@contextmanager
def networks(host: Host, *, keeps_client_address: bool = True) -> Iterator[NetlinkNetworks]:
    """Create the networks of a node with this kernel, which has not been read yet."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(netlink_networks, "apply_plan", host.apply_plan)
        patch.setattr(netlink_networks, "observe_node", host.observe)
        patch.setattr(netlink_networks, "observe_host", host.observe_host)
        patch.setattr(netlink_networks, "observe_routing", host.observe_routing)
        patch.setattr(netlink_networks, "macvlan_parents", lambda _places: host.interfaces)
        patch.setattr(netlink_networks, "now_ms", lambda: host.now_ms)
        patch.setattr(sysctl, "read", host.read)
        patch.setattr(netlink_networks, "ConntrackCleaner", lambda *_: host)
        patch.setattr(netlink_networks, "HostPorts", lambda: _Ports(host))
        patch.setattr(netlink_networks, "HostMonitor", lambda *given, **_: _HostMonitor(host, given[-1]))
        settings = NetworkSettings(
            Path("/nowhere/netns"), NODE_ID, VTEP, keeps_client_address=keeps_client_address
        )
        yield NetlinkNetworks(settings)


def check(host: Host, made: NetlinkNetworks) -> None:
    """Check that the kernel holds the desired state, computed without the cache."""
    facts = made._state.current_facts()
    want = desired_namespaces(with_(facts, cache=DesiredStateCache()))
    blocked = made._state.blocked.blocked_tasks(made._state.sandboxes)
    have = {name: each for name, each in host.kernel.read().items() if name not in blocked}
    assert settled(have, want) == settled(want, want)
    assert facts.remote_vteps() == with_(facts, cache=DesiredStateCache()).remote_vteps()


@dataclass
class _Ports:
    """Fakes `HostPorts` on a host where no port is in use. A reservation needs a socket."""

    host: Host
    remarks = ()

    def reserve(self, keys: Iterable[str]) -> None:
        """No port is in use."""

    def reserve_forwarded(self, forwarded: Iterable[str]) -> None:
        """No port is in use."""
        if forwarded and self.host.sockets_gone:
            raise OSError(errno.EMFILE, "too many open files")

    def close(self) -> None:
        """There is nothing to close."""


@dataclass
class _HostMonitor:
    """Fakes `HostMonitor`: reports the host's interfaces whenever `check` is called."""

    host: Host
    seen: Callable[[frozenset[str]], None]
    remarks = ()
    interfaces = ()

    def check(self) -> None:
        """Check once."""
        self.seen(self.host.interfaces)

    def start(self, in_turn: object) -> None:
        """It checks only when a test asks for it."""

    def note_applied(self, steps: object) -> None:
        """No other program changes its firewall."""

    def check_soon(self) -> None:
        """It checks only when a test asks for it."""

    async def close(self, in_turn: object) -> None:
        """There is nothing to close."""
