"""The promises about database servers that have the same files."""

from typing import TYPE_CHECKING

from covey.model.data_waits import awaits_data
from covey.model.objects import Task
from covey.model.risks import RiskKind
from covey.model.states import TaskState
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.files import stack
from tests.sim.operations.stack import image_of

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld


def check_alone(world: "FilesWorld", container: RunningContainer) -> None:
    """On a node, two servers never run on the same files, whichever service or slot they belong to."""
    if holder := _holder(world, container):
        raise InvariantViolation(
            f"two servers run on {world.served(container)}: {world.title(holder)} and {world.title(container)}"
        )


def check_file_server(world: "FilesWorld", container: RunningContainer) -> None:
    """No node sees the servers of another one. A second one starts only by an accepted risk, or at the end of a wait."""
    place, spec = world.served(container), container.revision.spec
    if not (place and place.is_on_server and stack.is_plainly_server(spec)):
        return
    if world.ledger.homes[place].may_leave or any(e.kind is RiskKind.SECOND_SERVER for e in world.risks):
        return
    for other in world.containers.running.values():
        is_server = world.served(other) == place and stack.is_plainly_server(other.revision.spec)
        is_replaced = (
            other.task.service_id == container.task.service_id and other.task.slot == container.task.slot
        )
        if is_server and other.node != container.node and (is_replaced or world.is_wanted(other)):
            raise InvariantViolation(
                f"{world.title(container)} is a second server on {place}, beside {world.title(other)} on {other.node}"
            )


def check_nothing_else_waits(world: "FilesWorld") -> None:
    """At rest, only a server waits on its node, and only for another server. A backup tool neither waits nor blocks."""
    for task in world.tables.all(Task):
        is_prepared = task.desired_state is TaskState.RUNNING and task.status.state is TaskState.READY
        if is_prepared and world.agent(task.node_id).running and not awaits_data(task):
            waiting = world.container_of(task)
            if not _holder(world, waiting):
                raise InvariantViolation(
                    f"{world.title(waiting)} ({image_of(waiting.revision.spec)}) waits, and no server is in its "
                    f"way: {task.status.err}"
                )


def _holder(world: "FilesWorld", container: RunningContainer) -> RunningContainer | None:
    place = world.served(container)
    others = (each for each in world.containers.running.values() if each.task.id != container.task.id)
    return next((e for e in others if place and e.node == container.node and world.served(e) == place), None)
