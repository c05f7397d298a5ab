"""Decides whether a service may have a fixed address, when it asks for one.

This only lets people hear of a conflict at once. That no two tasks use an address is ensured by `address_holders`.

An address inside the network's range may be fixed too, unless it is in use. One outside the subnets, and those of
the gateway, of nodes and of `--aux-address` may not. A rollback is refused if another service has taken the earlier
address. The service gets no virtual address on that network, but keeps one that it has, since clients may have
cached it.
"""

from collections.abc import Container, Iterator, Sequence
from ipaddress import IPv4Address, ip_address, ip_network

from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.networks import predefined
from covey.model.networks.addressing import addresses_of, is_ipv6, number_of
from covey.model.networks.fixed_addresses import AddressKey, fixed_address, fixed_numbers
from covey.model.objects import Cluster, Endpoint, Network, Node, Revision, Service, Subnet, Task
from covey.model.one_offs import is_over
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.updates.canaries import revision_ids_in_force
from covey.model.updates.stable_revision import current_revision
from covey.validation.errors import invalid
from manager.store.draft import Draft
from manager.store.lookup import find_cluster, find_network
from manager.store.view import BY_ADDRESS, BY_NETWORK, BY_SERVICE, View

from .pool import reserved_numbers
from .subnets import InUse, allocate_network, node_addresses


def check_in_network(view: View, wanted: NetworkAttachmentSpec, network: Network) -> None:
    """Raise `InvalidArgument` unless a network has these fixed addresses for tasks."""
    for field, address in (("ip", wanted.ipv4_address), ("ip6", wanted.ipv6_address)):
        if fault := address and _fault(view, network, address, number_of(fixed_address(wanted))):
            raise invalid(field, address, fault)


def _fault(view: View, network: Network, address: str, number: int) -> str:
    name = network.spec.name
    if network.id in predefined.NAMES:
        return (
            f"cannot be a static address on network {name}; use a network of your own, created with --subnet"
        )
    subnets = _known_subnets(view, network)
    cidrs = [each.cidr for each in subnets if is_ipv6(each.cidr) == is_ipv6(address)]
    if not any(ip_address(address) in ip_network(each) for each in cidrs):
        remedy = (
            f"use an address of {listed(cidrs)}"
            if cidrs
            else "create the network with a subnet that contains the address"
        )
        return f"is not in any subnet of network {name}; {remedy}"
    follows = ip_address(address) in map(ip_address, addresses_of(subnets, number))
    edges = {0, 1}
    if network.spec.ipv4:
        own = next((net for each in subnets if IPv4Address(number) in (net := ip_network(each.cidr))), None)
        if own is None or not follows:
            example = "" if own is None else f" ({addresses_of(subnets, number)[-1]})"
            return (
                f"is not supported on network {name}, where it is derived from the IPv4 "
                f"address{example}; set only the IPv4 address"
            )
        edges = {int(own.network_address), int(own.broadcast_address)}
    elif not follows:
        return f"differs from its subnet in more than the last 32 bits; use one like {addresses_of(subnets, 16)[0]}"
    if number in edges.union(*map(reserved_numbers, subnets)):
        return (
            f"is the gateway of network {name}, an auxiliary address, or the first or last "
            "address of its subnet; use another one"
        )
    if any(
        str(host.network_address) in addresses_of(subnets, number) for host in node_addresses(view.all(Node))
    ):
        return "is the address of a node; use another one"
    return ""


def _known_subnets(view: View, network: Network) -> Sequence[Subnet]:
    """Return the subnets of a network. Of one that is being created, only those that its spec names are certain."""
    if network.subnets:
        return network.subnets
    named = {ip_network(each.subnet) for each in network.spec.ipam if each.subnet}
    allocated = allocate_network(network, InUse(), find_cluster(view) or Cluster())
    return [each for each in allocated.subnets if ip_network(each.cidr) in named]


def claim_addresses(
    draft: Draft, spec: ServiceSpec, before: ServiceSpec | None, together: Container[str] = ()
) -> None:
    """Raise `FailedPrecondition` if another service has a fixed address that is new in `spec`.

    The fixed addresses of the services `together` are no obstacle: they are being changed too.
    """
    had = {} if before is None else fixed_numbers(before)
    for wanted in filter(fixed_address, spec.task.networks):
        network, address = find_network(draft, wanted.target, in_spec=True), fixed_address(wanted)
        if network.id in predefined.NAMES or had.get(network.id) == number_of(address):
            continue
        for user in _users(draft, (network.id, number_of(address)), spec, together):
            raise FailedPrecondition(
                f"address {address} of network {network.spec.name} is already in use {user}"
            )
        draft.touch(network)  # so that nobody claims it at the same time


def _users(view: View, key: AddressKey, asking: ServiceSpec, together: Container[str]) -> Iterator[str]:
    """Say who else has an address, each with a remedy."""

    def other(id: str) -> Service | None:
        found = view.get(Service, id)
        return None if found is None or found.pending_delete or found.name == asking.name else found

    fixing = view.find(Revision, BY_ADDRESS, key)
    for revision in fixing:
        service = other(revision.service_id)
        if service is not None and service.name not in together and _keeps(view, service, revision, asking):
            verb = "stop that container" if revision.spec.one_off else "remove it from that service first"
            yield f"by {service.name}; use another one, or {verb}"
    remedy = "use another one, or create the network again with an ip-range that leaves it out"
    for endpoint in view.find(Endpoint, BY_NETWORK, key[0]):
        task = view.get(Task, endpoint.task_id) if endpoint.number == key[1] else None
        if task is None or task.status.state.terminal or any(each.id == task.revision_id for each in fixing):
            continue
        if (service := other(task.service_id)) is not None:
            yield f"by a task of {service.name}, which was assigned it automatically; {remedy}"
    for each in view.find(Service, BY_NETWORK, key[0]):
        if other(each.id) and any((ip.network_id, number_of(ip.address)) == key for ip in each.virtual_ips):
            yield f"as the virtual address of {each.name}; {remedy}"


def _keeps(view: View, service: Service, revision: Revision, asking: ServiceSpec) -> bool:
    """Tell whether a service still needs the fixed addresses of one of its revisions."""
    spec, tasks = current_revision(view, service).spec, view.find(Task, BY_SERVICE, service.id)
    if spec.one_off is not None and (service.unstarted or service.ended or is_over(service, spec, tasks)):
        return False
    if revision.id in revision_ids_in_force(service):
        return True
    if asking.one_off is None and stack_of(spec.labels) and stack_of(spec.labels) == stack_of(asking.labels):
        return False  # a deploy may pass an address on; the new task waits for the old one
    return any(task.revision_id == revision.id and task.desired_state.wants_up for task in tasks)
