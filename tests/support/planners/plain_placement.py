"""A slow reference implementation of placement: it runs every filter on every node, and places one task at a time."""

from collections.abc import Mapping, Sequence

from covey.model.specs import SpreadPreference
from manager.scheduler.filters import FILTERS, UNLIMITED
from manager.scheduler.node_set import NodeInfo
from manager.scheduler.preferences import applying_to
from manager.scheduler.task_group import TaskGroup


def choose(
    group: TaskGroup, infos: Sequence[NodeInfo], amount: int, replaced: Mapping[str, int]
) -> list[str]:
    """List the nodes that tasks get, in their order: fewer than `amount` if there is no more room."""
    filters = [filter for make in FILTERS if (filter := make()).prepare(group)]
    room = {info: min((filter.capacity(info) for filter in filters), default=UNLIMITED) for info in infos}
    tasks = {info: info.count_tasks(group.service.id) - replaced.get(info.node.id, 0) for info in infos}
    total = {info: info.active_tasks - replaced.get(info.node.id, 0) for info in infos}
    tiers = {info: tuple(each.tier(info) for each, _ in applying_to(group)) for info in infos}
    infos = sorted(infos, key=lambda info: group.last_failure_ms.get(info.node.id, -1))  # breaks ties
    chosen = list[str]()
    for tier in sorted({tiers[info] for info in infos if room[info] > 0}):
        inside = [info for info in infos if room[info] > 0 and tiers[info] == tier]
        order = list[tuple[int, int, int, str]]()
        for _ in range(amount - len(chosen)):
            candidates = inside
            for preference in group.placement.preferences:
                candidates = _emptiest_value(preference, candidates, room, tasks, total)
            best = min(
                (info for info in candidates if room[info] > 0),
                key=lambda info: (tasks[info], total[info], infos.index(info)),
                default=None,
            )
            if best is None:
                break
            order.append((tasks[best], total[best], infos.index(best), best.node.id))
            room[best], tasks[best], total[best] = room[best] - 1, tasks[best] + 1, total[best] + 1
        chosen += [id for *_, id in sorted(order)]
    return chosen


def _emptiest_value(
    preference: SpreadPreference,
    infos: Sequence[NodeInfo],
    room: Mapping[NodeInfo, int],
    tasks: Mapping[NodeInfo, int],
    total: Mapping[NodeInfo, int],
) -> list[NodeInfo]:
    """Return the nodes of the label value that has room and the fewest tasks."""
    by_value = dict[str, list[NodeInfo]]()
    for info in infos:
        value = info.node.spec.labels.get(preference.spread.removeprefix("node.labels."), "")
        by_value.setdefault(value, []).append(info)

    def rank(value: str) -> tuple[int, int, str]:
        inside = by_value[value]
        return sum(tasks[info] for info in inside), sum(total[info] for info in inside), value

    with_room = (value for value, inside in by_value.items() if any(room[info] > 0 for info in inside))
    return by_value.get(min(with_room, key=rank, default=""), [])
