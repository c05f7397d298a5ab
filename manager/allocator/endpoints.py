"""The endpoints of a task: one for each network, from the task's creation to its end."""

from random import Random

from msgspec.structs import replace

from covey.ids import new_id
from covey.model.names import listed
from covey.model.networks import predefined
from covey.model.networks.addressing import addresses_of
from covey.model.networks.fixed_addresses import fixed_numbers
from covey.model.networks.network_options import LAN_DRIVERS
from covey.model.objects import Endpoint, Network, Revision, Task
from covey.model.routing.routes import uses_ingress
from covey.model.services.serving import awaits_dump, is_given_up, is_healthy
from covey.model.specs import ServiceSpec
from covey.model.states import EndpointState, HealthState, TaskState
from manager.store.draft import Draft
from manager.store.view import BY_TASK, View

from . import last_addresses
from .addresses import AddressPools
from .pool import numbered_subnets
from .reservations import reserve


def overlay_ids(spec: ServiceSpec) -> list[str]:
    """List the networks of a service that need endpoints: not predefined ones, which every node has."""
    return [each.target for each in spec.task.networks if each.target not in predefined.NAMES]


def network_ids(spec: ServiceSpec, ingress_id: str) -> list[str]:
    """List the networks of a task with this spec, in the order of its interfaces."""
    networks = overlay_ids(spec)
    if uses_ingress(spec.endpoint) and predefined.kind_of(spec.task.networks) != predefined.NONE:
        networks.append(ingress_id)
    return networks


def update_endpoints(draft: Draft, addresses: AddressPools, task_id: str) -> bool:
    """Bring the endpoints of a task in line with its state; tells whether addresses were freed."""
    endpoints = draft.find(Endpoint, BY_TASK, task_id)
    if not endpoints:
        return False
    task = draft.get(Task, task_id)
    if task is not None:
        last_addresses.remember(draft, addresses, task)
    if task is None or task.status.state.terminal:
        for endpoint in endpoints:
            draft.delete(Endpoint, endpoint.id)
            addresses.observe_endpoint(endpoint.id, None)
        return True
    state = wanted_state(draft, task)
    for endpoint in endpoints:
        if endpoint.state is not state:
            draft.put(replace(endpoint, state=state))
    return False


def follow_networks(draft: Draft, addresses: AddressPools, task: Task, ingress_id: str, rng: Random) -> bool:
    """Connect and disconnect the task of a one-off as its revision says now; tells whether addresses were freed.

    If a network has no address left, the task stays without it. Its agent tells that to whoever waits for the change.
    """
    revision = draft.get(Revision, task.revision_id)
    if revision is None or task.status.state.terminal:
        return False
    wanted = network_ids(revision.spec, ingress_id)
    fixed = fixed_numbers(revision.spec)
    left = [
        each
        for each in draft.find(Endpoint, BY_TASK, task.id)
        if each.network_id not in wanted
        or fixed.get(each.network_id, None if each.standby else each.number) != each.number
    ]
    if (node := reserve(draft, task.node_id, left)) is not None:
        addresses.observe_node(node.id, node)
    for endpoint in left:
        draft.delete(Endpoint, endpoint.id)
        addresses.observe_endpoint(endpoint.id, None)
    if task.status.state >= TaskState.ASSIGNED:
        create_endpoints(draft, addresses, task, wanted, rng)
    return bool(left)


def wanted_state(view: View, task: Task) -> EndpointState:
    """Return the `endpoint_state`, unless a dump has yet to be loaded into the task's slot."""
    state = endpoint_state(task)
    may_get_traffic = state is EndpointState.ACTIVE or task.status.health is not HealthState.NONE
    return EndpointState.DRAINING if may_get_traffic and awaits_dump(view, task) else state


def endpoint_state(task: Task) -> EndpointState:
    """Say whether a task that has not ended may get traffic: if it runs and no health check says otherwise.

    One that is cut off with its node gets none until the node is back.
    """
    if not task.desired_state.wants_up or is_given_up(task) or task.silence:
        return EndpointState.DRAINING
    return EndpointState.ACTIVE if is_healthy(task) else EndpointState.JOINING


def create_endpoints(
    draft: Draft, addresses: AddressPools, task: Task, networks: list[str], rng: Random
) -> str:
    """Create the endpoints that a task lacks. If one is impossible, create none and return the reason."""
    if not networks:
        return ""
    had: set[str] = set()
    if task.meta.version:
        had = {endpoint.network_id for endpoint in draft.find(Endpoint, BY_TASK, task.id)}
    made: list[Endpoint] = []
    revision = draft.get(Revision, task.revision_id)
    fixed = {} if revision is None else fixed_numbers(revision.spec)
    for network_id in networks:
        if network_id in had:
            continue
        wanted, standby = fixed.get(network_id), network_id in fixed
        if wanted is None and revision is not None:
            wanted = last_addresses.preferred_number(draft, addresses, revision.spec, task, network_id)
            standby = wanted is not None and addresses.holds(network_id, wanted)
        reason, number, given = take_address(draft, addresses, network_id, wanted)
        if reason:
            for endpoint in made:
                addresses.observe_endpoint(endpoint.id, None)
            return reason
        endpoint = Endpoint(
            id=new_id(rng),
            network_id=network_id,
            node_id=task.node_id,
            task_id=task.id,
            service_id=task.service_id,
            number=number,
            addresses=given,
            standby=standby,
        )
        addresses.observe_endpoint(endpoint.id, endpoint)
        made.append(endpoint)
    for endpoint in made:
        draft.put(endpoint)
    return ""


def take_address(
    draft: Draft, addresses: AddressPools, network_id: str, fixed: int | None = None
) -> tuple[str, int, tuple[str, ...]]:
    """Find a free number and its addresses on a network, or say why there is none.

    The caller observes who has it. A `fixed` number is returned even if it is in use.
    """
    network = draft.get(Network, network_id) if network_id else None
    if network is None:
        if not network_id:
            remedy = "create one (covey network create --ingress NAME), or publish in host mode"
            return f"published ports and routes need an ingress network, and there is none; {remedy}", 0, ()
        return f"network {network_id} does not exist; create it, or remove it from the service", 0, ()
    if network.pending_delete:
        return f"network {network.spec.name} is being removed", 0, ()
    if not addresses.known(network_id):
        return f"network {network.spec.name}: {network.allocation_error or 'it has no subnet yet'}", 0, ()
    number = fixed or addresses.take(network_id, on_lan=network.spec.driver in LAN_DRIVERS)
    if number is None:
        subnets = ", ".join(subnet.ip_range or subnet.cidr for subnet in numbered_subnets(network.subnets))
        remedy = "remove some tasks or services from it, or use a network with a larger subnet"
        if nodes := addresses.reserving_nodes(network_id):
            remedy = f"bring back or remove {listed(nodes)}, for which some are reserved, or {remedy}"
        why = f"all addresses of {subnets} are in use; {remedy}"
        return f"network {network.spec.name}: {why}", 0, ()
    return "", number, addresses_of(network.subnets, number)


def node_endpoint(addresses: AddressPools, ingress: Network, node_id: str, rng: Random) -> Endpoint | None:
    """Make a node's own endpoint on the ingress network; None if no address is left."""
    number = addresses.take(ingress.id)
    if number is None:
        return None
    return Endpoint(
        id=new_id(rng),
        network_id=ingress.id,
        node_id=node_id,
        number=number,
        addresses=addresses_of(ingress.subnets, number),
        state=EndpointState.ACTIVE,
    )
