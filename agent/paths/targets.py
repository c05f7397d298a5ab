"""The paths that this node probes: to each node that it shares a network with, plain and through the tunnel. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from agent.network.desired.facts import (
    NetworkFacts,
    encapsulation_overhead,
    is_encrypted,
    is_lan,
    local_vtep,
    mtu,
)
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network


class PathKey(NamedTuple):
    """Names a path: the peer's node id, and whether the path leads through the tunnel."""

    peer_id: str
    encrypted: bool


class Target(NamedTuple):
    """Where a path leads, and the network with the largest MTU on it. `overhead` is what its packets gain on the wire."""

    vtep: str
    mtu: int
    network: str
    overhead: int


@dataclass(frozen=True, slots=True)
class _Peers:
    """The VTEPs of the nodes in a table that answer probes, by node id."""

    table: NetworkTable
    vteps: dict[str, str]


class Targets:
    """The paths of this node. `local_vteps` has its own address on each kind of path that it has, by `encrypted`."""

    def __init__(self) -> None:
        self.paths: dict[PathKey, Target] = {}
        self.local_vteps: dict[bool, str] = {}
        self._facts: NetworkFacts | None = None
        self._peers: dict[str, _Peers] = {}

    def update(self, facts: NetworkFacts | None) -> None:
        """Follow the networks of the node. Only tables that have changed are read again."""
        if facts is None or facts is self._facts:
            return
        self._facts, self.paths, self.local_vteps = facts, {}, {}
        before, self._peers = self._peers, {}
        for network in sorted(_networks(facts), key=lambda each: (mtu(each, facts.host), each.id)):
            table, peers = facts.tables[network.id], before.get(network.id)
            if peers is None or peers.table is not table:
                peers = _Peers(table, {row.node_id: row.vtep for row in table.endpoints if row.probed})
            self._peers[network.id] = peers
            encrypted = is_encrypted(network)
            self.local_vteps[encrypted] = local_vtep(network, facts.host)
            about = mtu(network, facts.host), network.spec.name, encapsulation_overhead(network)
            for node_id, vtep in peers.vteps.items():
                # After a restore of the cluster, the node that this host was before still has its address.
                is_own = node_id == facts.host.node_id or vtep == self.local_vteps[encrypted]
                if not is_own and (":" in vtep) == encrypted:
                    self.paths[PathKey(node_id, encrypted)] = Target(vtep, *about)


def _networks(facts: NetworkFacts) -> Iterator[Network]:
    """The overlay networks that this node is on, and whose VXLAN port is guarded by its firewall tables.

    The guard of tunnels is there as soon as the network has peers; that of plain VXLAN comes with the first device.
    """
    if not facts.host.mtu:  # no interface has the data address, or it is IPv6: there are no overlays here
        return
    attached = {each.network.id for sandbox in facts.sandboxes.values() for each in sandbox.attachments}
    for network in facts.networks.values():
        guarded = is_encrypted(network) or network.spec.ingress or network.id in attached
        is_overlay = network.vni and not is_lan(network)
        if guarded and is_overlay and network.id in facts.tables and facts.vxlan_source(network):
            yield network
