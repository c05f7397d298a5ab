"""Which slots scaling down removes. The orchestrator and the data check both ask here."""

from collections import Counter
from collections.abc import Callable, Container, Mapping, Sequence

from covey.model.objects import Revision, Service, Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import serves
from covey.model.services.slot_key import SlotKey
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.view import BY_SERVICE, View

from .claims import claimed_slots
from .service_volumes import volumes_of
from .sharing import VolumeSharing


def removal_order(
    view: View,
    service: Service,
    live: Mapping[SlotKey, Sequence[Task]],
    drained: Container[str],
    is_stale: Callable[[Task], bool],
) -> list[SlotKey]:
    """Sort slots, given with their live tasks, in the order in which they are removed.

    Slots with volumes go by their numbers alone. So fewer replicas always mean the same slots, with the same data. Only
    if the copies are declared as separate, and are not those of databases or members, slots that do not serve go first.

    Others go `_by_spread`, but promoted canaries stay longer than the tasks that an update replaces (`is_stale`).
    """
    revisions = view.find(Revision, BY_SERVICE, service.id)
    if claimed_slots(view, service) and any(volumes_of(view, service, each) for each in revisions):
        are_alike = VolumeSharing(view, service).is_dispensable
        idle = {key for key in live if are_alike and not any(serves(view, each) for each in live[key])}
        return sorted(live, key=lambda key: (key in idle, key), reverse=True)
    ranked = _by_spread(live, drained)
    if stable_revision(view, service).spec.canary is not None:
        ranked.sort(
            key=lambda key: any(e.status.state is TaskState.RUNNING and not is_stale(e) for e in live[key])
        )
    return ranked


def _by_spread(live: Mapping[SlotKey, Sequence[Task]], drained: Container[str]) -> list[SlotKey]:
    """Sort slots without regard to their data.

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
