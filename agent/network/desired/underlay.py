"""The firewall table that accepts VXLAN packets only from the nodes of the cluster. Pure.

VXLAN itself accepts packets from any sender. This table counts and drops those that have the VNI of a network here, or
that of probes (`agent.paths`), and come from an address that no node has. Packets with other VNIs are not touched, since
another program may have VXLAN devices on the same port.

What arrives by the bridges that tasks are on is dropped whatever its sender address is: no node is there, and a task can
forge addresses (CAP_NET_RAW, which containers have by default).

In a cluster that relies on its nodes' VPN, VXLAN neither arrives nor leaves by any other link. So a lost route to a
peer does not send it to the internet in the clear.

The check is on the hook `input` and not earlier, since fragments are joined only there, and only the first has the port
and VNI.

VXLAN is not tracked either. Each connection inside the network has its own UDP port outside, and would need a conntrack
entry of the host in each direction that nobody uses.
"""

from collections.abc import Iterable

from covey import limits
from covey.model.networks.encryption import VPN

from .. import names
from ..firewall import (
    RAW,
    AddSourceToSet,
    BaseChain,
    Chain,
    Count,
    DestPort,
    Drop,
    Hook,
    Iifname,
    Jump,
    KeyKind,
    NftRule,
    NftTable,
    Notrack,
    Oifname,
    SourceInSet,
    VerdictMap,
    VniInSet,
)
from .facts import NetworkFacts, ingress_attachment, overlay_attachments

NODES, VNIS, UNKNOWN_SENDERS, UNKNOWN_SENDER_CHAIN = "nodes", "vnis", "strangers", "strange"


def underlay_table(facts: NetworkFacts) -> NftTable | None:
    """The table; None while there is no VXLAN device here."""
    vnis = _vnis(facts)
    if not vnis:
        return None
    our_vxlan = DestPort("udp", facts.host.vxlan_port), VniInSet(VNIS)
    bridges = names.GATEWAY_BRIDGE, names.INGRESS_BRIDGE
    not_from_bridges = [Iifname(bridge, negated=True) for bridge in bridges]
    from_nodes: NftRule = (*not_from_bridges, *our_vxlan, SourceInSet(NODES), Notrack())
    from_tasks = [(Iifname(bridge), *our_vxlan, Count(), Drop()) for bridge in bridges]
    from_unknown = *our_vxlan, SourceInSet(NODES, negated=True), Jump(UNKNOWN_SENDER_CHAIN)
    # the sender is recorded by a rule of its own: if the set is full, the packet must be dropped all the same
    drop_rules = ((AddSourceToSet(UNKNOWN_SENDERS),), (Count(), Drop()))
    nodes = (each for each in facts.remote_vteps() if ":" not in each)
    off_vpn_in, off_vpn_out = _off_vpn(facts, our_vxlan)
    return NftTable(
        names.UNDERLAY_TABLE,
        (
            Chain("arriving", (from_nodes,), BaseChain("filter", Hook.PREROUTING, RAW)),
            Chain("leaving", ((*our_vxlan, Notrack()),), BaseChain("filter", Hook.OUTPUT, RAW)),
            Chain("input", (*from_tasks, *off_vpn_in, from_unknown), BaseChain("filter", Hook.INPUT, RAW)),
            Chain(UNKNOWN_SENDER_CHAIN, drop_rules),
            *off_vpn_out,
        ),
        (
            VerdictMap(NODES, KeyKind.ADDRESS, _set(sorted(nodes)), verdicts=False),
            VerdictMap(
                VNIS,
                KeyKind.VNI,
                _set(str(vni) for vni in sorted({*vnis, limits.path_probe_vni})),
                verdicts=False,
            ),
        ),
        dynamic_sets=(UNKNOWN_SENDERS,),
    )


def _off_vpn(facts: NetworkFacts, our_vxlan: NftRule) -> tuple[tuple[NftRule, ...], tuple[Chain, ...]]:
    """The rule for arriving packets, and the chain for leaving ones, that keep VXLAN within the VPN."""
    if not any(each.protection == VPN for each in facts.networks.values()):
        return (), ()
    links = facts.host.vpn_links
    arriving = (*our_vxlan, *(Iifname(each, negated=True) for each in links), Count(), Drop())
    leaving = (*our_vxlan, *(Oifname(each, negated=True) for each in links), Count(), Drop())
    return (arriving,), (Chain("off-vpn", (leaving,), BaseChain("filter", Hook.POSTROUTING, RAW)),)


def _vnis(facts: NetworkFacts) -> set[int]:
    """The VNIs of the networks that have a VXLAN device here."""
    networks = [each.network for box in facts.sandboxes.values() for each in overlay_attachments(box)]
    networks += [
        each.network for box in facts.sandboxes.values() if (each := ingress_attachment(box)) is not None
    ]
    networks += [each for each in facts.networks.values() if each.spec.ingress]
    return {facts.latest(each).vni for each in networks} - {0}


def _set(keys: Iterable[str]) -> dict[str, str]:
    return dict.fromkeys(keys, "")
