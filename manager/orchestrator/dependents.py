"""Restarts the dependents of a service whose data has gone back in time (`manager.volumes.rewinds`), once it serves.

They may have rows in memory that it no longer has. A *dependent* names it in `depends_on`, or names a job that does.

The restart makes no revision, so rollbacks, releases and deploys see no change. It raises `Service.restart_round`, which
makes the present tasks stale, and an ordinary rollout replaces them. If that fails, it pauses: no revision is to blame.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.derived.serving import serves
from covey.derived.stable_revision import stable_revision
from covey.model.dependencies import run_once
from covey.model.error_limits import open_watch
from covey.model.objects import DataRewind, Dependent, Revision, Service, Task, UpdateStatus
from covey.model.project_data import anonymous_targets
from covey.model.states import TaskState, UpdateState
from covey.model.volumes import has_members
from manager.store.view import BY_DEPENDENCY, BY_SERVICE, View

from .service_context import ServiceContext

SPARED = "--no-restart was given"


def restart_dependents(ctx: ServiceContext) -> bool:
    """Restart the dependents of a service if that is due. Tells whether it has yet to serve for that."""
    draft, rewind = ctx.plan.draft, ctx.service.rewind
    if rewind is None or not rewind.slots:
        return False
    if not all_serve(draft, ctx.service, rewind.slots):
        return True
    dependents = find_dependents(draft, ctx.service, spared=rewind.spares_dependents)
    for each in dependents:
        if not each.obstacle and (service := draft.get(Service, each.service_id)) is not None:
            status = UpdateStatus(
                UpdateState.UPDATING, ctx.plan.now_ns, 0, "restart in progress", is_restart=True
            )
            draft.put(replace(service, restart_round=service.restart_round + 1, update_status=status))
    # While other slots do not serve, the same command may have yet to restore them.
    spares = rewind.spares_dependents and not all_serve(draft, ctx.service)
    ctx.service = replace(ctx.service, rewind=DataRewind((), spares, rewind.count + 1, tuple(dependents)))
    draft.put(ctx.service)
    return False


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
                found += [] if spec.schedule or each.stopped else [Dependent(each.name, each.id, "a job")]
            elif tasks := started_tasks(view, each):
                found.append(Dependent(each.name, each.id, _obstacle(view, each, tasks) or SPARED * spared))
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


def _obstacle(view: View, service: Service, started: Sequence[Task]) -> str:
    spec, status = stable_revision(view, service).spec, service.update_status
    if database_server(spec, view.find(Task, BY_SERVICE, service.id)) is not None:
        return "a database"
    if has_members(spec):
        return "its replicas are members"
    if anonymous_targets(spec) or any(task.status.image_volumes for task in started):
        return "a restart empties its anonymous volumes"
    if any(task.status.image_volumes is None for task in started):
        return "an older release started it, so it may have anonymous volumes"
    if (
        service.hold
        or service.trial
        or open_watch(service)
        or (status.state.unfinished and not status.is_restart)
    ):
        return "its update is unfinished"
    return "its node is down" if all(task.silence for task in started) else ""
