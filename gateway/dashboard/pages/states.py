"""Sums up the state of a task, a service and a node in a word and a tone, so that all pages agree. Pure.

Why it is so is not said here: the managers explain that.
"""

import re
from collections.abc import Collection, Container, Iterable
from typing import Literal, NamedTuple

from covey import limits
from covey.client.views import ServiceDetail
from covey.model.canaries import stable_revision
from covey.model.missing_data import awaited_data
from covey.model.names import node_name, place_name
from covey.model.objects import Node, Service, Task
from covey.model.schedules import last_run
from covey.model.service_counts import count_tasks
from covey.model.states import Availability, HealthState, NodeRole, NodeState, RunState, TaskState
from covey.wording.tasks import wanted_completions
from covey.wording.text import enum_text

from ...read_model import StateTables

Tone = Literal["bad", "warn", "busy", "ok", "idle"]
TONES: tuple[Tone, ...] = ("bad", "warn", "busy", "ok", "idle")
"""The most urgent first."""

_FAILED = (TaskState.FAILED, TaskState.REJECTED, TaskState.ORPHANED)
_RUNNING = TaskState.RUNNING  # enum lookups are slow


class Standing(NamedTuple):
    """How something stands, for the macro `badge`."""

    tone: Tone
    word: str


class ShownService(NamedTuple):
    """A service as lists show it. `failure` is the last failed task of a slot that has not recovered."""

    detail: ServiceDetail
    standing: Standing
    failure: Task | None


def task_tone(task: Task) -> Tone:
    """Return the tone of a task by itself. Whether a failure is still current, `current_failures` says."""
    status = task.status
    if status.state.terminal:
        return "bad" if status.state in _FAILED else "idle"
    if status.health is HealthState.UNHEALTHY:
        return "bad"
    if not task.desired_state.wants_up:
        return "idle"
    if task.silence:
        return "warn"
    if status.state is _RUNNING:
        return "ok"
    return "warn" if status.err and status.state < TaskState.STARTING else "busy"


def tasks_of(tables: StateTables, service_id: str) -> Collection[Task]:
    """Return all tasks of a service."""
    return tables.tasks_of.get(service_id, {}).values()


def detail_of(tables: StateTables, service: Service) -> ServiceDetail:
    """Return a service as the API does, but for the sentences about its data."""
    revision = tables.revision[service.revision_id]
    stable = stable_revision(service, tables.revision.__getitem__)
    counts = count_tasks(stable, tasks_of(tables, service.id), tables.revision)
    return ServiceDetail(service, revision, *counts, stable_revision=stable if service.trial else None)


def current_failures(tables: StateTables, detail: ServiceDetail, now_ns: int) -> list[Task]:
    """List the last task that failed in each slot that has not recovered, the newest first.

    A slot has recovered once a later task has completed, was stopped, or runs. After failures in a row, it must run for
    as long as the managers demand before they forget those.
    """
    tasks, spec = tasks_of(tables, detail.service.id), detail.revision.spec
    if detail.service.stopped or not any(task.status.state in _FAILED for task in tasks):
        return []
    run = last_run(detail.service)
    found = dict[str, Task]()
    for task in sorted(tasks, key=lambda each: (each.meta.created_at_ns, each.meta.version)):
        place, state = place_name(spec.mode.kind, task) + "+" * task.canary, task.status.state
        if state in _FAILED:
            if _is_still_wanted(tables, detail, task) and (run is None or task.run == run.number):
                found[place] = task
        elif state.terminal or (state is _RUNNING and _is_stable(task, now_ns)):
            found.pop(place, None)
    return sorted(found.values(), key=lambda each: -each.status.at_ns)


def _is_stable(task: Task, now_ns: int) -> bool:
    return not task.quick_ends or now_ns - task.status.at_ns >= limits.restart_stable_ms * 1_000_000


def _is_still_wanted(tables: StateTables, detail: ServiceDetail, task: Task) -> bool:
    """Tell whether the slot of a task is still one that the service should fill."""
    mode = detail.stable.spec.mode
    if task.desired_state is TaskState.REMOVE or (task.canary and detail.service.trial is None):
        return False
    if mode.kind.job:
        own = tables.revision.get(task.revision_id)
        is_current = own is not None and own.restart_generation == detail.revision.restart_generation
        return is_current or detail.revision.spec.schedule is not None
    if mode.kind.everywhere:
        node = tables.node.get(task.node_id)
        return node is not None and node_standing(node).tone == "ok"
    return task.canary or task.slot <= mode.replicas


def shown_service(tables: StateTables, service: Service, now_ns: int) -> ShownService:
    """Sum up a service."""
    detail = detail_of(tables, service)
    failures = current_failures(tables, detail, now_ns)
    standing = _by_settings(detail) or _by_tasks(detail, tasks_of(tables, service.id), bool(failures))
    return ShownService(detail, standing, failures[0] if failures else None)


def shown_services(tables: StateTables, now_ns: int) -> list[ShownService]:
    """Sum up all services but one-off tasks, ordered by name."""
    services = (s for s in tables.service.values() if tables.revision[s.revision_id].spec.one_off is None)
    return [shown_service(tables, each, now_ns) for each in sorted(services, key=lambda s: by_name(s.name))]


def _by_settings(detail: ServiceDetail) -> Standing | None:
    service, schedule, run = detail.service, detail.revision.spec.schedule, last_run(detail.service)
    update = service.update_status.state
    if service.pending_delete:
        return Standing("idle", "Removing")
    if service.stopped:
        return Standing("idle", "Stopped")
    if service.allocation_error or (service.schedule is not None and service.schedule.error):
        return Standing("bad", "Blocked")
    if update.paused:
        return Standing("bad", "Rollback paused" if update.rollback else "Update paused")
    if schedule is None or (run is not None and run.state is RunState.RUNNING):
        return None
    if schedule.suspended:
        return Standing("idle", "Suspended")
    failed = run is not None and run.state is RunState.FAILED
    return Standing("bad", "Run failed") if failed else Standing("ok", "Scheduled")


def _by_tasks(detail: ServiceDetail, tasks: Iterable[Task], is_failing: bool) -> Standing:
    service, update = detail.service, detail.service.update_status.state
    late = [
        task
        for task in tasks
        if task.desired_state.wants_up and (task.status.state < _RUNNING or task.silence)
    ]
    if any(map(awaited_data, late)):
        return Standing("bad", "Waits for data")
    if is_failing:
        return Standing("bad", "Failing")
    if any(task_tone(task) == "warn" for task in late):
        return Standing("warn", "Degraded" if detail.running else "Pending")
    if service.awaited or service.hold:
        return Standing("busy", "Waiting")
    if service.trial is not None:
        return Standing("busy", "Canaries ready" if service.trial.ready else "Canaries starting")
    if update.in_progress:
        return Standing("busy", "Rolling back" if update.rollback else "Updating")
    if late:
        return Standing("busy", "Starting")
    if detail.revision.spec.mode.kind.job:
        is_done = not detail.running and detail.completed >= wanted_completions(detail)
        return Standing("ok", "Complete") if is_done else Standing("busy", "Running")
    if detail.running < detail.desired:
        return Standing("warn", "Degraded" if detail.running else "Ended")
    return Standing("ok", "Running") if detail.desired else Standing("idle", "No tasks")


def node_standing(node: Node, impaired: Container[str] = ()) -> Standing:
    """Sum up a node. `impaired` has the ids of the nodes with conditions."""
    state = node.status.state
    if state is not NodeState.READY:
        return Standing("bad" if state is NodeState.DOWN else "warn", enum_text(state).capitalize())
    if node.id in impaired:
        return Standing("warn", "Impaired")
    if node.spec.availability is not Availability.ACTIVE:
        return Standing("idle", enum_text(node.spec.availability).capitalize())
    return Standing("ok", "Ready")


def by_name(name: str) -> list[str]:
    """Return a key by which `w2` comes before `w10`."""
    return [part.zfill(20) if part.isdigit() else part for part in re.split("([0-9]+)", name)]


def ordered_nodes(tables: StateTables) -> list[Node]:
    """List the managers, then the workers, each by name."""
    return sorted(
        tables.node.values(), key=lambda n: (n.role is NodeRole.WORKER, by_name(node_name(n)), n.id)
    )
