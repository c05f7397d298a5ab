"""The promise about sidecars. Those about data and replicas hold for them as for any service."""

from collections.abc import Iterator

from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.promise import Promise
from tests.sim.operations.told import Told


class SidecarsRunWithTheirOwners(Promise):
    """A sidecar starts in the network of its owner's task, stops before that, and is killed if that ends first."""

    def on_start(self, container: RunningContainer) -> None:
        if name := container.revision.spec.task.network_of:
            # The owner may have crashed just now, which the agent has yet to see.
            owner = self.world.history.tasks.get(container.task.owner_id)
            if (
                owner is None
                or owner.node_id != container.node
                or owner.id not in self.world.containers.started
            ):
                raise InvariantViolation(f"{container.task.id} starts on {container.node} without {name}")

    def on_stop_signal(self, task_id: str) -> None:
        running = self.world.containers.running
        if task_id not in running:
            return
        tasks = self.world.agent(running[task_id].node).tasks
        if (record := tasks.records.get(task_id)) and record.has_old_files(tasks.assignments.told):
            return  # "Run a sidecar" in the manual: what it wrote meanwhile would be given up
        for each in running.values():
            if each.task.owner_id == task_id:
                raise InvariantViolation(f"{task_id} is stopped before its sidecar {each.task.id}")

    def soon(self, told: Told) -> Iterator[str]:
        for each in self.world.running(told):
            if each.task.owner_id and each.task.owner_id not in self.world.containers.running:
                yield f"still runs {each.task.id} without its owner"
