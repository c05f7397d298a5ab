"""Which slots scaling down removes."""

from collections import Counter
from collections.abc import Callable, Container, Mapping, Sequence

from covey.derived.bindings import is_database, is_separate
from covey.model.objects import Service, Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_known_healthy, serves
from covey.model.services.slot_key import SlotKey
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import has_members, local_mounts
from manager.store.view import View

from .binding_upkeep import slots_with_data
from .homes import Indexed


def removal_order(
    view: View,
    service: Service,
    live: Mapping[SlotKey, Sequence[Task]],
    drained: Container[str],
    is_stale: Callable[[Task], bool],
) -> list[SlotKey]:
    """Sort slots, given with their live tasks, in the order in which they are removed.

    Slots with data go by their numbers. So fewer replicas always mean the same slots, with the same data. Slots that do
    not serve go first if they have no data, or it is declared as separate and is not that of a database or a member.

    Others go `_by_spread`, but promoted canaries stay longer than the tasks that an update replaces (`is_stale`).

    During a rollout, the slots without volumes of their own are sorted `_by_health` first.
    """
    spec, indexed = stable_revision(view, service).spec, Indexed(view)
    writes = any(not each.read_only for each in local_mounts(spec))
    has_data = writes and indexed.bindings_of(service.name)
    with_data = set(slots_with_data(indexed, service) if spec.task.container.mounts else ())
    if has_data or with_data:
        tasks = indexed.tasks_of(service.id)
        are_alike = is_separate(spec) and not (has_members(spec) or is_database(spec, tasks))
        spare = (key for key in live if are_alike or not (has_data or key.number in with_data))
        idle = {key for key in spare if not any(serves(view, each) for each in live[key])}
        ranked = sorted(live, key=lambda key: (key in idle, key), reverse=True)
        return ranked if with_data and not are_alike else _by_health(ranked, service, live, is_stale)
    ranked = _by_spread(live, drained)
    if spec.canary is not None:
        ranked.sort(
            key=lambda key: any(e.status.state is TaskState.RUNNING and not is_stale(e) for e in live[key])
        )
    return _by_health(ranked, service, live, is_stale)


def _by_health(
    ranked: list[SlotKey],
    service: Service,
    live: Mapping[SlotKey, Sequence[Task]],
    is_stale: Callable[[Task], bool],
) -> list[SlotKey]:
    """Put the broken slots of an unfinished rollout first. If it is paused, old tasks outlast new ones.

    A new task that follows crashes counts as broken even while it runs.
    """
    state = service.update_status.state
    if not state.unfinished or service.hold or service.trial:
        return ranked

    def worth(task: Task) -> tuple[bool, bool]:
        is_old = is_stale(task)
        return is_known_healthy(task) and (is_old or not task.quick_ends), state.paused and is_old

    return sorted(ranked, key=lambda key: max(map(worth, live[key]), default=(False, False)))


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
