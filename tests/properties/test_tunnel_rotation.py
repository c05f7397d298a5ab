"""Tunnels of several nodes in memory: keys change without packet loss, in whatever order nodes get tables and act.

Each node has the real decisions (`key_rotation`, `desired`, `plan`) and a model of WireGuard. A packet arrives if the
sender's route leads over a device that has the receiver's key, the receiver has the sender's key in the device of the
same generation, and the address belongs to the sender there.
"""

from dataclasses import dataclass, field, replace

from hypothesis import given, settings
from hypothesis import strategies as st

from agent.tunnels import names
from agent.tunnels.desired import LocalNode, desired
from agent.tunnels.key_rotation import KeyPair, KeyRotation
from agent.tunnels.plan import plan
from agent.tunnels.state import NO_TUNNELS, TunnelState
from covey import limits
from covey.model.networks.tables import PeerRow
from covey.model.objects import TunnelKey
from tests.support.networks.tunnel_model import state_after
from tests.support.runs.campaign import examples


@dataclass
class SimNode:
    """A node: its keys, the rows that it got last, and the tunnels that are there."""

    id: str
    keeping: KeyRotation
    rows: dict[str, PeerRow] = field(default_factory=dict[str, PeerRow])
    stands: TunnelState = NO_TUNNELS
    said: tuple[TunnelKey, ...] = ()
    serial: int = 0

    @property
    def address(self) -> str:
        return f"fd00::{self.id}"

    def reconcile(self, now_ms: int) -> None:
        """What `NodeTunnels` does in one pass."""
        if (lacking := self.keeping.missing_generation(self.rows.values())) is not None:
            self.serial += 1
            self.keeping.add(KeyPair(lacking, b"", f"{self.id}/{lacking}/{self.serial}"))
        if self.rows:
            self.keeping.retire(self.rows, self.stands, now_ms)
        own = LocalNode(self.id, self.address, "fd00::/48", 1500)
        want = desired(own, self.keeping.keys, self.rows, (5,) if self.rows else (), self.stands)
        steps = plan(self.stands, want, {})
        done = state_after(self.stands, steps, want)
        assert state_after(done, plan(done, want, {}), want) == done, "nothing is left to do"
        self.stands = done
        self.said = tuple(key.public() for key in self.keeping.keys)


class SimCluster:
    """Nodes, and the manager's table of them."""

    def __init__(self, count: int) -> None:
        self.nodes = {
            f"{number}": SimNode(f"{number}", KeyRotation(f"{number}")) for number in range(1, count + 1)
        }
        self.generation = 0
        self.now_ms = 0

    def receive_table(self, node: SimNode) -> None:
        """The node gets the current table."""
        node.rows = {
            each.id: PeerRow(each.id, f"192.0.2.{each.id}", each.address, each.said, self.generation)
            for each in self.nodes.values()
        }

    def handshake(self, one: SimNode, other: SimNode) -> None:
        """Do a WireGuard handshake in every mesh in which the two nodes are peers."""
        for key in one.keeping.keys:
            theirs = next((each for each in other.keeping.keys if each.generation == key.generation), None)
            if theirs is None or not (self.knows(one, key, theirs) and self.knows(other, theirs, key)):
                continue
            for node, own, peer in ((one, key, theirs), (other, theirs, key)):
                self.change(node, own, peer, answered=True)

    def knows(self, node: SimNode, own: KeyPair, peer: KeyPair) -> bool:
        device = node.stands.devices.get(names.device(node.id, own.generation))
        return device is not None and device.public_key == own.public_key and peer.public_key in device.peers

    def change(
        self, node: SimNode, own: KeyPair, peer: KeyPair, *, answered: bool = False, received: int = 0
    ) -> None:
        name = names.device(node.id, own.generation)
        device = node.stands.devices[name]
        was = device.peers[peer.public_key]
        now = replace(was, answered=was.answered or answered, received_bytes=was.received_bytes + received)
        devices = {**node.stands.devices, name: replace(device, peers={**device.peers, peer.public_key: now})}
        node.stands = replace(node.stands, devices=devices)

    def send(self, one: SimNode, other: SimNode) -> bool:
        """Send a packet, and return whether it arrives. The first packet causes a handshake."""
        name = one.stands.routes.get(other.address)
        for key in one.keeping.keys:
            if names.device(one.id, key.generation) != name:
                continue
            theirs = next((each for each in other.keeping.keys if each.generation == key.generation), None)
            if theirs is None or not (self.knows(one, key, theirs) and self.knows(other, theirs, key)):
                return False
            device = other.stands.devices[names.device(other.id, theirs.generation)]
            if device.peers[key.public_key].address != one.address:
                return False
            self.handshake(one, other)
            self.change(other, theirs, key, received=100)
            return True
        return False

    def settle(self) -> None:
        """Let all nodes get tables and act until nothing changes any more."""
        for _ in range(8):
            for node in self.nodes.values():
                self.receive_table(node)
                node.reconcile(self.now_ms)
            for one in self.nodes.values():
                for other in self.nodes.values():
                    if one is not other:
                        self.handshake(one, other)

    def all_reach(self) -> bool:
        pairs = [
            (one, other) for one in self.nodes.values() for other in self.nodes.values() if one is not other
        ]
        return all(self.send(one, other) for one, other in pairs)


MOVES = st.lists(
    st.tuples(
        st.sampled_from(("receive_table", "reconcile", "handshake", "both")),
        st.integers(0, 3),
        st.integers(0, 3),
    ),
    max_size=60,
)


@settings(max_examples=examples(60), deadline=None)
@given(st.integers(2, 4), MOVES)
def test_no_packet_is_lost_while_keys_change(count: int, moves: list[tuple[str, int, int]]) -> None:
    cluster = SimCluster(count)
    cluster.settle()
    assert cluster.all_reach()
    cluster.generation += 1
    nodes = list(cluster.nodes.values())
    for what, one, other in moves:
        node, peer = nodes[one % count], nodes[other % count]
        if what in ("receive_table", "both"):
            cluster.receive_table(node)
        if what in ("reconcile", "both"):
            node.reconcile(cluster.now_ms)
        if what == "handshake" and node is not peer:
            cluster.handshake(node, peer)
        cluster.now_ms += 1000
        assert cluster.all_reach(), (what, node.id, peer.id)
    cluster.settle()
    assert cluster.all_reach()
    for _ in range(3):
        cluster.now_ms += int(limits.tunnel_overlap_s * 1000)
        for node in nodes:
            node.reconcile(cluster.now_ms)
        assert cluster.all_reach()
    for node in nodes:
        assert [key.generation for key in node.keeping.keys] == [1], "the old keys are gone"
        assert len(node.stands.devices) == 1


@given(st.integers(1, 5), st.integers(0, 2))
def test_a_node_that_was_away_for_some_rotations_comes_back(rotations: int, away: int) -> None:
    cluster = SimCluster(3)
    cluster.settle()
    nodes = list(cluster.nodes.values())
    others = [node for number, node in enumerate(nodes) if number != away]
    for _ in range(rotations):
        cluster.generation += 1
        for _ in range(8):
            for node in others:
                cluster.receive_table(node)
                node.reconcile(cluster.now_ms)
            assert cluster.send(others[0], others[1])
            assert cluster.send(others[1], others[0])
            cluster.now_ms += int(limits.tunnel_overlap_s * 1000)
    cluster.settle()
    assert cluster.all_reach()


@settings(max_examples=examples(40), deadline=None)
@given(st.lists(st.tuples(st.integers(0, 2), st.integers(0, 40)), max_size=12))
def test_an_interrupted_plan_is_continued(cuts: list[tuple[int, int]]) -> None:
    """Only some steps are applied; the next pass continues from there."""
    cluster = SimCluster(3)
    cluster.settle()
    nodes = list(cluster.nodes.values())
    cluster.generation += 1
    for number, most in cuts:
        node = nodes[number]
        cluster.receive_table(node)
        if (lacking := node.keeping.missing_generation(node.rows.values())) is not None:
            node.serial += 1
            node.keeping.add(KeyPair(lacking, b"", f"{node.id}/{lacking}/{node.serial}"))
        own = LocalNode(node.id, node.address, "fd00::/48", 1500)
        want = desired(own, node.keeping.keys, node.rows, (5,), node.stands)
        node.stands = state_after(node.stands, plan(node.stands, want, {})[:most], want)
        node.said = tuple(key.public() for key in node.keeping.keys)
    cluster.settle()
    assert cluster.all_reach()
