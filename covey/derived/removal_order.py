"""Which slots scaling down removes, if the service claims no volumes."""

from collections import Counter
from collections.abc import Container, Mapping, Sequence

from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.states import TaskState

from .slot_key import SlotKey


def removal_order(live: Mapping[SlotKey, Sequence[Task]], drained: Container[str]) -> list[SlotKey]:
    """Sort slots, given with their live tasks, in the order in which they are removed.

    First those that are on no node or on a drained one, or wait for a disk. Then those on nodes with the most tasks of
    the service, so that the rest is spread evenly; among equals those that do not run, then the highest numbers.
    """
    tasks_on: Counter[str] = Counter()
    ranked: list[tuple[int, bool, int, SlotKey]] = []
    running_on = {key: _running_on(tasks) for key, tasks in live.items()}
    for key in sorted(live, key=lambda key: (not running_on[key], key.number)):
        starting = (task.node_id for task in live[key] if task.status.reason != TaskReason.AWAITS_MOUNT)
        node_id = running_on[key] or next(filter(None, starting), "")
        rank = len(live)
        is_unhealthy = all(task.status.kept_unhealthy for task in live[key])
        if node_id and not is_unhealthy and node_id not in drained:
            tasks_on[node_id] += 1
            rank = tasks_on[node_id]
        ranked.append((rank, not running_on[key], key.number, key))
    ranked.sort(key=lambda entry: entry[:3], reverse=True)
    return [entry[3] for entry in ranked]


def _running_on(live: Sequence[Task]) -> str:
    """Find the node on which a task of a slot runs; empty if none does."""
    running = (task for task in live if task.status.state is TaskState.RUNNING)
    return next((task.node_id for task in running if not task.status.kept_unhealthy), "")
