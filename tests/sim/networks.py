"""The profile "networks": services and their networks are removed and created again, while nodes are cut off.

* No network gets a VNI, and nobody gets an address, that a running container has. The hosts say what that is.
* No removed network waits only for nodes that are down.

In every other run, tasks are orphaned after seconds instead of a day.
"""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import Endpoint, Network, Node, Service
from covey.model.specs import IpamConfig, NetworkAttachmentSpec, NetworkSpec, PortConfig
from covey.model.states import NodeState, ServiceModeKind
from manager.control import networks, services
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_NAME, BY_NETWORK
from tests.sim.acknowledged import Expectation
from tests.sim.checkers import InvariantViolation
from tests.sim.requests import service_spec, submit

if TYPE_CHECKING:
    from tests.sim.client import Client
    from tests.sim.world import World

ORPHAN_AFTER_MS = 2_000
STACKS = 3
_REMOVAL_MS_MAX = 10_000


def deploy(client: "Client") -> None:
    """Create what a stack lacks: a network and a service, with the same names, subnet and port every time."""
    number = client.rng.randrange(STACKS)
    name = f"stack{number}"
    spec = service_spec(client.rng, name, ServiceModeKind.REPLICATED)
    container = replace(spec.task.container, image=client.rng.choice(("good:1", "slow-stop:1")))
    spec = replace(
        spec,
        task=replace(spec.task, container=container, networks=(NetworkAttachmentSpec(target=name),)),
        endpoint=replace(spec.endpoint, ports=(PortConfig(target_port=80, published_port=8080 + number),)),
    )

    def change(draft: Draft, expected: list[Expectation]) -> None:
        if not draft.find(Network, BY_NAME, name):
            ipam = (IpamConfig(f"10.9.{number}.0/27"),)
            networks.create_network(draft, NetworkSpec(name=name, ipam=ipam), client.rng)
        if not draft.find(Service, BY_NAME, name):
            services.create_service(draft, spec, client.rng)

    submit(client, change)


def remove(client: "Client") -> None:
    """Remove the service of a stack, and mostly its network too."""
    name, keeps_network = f"stack{client.rng.randrange(STACKS)}", client.rng.random() < 0.3

    def change(draft: Draft, expected: list[Expectation]) -> None:
        for service in draft.find(Service, BY_NAME, name):
            services.remove_service(draft, service.id)
            expected.append((service.id, "gone", True))
        for network in () if keeps_network else draft.find(Network, BY_NAME, name):
            networks.remove_network(draft, network.id)

    submit(client, change)


class NetworkChecker:
    def __init__(self, world: "World") -> None:
        self._world = world
        self._blocked_since_ms: dict[str, float] = {}  # by network

    def committed(self, commit: Commit, tables: Tables) -> None:
        if self._world.profile != "networks":
            return
        for change in commit.changes:
            match change.after:
                case Network(id=id, vni=vni) if vni:
                    for task_id, network, _ in self._in_use():
                        if network.vni == vni and network.id != id:
                            raise InvariantViolation(
                                f"network {id} gets VNI {vni}, which {task_id} still uses"
                            )
                case Endpoint() as endpoint:
                    self._check_addresses(endpoint.task_id, endpoint.network_id, set(endpoint.addresses))
                case Service() as service:
                    for ip in service.virtual_ips:
                        self._check_addresses(service.id, ip.network_id, {ip.address})
                case _:
                    pass
        self._check_removals(tables)

    def _in_use(self) -> list[tuple[str, Network, Endpoint]]:
        return [
            (task_id, each.network, each.endpoint)
            for agent in self._world.agents
            for task_id, sandbox in agent.host.sandboxes.items()
            if sandbox is not None and task_id in self._world.containers.running
            for each in sandbox.attachments
        ]

    def _check_addresses(self, holder: str, network_id: str, addresses: set[str]) -> None:
        for task_id, network, endpoint in self._in_use():
            if task_id != holder and network.id == network_id and addresses.intersection(endpoint.addresses):
                raise InvariantViolation(f"{holder} gets {min(addresses)}, which {task_id} still uses")

    def _check_removals(self, tables: Tables) -> None:
        down = {node.id for node in tables.all(Node) if node.status.state is NodeState.DOWN}
        now_ms, before = self._world.clock.now_ms, self._blocked_since_ms
        self._blocked_since_ms = {
            network.id: before.get(network.id, now_ms)
            for network in tables.all(Network)
            if network.pending_delete
            and all(each.node_id in down for each in tables.find(Endpoint, BY_NETWORK, network.id))
        }
        for id, since_ms in self._blocked_since_ms.items():
            if now_ms - since_ms > _REMOVAL_MS_MAX:
                raise InvariantViolation(f"the removal of network {id} waits for nodes that are down")
