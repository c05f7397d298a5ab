"""A model of a host's WireGuard state, to test tunnel plans without a kernel."""

from dataclasses import replace

from agent.tunnels.plan import (
    AddTunnelAddress,
    CreateDevice,
    RemoveDevice,
    RemoveGuard,
    RemovePeer,
    RemoveTunnelAddress,
    RemoveTunnelRoute,
    SetDeviceLink,
    SetGuard,
    SetKey,
    SetPeer,
    SetTunnelRoute,
    TunnelStep,
)
from agent.tunnels.state import TunnelState, WireGuardDevice, WireGuardPeer


def state_after(have: TunnelState, steps: list[TunnelStep], want: TunnelState) -> TunnelState:
    """Return the state after all `steps` have succeeded."""
    devices, routes, guard = dict(have.devices), dict(have.routes), have.guard
    for step in steps:
        match step:
            case SetGuard():
                guard = want.guard
            case RemoveGuard():
                guard = ""
            case CreateDevice(name):
                devices[name] = WireGuardDevice("", 0, 0, up=False)
                routes = {to: over for to, over in routes.items() if over != name}
            case RemoveDevice(name):
                devices.pop(name, None)
                routes = {to: over for to, over in routes.items() if over != name}
            case SetTunnelRoute(to, name):
                routes[to] = name
            case RemoveTunnelRoute(to):
                routes.pop(to, None)
            case _:
                devices[step.name] = _changed(devices[step.name], step)
    return TunnelState(devices, routes, guard)


def _changed(
    device: WireGuardDevice,
    step: SetKey | SetDeviceLink | AddTunnelAddress | RemoveTunnelAddress | SetPeer | RemovePeer,
) -> WireGuardDevice:
    match step:
        case SetKey(_, public_key, port):
            return replace(device, public_key=public_key, port=port, peers={})
        case SetDeviceLink(_, mtu):
            return replace(device, mtu=mtu, up=True)
        case AddTunnelAddress(_, address):
            return replace(device, addresses=device.addresses | {address})
        case RemoveTunnelAddress(_, address):
            return replace(device, addresses=device.addresses - {address})
        case RemovePeer(_, key):
            return replace(device, peers={k: peer for k, peer in device.peers.items() if k != key})
        case SetPeer(_, key, endpoint, address, keepalive_s):
            # an address belongs to one peer: another that had it loses it
            others = {
                k: replace(peer, address="") if address and peer.address == address else peer
                for k, peer in device.peers.items()
            }
            peer = others.get(key, WireGuardPeer("", ""))
            if endpoint:
                peer = replace(peer, endpoint=endpoint)
            if address:
                peer = replace(peer, address=address)
            if keepalive_s is not None:
                peer = replace(peer, keepalive_s=keepalive_s)
            return replace(device, peers={**others, key: peer})
