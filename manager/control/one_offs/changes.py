"""Creates and starts the tasks of one-off tasks in a draft, as people ask."""

from collections.abc import Sequence
from random import Random

from msgspec.structs import replace

from covey.derived.bindings import counts_as_written
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.ids import new_id
from covey.model.binding_owners import CLUSTER
from covey.model.names import node_name
from covey.model.nodes.past_agents import has_kept_files
from covey.model.objects import Meta, Node, Revision, Service, Task, TaskStatus
from covey.model.one_offs import check_takes_tasks, newest_task, node_with_files
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.updates.stable_revision import current_revision
from manager.allocator.address_claims import claim_addresses
from manager.allocator.ports import services_naming
from manager.control.services.changes import check_ports, get_allowing, get_service, put_service
from manager.control.services.sidecars import require_owner, with_joined_task
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft
from manager.store.lookup import confines_strictly
from manager.store.view import BY_NODE, BY_SERVICE
from manager.volumes.homes import allowed_nodes, homes_of

from .host_ports import check_host_ports


def create(
    draft: Draft,
    spec: ServiceSpec,
    rng: Random,
    now_ns: int,
    author: str = "",
    *,
    leased: bool = False,
    wording: str = "",
) -> Task:
    """Store a one-off task, and return its task, which is only to be prepared. The spec has been validated."""
    if spec.one_off is None:
        raise InvalidArgument(
            "one-off: the spec describes a service, not a single container; use `covey service create`"
        )
    _check_reach(draft, spec)
    service = put_service(draft, with_joined_task(draft, spec), rng, author, docker_wording=wording)
    draft.put(replace(service, unstarted=True, one_off=True))
    if leased:
        set_leased(draft, service.id, leased=True)
    return _put_task(draft, current_revision(draft, service), rng, now_ns)


def _check_reach(draft: Draft, spec: ServiceSpec) -> None:
    """Refuse a container whose constraints keep it from a volume that services have. It would wait for ever."""
    wants = homes_of(draft, spec, 1) if spec.task.container.mounts else ()
    for volume in (e for want in wants if want.binding and want.owner == CLUSTER for e in want.volumes):
        home = draft.get(Node, volume.home)
        has_data = counts_as_written(draft, volume, draft.find(Task, BY_NODE, volume.home))
        if home is not None and has_data and home.id not in allowed_nodes(draft, spec):
            raise FailedPrecondition(
                f"volume {volume.name} is on node {node_name(home)}, which the constraints exclude; run the container "
                "there, or give it another volume"
            )


def prepare(
    draft: Draft, service_id: str, rng: Random, now_ns: int, author: str = "", *, leased: bool = False
) -> Task:
    """Return the task that waits for its start. If all have ended, make one."""
    if leased:
        set_leased(draft, service_id, leased=True)
    service, current = get_one_off(draft, service_id)
    tasks = draft.find(Task, BY_SERVICE, service.id)
    last = newest_task(tasks)
    assert last is not None, "the newest task of a slot is never deleted"
    if service.unstarted and last.desired_state.wants_up and not last.status.state.terminal:
        return last
    _require_files(draft, service.name, tasks)
    get_allowing(draft, service_id, "start")
    if not all(task.status.state.terminal for task in tasks):  # an earlier run, on a node that was lost
        raise FailedPrecondition(
            f"{service.name} has not ended; `covey service ps {service.name}` shows its state"
        )
    check_ports(draft, current.spec, None)
    if current.spec.task.network_of:
        require_owner(draft, current.spec)
    claim_addresses(draft, current.spec, None)
    mark_handled(draft, tasks)
    revision = next_revision(service, current, current.spec, rng, force=True, author=author)
    draft.put(revision)
    draft.put(
        replace(adopt(service, current, revision), stopped=False, unstarted=True, one_off=True, ended=False)
    )
    return _put_task(draft, revision, rng, now_ns, last.meta.created_at_ns)


def mark_handled(draft: Draft, ended: Sequence[Task]) -> None:
    """Keep the restart policy from acting on these tasks. A plan that does so at this moment conflicts."""
    for task in ended:
        if task.desired_state.wants_up:
            draft.put(replace(task, desired_state=TaskState.SHUTDOWN))


def _require_files(draft: Draft, name: str, tasks: Sequence[Task]) -> None:
    """Refuse a start while the node with the files takes no tasks."""
    if not (node_id := node_with_files(tasks)):
        return
    if (node := draft.get(Node, node_id)) is None:
        raise FailedPrecondition(
            f"the files of {name} are on node {node_id}, which has left the cluster; they are in that host's trash "
            f"(`covey trash ls`). To recreate the container without them, use `covey rm -f {name}` and `covey run`"
        )
    if has_kept_files(node):
        check_takes_tasks(node, name)


def start(draft: Draft, task_id: str) -> None:
    """Start a prepared task. One that has been started or stopped stays as it is."""
    task = draft.get(Task, task_id)
    if task is None:
        raise NotFound(f"there is no task {task_id!r}; `covey ps --all` lists single containers")
    service, revision = get_one_off(draft, task.service_id)
    waits = task.desired_state is TaskState.READY and not task.status.state.terminal
    if waits and service.unstarted and not service.stopped:
        check_ports(draft, revision.spec, None)
        check_host_ports(draft, task, service, revision)
        if revision.spec.task.network_of:
            require_owner(draft, revision.spec, TaskState.RUNNING)
        claim_addresses(draft, revision.spec, None)
        for other in services_naming(
            draft, {port.published_port for port in revision.spec.endpoint.ports} - {0}
        ):
            draft.require(other)  # so that it cannot start at the same time
        desired = TaskState.COMPLETE if revision.spec.mode.kind.job else TaskState.RUNNING
        draft.put(replace(task, desired_state=desired))
        draft.put(replace(service, unstarted=False))


def set_leased(draft: Draft, service_id: str, *, leased: bool) -> None:
    """Begin or end the lease of a one-off task."""
    service, revision = get_one_off(draft, service_id)
    if leased and not (revision.spec.one_off and revision.spec.one_off.auto_remove):
        raise FailedPrecondition(
            f"{service.name} is kept after it exits; only a container with --rm can have a lease"
        )
    draft.put(replace(service, leased=leased))


def get_one_off(draft: Draft, service_id: str) -> tuple[Service, Revision]:
    """Return a one-off task that can be changed, with its current revision."""
    service = get_service(draft, service_id)
    revision = current_revision(draft, service)
    if revision.spec.one_off is None:
        raise FailedPrecondition(f"{service.name} is a service, not a single container; use `covey service`")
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
        strict_confinement=confines_strictly(draft, revision.id),
    )
    draft.put(task)
    return task
