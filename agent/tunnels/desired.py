"""The tunnels that a node should have, computed from its keys, its peers, and which of them have answered. Pure.

The only node of a cluster has no tunnel. WireGuard's devices cannot divide large packets inside VXLAN, so the
kernel divides them first, and handles each part by itself. That is why an overlay is slower than plain WireGuard,
whatever the settings.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from covey import limits
from covey.model.address import join_host_port
from covey.model.networks.tables import PeerRow
from covey.model.objects import TunnelKey

from . import names
from .guard import digest
from .key_rotation import KeyPair
from .state import NO_TUNNELS, Guard, TunnelState, WireGuardDevice, WireGuardPeer

TUNNEL_KEEPALIVE_S = 1  # until a peer has responded with its newest key

ShouldCall = Callable[[str, str, str], bool]


@dataclass(frozen=True, slots=True)
class LocalNode:
    """This node: its id and tunnel address, the prefix of all tunnel addresses, the MTU of the underlay, VXLAN's port."""

    node_id: str
    address: str
    prefix: str
    mtu: int
    vxlan_port: int = limits.vxlan_port


def _always(name: str, key: str, peer_address: str) -> bool:
    return True


def desired(
    own: LocalNode,
    keys: Sequence[KeyPair],
    rows: Mapping[str, PeerRow],
    vnis: Iterable[int],
    have: TunnelState,
    should_call: ShouldCall = _always,
) -> TunnelState:
    """The desired devices, routes and guard. `rows` are peers by node, `vnis` those of the encrypted networks here.

    `should_call` tells by device, key and address whether a peer that has not answered yet is to be sent something.
    """
    vnis = tuple(sorted(vnis))
    if not vnis:
        return NO_TUNNELS
    devices = {
        names.device(own.node_id, key.generation): _device(own, key, rows, have, should_call) for key in keys
    }
    peers = [row for node_id, row in sorted(rows.items()) if node_id != own.node_id]
    routes = {
        row.tunnel_address: name for row in peers if (name := _device_for(own, row, keys, devices, have))
    }
    return TunnelState(devices, routes, digest(guard(own, vnis)))


def guard(own: LocalNode, vnis: Iterable[int]) -> Guard:
    """The guard of a node with these encrypted networks."""
    return Guard(names.devices(own.node_id), own.prefix, own.vxlan_port, tuple(sorted(vnis)))


def _device(
    own: LocalNode, key: KeyPair, rows: Mapping[str, PeerRow], have: TunnelState, should_call: ShouldCall
) -> WireGuardDevice:
    name = names.device(own.node_id, key.generation)
    existing = have.devices.get(name)
    answered = existing is not None and existing.public_key == key.public_key
    known = existing.peers if existing is not None and answered else {}
    peers = {}
    for node_id, row in rows.items():
        theirs = _of_generation(row, key.generation)
        if node_id == own.node_id or theirs is None:
            continue
        before = known.get(theirs.public_key)
        # It is sent keepalives until it has answered: only then may its route lead over this device.
        waits = before is None or not before.answered
        called = waits and should_call(name, theirs.public_key, row.tunnel_address)
        peers[theirs.public_key] = WireGuardPeer(
            join_host_port(row.data_address, theirs.port),
            row.tunnel_address,
            keepalive_s=TUNNEL_KEEPALIVE_S if called else 0,
        )
    size = own.mtu - limits.wireguard_overhead_bytes
    return WireGuardDevice(key.public_key, key.port, size, addresses=frozenset({own.address}), peers=peers)


def _device_for(
    own: LocalNode,
    row: PeerRow,
    keys: Sequence[KeyPair],
    devices: Mapping[str, WireGuardDevice],
    have: TunnelState,
) -> str:
    """The device that a peer's route leads over: the newest on which it has answered; until then the one of now."""
    shared = list[str]()  # devices whose key both have
    for key in reversed(keys):
        theirs = _of_generation(row, key.generation)
        if theirs is None:
            continue
        name = names.device(own.node_id, key.generation)
        existing = have.devices.get(name)
        if existing is not None and existing.public_key == devices[name].public_key:
            peer = existing.peers.get(theirs.public_key)
            if peer is not None and peer.answered:
                return name
        shared.append(name)
    now = have.routes.get(row.tunnel_address, "")
    return now if now in shared else next(iter(shared), "")


def _of_generation(row: PeerRow, generation: int) -> TunnelKey | None:
    return next((key for key in row.keys if key.generation == generation), None)
