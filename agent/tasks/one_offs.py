"""What the tasks of a one-off on this node have to do with each other, and what can change while one runs. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Mapping

from agent.runtime.runtime import Owner
from covey.model.assignments import Assignments
from covey.model.networks import predefined
from covey.model.objects import Revision
from covey.model.one_offs import policy_restarts
from covey.model.routing.routes import uses_ingress
from covey.model.specs import ServiceSpec
from covey.model.states import RestartCondition, TaskState

from .assignment_cache import AssignmentCache
from .events import OneOffRun
from .lifecycle import ActionKind, ContainerPhase, Goal
from .task_record import TaskRecord

_LIVE = (ContainerPhase.CREATED, ContainerPhase.RUNNING)


def owner_of(revision: Revision) -> Owner | None:
    """Return to whom the files of a revision's containers belong, if not to each of them."""
    one_off = revision.spec.one_off
    return None if one_off is None else Owner(revision.service_id, one_off.auto_remove)


def new_run(revision: Revision | None, records: Iterable[TaskRecord]) -> OneOffRun | None:
    """Begin the run of a one-off task, with the image of its earlier ones. None for the task of a service."""
    if revision is None or revision.spec.one_off is None:
        return None
    images = (r.one_off.image for r in records if r.one_off and r.task.service_id == revision.service_id)
    return OneOffRun(
        revision.number, next(filter(None, images), None), limits=revision.spec.task.resources.limits
    )


def runs_by_owner(records: Iterable[TaskRecord]) -> Mapping[str, list[TaskRecord]]:
    """Group the tasks of one-offs. The last of each stands for all: the one that runs, or else the newest."""
    found = defaultdict[str, list[TaskRecord]](list)
    for record in sorted((each for each in records if each.one_off and each.task.service_id), key=_order):
        found[record.task.service_id].append(record)
    return dict(found)


def _order(record: TaskRecord) -> tuple[int, ...]:
    start = record.one_off.start if record.one_off else 0
    runs, stays = record.container is ContainerPhase.RUNNING, record.goal is not Goal.REMOVE
    return runs, stays, start, record.task.restarts, record.timeline.begun_at_ns


def files_are_in_use(record: TaskRecord, records: Iterable[TaskRecord]) -> bool:
    """Tell whether a task has to wait with its container, because another one still has the files."""
    if (
        record.one_off is None
        or record.container is not ContainerPhase.ABSENT
        or record.status.state.terminal
    ):
        return False
    others = (
        each for each in records if each.task.service_id == record.task.service_id and each is not record
    )
    return any(each.container in _LIVE or each.action is ActionKind.CREATE for each in others)


def may_be_changed_by(record: TaskRecord, message: Assignments) -> bool:
    """Tell whether a message may have other networks or limits for a task than it has begun with."""
    return (
        record.one_off is not None
        and record.network_exists
        and (
            any(each.id == record.task.revision_id for each in message.changed.revisions)
            or any(each.task_id == record.task.id for each in message.changed.endpoints)
        )
    )


def is_updating(record: TaskRecord, spec: ServiceSpec, assignments: AssignmentCache) -> bool:
    """Tell whether a container is yet to get the networks and limits of its spec."""
    if record.container not in _LIVE or record.goal >= Goal.STOP:
        return False
    overlays = {each.target for each in spec.task.networks} - set(predefined.NAMES)
    has_ingress = uses_ingress(spec.endpoint) and predefined.kind_of(spec.task.networks) != predefined.NONE
    endpoints = assignments.endpoints_by_task.get(record.task.id, {})
    wanted = len(overlays) + (1 if has_ingress else 0)
    has_endpoints = overlays <= endpoints.keys() and len(endpoints) == wanted
    awaits_address = record.goal is Goal.RUN and any(each.standby for each in endpoints.values())
    return record.outdated or record.action is ActionKind.UPDATE or not has_endpoints or awaits_address


def is_restarting(record: TaskRecord, spec: ServiceSpec, exit_code: int | None) -> bool:
    """Tell whether the policy starts a one-off again whose last run has ended. `record` is its newest task.

    The managers decide that. Until their next task is here, this predicts their decision.
    """
    policy, restarts = spec.task.restart, record.task.restarts
    if record.goal >= Goal.STOP or policy.condition is RestartCondition.NONE:
        return False
    has_run = record.status.state > TaskState.STARTING or record.container is ContainerPhase.RUNNING
    if not has_run or record.goal is Goal.PREPARE:
        return restarts > 0
    return policy_restarts(policy, restarts, failed=exit_code != 0)
