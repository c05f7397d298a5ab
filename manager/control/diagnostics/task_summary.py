"""One task in a sentence: where it runs, what it waits for, how it ended."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from covey.model.containers.limits_hit import limits_hit, oom_text, throttling_text
from covey.model.data_waits import awaits_data
from covey.model.names import node_name, place_name
from covey.model.objects import Node, Revision, Service, Task
from covey.model.quantity import counted
from covey.model.reasons import TaskReason, pending_check
from covey.model.services.dependencies import describe_wait
from covey.model.services.members import lacks_other_member
from covey.model.states import Availability, HealthState, NodeState, RestartCondition, SilenceState, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.view import BY_SERVICE, View

S = TaskState
_FAILED = (S.FAILED, S.REJECTED, S.ORPHANED)
_NOT_RUNNING_YET = {
    S.ASSIGNED: "waits for the agent on {node}",
    S.ACCEPTED: "is being prepared on {node}",
    S.PREPARING: "is being prepared on {node} (image, network)",
    S.READY: "is ready on {node}",
    S.STARTING: "is starting on {node}",
}


def task_node_name(view: View, task: Task) -> str:
    """Name the node of a task; empty if it has none, or the node is gone."""
    node = view.get(Node, task.node_id) if task.node_id else None
    return "" if node is None else node_name(node)


def task_name(view: View, service: Service, task: Task) -> str:
    """Name a task without its id: `web.3`, or `agent.w1` if the service is global."""
    revision = view.get(Revision, service.revision_id)
    assert revision is not None, f"the current revision of service {service.name} is there"
    kind = revision.spec.mode.kind
    place = (task_node_name(view, task) if kind.everywhere else "") or place_name(kind, task)
    return f"{service.name}.{place}{' (canary)' if task.canary else ''}"


def summarize_task(view: View, service: Service, task: Task, others: Sequence[Task]) -> str:
    """Say why a task is where it is; `others` are those of the same slot, oldest first."""
    text = "; ".join((_current_state(view, service, task), *_starvation(view, task)))
    earlier = others[: next((at for at, each in enumerate(others) if each.id == task.id), 0)]
    ended = [each for each in earlier if each.status.state in _FAILED]
    if not ended:
        return text
    last = ended[-1]
    times = counted(len(ended), "task")
    where = task_node_name(view, last)
    return f"{text}; {times} before it failed, the last one{f' on {where}' if where else ''}: {_how_it_ended(last)}"


def _starvation(view: View, task: Task) -> Iterator[str]:
    hit, revision = limits_hit(task), view.get(Revision, task.revision_id)
    if revision is None:
        return
    if hit.oom_kills:
        last = datetime.fromtimestamp(hit.oom_at_ns // 1_000_000_000, UTC)
        yield f"{oom_text(hit.oom_kills, revision.spec)}, last at {last:%Y-%m-%d %H:%M} UTC"
    if hit.throttled and not task.status.state.terminal:
        yield throttling_text(revision.spec)


def _current_state(view: View, service: Service, task: Task) -> str:
    status, where = task.status, task_node_name(view, task)
    if status.state.terminal:
        return _ended(view, service, task)
    if not task.desired_state.wants_up:
        return _stopping(view, task, where)
    if awaits_data(task) and status.err:
        return status.err
    if status.reason in (TaskReason.AWAITS_MOUNT, TaskReason.VOLUME_LOST):
        return f"is on {where}, and {status.err}"
    if task.silence is SilenceState.REPLACEABLE:
        return f"gets no traffic, as its node {where} is down; it resumes if the node returns before the task is replaced"
    if status.state < S.ASSIGNED:
        if task.desired_state < S.RUNNING and task.quick_ends:
            return status.message
        return status.err or "is waiting to be scheduled"
    if status.kept_unhealthy:
        return f"runs on {where} without traffic until its health check passes; {status.err}"
    if status.state is S.RUNNING:
        return _running(view, task, where)
    text = _NOT_RUNNING_YET[status.state].format(node=where or task.node_id)
    if status.state is S.STARTING and status.health is HealthState.STARTING:
        text = f"has started on {where}, but {pending_check(status) or 'its health check has not passed yet'}"
    elif status.state is S.STARTING and status.health is HealthState.UNHEALTHY:
        text = f"is unhealthy on {where}, and is being stopped"
    elif status.state <= S.READY and task.desired_state < S.RUNNING:
        text += _why_held_back(view, service, task)
    return f"{text}: {status.err}" if status.err else text


def _why_held_back(view: View, service: Service, task: Task) -> str:
    if task.quick_ends:
        return f", {task.status.message}"
    if service.awaited or service.hold:
        revision = view.get(Revision, service.revision_id)
        assert revision is not None, f"the current revision of service {service.name} is there"
        return f", and {describe_wait(service, revision.spec)}"
    return ", and is waiting for the previous task to stop, or for a delay to pass"


def _running(view: View, task: Task, where: str) -> str:
    text = f"runs on {where or task.node_id}"
    if task.status.health is HealthState.HEALTHY:
        text += f", healthy, last check: {task.status.err}" if task.status.err else ", healthy"
    elif task.status.health is HealthState.UNHEALTHY:
        text += f", {task.status.err or 'unhealthy'}; it gets no traffic and is being stopped"
    if task.move is not None:
        text += f"; rebalancing moved it here from {task.move.from_node}"
    node = view.get(Node, task.node_id)
    if node is not None and node.status.state is not NodeState.READY:
        text += f"; the node is {node.status.state.name.lower()}, so this may be out of date"
        if node.status.keeps_tasks:
            text += "; many nodes are not responding, so it is not replaced for now"
    elif node is not None and node.spec.availability is Availability.DRAIN:
        text += f"; the node is drained: the task stops when {_awaited_by_drain(view, task)}, or at the drain deadline"
    return text


def _awaited_by_drain(view: View, task: Task) -> str:
    service = view.get(Service, task.service_id)
    if service is not None:
        spec, tasks = stable_revision(view, service).spec, view.find(Task, BY_SERVICE, service.id)
        if lacks_other_member(view, spec, tasks, task.slot):
            return "all other replicas are ready"
    return "its replacement is ready"


def _stopping(view: View, task: Task, where: str) -> str:
    if task.status.state < S.ASSIGNED or not where:
        return "was told to stop"
    node = view.get(Node, task.node_id)
    if node is not None and node.status.state is NodeState.DOWN:
        return f"was replaced because its node {where} is down; if the node comes back, the task is stopped there"
    because = f": {task.status.err}" if task.status.err else ""
    if task.lingers and task.status.health is not HealthState.UNHEALTHY:
        return f"lingers on {where}{because} (it serves at its own address until proxies have noticed, then it stops)"
    return (
        f"is stopping on {where}{because} (its connections are drained first, then its grace period starts)"
    )


def _ended(view: View, service: Service, task: Task) -> str:
    end = _how_it_ended(task)
    if task.desired_state > S.SHUTDOWN or task.status.state in (S.SHUTDOWN, S.COMPLETE):
        return end
    revision = view.get(Revision, service.revision_id)
    policy = None if revision is None else revision.spec.task.restart
    if policy is None or service.stopped:
        return end
    if policy.condition is RestartCondition.NONE:
        return f"{end}; it is not restarted, because the restart condition is none"
    if policy.max_attempts:
        return f"{end}; at most {policy.max_attempts} restarts are allowed, so it may not be restarted"
    return end


def _how_it_ended(task: Task) -> str:
    """Say how a task ended."""
    status = task.status
    match status.state:
        case S.COMPLETE:
            return "completed"
        case S.SHUTDOWN:
            return f"was stopped: {status.err.removeprefix('stopped: ')}" if status.err else "was stopped"
        case S.ORPHANED:
            return "was abandoned: its node is gone"
        case _:
            code = "" if status.exit_code is None else f"exit code {status.exit_code}"
            return f"{status.state.name.lower()}: {status.err or code or 'the reason is unknown'}"
