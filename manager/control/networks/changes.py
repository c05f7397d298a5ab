"""Creates and removes networks in a draft, and checks what needs the store."""

from collections.abc import Sequence
from ipaddress import ip_network
from random import Random

from msgspec.structs import replace

from covey.errors import AlreadyExists, FailedPrecondition, NotFound, Refused
from covey.ids import new_id
from covey.model.names import listed, node_name
from covey.model.networks import predefined
from covey.model.networks.encryption import protected
from covey.model.networks.network_options import IPVLAN, LAN_DRIVERS, mode, parent
from covey.model.objects import Cluster, Endpoint, Network, Node
from covey.model.quantity import counted
from covey.model.specs import NetworkSpec
from covey.validation.macvlan import assigns_address
from manager.allocator.subnets import InUse, allocate_network, node_addresses
from manager.orchestrator.deletion import (
    finish_network_removal,
    networks_configured_by,
    services_using,
)
from manager.store.draft import Draft
from manager.store.lookup import find_cluster
from manager.store.tables import name_taken
from manager.store.view import BY_NETWORK, View

from .settings import with_settings


def create_network(draft: Draft, spec: NetworkSpec, rng: Random) -> Network:
    """Store a new network. The allocator assigns its VNI and subnet; here it is checked that it can."""
    others = [network for network in draft.all(Network) if not network.pending_delete]
    _check_alone(draft, spec)
    spec = with_settings(draft, spec)
    network = protected(Network(id=new_id(rng), spec=spec), _cluster(draft).spec)
    if spec.config_only:
        draft.put(network)
        return network
    _check_subnets_free(others, spec)
    _check_ipvlan_flag(others, spec)
    _check_no_node_within(draft, spec)
    in_use = InUse(others, draft.all(Node))
    reason = allocate_network(network, in_use, _cluster(draft)).allocation_error
    if reason:
        raise FailedPrecondition(reason)
    draft.put(network)
    return network


def _cluster(view: View) -> Cluster:
    return find_cluster(view) or Cluster()


def _check_alone(view: View, spec: NetworkSpec) -> None:
    """Refuse a second ingress network, and the name of another network, also of one that is still being removed."""
    for network in view.all(Network):
        if spec.ingress and network.spec.ingress:
            if not network.pending_delete:
                raise FailedPrecondition(
                    f"ingress: there is already an ingress network, {network.spec.name!r}; remove it first"
                )
            raise FailedPrecondition(
                f"ingress: the ingress network {network.spec.name!r} is being removed and "
                f"{removal_progress(view, network)}; create the new one after that"
            )
        if network.spec.name.casefold() != spec.name.casefold():
            continue
        if not network.pending_delete:  # before its subnet is found to be taken
            raise name_taken(Network, spec.name)
        raise AlreadyExists(
            f"name: network {network.spec.name!r} is being removed and {removal_progress(view, network)}; create it "
            "after that, or use another name"
        )


def _check_subnets_free(others: Sequence[Network], spec: NetworkSpec) -> None:
    """Refuse a subnet that overlaps another network's. Networks that are being removed do not count."""
    if not any(config.subnet for config in spec.ipam):
        return
    taken = [
        (ip_network(cidr), other)
        for other in others
        if not other.spec.config_only
        for cidr in (*(s.cidr for s in other.subnets), *(c.subnet for c in other.spec.ipam if c.subnet))
    ]
    for config in spec.ipam:
        wanted = ip_network(config.subnet) if config.subnet else None
        for subnet, other in taken:
            if wanted is not None and wanted.overlaps(subnet):
                remedy = "use another subnet, or leave it out"
                if spec.config_from:
                    remedy = f"{spec.config_from} has this subnet, so only one network at a time can use its settings"
                raise FailedPrecondition(
                    f"subnet: {config.subnet} overlaps {subnet} of network {other.spec.name}; {remedy}"
                )


def _check_ipvlan_flag(others: Sequence[Network], spec: NetworkSpec) -> None:
    """Refuse another flag than that of the ipvlan networks with the same parent: the kernel has one for all of them."""
    for other in (each.spec for each in others if each.spec.driver == spec.driver == IPVLAN):
        if parent(other.options) == parent(spec.options) and mode(other.options) != mode(spec.options):
            raise FailedPrecondition(
                f"opt ipvlan_flag: network {other.name} has {mode(other.options)} on {parent(other.options)}, and an "
                "interface has one flag for all networks; use the same, or another parent"
            )


def _check_no_node_within(view: View, spec: NetworkSpec) -> None:
    """Refuse a subnet that contains addresses of nodes: tasks on it could not reach those nodes.

    On a macvlan or ipvlan network they can, but no task may be given the address of a node.
    """
    is_lan = spec.driver in LAN_DRIVERS
    for config in spec.ipam:
        if not config.subnet:
            continue
        subnet = ip_network(config.subnet)
        for node in view.all(Node):
            for host in node_addresses((node,)):
                if assigns_address(config, host) if is_lan else host.overlaps(subnet):
                    remedy = "use another subnet, or leave it out"
                    if is_lan:
                        remedy = "exclude it with ip-range or aux-address, so that no task gets it"
                    raise FailedPrecondition(
                        f"subnet: {config.subnet} contains the address {host.network_address} of node {node_name(node)}; "
                        f"{remedy}"
                    )


def remove_network(draft: Draft, network_id: str) -> None:
    """Mark a network as being removed. `finish_removal` or the orchestrator deletes it after its last task has ended.

    It is never deleted at once: a service that uses it may be stored at the same time, without being visible here. Once
    the mark is stored, no new service can use the network, and those that were stored before are visible.
    """
    network = draft.get(Network, network_id)
    if predefined.find(network_id) is not None:
        raise FailedPrecondition(f"network {network_id} cannot be removed, because it is predefined")
    if network is None:
        raise NotFound(f"there is no network {network_id!r}; `covey network ls` lists them")
    if network.pending_delete:
        return
    reason = removal_blocker(draft, network)
    if reason is not None:
        raise reason
    draft.put(replace(network, pending_delete=True))


def finish_removal(draft: Draft, network_id: str) -> Refused | None:
    """Delete a marked network if nothing is on it. Returns why it stays if a service has used it in that moment."""
    network = draft.get(Network, network_id)
    if network is not None and network.pending_delete:
        finish_network_removal(draft, network)
        network = draft.get(Network, network_id)
    return None if network is None or network.pending_delete else removal_blocker(draft, network)


def removal_blocker(view: View, network: Network) -> Refused | None:
    """Return why a network cannot be removed now; None if it can."""
    if names := networks_configured_by(view, network):
        return FailedPrecondition(
            f"network {network.spec.name} provides the settings of {listed(names)}; remove those networks first"
        )
    members = sorted({service.name for service in services_using(view, network)})
    if not members:
        return None
    named = listed(members)
    if network.spec.ingress:
        return FailedPrecondition(
            f"network {network.spec.name} carries the published ports or routes of {named}; remove those services, or "
            "publish their ports in host mode"
        )
    return FailedPrecondition(
        f"network {network.spec.name} is in use by {named}; remove those services or detach them from it first"
    )


def removal_progress(view: View, network: Network) -> str:
    """Say what the removal of a network waits for, such as `waits for 3 tasks to end`."""
    endpoints = [each for each in view.find(Endpoint, BY_NETWORK, network.id) if each.task_id]
    if not endpoints:
        return "will be gone in a moment"
    return f"waits for {counted(len(endpoints), 'task')} to end"
