"""Promises about fixed addresses."""

from collections import Counter
from collections.abc import Iterator

from covey.model.objects import Endpoint, Node
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import LAN
from tests.sim.operations.told import Told


def _fixed(spec: ServiceSpec) -> set[tuple[str, str]]:
    return {(each.target, each.ipv4_address) for each in spec.task.networks if each.ipv4_address}


class OneTaskHasAnAddress(Promise):
    """A task starts with its fixed address, and nodes send only to it. On a LAN, no other task has that address then."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._excused = set[str]()  # tasks

    def on_restore(self) -> None:
        # A restored cluster cannot know what its nodes have run since the backup.
        self._excused |= self.world.history.tasks.keys()

    def on_commit(self, commit: Commit) -> None:
        tables = self.world.tables
        for each in (change.after for change in commit.changes if isinstance(change.after, Endpoint)):
            node = tables.get(Node, each.node_id)
            if each.standby and each.network_id != LAN and node and node.status.state is NodeState.DOWN:
                self._excused.add(each.task_id)  # an overlay's address leaves a silent node at once

    def on_start(self, container: RunningContainer) -> None:
        id = container.task.id
        for _, address in _fixed(container.revision.spec):
            users = {
                each.task.id for each in self.world.containers.running.values() if self._uses(each, address)
            }
            if id not in self._excused and users - self._excused != {id}:
                raise InvariantViolation(f"{id} starts, and its address {address} is used by {sorted(users)}")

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
