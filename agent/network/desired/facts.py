"""The inputs of the desired state: the host, what managers say of networks, and the tasks here. Pure.

Below the type are questions about networks and sandboxes that several files ask, and the checks by which a sandbox is
refused.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import ip_network
from operator import is_not

from covey import limits
from covey.errors import FailedPrecondition, Refused
from covey.model.networks import network_options
from covey.model.networks.encryption import TUNNEL
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Network

from .. import names
from ..firewall import Family, family_of
from ..networks import Attachment, Sandbox
from .addressing import allocated_addresses, check_families, families, network_name, subnet
from .cache import DesiredStateCache
from .gateway import Gateway
from .gone_addresses import GoneAddresses
from .host import NetworkHostInfo
from .table_index import TableIndex, index_table

__all__ = ["NetworkFacts", "NetworkHostInfo", "TableIndex"]


@dataclass(frozen=True, slots=True)
class NetworkFacts:
    """Everything that the desired state is computed from. `cache` is passed on from one version of the facts to the
    next.
    """

    host: NetworkHostInfo
    gateway: Gateway
    networks: Mapping[str, Network] = field(default_factory=dict[str, Network])
    tables: Mapping[str, NetworkTable] = field(default_factory=dict[str, NetworkTable])
    sandboxes: Mapping[str, Sandbox] = field(default_factory=dict[str, Sandbox])
    gone: Mapping[str, GoneAddresses] = field(default_factory=dict[str, GoneAddresses])  # by network
    cache: DesiredStateCache = field(default_factory=DesiredStateCache, compare=False, repr=False)

    def with_interfaces(self, interfaces: frozenset[str]) -> "NetworkFacts":
        """The same facts, on a host with these interfaces."""
        return replace(self, host=replace(self.host, interfaces=interfaces))

    def attachments(self, network_id: str) -> Iterator[tuple[str, Attachment]]:
        """The tasks here that are on a network, with their attachments."""
        for task_id, sandbox in self.sandboxes.items():
            for attachment in sandbox.attachments:
                if attachment.network.id == network_id:
                    yield task_id, attachment

    def latest(self, network: Network) -> Network:
        """The latest version of a network; a task's attachment may have an older one."""
        return self.networks.get(network.id) or network

    def families(self, sandbox: Sandbox) -> tuple[Family, ...]:
        """The address families that a task has on this host."""
        return families(sandbox, ipv6=self.host.ipv6 and self.host.mtu >= limits.ipv6_mtu_bytes_min)

    def table_index(self, network_id: str, device: str = names.OVERLAY_VXLAN) -> TableIndex:
        """The index of the network's table for a VXLAN device; the same object while the table is the same."""
        table = self.tables.get(network_id) or _NO_TABLE
        network = self.networks.get(network_id)
        made_from = table, network, self.host
        before, known = self.cache.table_indexes.get((network_id, device)) or (made_from, None)
        if known is None or any(map(is_not, made_from, before)):  # asked for by every task on the network
            known = self._new_index(table, network, device, known)
            self.cache.table_indexes[network_id, device] = made_from, known
        return known

    def _new_index(
        self, table: NetworkTable, network: Network | None, device: str, known: TableIndex | None
    ) -> TableIndex:
        host = self.host
        vtep = local_vtep(network, host) if network is not None else host.vtep
        if host.ipv6 and network is not None and not supports_ipv6(network, host):
            host = replace(host, ipv6=False)  # for this network
        if known is None or known.table is not table or (known.local_vtep, known.ipv6) != (vtep, host.ipv6):
            return index_table(table, host, device, vtep, known)
        return known

    def own_table_index(self, network_id: str) -> TableIndex:
        """The index of the network's table for the device that this network has here."""
        network = self.networks.get(network_id)
        ingress = network is not None and network.spec.ingress
        return self.table_index(network_id, names.INGRESS_VXLAN if ingress else names.OVERLAY_VXLAN)

    def vxlan_source(self, network: Network) -> str:
        """The local address of the network's VXLAN device; "" if it must have none here.

        An encrypted network has one only with tunnels: not on a host that cannot encrypt, nor without peers.
        """
        if is_encrypted(network) and not self.tables.get(network.id, _NO_TABLE).peers:
            return ""
        return local_vtep(network, self.host)

    def is_cut_off(self, network: Network) -> bool:
        """Tell whether the network has tunnels between nodes, and this host cannot encrypt."""
        return not local_vtep(network, self.host) and bool(self.tables.get(network.id, _NO_TABLE).peers)

    def remote_vteps(self) -> frozenset[str]:
        """The VTEPs of all other nodes that the tables name; the same object while they are the same."""
        found = [self.own_table_index(each).remote_vteps for each in self.tables]
        before, known = self.cache.vteps
        if len(before) != len(found) or any(map(is_not, before, found)):
            every = frozenset[str]().union(*found)
            self.cache.vteps = found, known if known == every else every
        return self.cache.vteps[1]


_NO_TABLE = NetworkTable()


def attachments_but_ingress(sandbox: Sandbox) -> list[Attachment]:
    """The sandbox's attachments except for ingress, in the order of their interfaces."""
    return [each for each in sandbox.attachments if not each.network.spec.ingress]


def overlay_attachments(sandbox: Sandbox) -> list[Attachment]:
    """The sandbox's attachments to overlay networks, without ingress."""
    return [each for each in attachments_but_ingress(sandbox) if not is_lan(each.network)]


def is_lan(network: Network) -> bool:
    """Tell whether a network is a LAN of the nodes, and no overlay."""
    return network.spec.driver in network_options.LAN_DRIVERS


def ingress_attachment(sandbox: Sandbox) -> Attachment | None:
    """The sandbox's attachment to the ingress network, if its service publishes ports there."""
    return next((each for each in sandbox.attachments if each.network.spec.ingress), None)


def usable_addresses(attachment: Attachment, host: NetworkHostInfo) -> Iterator[tuple[Family, str]]:
    """The attachment's addresses, with their families, of those families that the network has on this host."""
    for each in allocated_addresses(attachment):
        family = family_of(each)
        if family is Family.IPV4 or supports_ipv6(attachment.network, host):
            yield family, each


def has_ipv6(network: Network, host: NetworkHostInfo) -> bool:
    """Tell whether the network has IPv6 addresses, and this host supports them."""
    return supports_ipv6(network, host) and _of_ipv6(network)


def supports_ipv6(network: Network, host: NetworkHostInfo) -> bool:
    """Tell whether a network can have IPv6 here: the host has it, and the MTU is large enough (RFC 8200, 5).

    On links with a smaller MTU the kernel switches IPv6 off, and refuses its addresses.
    """
    size = network_options.mtu(network.spec.options) if is_lan(network) else mtu(network, host)
    return host.ipv6 and (not size or size >= limits.ipv6_mtu_bytes_min)


def ipv6_warnings(facts: NetworkFacts) -> tuple[str, ...]:
    """Warnings of an ingress network whose MTU here is too small for its IPv6 addresses."""
    return tuple(
        f"warning (network {each.spec.name}): published ports answer only by IPv4 here; IPv6 needs an MTU of "
        f"{limits.ipv6_mtu_bytes_min}, and the network has {mtu(each, facts.host)}; raise the MTU of the interface with "
        f"{facts.host.vtep}, which is {facts.host.mtu}"
        for each in facts.networks.values()
        if each.spec.ingress and facts.host.ipv6 and _of_ipv6(each) and not supports_ipv6(each, facts.host)
    )


def _of_ipv6(network: Network) -> bool:
    return any(family_of(each.cidr) is Family.IPV6 for each in network.subnets)


def check_sandbox(sandbox: Sandbox) -> None:
    """Raise `FailedPrecondition` if managers have not allocated all that a sandbox needs."""
    for attachment in sandbox.attachments:
        network = attachment.network
        if not network.vni and not is_lan(network):
            raise FailedPrecondition(
                f"network {network_name(network)} has no VNI yet; the manager must allocate it "
                "before a task is assigned"
            )
        for each in allocated_addresses(attachment):
            subnet(network, each)


def split_valid(sandboxes: Iterable[Sandbox]) -> tuple[dict[str, Sandbox], dict[str, str]]:
    """The sandboxes that can be built, by task, and why the others cannot: these must not stop the rest."""
    valid, reasons = dict[str, Sandbox](), dict[str, str]()
    for each in sandboxes:
        try:
            check_sandbox(each)
        except Refused as error:
            reasons[each.task_id] = str(error)
        else:
            valid[each.task_id] = each
    return valid, reasons


def is_encrypted(network: Network) -> bool:
    """Tell whether the network's packets may travel only in tunnels."""
    return not is_lan(network) and network_options.encrypted(network.spec.options)


def local_vtep(network: Network, host: NetworkHostInfo) -> str:
    """The address that this node sends the network's packets from; "" if they must be encrypted, and this node cannot."""
    return host.tunnel_address if is_encrypted(network) else host.vtep


def encapsulation_overhead(network: Network) -> int:
    """How many bytes VXLAN (and the tunnel) add to each packet between nodes."""
    if is_encrypted(network):
        return limits.vxlan_overhead_ipv6_bytes + limits.wireguard_overhead_bytes
    return limits.vxlan_overhead_bytes


def mtu(network: Network, host: NetworkHostInfo) -> int:
    """The MTU of the network: its option `mtu`, or that of the host less the overhead.

    Whoever chose an MTU did not allow for a tunnel that the cluster adds, so there it is only an upper bound.
    """
    asked, most = network_options.mtu(network.spec.options), host.mtu - encapsulation_overhead(network)
    return min(asked, most) if asked and network.protection == TUNNEL else asked or most


def check_on_host(sandbox: Sandbox, facts: NetworkFacts) -> None:
    """Raise `FailedPrecondition` if a sandbox cannot work on this host.

    The reason can be the MTU, encryption, IPv6, or a subnet that this node uses for its gateway bridge.
    """
    for attachment in sandbox.attachments:
        network = facts.latest(attachment.network)
        check_mtu(network, facts.host)
        if facts.is_cut_off(network):
            raise FailedPrecondition(
                f"network {network_name(network)} is encrypted, which this node cannot do; "
                "`covey node inspect` shows why"
            )
    check_families(sandbox, ipv6=facts.host.ipv6)
    for attachment in sandbox.attachments:
        for each in attachment.network.subnets:
            out = facts.gateway.subnet_in(family_of(each.cidr))
            if overlaps(each.cidr, str(out)):
                raise FailedPrecondition(
                    f"network {network_name(attachment.network)}: its subnet {each.cidr} overlaps "
                    f"{out}, over which this node's tasks reach the outside; create the network with another subnet, "
                    "or set gateway-subnet in this node's coveyd.toml"
                )


def overlaps(one: str, other: str) -> bool:
    """Tell whether two subnets have an address in common."""
    first, second = ip_network(one, strict=False), ip_network(other, strict=False)
    return first.version == second.version and first.overlaps(second)


def check_mtu(network: Network, host: NetworkHostInfo) -> None:
    """Raise `FailedPrecondition` if a network's MTU is too large for this host, or this host's too small for the
    network.
    """
    if is_lan(network):
        return
    most, asked = host.mtu - encapsulation_overhead(network), mtu(network, host)
    if asked > most:
        raise FailedPrecondition(
            f"network {network_name(network)}: its mtu {asked} plus {encapsulation_overhead(network)} "
            f"bytes for VXLAN is more than the MTU {host.mtu} of this host's interface with {host.vtep}; create "
            f"the network with mtu={most} or less, or raise the interface's MTU"
        )
    if asked < limits.network_mtu_bytes_min:
        raise FailedPrecondition(
            f"network {network_name(network)} would have an MTU of {asked}, and the minimum is "
            f"{limits.network_mtu_bytes_min}; raise the MTU of this host's interface with {host.vtep}, which is "
            f"{host.mtu}, or use another one (--data-path-addr)"
        )
    if asked < limits.ipv6_mtu_bytes_min and host.ipv6 and _of_ipv6(network):
        raise FailedPrecondition(
            f"network {network_name(network)} has IPv6, which needs an MTU of "
            f"{limits.ipv6_mtu_bytes_min}, and would have one of {asked}; create it without IPv6, "
            f"or raise the MTU of this host's interface with {host.vtep}, which is {host.mtu}, to "
            f"{limits.ipv6_mtu_bytes_min + encapsulation_overhead(network)}"
        )
