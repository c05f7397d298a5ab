"""Rebalancing: which services have tasks that may move, and what people are told of a move.

A move is a new task in the slot of an old one, bound to a better node. The new task has the `Task.move`.
"""

from covey.model.objects import Task, TaskMove
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind, ServiceModeKind, UpdateOrder


def is_rebalanced(spec: ServiceSpec) -> bool:
    """Tell whether rebalancing looks at a service at all: not at jobs, one-off tasks and global services."""
    return spec.mode.kind is ServiceModeKind.REPLICATED and spec.one_off is None and spec.mode.replicas > 0


def why_never_moved(spec: ServiceSpec) -> str:
    """Say why the tasks of a replicated service stay where they are; empty if they may move."""
    for mount in spec.task.container.mounts:
        if mount.kind is MountKind.VOLUME or (mount.kind is MountKind.BIND and not mount.read_only):
            return "has a volume or a writable bind mount"
    if spec.mode.replicas == 1 and spec.update.order is not UpdateOrder.START_FIRST:
        return "its only task would stop first; --update-order start-first lets it move"
    return ""


def why_task_stays(task: Task) -> str:
    """Say why a running task stays because of its image, which only its node knows; empty if it may move."""
    if task.status.image_volumes is None:
        return "an older release started its tasks, and does not say whether the image declares a volume"
    return "its image declares a volume" if task.status.image_volumes else ""


def ended_move(before: object, after: object) -> TaskMove | None:
    """Return the move that has ended with this change of a task, if one has."""
    if not isinstance(after, Task) or after.move is None or not after.move.ended:
        return None
    return after.move if isinstance(before, Task) and before.move != after.move else None


def move_text(service: str, slot: int, move: TaskMove) -> str:
    """Return `web.3: w1 -> w2`, with the reason if the move has failed."""
    text = f"{service}.{slot}: {move.from_node} -> {move.to_node}"
    return f"{text} failed: {move.error}" if move.error else text
