"""Promises about fixed addresses."""

from collections import Counter
from collections.abc import Iterator
from functools import partial
from random import Random

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Endpoint, Network, Node, Task
from covey.model.reasons import TaskReason
from covey.model.specs import IpamConfig, NetworkSpec, ServiceSpec
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.agent import Agent
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import LAN, SUBNETS
from tests.sim.operations.told import Told


def prepare(draft: Draft) -> None:
    """Create the networks. The managers' agents are not simulated, so their nodes would count as not upgraded."""
    for id, subnet in SUBNETS.items():
        kind = {"driver": "macvlan", "options": {"parent": "eth0"}} if id == LAN else {}
        draft.put(Network(id=id, spec=NetworkSpec(name=id, ipam=(IpamConfig(subnet),), **kind)))
    for node in list(draft.all(Node)):
        draft.put(replace(node, description=replace(node.description, feature_level=FEATURE_LEVEL)))


def _fixed(spec: ServiceSpec) -> set[tuple[str, str]]:
    return {(each.target, each.ipv4_address) for each in spec.task.networks if each.ipv4_address}


class OneTaskHasAnAddress(Promise):
    """A task starts with its fixed address, and nodes send only to it. On a LAN, no other task has that address then.

    It also silences the nodes of such tasks, which the usual faults seldom do for long enough.
    """

    def __init__(self, world) -> None:
        super().__init__(world)
        self._excused = set[str]()  # tasks
        self._rng = Random(f"{world.seed} silences")

    def _silence(self, agent: Agent) -> None:
        if agent.running and not self.world.faults_stopped:
            agent.crash()
            self.world.clock.after(self._rng.uniform(5_000, 20_000), lambda: agent.running or agent.boot())

    def on_restore(self) -> None:
        # A restored cluster cannot know what its nodes have run since the backup.
        self._excused |= self.world.history.tasks.keys()

    def on_commit(self, commit: Commit) -> None:
        tables = self.world.tables
        for before, now in ((each.before, each.after) for each in commit.changes if each.kind is Endpoint):
            if before is None or before.standby or now is None or not now.standby:
                continue
            # Services wait for ever here, unless the operator gives their data up.
            is_given_up = tables.get(Task, now.task_id).status.reason == TaskReason.WAIT_ENDED
            if now.network_id == LAN and not is_given_up:
                raise InvariantViolation(f"{now.task_id} loses its address on the LAN before it has ended")
            self._excused.add(now.task_id)  # its node is silent, and cannot know

    def on_start(self, container: RunningContainer) -> None:
        id = container.task.id
        for _, address in _fixed(container.revision.spec):
            users = {
                each.task.id for each in self.world.containers.running.values() if self._uses(each, address)
            }
            if id not in self._excused and users - self._excused != {id}:
                raise InvariantViolation(f"{id} starts, and its address {address} is used by {sorted(users)}")
            if self._rng.random() < 0.3:
                agent = self.world.agent(container.node)
                self.world.clock.after(self._rng.uniform(0, 8_000), partial(self._silence, agent))

    def _uses(self, container: RunningContainer, address: str) -> bool:
        sandbox = self.world.agent(container.node).host.sandboxes.get(container.task.id)
        endpoints = (each.endpoint for each in (sandbox.attachments if sandbox else ()))
        return any(address in each.addresses and not each.standby for each in endpoints)

    def soon(self, told: Told) -> Iterator[str]:
        for network, address in _fixed(told.asked):
            for table in filter(None, (agent.disk.get(("table", network)) for agent in self.world.agents)):
                if Counter(each for row in table.endpoints for each in row.addresses)[address] > 1:
                    yield f"has {address} twice in a node's table"

    def eventually(self, told: Told) -> Iterator[str]:
        for each in self.world.running(told):
            for network, address in _fixed(each.revision.spec):
                table = self.world.agent(each.node).disk.get(("table", network))
                reached = [
                    row.task_id for row in (table.endpoints if table else ()) if address in row.addresses
                ]
                if reached != [each.task.id] or not self._uses(each, address):
                    yield f"is not reached at {address}"
