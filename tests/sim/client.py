"""Simulated clients: they read and write registers, create services, and promote and demote managers."""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey import errors
from covey.model.objects import Node, NodeDescription, Service
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    NodeSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import NodeRole
from covey.model.updates.stable_revision import current_revision
from manager.control import nodes, services
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit

if TYPE_CHECKING:
    from tests.sim.manager import Manager
    from tests.sim.world import World

REGISTERS = 3


class Client:
    """One client, which sends random requests until the faults stop."""

    def __init__(self, world: "World", name: str) -> None:
        self.world, self.name = world, name
        self.rng = Random(f"{world.seed} {name}")
        self._next()

    def _next(self) -> None:
        if self.world.faults_stopped:
            return
        self.rng.choice(self.world.requests)(self)
        self.world.clock.after(self.rng.uniform(*self.world.faults.request_interval_ms), self._next)

    def submit(self, act: Callable[["Manager"], None]) -> None:
        """Send a request to a random manager, which forwards it to the member that it believes is the leader."""
        manager = self.rng.choice(list(self.world.managers.values()))
        if manager.core is None:
            return
        leader = self.world.by_id(manager.core.soft_state.leader)
        if leader is None or not self.world.network.is_up(manager.name, leader.name):
            return
        self.world.clock.after(self.rng.uniform(0.2, 3), lambda: act(leader) if leader.leads else None)

    # --- registers ---

    def write(self) -> None:
        """Write a unique value to a register."""
        which = self.rng.randrange(REGISTERS)
        value, began = self.world.new_name("value"), self.world.clock.now_ms
        register = self.world.registers[which]

        def change(draft: Draft) -> None:
            node = draft.get(Node, f"register{which}") or Node(id=f"register{which}")
            draft.put(replace(node, description=NodeDescription(hostname=value)))

        def outcome(result: Commit | Exception) -> None:
            if isinstance(result, Commit):
                register.record(began, self.world.clock.now_ms, result.index, value, wrote=True)
                self.world.writes += 1
            elif not isinstance(result, errors.Refused):
                register.record_unknown(began, value)

        self.submit(lambda leader: leader.update(change, outcome))

    def read(self) -> None:
        """Read a register through a random manager."""
        which = self.rng.randrange(REGISTERS)
        began, register = self.world.clock.now_ms, self.world.registers[which]

        def outcome(tables: Tables | None) -> None:
            if tables is not None:
                node = tables.get(Node, f"register{which}") or Node()
                seen = node.description.hostname
                register.record(began, self.world.clock.now_ms, node.meta.version, seen, wrote=False)
                self.world.reads += 1

        self.rng.choice(list(self.world.managers.values())).read(outcome)

    # --- services ---

    def create(self) -> None:
        """Create a service on the overlay network, sometimes with a published port."""
        if self.world.services_created >= self.world.faults.services_max:
            return
        self.world.services_created += 1
        ports = (PortConfig(target_port=80),) if self.rng.random() < 0.4 else ()
        spec = ServiceSpec(
            name=self.world.new_name("service"),
            task=TaskSpec(
                container=ContainerSpec(image="good:1"), networks=(NetworkAttachmentSpec(target="net-a"),)
            ),
            mode=ServiceMode(replicas=self.rng.randint(1, 4)),
            endpoint=EndpointSpec(ports=ports),
        )
        self.submit(
            lambda leader: leader.update(
                lambda draft: services.create_service(draft, spec, self.rng), lambda _: None
            )
        )

    def scale(self) -> None:
        """Scale a service up; also down, in runs that allow tasks to be stopped."""

        def change(draft: Draft) -> None:
            candidates = [service for service in draft.all(Service) if not service.pending_delete]
            if not candidates:
                return
            service = self.rng.choice(candidates)
            spec = current_revision(draft, service).spec
            fewest = 0 if self.world.faults.affect_agents else spec.mode.replicas
            wanted = self.rng.randint(fewest, max(fewest, 5))
            mode = replace(spec.mode, replicas=wanted)
            services.update_service(
                draft, service.id, service.meta.version, replace(spec, mode=mode), self.rng
            )

        self.submit(lambda leader: leader.update(change, lambda _: None))

    # --- node roles ---

    def promote_or_demote(self) -> None:
        """Switch a node's role between manager and worker, keeping at least two managers."""
        name = self.rng.choice(list(self.world.managers))

        def act(leader: "Manager") -> None:
            node = leader.tables.get(Node, name)
            if node is None or leader.core is None:
                return
            is_manager = node.spec.role is NodeRole.MANAGER
            wanted = sum(other.spec.role is NodeRole.MANAGER for other in leader.tables.all(Node))
            if is_manager and wanted <= 2:
                return
            role = NodeRole.WORKER if is_manager else NodeRole.MANAGER
            spec: NodeSpec = replace(node.spec, role=role)
            leader.update(
                lambda draft: draft.put(replace(nodes._get_node(draft, name), spec=spec)), lambda _: None
            )

        self.submit(act)
