"""What an audit says of tunnels: each repair step becomes a finding. Pure."""

from collections.abc import Iterable, Iterator

from covey.model.diagnosis.audit import Finding

from . import names, plan
from .desired import TUNNEL_KEEPALIVE_S
from .plan import TunnelStep
from .state import TunnelState


def find_damage(have: TunnelState, built: TunnelState) -> list[str]:
    """Describe the devices, addresses and routes that were `built`, and are gone."""
    restoring = plan.CreateDevice, plan.AddTunnelAddress, plan.SetTunnelRoute
    steps = [each for each in plan.plan(have, built, {}) if isinstance(each, restoring)]
    return [f"tunnel {each.place}: {each.words}" for each in audit_findings(steps, have)]


def audit_findings(steps: Iterable[TunnelStep], have: TunnelState) -> Iterator[Finding]:
    """One finding for each thing that `steps` would repair. Of a device that has to be made, only that is said."""
    made = set[str]()
    for step in steps:
        if not isinstance(step, plan.SetGuard | plan.RemoveGuard) and step.name in made:
            continue
        if isinstance(step, plan.SetPeer) and _has_just_answered(step, have):
            continue
        if isinstance(step, plan.CreateDevice | plan.SetKey):
            made.add(step.name)
        yield _finding(step, have)


def _has_just_answered(step: plan.SetPeer, have: TunnelState) -> bool:
    """Tell whether a peer only gets keepalives that it no longer needs: the next pass over the tunnels stops them."""
    if step.new or step.endpoint or step.address or step.keepalive_s != 0:
        return False
    device = have.devices.get(step.name)
    peer = device.peers.get(step.public_key) if device is not None else None
    return peer is not None and peer.answered and peer.keepalive_s == TUNNEL_KEEPALIVE_S


def _finding(step: TunnelStep, have: TunnelState) -> Finding:
    match step:
        case plan.SetGuard():
            words = f"table {names.GUARD_TABLE} " + ("has the wrong rules" if have.guard else "is missing")
            return Finding("rule", "the node", words)
        case plan.RemoveGuard():
            return Finding("rule", "the node", f"table {names.GUARD_TABLE} is not needed here")
        case plan.CreateDevice(name):
            return Finding("tunnel", name, "is not running" if name in have.devices else "is missing")
        case plan.RemoveDevice(name):
            return Finding("tunnel", name, "is not needed here")
        case plan.SetKey(name):
            return Finding("key", name, "has the wrong key or port")
        case plan.SetDeviceLink(name, mtu):
            return Finding("tunnel", name, f"is down, or its MTU is not {mtu}")
        case plan.AddTunnelAddress(name, address):
            return Finding("address", name, f"{address} is missing")
        case plan.RemoveTunnelAddress(name, address):
            return Finding("address", name, f"{address} is not needed here")
        case plan.SetPeer(name, key):
            return Finding("peer", name, f"{key} is " + ("missing" if step.new else "set up wrongly"))
        case plan.RemovePeer(name, key):
            return Finding("peer", name, f"{key} is not needed here")
        case plan.SetTunnelRoute(address, name):
            return Finding("route", name, f"the route to {address} does not use it")
        case plan.RemoveTunnelRoute(address, name):
            return Finding("route", name, f"{address} is not needed here")
