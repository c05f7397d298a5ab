"""A member of a clustered service gets the overlay addresses of its slot's last task again (ADR 60).

Redis Cluster, for one, stores the addresses of its peers with its data. So they are kept in the slot's claim to that
data, which outlives the tasks, the service and the network.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.model.networks.addressing import addresses_of, number_of
from covey.model.networks.network_options import OVERLAY
from covey.model.objects import Endpoint, Network, Node, Revision, Task, VolumeClaim, VolumeLocation
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.volumes import has_members, member_mounts, volume_name
from manager.store.draft import Draft
from manager.store.lookup import name_of_service
from manager.store.view import BY_NODE, BY_SLOT, BY_TASK, View
from manager.volumes.copies import with_claims_amended
from manager.volumes.inventory import may_have_run

from .addresses import AddressPools


def remember(draft: Draft, addresses: AddressPools, task: Task) -> None:
    """Store the addresses of a member that has started in the claims of its slot."""
    revision = draft.get(Revision, task.revision_id)
    if revision is None or not has_members(revision.spec) or not may_have_run(task):
        return
    held = tuple(
        sorted(
            each.addresses[0]
            for each in draft.find(Endpoint, BY_TASK, task.id)
            if not each.standby and _overlay(draft, each.network_id) is not None
        )
    )
    for location, claim in list(_claims(draft, revision.spec, task)):
        if held and location.node_id == task.node_id and claim.addresses != held:
            claims = tuple(
                replace(each, addresses=held) if each == claim else each for each in location.claims
            )
            draft.put(changed := with_claims_amended(location, claims))
            addresses.observe_location(changed.id, changed)


def preferred_number(
    view: View, addresses: AddressPools, spec: ServiceSpec, task: Task, network_id: str
) -> int | None:
    """Return the number that a new task should get again on a network; None if it must take another.

    The number is free, or an earlier task of the slot holds it, and the new one starts only after that has stopped.
    """
    if not has_members(spec) or (network := _overlay(view, network_id)) is None:
        return None
    for location, claim in _claims(view, spec, task):
        for endpoint in view.find(Endpoint, BY_NODE, location.node_id):
            if endpoint.network_id == network_id and _is_held_by_slot(view, endpoint, claim):
                can_wait = task.desired_state < TaskState.RUNNING
                is_fixed = addresses.is_fixed((network_id, endpoint.number))
                return endpoint.number if can_wait and not is_fixed else None
        for address in claim.addresses:
            number = number_of(address)
            if addresses.is_free((network_id, number)) and address in addresses_of(network.subnets, number):
                return number
    return None


def _claims(view: View, spec: ServiceSpec, task: Task) -> Iterator[tuple[VolumeLocation, VolumeClaim]]:
    """Yield the claims of a task's slot to its own volumes. Canaries have none."""
    if task.canary:
        return
    slot = spec.name, task.slot
    for location in view.find(VolumeLocation, BY_SLOT, slot):
        node = view.get(Node, location.node_id) or Node()
        if any(volume_name(mount, spec, task, node) == location.name for mount in member_mounts(spec)):
            yield from ((location, each) for each in location.claims if (each.service, each.slot) == slot)


def _is_held_by_slot(view: View, endpoint: Endpoint, claim: VolumeClaim) -> bool:
    holder = view.get(Task, endpoint.task_id)
    if holder is None or endpoint.standby or holder.canary or holder.slot != claim.slot:
        return False
    is_known_to_peers = may_have_run(holder) or endpoint.addresses[0] in claim.addresses
    return is_known_to_peers and name_of_service(view, holder.service_id) == claim.service


def _overlay(view: View, network_id: str) -> Network | None:
    network = view.get(Network, network_id)
    return network if network and network.spec.driver == OVERLAY and not network.spec.ingress else None
