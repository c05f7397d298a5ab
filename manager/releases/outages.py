"""Decides whether a service that is down excuses the errors of a watch, or counts against the change.

| the service that is down | excused |
|---|---|
| the route does not need it: neither is it the route's own, nor does `depends_on` lead to it | no |
| the change has left it alone | yes |
| its node is down, or somebody has stopped it | yes |
| it was changed, and has not served since then or since an excused outage | until its start deadline or a pause |
| it was changed, has served, and has ended by itself | no |
"""

from collections.abc import Iterable, Iterator, Sequence

from covey import limits
from covey.model.data_waits import awaits_data
from covey.model.objects import Service, Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_open_to_clients, serves
from covey.model.states import HealthState, TaskState
from covey.model.updates.stable_revision import current_revision
from manager.orchestrator.dependency_graph import find_named
from manager.orchestrator.slots import age_key
from manager.store.view import BY_SERVICE, View


class Outages:
    """Follows the services of one watch. `crashes` counts the unexcused outages, and `crashed` names the last service.

    It `awaits_first_start` while nothing but the first start of a changed service is an excuse.
    """

    def __init__(self, changed: Iterable[Service], now_ms: int) -> None:
        self.crashes, self.crashed, self.awaits_first_start = 0, "", True
        self._starting_ms = {each.id: now_ms for each in changed}
        self._changed = frozenset(self._starting_ms)
        self._serving = dict[str, list[Task]]()  # by service, at the last look
        self._recovered_ms = 0

    def find_excuse(self, view: View, routed: Service, now_ms: int) -> str:
        """Take the next look. Returns the name of a service whose outage is an excuse; empty if there is none."""
        changed = filter(None, (view.get(Service, id) for id in sorted(self._changed)))
        needed = needed_by(view, routed)
        other, starting, down = "", "", list[str]()
        for service in _with_dependencies(view, [routed, *changed]):
            tasks, spec = view.find(Task, BY_SERVICE, service.id), current_revision(view, service).spec
            is_idle, is_needed = _is_idle(tasks), service.id in needed
            if spec.mode.kind.job or (is_idle and (_has_completed(tasks) or not is_needed)):
                continue
            serving = [task for task in tasks if serves(view, task)]
            if service.id in self._changed:
                self._follow(view, service, serving, now_ms, is_needed=is_needed)
            if serving or not is_needed:
                continue
            down.append(service.id)
            deadline_ms, since_ms = (
                spec.update.start_deadline_ns // 1_000_000,
                self._starting_ms.get(service.id),
            )
            if service.id not in self._changed or is_idle or _waits_for_node(view, tasks):
                other = other or service.name
            elif service.update_status.state.paused and not service.hold:
                continue
            elif since_ms is not None and (not deadline_ms or now_ms < since_ms + deadline_ms):
                starting = starting or service.name
        if other:
            self._recovered_ms = now_ms + limits.error_recovery_ms
            self._starting_ms |= dict.fromkeys(down, now_ms)
        if other or starting:  # what has crashed may have done so for that
            self.crashes, self._starting_ms = 0, dict.fromkeys(down, now_ms) | self._starting_ms
        self.awaits_first_start &= bool(starting) and not other
        return other or starting

    def _follow(
        self, view: View, service: Service, serving: list[Task], now_ms: int, *, is_needed: bool
    ) -> None:
        """Note why a changed service has lost all tasks that served. Exit code 0 is normal for a worker."""
        before, self._serving[service.id] = self._serving.get(service.id, []), serving
        if before and {each.id for each in before}.isdisjoint(each.id for each in serving):
            lost = [view.get(Task, each.id) or each for each in before]
            if now_ms < self._recovered_ms or not all(_ended_by_itself(view, each) for each in lost):
                self._starting_ms[service.id] = now_ms
            elif is_needed or not (_has_completed(lost) or _lacks_dependency(view, service)):
                self.crashes, self.crashed = self.crashes + 1, service.name
        if serving:
            self._starting_ms.pop(service.id, None)


def needed_by(view: View, routed: Service) -> set[str]:
    """Return the ids of a service with a route, and of all that `depends_on` leads to from there."""
    return {each.id for each in _with_dependencies(view, [routed])}


def _is_idle(tasks: Sequence[Task]) -> bool:
    """Tell whether a service is to have no task, other than because its last one has failed for good."""
    if any(task.desired_state.wants_up for task in tasks):
        return False
    return not tasks or max(tasks, key=age_key).status.state is not TaskState.FAILED


def _lacks_dependency(view: View, service: Service) -> bool:
    """Tell whether a service may have crashed for another one that is down."""
    others = (each for each in _with_dependencies(view, [service]) if each.id != service.id)
    groups = (view.find(Task, BY_SERVICE, each.id) for each in others)
    return any(not (_has_completed(tasks) or any(serves(view, task) for task in tasks)) for tasks in groups)


def _has_completed(tasks: Sequence[Task]) -> bool:
    return bool(tasks) and max(tasks, key=age_key).status.state is TaskState.COMPLETE


def _waits_for_node(view: View, tasks: Sequence[Task]) -> bool:
    wanted = (task for task in tasks if task.desired_state.wants_up)
    return any(not is_open_to_clients(view, each) if each.node_id else awaits_data(each) for each in wanted)


def _ended_by_itself(view: View, task: Task) -> bool:
    """`task` has served until now. If it seems to do so still, it has ended and was deleted."""
    status = task.status
    has_ended = status.state in (TaskState.FAILED, TaskState.COMPLETE) or serves(view, task)
    is_lost = status.reason == TaskReason.LOST or not is_open_to_clients(view, task)
    return (has_ended or status.health is HealthState.UNHEALTHY) and not is_lost


def _with_dependencies(view: View, services: Iterable[Service]) -> Iterator[Service]:
    queue = list({each.id: each for each in services}.values())
    seen = {each.id for each in queue}
    for service in queue:
        yield service
        for dependency in current_revision(view, service).spec.depends_on:
            if (found := find_named(view, dependency.service)) is not None and found.id not in seen:
                seen.add(found.id)
                queue.append(found)
