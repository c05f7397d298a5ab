"""Cause and remedy of a broken path. Readers put the names of both nodes in front. Pure."""

from covey import limits
from covey.model.nodes import conditions
from covey.model.objects import NodeCondition

from .targets import PathKey, Target


def path_condition(key: PathKey, target: Target, passes: int, vxlan_port: int) -> NodeCondition:
    """Describe a path on which packets of up to `passes` bytes get through, inside VXLAN; 0: none do."""
    if passes:
        kind, link_mtu = (
            conditions.TUNNEL_MTU if key.encrypted else conditions.PATH_MTU,
            passes + target.overhead,
        )
        cause = f"large packets are lost: network {target.network} has an MTU of {target.mtu}, and only {passes} passes"
        remedy = (
            f"let the path carry {target.mtu + target.overhead} bytes, or set the MTU of all hosts' interfaces to "
            f"{link_mtu} or less, or create their networks with `--opt mtu={passes}`"
        )
    elif key.encrypted:
        kind, cause = conditions.TUNNEL_BLOCKED, "no packet of encrypted networks passes through the tunnel"
        remedy = (
            f"open {limits.tunnel_port}/udp and {limits.tunnel_port + 1}/udp between both hosts, in both directions, "
            f"and {vxlan_port}/udp on their interfaces covey_t*"
        )
    else:
        kind, cause = (
            conditions.PATH_BLOCKED,
            f"no VXLAN probe to {target.vtep} on {vxlan_port}/udp is answered",
        )
        remedy = f"open {vxlan_port}/udp between both hosts, in both directions"
    return NodeCondition(kind, cause, remedy, key.peer_id)
