"""Asks the check for data what an automatic rollback would take from a service (ADR "One check for data")."""

from collections import defaultdict
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.objects import Revision, Service, Task
from covey.model.risks import Risk, RiskKind
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.services.timeline import Stage
from covey.model.states import HealthState, TaskState
from covey.model.storage import storage_at
from covey.model.updates.stable_revision import current_revision
from manager.data_check.check import find_risks
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_SERVICE, View

from . import revisions

_OF_FILES = (RiskKind.OTHER_FILES, RiskKind.OLDER_FILES, RiskKind.NO_FILES, RiskKind.LEFT_COPY)


def data_obstacle(
    view: View, service: Service, target: Revision, rng: Random, *, with_replicas: bool = False
) -> str:
    """Say which files a rollback to `target` would take from tasks that have served on them; empty if none."""
    current, draft = current_revision(view, service), Draft(view)
    if not any(each.spec.task.container.mounts for each in view.find(Revision, BY_SERVICE, service.id)):
        return ""
    back = revisions.rollback_revision(service, current, target, rng, author="")
    draft.put(
        back := replace(back, spec=replace(back.spec, mode=target.spec.mode)) if with_replicas else back
    )
    draft.put(revisions.begin_rollback(service, current, back, 0))
    for risk in find_risks(draft):
        if risk.service == service.name and risk.kind in _OF_FILES and _may_have_served(view, target, risk):
            return f"it has served on other files at {risk.path}, and would leave what it has written there"
    return ""


def _may_have_served(view: View, target: Revision, risk: Risk) -> bool:
    """Tell whether a task after `target` has served on the files at risk, or too few tasks are kept to tell."""
    history = {each.id: each for each in view.find(Revision, BY_SERVICE, target.service_id)}
    slots, kept = defaultdict[SlotKey, list[Task]](list), get_cluster(view).spec.task_history_per_slot
    for task in view.find(Task, BY_SERVICE, target.service_id):
        slots[slot_key(target.spec.mode.kind, task)].append(task)

    def has_other_files(task: Task) -> bool:
        revision = history[task.revision_id]
        has_other_mount = storage_at(revision.spec, risk.path) != storage_at(target.spec, risk.path)
        return revision.number > target.number and (has_other_mount or risk.left is None)

    for tasks in slots.values():
        new = list(filter(has_other_files, tasks))
        if any(map(_has_served, new)) or 0 <= kept <= len(new) == len(tasks):
            return True
    return False


def _has_served(task: Task) -> bool:
    """A task without a health check that has crashed at its start has not served, although it has run for a moment."""
    status, reached = task.status, task.timeline.reached_ms
    if status.state is TaskState.RUNNING or Stage.HEALTHY in reached:
        return True
    if status.health is not HealthState.NONE or Stage.STARTED not in reached:
        return False
    if status.state is not TaskState.FAILED or Stage.STOPPED not in reached:
        return status.state.terminal
    return reached[Stage.STOPPED] - reached[Stage.STARTED] >= limits.converge_stable_ms
