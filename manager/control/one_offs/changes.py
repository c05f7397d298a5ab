"""Creates and starts the tasks of one-off tasks in a draft, as people ask."""

from random import Random

from msgspec.structs import replace

from covey.derived.stable_revision import current_revision
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.ids import new_id
from covey.model.objects import Meta, Revision, Service, Task, TaskStatus
from covey.model.one_offs import newest_task
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from manager.control.services.changes import get_service, put_service
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE


def create(
    draft: Draft, spec: ServiceSpec, rng: Random, now_ns: int, author: str = "", *, leased: bool = False
) -> Task:
    """Store a one-off task, and return its task, which is only to be prepared. The spec has been validated."""
    if spec.one_off is None:
        raise InvalidArgument("one-off: the spec is that of a service; use `covey service create`")
    service = put_service(draft, spec, rng, author)
    draft.put(replace(service, unstarted=True))
    if leased:
        set_leased(draft, service.id, leased=True)
    return _put_task(draft, current_revision(draft, service), rng, now_ns)


def prepare(
    draft: Draft, service_id: str, rng: Random, now_ns: int, author: str = "", *, leased: bool = False
) -> Task:
    """Return the task that waits for its start. If all have ended, make one."""
    if leased:
        set_leased(draft, service_id, leased=True)
    service, current = _get(draft, service_id)
    tasks = draft.find(Task, BY_SERVICE, service.id)
    last = newest_task(tasks)
    assert last is not None, "the newest task of a slot is never deleted"
    if service.unstarted and last.desired_state.wants_up and not last.status.state.terminal:
        return last
    if not all(task.status.state.terminal for task in tasks):
        raise FailedPrecondition(
            f"{service.name} has not ended; `covey service ps {service.name}` shows its state"
        )
    # A plan that restarts it at this moment conflicts with these writes.
    for task in tasks:
        if task.desired_state.wants_up:
            draft.put(replace(task, desired_state=TaskState.SHUTDOWN))
    revision = next_revision(service, current, current.spec, rng, force=True, author=author)
    draft.put(revision)
    draft.put(replace(adopt(service, current, revision), stopped=False, unstarted=True))
    return _put_task(draft, revision, rng, now_ns, last.meta.created_at_ns)


def start(draft: Draft, task_id: str) -> None:
    """Start a prepared task. One that has been started or stopped stays as it is."""
    task = draft.get(Task, task_id)
    if task is None:
        raise NotFound(f"there is no task {task_id!r}; `covey ps --all` lists one-off tasks")
    service, revision = _get(draft, task.service_id)
    waits = task.desired_state is TaskState.READY and not task.status.state.terminal
    if waits and service.unstarted and not service.stopped:
        desired = TaskState.COMPLETE if revision.spec.mode.kind.job else TaskState.RUNNING
        draft.put(replace(task, desired_state=desired))
        draft.put(replace(service, unstarted=False))


def set_leased(draft: Draft, service_id: str, *, leased: bool) -> None:
    """Begin or end the lease of a one-off task."""
    service, revision = _get(draft, service_id)
    if leased and not (revision.spec.one_off and revision.spec.one_off.auto_remove):
        raise FailedPrecondition(
            f"{service.name} is kept after its end; only a task with --rm can have a lease"
        )
    draft.put(replace(service, leased=leased))


def _get(draft: Draft, service_id: str) -> tuple[Service, Revision]:
    service = get_service(draft, service_id)
    revision = current_revision(draft, service)
    if revision.spec.one_off is None:
        raise FailedPrecondition(f"{service.name} is a service, not a one-off task; use `covey service`")
    return service, revision


def _put_task(draft: Draft, revision: Revision, rng: Random, now_ns: int, after_ns: int = 0) -> Task:
    """Write a task. It is newer than one that was created at `after_ns`, even if that leader's clock was ahead."""
    task = Task(
        id=new_id(rng),
        meta=Meta(created_at_ns=after_ns + 1) if after_ns > now_ns else Meta(),
        service_id=revision.service_id,
        revision_id=revision.id,
        slot=0 if revision.spec.mode.kind.job else 1,
        desired_state=TaskState.READY,
        status=TaskStatus(message="created", at_ns=now_ns),
    )
    draft.put(task)
    return task
