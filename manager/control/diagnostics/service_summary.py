"""A service in one sentence, and what people can do about what is wrong with it."""

from collections import Counter
from collections.abc import Sequence

from covey.model.containers.limits_hit import limits_hit, oom_remedy
from covey.model.data_waits import awaits_data, counted_state
from covey.model.objects import Revision, Service, Task
from covey.model.quantity import counted
from covey.model.services.dependencies import describe_wait, held_for
from covey.model.services.jobs import extent
from covey.model.states import HealthState, TaskState
from covey.model.updates.paused_releases import (
    failed_rollback_remedy,
    is_kept_for_data,
    keeping_remedy,
    paused_stack,
    stack_remedy,
    without_remedies,
)
from manager.scheduler.feasibility import Feasibility
from manager.volumes.data_notes import awaited_notes

S = TaskState


def summarize_service(service: Service, revision: Revision, wanted: Sequence[Task], completed: int) -> str:
    """Say how a service stands. `wanted` are the tasks that are meant to run, `completed` those of a job that have."""
    if service.pending_delete:
        return f"{service.name} is being removed, once its tasks have ended"
    parts = [_counts(service, revision, wanted, completed)]
    parts += awaited_notes(service, wanted)
    waiting = [task for task in wanted if _finds_no_node(task)]
    if waiting:
        reason, count = Counter(task.status.err for task in waiting).most_common(1)[0]
        who = counted(len(waiting), "waits", "wait")
        most = f", {count} of them" if count < len(waiting) else ""
        parts.append(f"{who}{most}: {reason}")
    if (service.awaited or service.hold) and not service.stopped:
        who = "its update" if service.hold and service.hold.serving_revision_id else "it"
        parts.append(f"{who} {describe_wait(service, revision.spec)}")
    if service.allocation_error:
        parts.append(service.allocation_error)
    if service.update_status.state.unfinished and not service.hold:
        parts.append(without_remedies(service.update_status.message, service.name))  # `advice` has them
    return "; ".join(parts)


def _finds_no_node(task: Task) -> bool:
    """Tell whether no node can take a task. One that waits for its data names the remedies itself."""
    pending = task.desired_state.wants_up and task.status.state < S.ASSIGNED
    return pending and bool(task.status.err) and not awaits_data(task)


def _counts(service: Service, revision: Revision, wanted: Sequence[Task], completed: int) -> str:
    mode, name = revision.spec.mode, service.name
    running = sum(counted_state(task) is S.RUNNING and not task.canary for task in wanted)
    if service.stopped:
        left = f"; {len(wanted)} tasks still have to stop" if wanted else ""
        return f"{name} is stopped, and keeps its settings{left}"
    if revision.spec.schedule is not None:
        return f"{name} is a scheduled job, and {running} of its tasks are running"
    if mode.kind.job:
        total = f" of {extent(mode)[0]}" if not mode.kind.everywhere else ""
        return f"{completed}{total} tasks of job {name} have completed, {running} are running"
    if mode.kind.everywhere:
        return f"{running} of {len(wanted)} tasks of {name} are running, one on each suitable node"
    return f"{running} of {mode.replicas} tasks of {name} are running"


def advice(
    service: Service, revision: Revision, tasks: Sequence[Task], feasibility: Feasibility
) -> list[str]:
    """Say what to do, a sentence each; nothing while all is well."""
    name, spec, found = service.name, revision.spec, list[str]()
    if service.stopped:
        return [f"`covey {'service start' if spec.one_off is None else 'start'} {name}` starts it again"]
    if any(map(_finds_no_node, tasks)):
        for filter, nodes in feasibility.ruled_out.items():
            if remedy := filter.explain(nodes).remedy:
                found.append(f"{filter.name}: {remedy}")
    for each in () if service.hold else service.awaited:
        found.append(
            f"`covey service why {each.service}` shows why it is not ready; `covey service "
            f"update --depends-on-rm {each.service} {name}` starts {name} without it"
        )
    if stack := paused_stack(service, revision):
        found.insert(0, f"{stack_remedy(stack)}; `covey stack history {stack}` shows what changed")
        found += (f"`covey service why {each.service}` shows its state" for each in held_for(service))
    elif is_kept_for_data(service):
        found.insert(0, keeping_remedy(name))
    elif service.hold:
        found += _hold_advice(service)
    elif service.update_status.state.paused and service.update_status.is_restart:
        found.append(f"`covey service update {name}` continues the restart")
    elif service.update_status.state.paused and service.update_status.state.rollback:
        found.append(failed_rollback_remedy(name))
    elif service.update_status.state.paused:
        found.append(
            f"`covey service update {name}` continues the rollout, `covey service rollback {name}` rolls it back, "
            f"`covey service history {name}` shows what changed"
        )
    states = {task.status.state for task in tasks}
    if S.FAILED in states:
        found.append(f"`covey service logs {name}` shows the output of its containers")
    elif S.REJECTED in states:  # they had no container, so there is no output
        found.append(f"`covey service ps --no-trunc {name}` shows why nodes rejected its tasks")
    present = [t for t in tasks if not t.status.state.terminal or t.revision_id == service.revision_id]
    if any(task.status.health is HealthState.UNHEALTHY for task in present):
        found.append(f"it has unhealthy tasks: `covey service inspect {name}` shows its health check, if any")
    if any(limits_hit(task).oom_kills for task in present):
        found.append(oom_remedy(spec))
    if any(limits_hit(task).throttled for task in tasks if not task.status.state.terminal):
        found.append("if it is too slow, raise --limit-cpu (deploy.resources.limits.cpus), or add replicas")
    return found


def _hold_advice(service: Service) -> list[str]:
    name = service.name
    found = [f"`covey service why {each.service}` shows its progress" for each in held_for(service)]
    back = f", `covey service rollback {name}` cancels the update" if service.previous_revision_id else ""
    return [*found, f"`covey service update {name}` continues without waiting{back}"]
