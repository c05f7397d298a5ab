"""A member of a clustered service gets the overlay addresses of its slot's last task again.

Redis Cluster, for one, stores the addresses of its peers with its data. So they are kept in the binding of that
data, which outlives the tasks, the service and the network.

That is a preference, and no reservation: forgotten volumes could otherwise exhaust a network.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.derived.bindings import BoundVolume, bound_mounts
from covey.model.networks.addressing import addresses_of, number_of
from covey.model.networks.network_options import OVERLAY
from covey.model.objects import Binding, Endpoint, Network, Revision, Task
from covey.model.services.timeline import may_have_run
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.volumes import has_members, member_mounts
from manager.store.draft import Draft
from manager.store.lookup import name_of_service
from manager.store.view import BY_NODE, BY_TASK, View
from manager.volumes.homes import Indexed
from manager.volumes.upgrade import is_migrated

from .addresses import AddressPools


def remember(draft: Draft, addresses: AddressPools, task: Task) -> None:
    """Store the addresses of a member that has started in the bindings of its own volumes."""
    revision = draft.get(Revision, task.revision_id)
    if revision is None or not has_members(revision.spec) or not may_have_run(task) or not is_migrated(draft):
        return
    held = tuple(
        sorted(
            each.addresses[0]
            for each in draft.find(Endpoint, BY_TASK, task.id)
            if not each.standby and _overlay(draft, each.network_id) is not None
        )
    )
    for _, binding, volume in list(_own_volumes(draft, revision.spec, task)):
        if held and volume.home == task.node_id and binding.addresses != held:
            draft.put(changed := replace(binding, addresses=held))
            addresses.observe_binding(changed.id, changed)


def preferred_number(
    view: View, addresses: AddressPools, spec: ServiceSpec, task: Task, network_id: str
) -> int | None:
    """Return the number that a new task should get again on a network; None if it must take another.

    The number is free, or an earlier task of the slot holds it, and the new one starts only after that has stopped.
    """
    if not has_members(spec) or (network := _overlay(view, network_id)) is None:
        return None
    for _, binding, volume in _own_volumes(view, spec, task):
        for endpoint in view.find(Endpoint, BY_NODE, volume.home):
            if endpoint.network_id == network_id and _is_held_by_slot(
                view, endpoint, spec.name, task, binding
            ):
                can_wait = task.desired_state < TaskState.RUNNING
                is_fixed = addresses.is_fixed((network_id, endpoint.number))
                return endpoint.number if can_wait and not is_fixed else None
        for address in binding.addresses:
            number = number_of(address)
            if addresses.is_free((network_id, number)) and address in addresses_of(network.subnets, number):
                return number
    return None


def _own_volumes(view: View, spec: ServiceSpec, task: Task) -> Iterator[BoundVolume]:
    """Yield the volumes that are named by a task's slot. Canaries have none."""
    own = () if task.canary else member_mounts(spec)
    return (each for each in bound_mounts(Indexed(view), spec, task) if each.mount in own)


def _is_held_by_slot(view: View, endpoint: Endpoint, service: str, task: Task, binding: Binding) -> bool:
    holder = view.get(Task, endpoint.task_id)
    if holder is None or endpoint.standby or holder.canary or holder.slot != task.slot:
        return False
    is_known_to_peers = may_have_run(holder) or endpoint.addresses[0] in binding.addresses
    return is_known_to_peers and name_of_service(view, holder.service_id) == service


def _overlay(view: View, network_id: str) -> Network | None:
    network = view.get(Network, network_id)
    return network if network and network.spec.driver == OVERLAY and not network.spec.ingress else None
