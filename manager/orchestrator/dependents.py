"""Restarts the dependents of a service whose data has gone back in time (`manager.volumes.rewinds`), once it serves.

They may have rows in memory that it no longer has. A *dependent* names it in `depends_on`, or names a job that does.

The restart makes no revision, so rollbacks, releases and deploys see no change. It raises `Service.restart_round`, which
makes the present tasks stale, and an ordinary rollout replaces them. If that fails, it pauses: no revision is to blame.

The rollout follows the service's update settings, without canaries; `covey service update` continues a paused one. A
dependent with an unfinished update, or on a node that is down, is restarted once that has ended, if it still has its
old tasks. A move restarts nobody, and neither does a member that starts empty while others run.
"""

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.model.objects import DataRewind, Dependent, Revision, Service, Task, UpdateStatus
from covey.model.project_data import anonymous_targets
from covey.model.services.dependencies import run_once
from covey.model.services.serving import serves
from covey.model.states import TaskState, UpdateState
from covey.model.updates.error_limits import open_watch
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import has_members
from manager.store.view import BY_DEPENDENCY, BY_SERVICE, View

from .service_context import ServiceContext

SPARED, _JOB = "--no-restart was given", "a job"


def restart_dependents(ctx: ServiceContext) -> bool:
    """Restart the dependents of a service if that is due. Tells whether it has yet to serve for that."""
    _restart_if_owed(ctx)
    draft, rewind = ctx.plan.draft, ctx.service.rewind
    if rewind is None or not rewind.slots:
        return False
    if not all_serve(draft, ctx.service, rewind.slots):
        return True
    dependents = find_dependents(draft, ctx.service, spared=rewind.spares_dependents)
    for each in dependents:
        if (service := draft.get(Service, each.service_id)) is not None and each.is_deferred:
            draft.put(replace(service, restart_owed_ns=ctx.plan.now_ns))
        elif service is not None and not each.obstacle:
            draft.put(_restarted(service, ctx.plan.now_ns))
    # While other slots do not serve, the same command may have yet to restore them.
    spares = rewind.spares_dependents and not all_serve(draft, ctx.service)
    ctx.service = replace(ctx.service, rewind=DataRewind((), spares, rewind.count + 1, tuple(dependents)))
    draft.put(ctx.service)
    return False


def _restart_if_owed(ctx: ServiceContext) -> None:
    """Make up for a deferred restart once its obstacle has passed, unless the tasks were replaced meanwhile."""
    draft, service = ctx.plan.draft, ctx.service
    if not service.restart_owed_ns:
        return
    old = [
        each for each in started_tasks(draft, service) if each.meta.created_at_ns < service.restart_owed_ns
    ]
    found = _as_dependent(draft, service, old) if old else None
    if found is None or not found.is_deferred:
        is_due = found is not None and not found.obstacle
        ctx.service = _restarted(service, ctx.plan.now_ns) if is_due else replace(service, restart_owed_ns=0)
        draft.put(ctx.service)


def _restarted(service: Service, now_ns: int) -> Service:
    status = UpdateStatus(UpdateState.UPDATING, now_ns, 0, "restart in progress", is_restart=True)
    return replace(service, restart_round=service.restart_round + 1, update_status=status, restart_owed_ns=0)


def slot_tasks(view: View, service: Service, slots: Sequence[int] = ()) -> list[list[Task]]:
    """Return the tasks that are meant to run in each of these slots. If it has none of them, all its slots count."""
    mode = stable_revision(view, service).spec.mode
    present = range(1) if mode.kind.everywhere else range(1, mode.replicas + 1)
    found = {slot: list[Task]() for slot in [each for each in slots if each in present] or present}
    for task in view.find(Task, BY_SERVICE, service.id):
        if task.slot in found and _is_wanted(task) and not (task.canary or service.stopped):
            found[task.slot].append(task)
    return list(found.values())


def all_serve(view: View, service: Service, slots: Sequence[int] = ()) -> bool:
    """Tell whether these slots serve, each by all its tasks: an old one may still serve the old data beside a new one."""
    found = slot_tasks(view, service, slots)
    if stable_revision(view, service).spec.mode.kind.everywhere:
        return not service.unloaded and any(serves(view, task) for task in found[0])
    return bool(found) and all(tasks and all(serves(view, task) for task in tasks) for tasks in found)


def find_dependents(view: View, service: Service, *, spared: bool) -> list[Dependent]:
    """List the jobs and the running services that depend on a service, each with the reason not to restart it."""
    found, seen, names = list[Dependent](), {service.id}, [service.name]
    for name in names:  # the queue of the search
        for each in _depending_on(view, name):
            spec = stable_revision(view, each).spec
            if each.id in seen or spec.one_off is not None:
                continue
            seen.add(each.id)
            waiting = (stable_revision(view, other).spec for other in _depending_on(view, each.name))
            if spec.schedule is not None or each.name in run_once([spec, *waiting]):
                names.append(each.name)
                found += (
                    []
                    if spec.schedule or each.stopped
                    else [Dependent(each.name, each.id, _JOB, is_risky=True)]
                )
            elif tasks := started_tasks(view, each):
                dependent = _as_dependent(view, each, tasks)
                if spared:
                    dependent = replace(dependent, obstacle=dependent.obstacle or SPARED, is_deferred=False)
                found.append(dependent)
    return sorted(found, key=lambda each: each.service)


def started_tasks(view: View, service: Service) -> list[Task]:
    """List the tasks of a service whose containers have started, and are meant to run."""
    tasks = () if service.stopped else view.find(Task, BY_SERVICE, service.id)
    return [task for task in tasks if _is_wanted(task) and task.status.state >= TaskState.STARTING]


def _is_wanted(task: Task) -> bool:
    return task.desired_state.wants_up and not task.status.state.terminal


def _depending_on(view: View, name: str) -> list[Service]:
    revisions = view.find(Revision, BY_DEPENDENCY, name)
    services = filter(None, (view.get(Service, id) for id in dict.fromkeys(e.service_id for e in revisions)))
    ids = {each.id for each in revisions}
    return [each for each in services if not each.pending_delete and stable_revision(view, each).id in ids]


def _as_dependent(view: View, service: Service, started: Sequence[Task]) -> Dependent:
    spec, status = stable_revision(view, service).spec, service.update_status
    left = partial(Dependent, service.name, service.id)
    if database_server(spec, view.find(Task, BY_SERVICE, service.id)) is not None:
        return left("a database")
    if has_members(spec):
        return left("its replicas are members")
    if anonymous_targets(spec) or any(task.status.image_volumes for task in started):
        return left("a restart empties its anonymous volumes", is_risky=True)
    if any(task.status.image_volumes is None for task in started):
        return left("an older release started it, so it may have anonymous volumes", is_risky=True)
    is_updating = status.state.unfinished and not status.is_restart
    if service.hold or service.trial or open_watch(service) or is_updating:
        return left(
            "its update is unfinished", is_deferred=True, is_risky=True
        )  # a restart would continue it
    return left("its node is down", is_deferred=True) if all(task.silence for task in started) else left()
