"""Canaries, and what must hold for them. In the profile "automatic".

* During a trial, only canaries get the new revision, and there are no more of them than the service asks for.
* No preview belongs to its service in any node's table.
* Once faults have stopped, a client promotes all trials, and the rollouts end as usual.
"""

import dataclasses
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.networks.tables import NetworkTable
from covey.model.objects import Revision, Service, Task
from covey.model.specs import Canary, ServiceSpec
from covey.model.states import ServiceModeKind
from covey.model.updates.canaries import canary_count, preview_name
from manager.control.services.changes import promote_service
from manager.store.draft import Draft
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation
from tests.sim.plans import PlannedState

if TYPE_CHECKING:
    from tests.sim.client import Client
    from tests.sim.world import World


def with_canary(world: "World", spec: ServiceSpec) -> ServiceSpec:
    """Give two thirds of the replicated services canaries."""
    rng = Random(f"{world.seed} {spec.name} canary")
    if spec.mode.kind is not ServiceModeKind.REPLICATED or rng.random() < 1 / 3:
        return spec
    return replace(
        spec, canary=Canary(rng.choice((0, 1, 2)), rng.choice(("", "next")), rng.choice((0, 4 * 10**9)))
    )


def promote(client: "Client") -> None:
    """Promote a trial, if its canaries are ready."""

    def change(draft: Draft) -> None:
        if tried := [
            service for service in draft.all(Service) if service.trial and not service.pending_delete
        ]:
            promote_service(draft, client.rng.choice(tried).id, 1)

    client.submit(lambda leader: leader.update(change, lambda _: None))


class CanaryChecker:
    """Follows the trials of all services."""

    def __init__(self, world: "World") -> None:
        self.world = world
        self.promoted: set[str] = set()  # tasks

    def committed(self, commit: Commit, read: PlannedState) -> None:
        for change in commit.changes:
            match change.before, change.after:
                case Task(canary=True), Task(canary=False) as task:
                    self.promoted.add(task.id)
                    if container := self.world.containers.running.get(task.id):
                        self.world.containers.running[task.id] = dataclasses.replace(container, task=task)
                case None, Task() as task if (service := read.get(Service, task.service_id)).trial:
                    self._check_new_task(task, service, read)

    def _check_new_task(self, task: Task, service: Service, read: PlannedState) -> None:
        own, current = read.get(Revision, task.revision_id), read.get(Revision, service.revision_id)
        if (own.restart_generation == current.restart_generation) != task.canary:
            raise InvariantViolation(f"during a trial of revision {current.number}, {task} gets {own.number}")
        if task.canary:
            slots = {
                each.slot
                for each in read.all(Task)
                if each.service_id == service.id and each.canary and each.desired_state.wants_up
            }
            if len(slots) > max(canary_count(current.spec), *(each.before for each in current.scalings), 0):
                raise InvariantViolation(f"{service.name} has canaries in the slots {slots}")

    def on_table(self, table: NetworkTable) -> None:
        history = self.world.history
        for row in table.endpoints:
            task = history.tasks.get(row.task_id)
            if row.service_id and task and preview_name(history.revisions[task.revision_id].spec, task):
                raise InvariantViolation(f"the preview {task.id} gets the traffic of its service")

    def promote_all(self) -> None:
        """Promote whatever holds, now and from now on."""

        def change(draft: Draft) -> None:
            for service in [each for each in draft.all(Service) if each.trial and not each.pending_delete]:
                promote_service(draft, service.id, 1, force=True)

        if (leader := self.world.leader()) is not None:
            leader.update(change, lambda _: None)
        self.world.clock.after(5_000, self.promote_all)
