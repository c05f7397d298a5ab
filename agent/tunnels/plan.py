"""From the tunnels that are there to those that should be: steps that can be repeated, and interrupted anywhere. Pure.

Their order loses no packet. The guard comes first. A device is complete before a route leads over it, and is removed once
no route does. An address belongs to one peer of a device at a time, so it is set with the peer, and again only if it
differs: WireGuard would otherwise not know for a moment whose it is.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from .state import TunnelState, WireGuardDevice, WireGuardPeer


@dataclass(frozen=True, slots=True)
class SetGuard:
    """Put the guard in place of whatever is there of it."""


@dataclass(frozen=True, slots=True)
class RemoveGuard:
    """Remove the guard: there is nothing to encrypt."""


@dataclass(frozen=True, slots=True)
class CreateDevice:
    """Make a device, down and without key, peers or address, in place of whatever has its name."""

    name: str


@dataclass(frozen=True, slots=True)
class RemoveDevice:
    """Remove a device, and its process if it has one."""

    name: str


@dataclass(frozen=True, slots=True)
class SetKey:
    """Set a device's key (by its public part) and port; this removes its peers."""

    name: str
    public_key: str
    port: int


@dataclass(frozen=True, slots=True)
class SetDeviceLink:
    """Set a device's MTU, and bring it up."""

    name: str
    mtu: int


@dataclass(frozen=True, slots=True)
class AddTunnelAddress:
    """Add a tunnel address to a device."""

    name: str
    address: str


@dataclass(frozen=True, slots=True)
class RemoveTunnelAddress:
    """Remove an address from a device."""

    name: str
    address: str


@dataclass(frozen=True, slots=True)
class SetPeer:
    """Add a peer (`new`) or change one; what is empty or None stays as it is."""

    name: str
    public_key: str
    endpoint: str = ""
    address: str = ""
    keepalive_s: int | None = None
    new: bool = False


@dataclass(frozen=True, slots=True)
class RemovePeer:
    """Remove a peer: no more packets are accepted from it."""

    name: str
    public_key: str


@dataclass(frozen=True, slots=True)
class SetTunnelRoute:
    """Route a peer's address over this device, in place of any other."""

    address: str
    name: str


@dataclass(frozen=True, slots=True)
class RemoveTunnelRoute:
    """Remove the route to an address."""

    address: str
    name: str


TunnelStep = (
    SetGuard
    | RemoveGuard
    | CreateDevice
    | RemoveDevice
    | SetKey
    | SetDeviceLink
    | AddTunnelAddress
    | RemoveTunnelAddress
    | SetPeer
    | RemovePeer
    | SetTunnelRoute
    | RemoveTunnelRoute
)
Endpoints = Mapping[tuple[str, str], str]
"""The endpoints that we set on peers, by device and public key."""


def plan(
    have: TunnelState,
    want: TunnelState,
    endpoints: Endpoints,
    call_again: Collection[tuple[str, str]] = (),
) -> list[TunnelStep]:
    """The steps from `have` to `want`.

    WireGuard replaces a peer's endpoint by the address from which the peer really sends. So what it reports is not
    compared, but what we set (`endpoints`). The peers in `call_again` (device and key) are removed and added anew, which
    makes WireGuard send them a handshake at once.
    """
    steps: list[TunnelStep] = []
    if want.guard and have.guard != want.guard:
        steps.append(SetGuard())
    for name, device in sorted(want.devices.items()):
        steps += _device(name, have.devices.get(name), device, endpoints, call_again)
    recreated = {step.name for step in steps if isinstance(step, CreateDevice)}  # their routes are gone
    routes = {to: name for to, name in have.routes.items() if name not in recreated}
    steps += [SetTunnelRoute(to, name) for to, name in sorted(want.routes.items()) if routes.get(to) != name]
    steps += [RemoveTunnelRoute(to, name) for to, name in sorted(routes.items()) if to not in want.routes]
    for name, device in sorted(want.devices.items()):
        before = have.devices.get(name)
        if before is not None and before.public_key == device.public_key:
            steps += [RemovePeer(name, key) for key in sorted(before.peers.keys() - device.peers.keys())]
    steps += [RemoveDevice(name) for name in sorted(have.devices.keys() - want.devices.keys())]
    if have.guard and not want.guard:
        steps.append(RemoveGuard())
    return steps


def _device(
    name: str,
    have: WireGuardDevice | None,
    want: WireGuardDevice,
    endpoints: Endpoints,
    call_again: Collection[tuple[str, str]],
) -> Iterator[TunnelStep]:
    if have is None or not have.running:
        yield CreateDevice(name)
        have = WireGuardDevice("", 0, 0, up=False)
    peers: Mapping[str, WireGuardPeer] = have.peers
    if (have.public_key, have.port) != (want.public_key, want.port):
        yield SetKey(name, want.public_key, want.port)
        peers = {}
    for key, peer in sorted(want.peers.items()):
        before = peers.get(key)
        if before is not None and (name, key) in call_again:
            yield RemovePeer(name, key)
            before = None
        if before is None:
            yield SetPeer(name, key, peer.endpoint, peer.address, peer.keepalive_s, new=True)
            continue
        changes = SetPeer(
            name,
            key,
            peer.endpoint if endpoints.get((name, key)) != peer.endpoint else "",
            peer.address if before.address != peer.address else "",
            peer.keepalive_s if before.keepalive_s != peer.keepalive_s else None,
        )
        if changes != SetPeer(name, key):
            yield changes
    # A device loses its addresses when a sysctl switches IPv6 off for the whole host. This step switches it on again.
    if not have.up or have.mtu != want.mtu or want.addresses - have.addresses:
        yield SetDeviceLink(name, want.mtu)
    yield from (AddTunnelAddress(name, each) for each in sorted(want.addresses - have.addresses))
    yield from (RemoveTunnelAddress(name, each) for each in sorted(have.addresses - want.addresses))


def endpoints_after(endpoints: Endpoints, steps: Iterable[TunnelStep]) -> Endpoints:
    """The endpoints that are set on peers once `steps` are done."""
    now = dict(endpoints)
    for step in steps:
        match step:
            case SetKey(name) | CreateDevice(name) | RemoveDevice(name):  # all peers are gone
                now = {key: endpoint for key, endpoint in now.items() if key[0] != name}
            case SetPeer(name, key, endpoint) if endpoint:
                now[name, key] = endpoint
            case RemovePeer(name, key):
                now.pop((name, key), None)
            case _:
                pass
    return now
