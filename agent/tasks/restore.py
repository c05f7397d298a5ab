"""Makes the records of tasks: of new ones, and after a restart of the agent from its database and the containers."""

from collections.abc import Iterable
from contextlib import suppress

from msgspec.structs import replace

from agent.runtime.runtime import ContainerState, ObservedContainer
from covey import limits
from covey.errors import CoveyError
from covey.model.objects import Revision, Task, TaskStatus, Timeline
from covey.model.placement.sidecars import manages_network
from covey.model.states import HealthState, TaskState

from .assignment_cache import AssignmentCache
from .events import SavedTaskState, StateRestored, VolumeUse
from .lifecycle import ContainerPhase, Goal, goal_of
from .one_offs import new_run
from .task_record import TaskRecord
from .volume_exclusion import volume_use

_PHASES = {
    ContainerState.CREATED: ContainerPhase.CREATED,
    ContainerState.RUNNING: ContainerPhase.RUNNING,
    ContainerState.EXITED: ContainerPhase.EXITED,
}


def recover_records(
    assignments: AssignmentCache, event: StateRestored
) -> tuple[dict[str, TaskRecord], tuple[str, ...]]:
    """One record for each task on disk, as the host has it now; and the ids of containers that belong to no task.

    The lifecycle does the rest: a running container is watched again, an ended one is reported, and a task that was
    started but has no container any more is lost. A task that the managers had removed continues to stop, with its
    grace period. So does a container without a task that runs with a volume: other tasks must wait for its end.
    """
    containers = {each.id: each for each in event.observed}
    records = {}
    for task in assignments.tasks.values():
        saved = event.saved_states.get(task.id) or _never_saved(task)
        records[task.id] = _assigned(assignments, task, saved, containers.get(task.id))
    for task_id in event.saved_states.keys() - records.keys():
        records[task_id] = _removed(task_id, event.saved_states[task_id], containers.get(task_id))
    for each in event.observed:
        if each.id not in records and each.volumes and each.state is ContainerState.RUNNING:
            records[each.id] = _removed(each.id, SavedTaskState(TaskStatus(state=TaskState.RUNNING)), each)
    orphans = tuple(sorted(containers.keys() - records.keys()))
    return records, orphans


def new_record(
    assignments: AssignmentCache, task: Task, others: Iterable[TaskRecord], now_ns: int
) -> TaskRecord:
    """The record of a task of which this node has nothing. The managers may know that it has run here before."""
    status = task.status if task.status.state >= TaskState.ASSIGNED else TaskStatus(state=TaskState.ASSIGNED)
    record = TaskRecord(task, goal_of(task.desired_state), status)
    revision = assignments.revisions.get(task.revision_id)
    if status.state is TaskState.ASSIGNED:
        record.timeline = Timeline(begun_at_ns=now_ns)
    record.grace_ms = grace_period_ms(revision)
    record.drain.update(assignments, task)
    record.one_off = new_run(revision, others)
    return record


def grace_period_ms(revision: Revision | None) -> int:
    """How long a task of this revision may take to end after its stop signal; the default if the revision is unknown."""
    grace_ns = limits.stop_grace_ns if revision is None else revision.spec.task.container.stop_grace_ns
    return max(1, grace_ns // 1_000_000)


def _never_saved(task: Task) -> SavedTaskState:
    """The state of a task whose assignment is on disk, but nothing else: the agent had received it and no more."""
    return SavedTaskState(TaskStatus(state=max(TaskState.ASSIGNED, task.status.state)))


def _status(saved: SavedTaskState) -> TaskStatus:
    return replace(
        saved.status,
        reason=saved.reason,
        image_volumes=saved.image_volumes,
        limits_hit=saved.limits_hit,
        database=saved.database,
        inspection=saved.inspection,
        ports=saved.ports,
        kept_unhealthy=saved.kept_unhealthy,
    )


def _assigned(
    assignments: AssignmentCache, task: Task, saved: SavedTaskState, container: ObservedContainer | None
) -> TaskRecord:
    record = TaskRecord(
        task, goal_of(task.desired_state), _status(saved), netns=saved.netns, timeline=saved.timeline
    )
    record.check, record.health, record.unhealthy_reason = saved.check, saved.status.health, saved.unhealthy
    record.one_off = saved.one_off or new_run(assignments.revisions.get(task.revision_id), ())
    record.outdated = record.one_off is not None
    if saved.kept_unhealthy or (record.check is not None and record.shown_health is HealthState.NONE):
        record.health = HealthState.STARTING  # it may recover, or the container has not been started yet
    record.drain.update(assignments, task)
    record.grace_ms = grace_period_ms(assignments.revisions.get(task.revision_id))
    record.volumes = saved.volumes
    revision = assignments.revisions.get(task.revision_id)
    manages = revision is not None and manages_network(
        revision.spec.task.container
    )  # earlier releases did not save it
    record.self_managed = saved.self_managed or (manages and saved.status.state >= TaskState.STARTING)
    if (
        container is not None
        and revision is not None
        and not (saved.volumes and saved.volumes.command_digest)
    ):
        with suppress(CoveyError):  # then the container says which it has
            record.volumes = volume_use(task, revision.spec, assignments.expanded_revision(task))
        if (
            record.volumes and saved.volumes
        ):  # older agents saved less, but a template may give another name by now
            record.volumes = replace(
                record.volumes, names=saved.volumes.names, writable=saved.volumes.writable
            )
    if container is not None:
        _take_over(record, container, networks_known=task.revision_id in assignments.revisions)
    return record


def _removed(task_id: str, saved: SavedTaskState, container: ObservedContainer | None) -> TaskRecord:
    """A task that the managers have removed, but of which something is left on the host."""
    record = TaskRecord(
        Task(id=task_id, owner_id=saved.owner_id),
        Goal.REMOVE,
        _status(saved),
        netns=saved.netns,
        volumes=saved.volumes,
    )
    record.grace_ms = saved.grace_ms or grace_period_ms(None)
    if container is not None:
        _take_over(record, container, networks_known=False)
    return record


def _take_over(record: TaskRecord, container: ObservedContainer, *, networks_known: bool) -> None:
    record.container = _PHASES[container.state]
    record.status = replace(record.status, paused=container.paused)
    record.exit, record.pid, record.stop_signal = container.exit, container.pid, container.stop_signal
    if record.volumes is None and container.volumes:
        record.volumes = VolumeUse(container.volumes, container.volumes)
    was_ready = record.netns and record.status.state >= TaskState.READY
    if record.container is ContainerPhase.CREATED and not was_ready:
        # The agent ended before it had saved the namespace's path and the health check: create the container again.
        record.container = ContainerPhase.EXITED
    record.network_exists = networks_known and record.container in (
        ContainerPhase.CREATED,
        ContainerPhase.RUNNING,
    )
