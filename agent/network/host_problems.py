"""What on this host keeps networks from working, each with its remedy. Pure.

`io/survey` looks at the host, and `find_problems` judges what it saw. Rules and routes of other programs are never
changed.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from ipaddress import ip_network

from covey import limits
from covey.model.networks import network_options
from covey.model.objects import Network

from . import names
from .firewall import Family, Hook, family_of
from .packet_filter import FilterChain

_TAILSCALE_LINK, _TAILSCALE_RANGE = "tailscale0", "100.64.0.0/10"

_FIREWALLD = "firewalld"
_FAMILY_NAMES = {Family.INET: "inet", Family.IPV4: "ip", Family.IPV6: "ip6"}
_BUILT_IN = {Hook.FORWARD: "FORWARD", Hook.INPUT: "INPUT", Hook.OUTPUT: "OUTPUT"}


class Severity(StrEnum):
    """ERROR: networks do not work. WARNING: some traffic is lost."""

    ERROR = "error"
    WARNING = "warning"


@dataclass(frozen=True, slots=True)
class HostProblem:
    """One problem; `text` names it and the remedy."""

    severity: Severity
    subject: str
    text: str

    def __str__(self) -> str:
        return f"{self.severity} ({self.subject}): {self.text}"


@dataclass(frozen=True, slots=True)
class HostSurvey:
    """What was seen of the host."""

    # firewall chains that drop packets which this host must forward, and those that drop VXLAN packets
    forward_drops: tuple[FilterChain, ...] = ()
    vxlan_drops: tuple[FilterChain, ...] = ()
    # the link to the outside, if it alone forwards nothing
    link_without_forwarding: str = ""
    # destination and link of each route that is not ours
    routes: tuple[tuple[str, str], ...] = ()
    # the program that has the VXLAN port
    udp_port_taken_by: str = ""
    # features that the kernel lacks, each with the kernel option for it
    missing: dict[str, str] = field(default_factory=dict[str, str])
    ipv6: bool = True
    # the firewall sees IPv6 frames that bridges forward (br_netfilter)
    filters_bridged_ipv6: bool = False


@dataclass(frozen=True, slots=True)
class HostRequirements:
    """What the networks need of the host."""

    # the subnets of all overlay networks, and those of the ingress network among them
    subnets: Collection[str] = ()
    ingress: Collection[str] = ()
    # the address that VXLAN packets come from, and the MTU that the networks were built for (0: none was built yet)
    vtep: str = ""
    mtu: int = 0
    # the VTEPs of other nodes
    peers: Collection[str] = ()
    # the interfaces that macvlan networks of tasks here use, each with the name of such a network
    parents: Mapping[str, str] = field(default_factory=dict[str, str])
    # the IPv4 subnet of the gateway bridge, once it is chosen
    gateway: str = ""
    # some overlay network is not encrypted, so the firewall must accept VXLAN on the underlay
    has_plain: bool = True


def host_requirements(
    networks: Iterable[Network], vtep: str, mtu: int, peers: Collection[str], parents: Mapping[str, str]
) -> HostRequirements:
    """What these networks need. The subnets of macvlan networks do not count: the host has routes to them, too."""
    overlays = [each for each in networks if each.spec.driver not in network_options.LAN_DRIVERS]
    ingress = {subnet.cidr for each in overlays if each.spec.ingress for subnet in each.subnets}
    subnets = [subnet.cidr for each in overlays for subnet in each.subnets]
    has_plain = not all(network_options.encrypted(each.spec.options) for each in overlays)
    return HostRequirements(subnets, ingress, vtep, mtu, peers, parents, has_plain=has_plain)


def find_problems(
    survey: HostSurvey, subnets: Collection[str], vxlan_port: int, ingress: Collection[str] = ()
) -> list[HostProblem]:
    """The problems in a survey, given the cluster's subnets, and which of them are the ingress network's."""
    ipv6 = any(family_of(each) is Family.IPV6 for each in subnets)
    problems = [
        HostProblem(
            Severity.ERROR,
            "kernel",
            f"this kernel does not support {feature}; load or build {option}, and restart coveyd",
        )
        for feature, option in sorted(survey.missing.items())
    ]
    if survey.udp_port_taken_by:
        problems.append(
            HostProblem(
                Severity.ERROR,
                "vxlan",
                f"UDP port {vxlan_port} is taken by {survey.udp_port_taken_by}, so overlay networks do not "
                "work; stop that program, or create the cluster with another port (--data-path-port)",
            )
        )
    problems += [
        drops_forwarded(chain) for chain in survey.forward_drops if ipv6 or chain.family is not Family.IPV6
    ]
    problems += [drops_vxlan(chain, vxlan_port) for chain in survey.vxlan_drops if subnets]
    if link := survey.link_without_forwarding:
        problems.append(
            HostProblem(
                Severity.WARNING,
                "setting",
                f"this host does not forward packets that arrive on {link}, so published ports do not answer, and "
                f"tasks do not reach the outside; set net/ipv4/conf/{link}/forwarding to 1 (sysctl -w)",
            )
        )
    if ipv6:
        problems += _of_ipv6(survey, ingress)
    for subnet in sorted(set(subnets)):
        problems += _overlaps(subnet, survey.routes, is_ingress=subnet in ingress)
    return problems


def _of_ipv6(survey: HostSurvey, ingress: Iterable[str]) -> list[HostProblem]:
    """Problems that matter only if networks have IPv6."""
    if not survey.ipv6:
        return [
            HostProblem(
                Severity.WARNING,
                "ipv6",
                "this host has no IPv6 (booted with ipv6.disable=1, or without the module ipv6): tasks here have "
                "only IPv4, and tasks on networks with only IPv6 cannot run here; enable it, and restart coveyd",
            )
        ]
    if survey.filters_bridged_ipv6 and any(family_of(each) is Family.IPV6 for each in ingress):
        return [
            HostProblem(
                Severity.WARNING,
                "loopback",
                "published ports refuse connections to [::1], since this host's firewall filters bridged IPv6 "
                "frames; use 127.0.0.1 or the node's own address, or set net.bridge.bridge-nf-call-ip6tables to 0 if "
                "no other program needs it (Kubernetes may)",
            )
        ]
    return []


def drops_forwarded(chain: FilterChain) -> HostProblem:
    """A firewall drops packets that this host must forward."""
    return HostProblem(
        Severity.WARNING,
        "firewall",
        f"{describe(chain)} drops forwarded packets: published ports do not answer, or tasks do not reach the outside; "
        f"run: {accept_forwarded(chain)}",
    )


def drops_vxlan(chain: FilterChain, port: int) -> HostProblem:
    """A firewall drops VXLAN packets."""
    return HostProblem(
        Severity.ERROR,
        "firewall",
        f"{describe(chain)} drops VXLAN packets (UDP port {port}), so tasks do not reach those on other nodes; a rule "
        f"for them must have no connection state; run: {accept_vxlan(chain, port)}",
    )


def port_taken(key: str, program: str) -> HostProblem:
    """A program here listens on a port that a service has published, and that so belongs to the routing mesh."""
    return HostProblem(
        Severity.ERROR,
        "port",
        f"{program} listens on port {port_text(key)}, which a service has published, so connections to this node go "
        "to the service; stop that program, or publish another port",
    )


def vxlan_from_unknown(packets: int, senders: Iterable[str]) -> HostProblem:
    """VXLAN packets from unknown addresses were dropped. `packets` is rounded, so that not each one makes a new
    problem.
    """
    return HostProblem(
        Severity.WARNING,
        "vxlan",
        f"dropped {packets:,} VXLAN packets or more for this cluster's networks from addresses "
        f"that no node has ({', '.join(senders)}); find out who forges them, or set "
        "--data-path-addr of a node that sends from an address other than the one it advertises",
    )


def vxlan_from_tasks(packets: int) -> HostProblem:
    """VXLAN packets that tasks here made were dropped. `packets` is rounded."""
    return HostProblem(
        Severity.WARNING,
        "vxlan",
        f"dropped {packets:,} VXLAN packets or more that tasks on this node created; other nodes would mistake them "
        "for this node's; find the task that does that (with --cap-drop NET_RAW it can no longer forge addresses)",
    )


def wrong_checksums(packets: int) -> HostProblem:
    """Tasks received packets with wrong checksums. `packets` is rounded."""
    return HostProblem(
        Severity.WARNING,
        "checksums",
        f"tasks here received {packets:,} packets or more with wrong checksums, so connections "
        "between nodes hang; network cards corrupt the checksums of tunnelled packets "
        "(VMware's vmxnet3); run on all nodes: ethtool -K INTERFACE tx-checksum-ip-generic off",
    )


def gateway_overlaps(subnet: str, routes: Collection[tuple[str, str]]) -> list[HostProblem]:
    """The gateway bridge has a subnet that the host uses otherwise. Tailscale drops packets from all of its range."""
    used = {(_TAILSCALE_RANGE if link == _TAILSCALE_LINK else route, link) for route, link in routes} | set(
        routes
    )
    return [
        HostProblem(
            Severity.WARNING,
            "route",
            f"this host uses {route} on {link}, which overlaps the gateway subnet {subnet}: tasks may not reach the "
            "host, or the hosts there; set another gateway-subnet in coveyd.toml, drain the node, and restart coveyd",
        )
        for route, link in sorted(used)
        if subnet and (theirs := ip_network(route, strict=False)).version == 4
        if theirs.prefixlen > limits.gateway_route_prefix_length_min and theirs.overlaps(ip_network(subnet))
    ][:1]


def path_mtu_too_small(peer: str, path_mtu: int, mtu: int) -> HostProblem:
    """The way to another node carries only smaller packets than this node's interface."""
    return HostProblem(
        Severity.WARNING,
        "mtu",
        f"the path to node {peer} carries packets of {path_mtu} bytes, and networks here were built for {mtu}, so large "
        f"packets may be lost; on all nodes, set the MTU of the interface to {path_mtu}",
    )


def setting_changed(setting: str) -> HostProblem:
    """Another program changed a kernel setting, which was then restored."""
    return HostProblem(
        Severity.WARNING,
        "setting",
        f"another program changed {setting}, without which published ports or tasks' connections to the outside do not "
        "work; it was set back; find that program, or a file in /etc/sysctl.d",
    )


def neighbour_limits_denied(denied: str) -> HostProblem:
    """This node may not raise the kernel's limits on neighbours."""
    return HostProblem(
        Severity.WARNING,
        "neighbours",
        f"cannot set {denied}: with the kernel's default limits, connections hang once containers here talk to some "
        "hundreds of others; set it on the host",
    )


def half_closed_denied(setting: str, why: str) -> HostProblem:
    """This node may not raise how long conntrack remembers half-closed connections."""
    return HostProblem(
        Severity.WARNING,
        "conntrack",
        f"cannot set {setting}={limits.half_closed_s} ({why}): clients of published ports that close their sending side "
        "lose answers that come much later; set it on the host",
    )


def interface_lost(interface: str, network: str) -> HostProblem:
    """An interface has disappeared that a macvlan network of tasks here uses."""
    return HostProblem(
        Severity.ERROR,
        "interface",
        f"tasks here have lost network {network}, since its interface {interface} has disappeared; they get it back "
        "once the interface is there",
    )


def port_text(key: str) -> str:
    """A port as people write it, `8080/tcp` or `192.0.2.1:8080/tcp`, from the key of a firewall map, `tcp 8080`."""
    protocol, number, *address = key.split()
    shown = [f"[{each}]" if ":" in each else each for each in address]
    return ":".join([*shown, f"{number}/{protocol}"])


def _overlaps(subnet: str, routes: Iterable[tuple[str, str]], *, is_ingress: bool) -> list[HostProblem]:
    ours = ip_network(subnet)
    if is_ingress:  # the host itself has an address in it
        severity = Severity.ERROR
        words = "published ports and the hosts there may not answer; create the ingress network again with another "
        words += "subnet (covey network rm -f ingress; covey network create --ingress --subnet)"
    else:
        severity = Severity.WARNING
        words = "tasks cannot reach the hosts there; create the network with another subnet"
    return [
        HostProblem(
            severity,
            "route",
            f"this host routes {route} over {link}, which overlaps the network subnet {subnet}: {words}",
        )
        for route, link in routes
        if (theirs := ip_network(route, strict=False)).prefixlen and theirs.version == ours.version
        if theirs.overlaps(ours)
    ]


def describe(chain: FilterChain) -> str:
    """A chain as people find it."""
    if chain.legacy:
        return f"{_iptables(chain)} chain {chain.name}"
    return f"nftables chain {chain.table}/{chain.name} ({_FAMILY_NAMES[chain.family]})"


def accept_forwarded(chain: FilterChain) -> str:
    """The commands that accept what arrives or leaves by our bridges."""
    if chain.table == _FIREWALLD:
        bridges = f"--add-interface={names.GATEWAY_BRIDGE} --add-interface={names.INGRESS_BRIDGE}"
        return f"firewall-cmd --permanent --zone=trusted {bridges} && firewall-cmd --reload"
    if _is_iptables(chain):
        where = f"{_iptables(chain)} -I {chain.user_chain or chain.name}"
        return f"{where} -i {names.NODE_PREFIX}+ -j ACCEPT && {where} -o {names.NODE_PREFIX}+ -j ACCEPT"
    rules = (f'{link} "{names.NODE_PREFIX}*" accept' for link in ("iifname", "oifname"))
    return " && ".join(_insert(chain, rule) for rule in rules)


def accept_vxlan(chain: FilterChain, port: int) -> str:
    """The command that accepts VXLAN packets, whatever their connection state."""
    if chain.table == _FIREWALLD:
        return f"firewall-cmd --permanent --add-port={port}/udp && firewall-cmd --reload"
    if _is_iptables(chain):
        return f"{_iptables(chain)} -I {chain.name} -p udp --dport {port} -j ACCEPT"
    return _insert(chain, f"udp dport {port} accept")


def _is_iptables(chain: FilterChain) -> bool:
    """Tell whether iptables made the chain, by the names that it always uses."""
    return chain.family is not Family.INET and (chain.table, chain.name) == ("filter", _BUILT_IN[chain.hook])


def _iptables(chain: FilterChain) -> str:
    tool = "ip6tables" if chain.family is Family.IPV6 else "iptables"
    return f"{tool}-legacy" if chain.legacy else tool


def _insert(chain: FilterChain, rule: str) -> str:
    return f"nft 'insert rule {_FAMILY_NAMES[chain.family]} {chain.table} {chain.name} {rule}'"
