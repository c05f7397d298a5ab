"""The promises about the servers of one host."""

from typing import TYPE_CHECKING

from covey.model.data_waits import awaits_data
from covey.model.objects import Task
from covey.model.states import TaskState
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import RunningContainer
from tests.sim.operations.stack import image_of

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld


def check_alone(world: "FilesWorld", container: RunningContainer) -> None:
    """On a node, two servers never run on the same files, whichever service or slot they belong to."""
    if holder := _holder(world, container):
        raise InvariantViolation(
            f"two servers run on {world.served(container)}: {world.title(holder)} and {world.title(container)}"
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
