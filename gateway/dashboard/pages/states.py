"""Sums up the state of a task, a service and a node in a word and a tone, so that all pages agree. Pure.

Whether a service has a problem, `covey.problems` says. Why it is so, the managers explain.
"""

import re
from collections.abc import Collection, Container, Iterable
from typing import Literal, NamedTuple

from covey.client.views import ServiceDetail
from covey.model.names import node_name
from covey.model.objects import Node, Service, Task
from covey.model.problem import ProblemKind
from covey.model.services.schedules import last_run
from covey.model.services.service_counts import count_tasks
from covey.model.states import Availability, HealthState, NodeRole, NodeState, RunState, TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.problems.facts import ProblemFacts
from covey.problems.failures import FAILED_STATES
from covey.problems.routes import failing
from covey.problems.services import ServiceCheck
from covey.wording.tasks import wanted_completions
from covey.wording.text import enum_text

from ...read_model import StateTables, TablesView
from .problems import facts_of

Tone = Literal["bad", "warn", "busy", "ok", "idle"]
TONES: tuple[Tone, ...] = ("bad", "warn", "busy", "ok", "idle")
"""The most urgent first."""

_LESSER_KINDS = (
    ProblemKind.SERVICE_PENDING,
    ProblemKind.SERVICE_DEGRADED,
    ProblemKind.SERVICE_ENDED,
    ProblemKind.SERVICE_RESTARTING,
)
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
        return "bad" if status.state in FAILED_STATES else "idle"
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
    stable = stable_revision(TablesView(tables), service)
    counts = count_tasks(stable, tasks_of(tables, service.id), tables.revision)
    return ServiceDetail(service, revision, *counts, stable_revision=stable if service.trial else None)


def current_failures(tables: StateTables, detail: ServiceDetail, now_ns: int) -> list[Task]:
    """List the last task that failed in each slot that has not recovered, the newest first."""
    return ServiceCheck(facts_of(tables, now_ns), detail.service).failures


def shown_service(tables: StateTables, service: Service, now_ns: int) -> ShownService:
    """Sum up a service."""
    facts = facts_of(tables, now_ns)
    return _shown(tables, facts, service, {each.service for each in failing(facts)})


def _shown(
    tables: StateTables, facts: ProblemFacts, service: Service, with_failing_routes: Container[str]
) -> ShownService:
    detail, check = detail_of(tables, service), ServiceCheck(facts, service)
    if (problem := check.of_tasks()) is not None:
        word = problem.title.removeprefix(f"{service.name}: ").capitalize()
        standing = Standing("warn" if problem.kind in _LESSER_KINDS else "bad", word)
    elif service.name in with_failing_routes:
        standing = Standing("bad", "Route fails")
    else:
        standing = _by_settings(detail) or _by_tasks(detail, tasks_of(tables, service.id))
    return ShownService(detail, standing, next(iter(check.failures), None))


def shown_services(tables: StateTables, now_ns: int) -> list[ShownService]:
    """Sum up all services but one-off tasks, ordered by name."""
    services = (s for s in tables.service.values() if tables.revision[s.revision_id].spec.one_off is None)
    facts = facts_of(tables, now_ns)
    routed = {each.service for each in failing(facts)}
    return [_shown(tables, facts, each, routed) for each in sorted(services, key=lambda s: by_name(s.name))]


def _by_settings(detail: ServiceDetail) -> Standing | None:
    service, schedule, run = detail.service, detail.revision.spec.schedule, last_run(detail.service)
    if service.pending_delete:
        return Standing("idle", "Removing")
    if service.stopped:
        return Standing("idle", "Stopped")
    if service.maintenance is not None:
        return Standing("warn", "In maintenance")
    if schedule is None or (run is not None and run.state is RunState.RUNNING):
        return None
    return Standing("idle", "Suspended") if schedule.suspended else Standing("ok", "Scheduled")


def _by_tasks(detail: ServiceDetail, tasks: Iterable[Task]) -> Standing:
    service, update = detail.service, detail.service.update_status.state
    if service.awaited or service.hold:
        return Standing("busy", "Waiting")
    if service.trial is not None:
        return Standing("busy", "Canaries ready" if service.trial.ready else "Canaries starting")
    if update.in_progress:
        return Standing("busy", "Rolling back" if update.rollback else "Updating")
    if any(
        task.desired_state.wants_up and task.status.state < _RUNNING and not task.silence for task in tasks
    ):
        return Standing("busy", "Starting")
    if detail.revision.spec.mode.kind.job:
        is_done = not detail.running and detail.completed >= wanted_completions(detail)
        return Standing("ok", "Complete") if is_done else Standing("busy", "Running")
    if detail.running < detail.desired and not detail.revision.spec.mode.kind.everywhere:
        return Standing("busy", "Starting")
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
