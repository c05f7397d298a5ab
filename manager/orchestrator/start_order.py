"""Start order: the tasks of a service wait until the services that it depends on are up.

They wait only when the service as a whole comes up: after it was created, after it was stopped and started again, and
after an outage of all nodes (`outage`). At these moments `Service.awaited` gets all its dependencies. Tasks are prepared
meanwhile, so that their images are there. Once nothing is awaited any more, all of them may start, and from then on
nothing holds them up: a database that is down must not keep the web servers from being restarted, updated or moved to
another node.

When the wait ends:

* A dependency counts as up as soon as one of its tasks is, other than a preview. A job must be complete.
* A dependency that is stopped or has no replicas, or which itself depends on the service, is ignored. So is one that does
  not exist, after a moment: the services of a stack may be created in any order.
* A version that has served does not wait for the job of a newer release, or for one that has failed.
* After the start deadline of the service's updates, its tasks start anyway.

`Service.awaited` is in the store, so a new leader goes on waiting. Only the start deadline restarts.

What one deploy of a stack changes is ordered more strictly, and without a timeout: see `holds`.

A job with a schedule is ignored too. Changing the dependencies replaces no task, and applies at once to a service that
still waits.
"""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Node, Revision, Service, Task
from covey.model.services.jobs import extent
from covey.model.services.serving import is_healthy, is_preview
from covey.model.services.slot_key import slot_key
from covey.model.specs import Dependency
from covey.model.states import DependencyCondition, HealthState, ServiceModeKind, TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.view import BY_SERVICE

from .dependency_graph import find_cycle, find_named
from .plan_context import PlanContext
from .service_context import ServiceContext, fits
from .slots import is_live

# How often a new leader polls which agents have registered, while services wait for others.
EXPECTED_NODE_CHECK_MS = 250


HasFailed = Callable[[PlanContext, Service], bool]


def update_awaited(ctx: ServiceContext, has_failed: HasFailed) -> None:
    """Find out for which dependencies the tasks of a service still wait. They start in this pass if there is none."""
    service, tracker, plan = ctx.service, ctx.tracker, ctx.plan
    if service.stopped or not (service.awaited or tracker.after_outage):
        tracker.awaiting_since_ms = None
        return
    if tracker.awaiting_since_ms is None:
        tracker.awaiting_since_ms = plan.now_ms
    awaited = () if _has_started(ctx) or _is_overdue(ctx) else _find_awaited(ctx, has_failed)
    if service.awaited or not awaited:
        tracker.after_outage = False
    if awaited and plan.outages.expects_nodes:
        plan.wake_at(plan.now_ms + EXPECTED_NODE_CHECK_MS)  # nothing is written when one registers
    if awaited != service.awaited:
        ctx.service = replace(service, awaited=awaited)
        plan.draft.put(ctx.service)


def _has_started(ctx: ServiceContext) -> bool:
    return any(_has_run(ctx.plan, task) for task in ctx.live_tasks())


def _is_overdue(ctx: ServiceContext) -> bool:
    """Tell whether the tasks have waited for as long as they may; 0 means no limit."""
    deadline_ms = ctx.revision.spec.update.start_deadline_ns // 1_000_000
    return deadline_ms > 0 and _has_waited(ctx, deadline_ms)


def _has_waited(ctx: ServiceContext, ms: int) -> bool:
    """Tell whether the tasks have waited for `ms`. If not, set a timer for then."""
    assert ctx.tracker.awaiting_since_ms is not None, "it was set before"
    until_ms = ctx.tracker.awaiting_since_ms + ms
    if until_ms > ctx.plan.now_ms:
        ctx.plan.wake_at(until_ms)
    return until_ms <= ctx.plan.now_ms


def _find_awaited(ctx: ServiceContext, has_failed: HasFailed) -> tuple[Dependency, ...]:
    """List the dependencies that are not up, except those that form a cycle."""
    plan, spec, found = ctx.plan, ctx.revision.spec, list[Dependency]()
    for dependency in spec.depends_on:
        service = find_named(plan.draft, dependency.service)
        if service is None:
            up = _has_waited(ctx, limits.missing_dependency_ms)
        else:
            up = is_up(plan, service, dependency.condition) or _served_without(
                ctx, dependency, service, has_failed
            )
        if not up and not find_cycle(plan.draft, spec, dependency.service):
            found.append(dependency)
    return tuple(found)


def _served_without(
    ctx: ServiceContext, dependency: Dependency, other: Service, has_failed: HasFailed
) -> bool:
    """Tell whether a dependency is a job that the version which is to start has already served without."""
    completes = dependency.condition is DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY
    if not (completes or ctx.plan.revision(other.revision_id).spec.mode.kind.job):
        return False
    if ctx.service.hold:
        return bool(ctx.service.hold.serving_revision_id)
    # A first start begins with all dependencies awaited, and one after an outage with none.
    has_served = bool(ctx.revision.restores) or dependency not in ctx.service.awaited
    return has_served and has_failed(ctx.plan, other)


def is_up(plan: PlanContext, service: Service, condition: DependencyCondition) -> bool:
    """Tell whether a service meets a condition of `depends_on`. One that is to have no tasks always does."""
    revision = stable_revision(plan.draft, service)
    if service.stopped or not has_slots(plan, revision):
        return True
    tasks = [
        task for task in plan.draft.find(Task, BY_SERVICE, service.id) if not is_preview(plan.draft, task)
    ]
    if condition is DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY:
        return _has_completed(plan, revision, tasks)
    if any(_satisfies(plan, task, condition) for task in tasks):
        return True
    return not any(map(_is_unfinished, tasks)) and _has_completed(plan, revision, tasks)


def has_slots(plan: PlanContext, revision: Revision) -> bool:
    """Tell whether a service with this revision is to have any task now. Nobody waits for a scheduled job."""
    if revision.spec.schedule is not None:
        return False
    if revision.spec.mode.kind.everywhere:
        return any(fits(revision, node) for node in plan.draft.all(Node))
    return revision.spec.mode.kind.job or revision.spec.mode.replicas > 0


def _satisfies(plan: PlanContext, task: Task, condition: DependencyCondition) -> bool:
    """Tell whether a task has started, or is healthy. With a health check, it runs only once that has passed."""
    if not is_live(task) or not _has_run(plan, task):
        return False
    return is_healthy(task) or condition is DependencyCondition.SERVICE_STARTED


def _has_run(plan: PlanContext, task: Task) -> bool:
    """Tell whether the container of a live task has started and still runs; it may not have passed its health check."""
    checked = task.status.state is TaskState.STARTING and task.status.health is not HealthState.NONE
    if not checked and task.status.state is not TaskState.RUNNING:
        return False
    return plan.outages.has_survived(task) and not plan.is_down(task.node_id)


def _is_unfinished(task: Task) -> bool:
    """Tell whether a task runs or is to run, or ended and may yet be followed by another."""
    done = task.desired_state is TaskState.COMPLETE and task.status.state is TaskState.COMPLETE
    return task.desired_state.wants_up and not done


def _has_completed(plan: PlanContext, revision: Revision, tasks: Sequence[Task]) -> bool:
    """Tell whether the current revision has completed: a job in all its slots, any other service in one."""
    mode = revision.spec.mode
    current = [task for task in tasks if is_current(plan, revision, task)]
    done = {slot_key(mode.kind, task) for task in current if task.status.state is TaskState.COMPLETE}
    if mode.kind is ServiceModeKind.REPLICATED_JOB:
        return len(done) >= extent(mode)[0]
    return bool(done) and not (mode.kind.job and any(map(_is_unfinished, current)))


def is_current(plan: PlanContext, revision: Revision, task: Task) -> bool:
    """Tell whether a task has the restart generation of a revision."""
    return plan.revision(task.revision_id).restart_generation == revision.restart_generation
