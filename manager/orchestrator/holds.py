"""Holds: what one deploy of a stack changes starts in the order of `depends_on`.

The deploy gives a `Service.hold` to each service that gets new tasks and depends on another that does
(`manager.control.stacks.order`). Its rollout does not begin, and no task of its new revision starts. Its old tasks go on
as if nothing had been deployed: they serve, and are restarted, moved and added in their old revision.

A dependency is taken off the hold once its new revision has reached its condition: a job has completed; any other service
has finished its rollout, and is up. With the last one the hold ends.

There is no timeout, because new code must not start before its migration has run. The wait is visible instead. The update
status says what is waited for, and is *paused* while a dependency has failed, so that commands end and alerts fire. If
the dependency recovers, the service goes on by itself. Users end a hold by updating the service itself
(`after_update`), or by rolling it back.

All of this is read from the store, so a new leader goes on.

Further rules:

* A service is also held if its dependency is still running a job or an update from an earlier command.
* If the deploy creates both services, the dependent one is held only if it waits for a job to complete, or for a
  service that is itself held. Otherwise `start_order` applies.
* Changes that need no new tasks, such as the replica count and published ports, take effect during a hold.
* If a dependency has canaries that must be promoted by hand, the command exits with 0 and names the held services.
* A dependency has failed if its restart policy allows no further attempt, or if it keeps failing: 5 times soon after
  starting or, without a maximum number of attempts, 3 times after running for longer. One such replica of a job is
  enough; of another service, all must have failed.
* A later deploy that leaves a failed job unchanged only warns, if no service is held for it. But if a service that was
  held for it was rolled back, the next deploy runs the job again and holds the service.
"""

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.names import listed, place_name
from covey.model.objects import ChangedDependency, Hold, Revision, Service, Task, UpdateStatus
from covey.model.services.dependencies import held_for, waits_for
from covey.model.services.jobs import has_timed_out, time_limit_text
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.specs import Dependency, ServiceSpec
from covey.model.states import DependencyCondition, TaskState, UpdateState
from covey.model.updates.stable_revision import current_revision
from covey.model.updates.task_changes import needs_new_tasks
from manager.store.view import BY_SERVICE, View

from .dependency_graph import find_named, find_nearest
from .plan_context import PlanContext
from .revisions import without_hold
from .service_context import ServiceContext
from .slots import age_key, is_live
from .start_order import EXPECTED_NODE_CHECK_MS, has_slots, is_current, is_up

SLOW_FAILURES_MAX = 3  # in a slot that is retried without end; quick ones have `limits.converge_quick_ends`

_FAILED = (TaskState.FAILED, TaskState.REJECTED)


def update_hold(ctx: ServiceContext) -> None:
    """Find out for which dependencies a service is still held, and say so. It goes on in this pass if there is none."""
    service, plan = ctx.service, ctx.plan
    if service.hold is None:
        return
    _renew_prepared_tasks(ctx)
    left = tuple(each for each in service.hold.dependencies if not has_reached(plan, each))
    if left:
        status = replace(_status(plan, service, left), started_at_ns=service.update_status.started_at_ns)
        ctx.service = replace(service, hold=replace(service.hold, dependencies=left), update_status=status)
        if plan.outages.expects_nodes:
            plan.wake_at(plan.now_ms + EXPECTED_NODE_CHECK_MS)
    else:
        ctx.service = replace(service, hold=None, update_status=UpdateStatus())
    if ctx.service != service:
        plan.draft.put(ctx.service)


def after_update(view: View, service: Service, old: ServiceSpec, new: ServiceSpec) -> Service:
    """Return a service after a user has updated it outside a deploy. An update that needs new tasks ends the hold.

    A smaller change, such as a scale, keeps the hold, but not for what the service no longer depends on.
    """
    if service.hold is None or needs_new_tasks(old, new):
        return without_hold(service)
    held = {each.dependency: each for each in service.hold.dependencies}
    left = tuple(held[each] for each in find_nearest(view, new, held.__contains__))
    return replace(service, hold=replace(service.hold, dependencies=left))


def _renew_prepared_tasks(ctx: ServiceContext) -> None:
    """Replace tasks that were prepared for an earlier deploy, so that they do not start when the hold ends."""
    for slot in () if ctx.is_job or ctx.service.stopped else ctx.slots.values():
        if ctx.plan.exhausted:
            return
        held = [task for task in slot.live if ctx.is_held(ctx.plan.revision(task.revision_id))]
        if held and all(not is_current(ctx.plan, ctx.revision, task) for task in held):
            ctx.set_desired(slot, held, TaskState.SHUTDOWN)
            if not slot.live:
                ctx.create(slot, ctx.revision, TaskState.READY)


# --- the progress of a dependency ---


def has_reached(plan: PlanContext, changed: ChangedDependency) -> bool:
    """Tell whether a dependency has reached its condition with the deployed revision, or a newer one."""
    service, condition = find_named(plan.draft, changed.dependency.service), changed.dependency.condition
    if service is None or service.hold or service.trial or _why_not_deployed(plan, service, changed):
        return False
    if plan.revision(service.revision_id).spec.mode.kind.job and describe_failed_task(plan, service):
        return False  # a global job counts as up when its other tasks have completed
    if condition is not DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY and (
        service.update_status.state.paused or is_rolling_out(plan, service)
    ):
        return False
    return is_up(plan, service, condition)


def is_rolling_out(plan: PlanContext, service: Service) -> bool:
    """Tell whether the tasks of a service are being replaced, or are about to be."""
    state, revision = service.update_status.state, plan.revision(service.revision_id)
    if state is not UpdateState.NONE:
        return state.in_progress
    tasks = plan.draft.find(Task, BY_SERVICE, service.id)
    return any(is_live(task) and not is_current(plan, revision, task) for task in tasks)


def describe_failure(plan: PlanContext, changed: ChangedDependency) -> str:
    """Say why a dependency will not reach its condition unless a user acts; empty if it still may."""
    service = find_named(plan.draft, changed.dependency.service)
    if service is None:
        return f"{changed.dependency.service} was removed"
    name, paused = service.name, service.update_status.state.paused
    if why := _why_not_deployed(plan, service, changed):
        return why
    if service.hold:
        return f"{name} waits for a service that has failed (`covey service why {name}`)" if paused else ""
    if why := describe_failed_task(plan, service):
        return why
    return f"the update of {name} is paused (`covey service why {name}`)" if paused else ""


def _why_not_deployed(plan: PlanContext, service: Service, changed: ChangedDependency) -> str:
    """Say why a service will not run the deployed revision; empty if it tries to."""
    name, revision, asked = service.name, plan.revision(service.revision_id), changed.restart_generation
    older = revision.restart_generation < asked <= service.last_revision_number
    if older or (asked < revision.restart_generation and _restores_before(plan, revision, asked)):
        return f"{name} was rolled back (`covey service ps {name}` shows its tasks)"
    if service.stopped:
        return f"{name} is stopped (`covey service start {name}`)"
    return "" if has_slots(plan, revision) else f"{name} is scaled to 0 tasks"


def _restores_before(plan: PlanContext, revision: Revision, number: int) -> bool:
    """Tell whether a revision brings back one before `number`, with a new restart generation as jobs and renewals do."""
    history = {each.number: each for each in plan.draft.find(Revision, BY_SERVICE, revision.service_id)}
    found: Revision | None = revision
    while found is not None and found.restores >= number:
        found = history.get(found.restores)
    return found is not None and found.restores > 0


def awaited_promotions(view: View, service: Service) -> list[str]:
    """Name the services that somebody must promote before a hold can end, also those behind other held services."""
    names, seen, held = list[str](), {service.id}, [service]
    while held:
        for each in held_for(held.pop()):
            if (other := find_named(view, each.service)) is None or other.id in seen:
                continue
            seen.add(other.id)
            held.append(other)
            canary = current_revision(view, other).spec.canary
            if other.trial is not None and other.trial.ready and canary and not canary.promote_ns:
                names.append(other.name)
    return sorted(names)


def cannot_complete(plan: PlanContext, job: Service) -> bool:
    """Tell whether a job has failed, or is held for a service that has."""
    return job.update_status.state.paused if job.hold else bool(describe_failed_task(plan, job))


def describe_failed_task(plan: PlanContext, service: Service) -> str:
    """Say how a service has failed: in one slot if it is a job, else in all of them. Empty if it has not.

    If its rollout is paused, any task that failed is the reason.
    """
    revision = plan.revision(service.revision_id)
    if has_timed_out(service):
        return f"{service.name} {time_limit_text(revision.spec.time_limit_ns)}"
    kind = revision.spec.mode.kind
    slots = defaultdict[SlotKey, list[Task]](list)
    for task in plan.draft.find(Task, BY_SERVICE, service.id):
        if task.desired_state < TaskState.REMOVE and is_current(plan, revision, task):
            slots[slot_key(kind, task)].append(task)
    paused = service.update_status.state.paused and not service.hold
    given_up = [tasks for _, tasks in sorted(slots.items()) if paused or has_slot_failed(revision, tasks)]
    failed = [
        task
        for tasks in given_up
        for task in tasks
        if task.status.state in _FAILED or task.status.kept_unhealthy
    ]
    if not given_up or (len(given_up) < len(slots) and not kind.job):
        return ""
    logs = f"`covey service logs {service.name}` shows its output"
    if not failed:  # the cluster keeps no history of tasks
        return "" if paused else f"{service.name} keeps failing ({logs})"
    last = max(failed, key=age_key)
    code = "" if last.status.exit_code is None else f"exit code {last.status.exit_code}"
    how = "; ".join(
        filter(None, (last.status.err or code, logs if last.status.state is TaskState.FAILED else ""))
    )
    return f"task {service.name}.{place_name(kind, last)} failed" + (f" ({how})" if how else "")


def has_slot_failed(revision: Revision, tasks: Sequence[Task]) -> bool:
    """Tell whether a slot has failed: its last task is not restarted, is in a crash loop, or stays unhealthy."""
    if any(task.status.state is TaskState.COMPLETE for task in tasks):
        return False
    last = max(tasks, key=age_key)
    if last.status.state in _FAILED and not any(task.desired_state.wants_up for task in tasks):
        return True
    if last.quick_ends >= limits.converge_quick_ends or last.status.kept_unhealthy:
        return True
    slow = sum(task.status.state in _FAILED and not task.quick_ends for task in tasks)
    return slow >= SLOW_FAILURES_MAX and not revision.spec.task.restart.max_attempts


def _status(plan: PlanContext, service: Service, left: Sequence[ChangedDependency]) -> UpdateStatus:
    """Say what a service waits for. If one of those has failed, say that alone, and how to go on."""
    for each in left:
        if why := describe_failure(plan, each):
            return UpdateStatus(UpdateState.PAUSED, message=_paused_message(service, each.dependency, why))
    message = waits_for(each.dependency for each in left)
    if names := awaited_promotions(plan.draft, replace(service, hold=Hold(tuple(left)))):
        message = f"waits for the promotion of {listed(names)}: `covey service promote {' '.join(names)}`"
    return UpdateStatus(UpdateState.UPDATING, message=message)


def _paused_message(service: Service, dependency: Dependency, why: str) -> str:
    """Where an earlier version serves, the advice is for the whole stack, and is given once, by whoever shows this."""
    message = f"{waits_for([dependency])}, but {why}"
    if service.hold and service.hold.serving_revision_id:
        return message
    go_on = f"continue without waiting: `covey service update {service.name}`"
    return f"{message}; deploy the stack again to retry, or {go_on}"
