"""Decides how the rollout of a service that a release has changed ends, and with it the release.

| the service | its outcome |
|---|---|
| its update is paused, also for a dependency, or was rolled back by its failure action | failed |
| a job: a task has failed for good; any other: more slots than its failure ratio allows | failed |
| it lacks a port or an address, or its command keeps completing | failed |
| its tasks, or those that it waits for, will not get their files until somebody acts | failed |
| outside a rolling update, its tasks do not all run, or a routed port stays closed, until the start deadline | failed |
| the status lists it as failing, and its failure ratio allows none | not decided yet |
| a job has completed; any other: its update is complete, and its tasks run | succeeded |
| it has no rolling update, as when it is new, and its tasks have run for a moment | succeeded |
| it was changed again or removed, while tasks failed | failed |
| the same, while it was held, at its canaries, or had no healthy task | abandoned |
| the same, at any other moment | replaced |
| it was stopped | abandoned |

Scaling, a restart and a new version of a secret or config are no such changes: the rollout goes on with them.

A deploy of the same files is no release, even if it runs a failed job again, so its `--rollback-on-failure` has nothing
to undo. One that takes a failed change out of the files is a release, even if the service was rolled back already.

Commands report the stored outcome. They exit with 0 for a release that has succeeded or waits for a promotion. For one
that was replaced or abandoned they exit with 1, unless its services are still as it describes and the later releases do
not fail. A deploy without a release exits with 0 if all its services run, their routed ports are open, and none is
listed as failing, paused or restarting often.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.model.data_waits import waits_for_ever
from covey.model.names import place_name
from covey.model.objects import Release, ReleasedService, Revision, Service, Task
from covey.model.quantity import deadline_text
from covey.model.reasons import TaskReason
from covey.model.released_texts import awaits_port
from covey.model.routing.closed_routes import closed_route_text
from covey.model.services.completing import completing_text, keeps_completing
from covey.model.services.dependencies import held_for
from covey.model.services.serving import is_healthy
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.states import DependencyCondition, ReleaseOutcome, RestartCondition, TaskState, UpdateState
from covey.model.updates.history import (
    AUTOMATIC,
    carries_on,
    is_skipped,
    last_served,
    other_tasks,
    same_image,
    same_settings,
)
from covey.model.updates.releases import UNSUCCESSFUL, changed_services, is_unfit
from covey.model.updates.stable_revision import current_revision
from covey.problems.failures import crash_loops, current_failures
from manager.orchestrator.dependency_graph import find_named
from manager.orchestrator.holds import describe_failed_task, has_slot_failed
from manager.orchestrator.plan_context import PlanContext
from manager.orchestrator.slots import age_key, is_live
from manager.orchestrator.start_order import has_slots, is_up
from manager.store.lookup import history_of
from manager.store.view import BY_SERVICE, View

_FAILED = (TaskState.FAILED, TaskState.REJECTED)
_LOOK_MS = 1_000  # time alone ends what the status calls failing


class ServiceOutcome(NamedTuple):
    """The outcome of one service, and why it has failed or was given up."""

    outcome: ReleaseOutcome
    reason: str = ""


_IN_PROGRESS, _SUCCEEDED = (
    ServiceOutcome(ReleaseOutcome.IN_PROGRESS),
    ServiceOutcome(ReleaseOutcome.SUCCEEDED),
)


@dataclass(slots=True)
class StartTimer:
    """Since when a service is to have its tasks, and since when these `tasks` have all run.

    `has_lacked_tasks`: some began to run after the update, whose monitor has not watched them.
    `without_files_ms`: since when a task cannot get its files.
    """

    since_ms: int | None = None
    tasks: frozenset[str] = frozenset()
    running_since_ms: int = 0
    has_lacked_tasks: bool = False
    without_files_ms: int | None = None


TimerOf = Callable[[Revision], StartTimer]


def with_outcomes(plan: PlanContext, release: Release, timer_of: TimerOf) -> Release:
    """Return a release with the outcomes that are known by now."""

    def judge(entry: ReleasedService) -> ServiceOutcome:
        if (verdict := _judge_replaced(plan.draft, release, entry)) is not None:
            return verdict
        service = plan.draft.get(Service, entry.service_id)
        assert service is not None, "a removed service counts as replaced"
        return _judge_current(plan, service, entry, timer_of)

    return _with_verdicts(plan.draft, release, judge, plan.now_ns)


def with_replaced_services(view: View, release: Release, now_ns: int) -> Release:
    """Return a release with the outcomes of the services that were changed again, or removed."""
    return _with_verdicts(
        view, release, lambda entry: _judge_replaced(view, release, entry) or _IN_PROGRESS, now_ns
    )


def concluded(release: Release, now_ns: int) -> Release:
    """Return a release with its outcome, if those of its services decide it. One failure does so at once."""
    found = {each.outcome for each in changed_services(release)}
    if release.outcome is not ReleaseOutcome.IN_PROGRESS:
        return release
    order = (
        ReleaseOutcome.FAILED,
        ReleaseOutcome.ABANDONED,
        ReleaseOutcome.IN_PROGRESS,
        ReleaseOutcome.REPLACED,
    )
    outcome = next((each for each in order if each in found), ReleaseOutcome.SUCCEEDED)
    if outcome is ReleaseOutcome.IN_PROGRESS or (outcome is ReleaseOutcome.SUCCEEDED and release.is_watched):
        return release
    return replace(release, outcome=outcome, ended_at_ns=now_ns, is_watched=False)


def has_recovered(plan: PlanContext, release: Release, timer_of: TimerOf) -> bool:
    """Tell whether all services that failed in a release now run its revision after all, or a fixed image."""
    failed = [each for each in changed_services(release) if each.outcome in UNSUCCESSFUL]
    recovered = [_has_recovered(plan, each, timer_of) for each in failed]  # all timers run
    return is_unfit(release) and bool(failed) and all(recovered)


def _has_recovered(plan: PlanContext, entry: ReleasedService, timer_of: TimerOf) -> bool:
    service, history = plan.draft.get(Service, entry.service_id), history_of(plan.draft, entry.service_id)
    if service is None or service.pending_delete or service.stopped or entry.revision not in history:
        return False
    current, before = current_revision(plan.draft, service).spec, history.get(entry.revision_before)
    served = before and last_served(before, history.values())
    may_be_back = entry.revision_before > 0 and (served is None or same_image(current, served.spec))
    if may_be_back and not same_settings(current, history[entry.revision].spec):
        return False
    return has_slots(plan, current_revision(plan.draft, service)) and (
        _judge_current(plan, service, entry, timer_of) == _SUCCEEDED
    )


def _with_verdicts(
    view: View, release: Release, judge: Callable[[ReleasedService], ServiceOutcome], now_ns: int
) -> Release:
    services, reason = list(release.services), release.reason
    for index, entry in enumerate(services):
        if not entry.changed or entry.outcome is not ReleaseOutcome.IN_PROGRESS:
            continue
        verdict = judge(entry)
        services[index] = replace(entry, outcome=verdict.outcome)
        if verdict == _SUCCEEDED:
            services[index] = replace(services[index], revision=_served_number(view, entry))
        if verdict.reason and not reason:
            reason = f"{entry.name}: {verdict.reason}"
    return concluded(replace(release, services=tuple(services), reason=reason), now_ns)


def _served_number(view: View, entry: ReleasedService) -> int:
    """Return the revision that was rolled out. If it was scaled or restarted before it served, that is a later one."""
    history = history_of(view, entry.service_id)
    own = history[entry.revision]
    later = (each for each in history.values() if each.number >= own.number)
    alike = (each for each in later if not other_tasks(own, each) or same_settings(own.spec, each.spec))
    return min((each.number for each in alike if not is_skipped(each)), default=own.number)


def _judge_replaced(view: View, release: Release, entry: ReleasedService) -> ServiceOutcome | None:
    """Judge a service that no longer rolls out what a release has asked for; None if it still does."""
    service, revision = (
        view.get(Service, entry.service_id),
        history_of(view, entry.service_id).get(entry.revision),
    )
    if service is None or revision is None:
        return ServiceOutcome(ReleaseOutcome.REPLACED)
    current = current_revision(view, service)
    if not service.pending_delete and (not other_tasks(revision, current) or carries_on(revision, current)):
        return None
    is_for_another = release.follow_up is not None and release.follow_up.is_rolled_back
    if current.author == AUTOMATIC and current.restores and not is_for_another:
        return ServiceOutcome(ReleaseOutcome.FAILED, service.update_status.message or "it was rolled back")
    slots = _Slots(view, revision)
    if slots.are_too_many(failing := [tasks for tasks in slots.not_running if _has_failure(tasks)]):
        return ServiceOutcome(ReleaseOutcome.FAILED, _describe(revision, failing[0]))
    return ServiceOutcome(ReleaseOutcome.ABANDONED if is_skipped(revision) else ReleaseOutcome.REPLACED)


def _judge_current(
    plan: PlanContext, service: Service, entry: ReleasedService, timer_of: TimerOf
) -> ServiceOutcome:
    """Judge the rollout of the current revision of a service."""
    revision, status = current_revision(plan.draft, service), service.update_status
    if status.state.paused:
        return ServiceOutcome(ReleaseOutcome.FAILED, status.message)
    if service.stopped:
        return ServiceOutcome(ReleaseOutcome.ABANDONED, "it was stopped during its rollout")
    if service.allocation_error and not (service.hold or awaits_port(service)):
        return ServiceOutcome(ReleaseOutcome.FAILED, service.allocation_error)
    if why := _lacking_files(plan, service, timer := timer_of(revision)):
        return ServiceOutcome(ReleaseOutcome.FAILED, why)
    if status.state.in_progress or service.hold or service.trial:
        return _IN_PROGRESS
    if not has_slots(plan, revision):
        return _SUCCEEDED
    if revision.spec.mode.kind.job:
        if why := describe_failed_task(plan, service):
            return ServiceOutcome(ReleaseOutcome.FAILED, why)
        has_completed = is_up(plan, service, DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY)
        return _SUCCEEDED if has_completed else _IN_PROGRESS
    if service.awaited:
        return _IN_PROGRESS
    before = history_of(plan.draft, service.id).get(entry.revision_before)
    is_updated = status.state is not UpdateState.NONE and (before is None or other_tasks(before, revision))
    return _judge_tasks(plan, service, revision, timer, is_updated=is_updated)


def with_awaited(view: View, service: Service) -> Iterator[Service]:
    """Yield a service, and all that must be ready before its new tasks start."""
    queue, seen = [service], {service.id}
    for each in queue:
        yield each
        for dependency in (*each.awaited, *held_for(each)):
            if (found := find_named(view, dependency.service)) is not None and found.id not in seen:
                seen.add(found.id)
                queue.append(found)


def _lacking_files(plan: PlanContext, service: Service, timer: StartTimer) -> str:
    """Name a task that cannot get its files. That may pass in a moment: the same deploy may stop another server."""
    for each in with_awaited(plan.draft, service):
        for task in filter(is_live, plan.draft.find(Task, BY_SERVICE, each.id)):
            if waits_for_ever(task):
                wait_s = limits.converge_data_wait_s
            elif task.status.reason == TaskReason.AWAITS_SERVER:
                wait_s = limits.converge_server_wait_s
            else:
                continue
            if timer.without_files_ms is None:
                timer.without_files_ms = plan.now_ms
            is_due = _is_due(plan, timer.without_files_ms + int(wait_s * 1000))
            return _describe(current_revision(plan.draft, each), [task]) if is_due else ""
    timer.without_files_ms = None
    return ""


def _judge_tasks(
    plan: PlanContext, service: Service, revision: Revision, timer: StartTimer, *, is_updated: bool
) -> ServiceOutcome:
    """Judge a service by its tasks: it is new, keeps them, or its update is complete, maybe despite failures."""
    slots, spec = _Slots(plan.draft, revision), revision.spec
    if slots.are_too_many(failed := [each for each in slots.not_running if has_slot_failed(revision, each)]):
        return ServiceOutcome(ReleaseOutcome.FAILED, _describe(revision, failed[0]))
    ordered = (sorted(each, key=age_key) for each in slots.not_running)
    if slots.are_too_many(ended := [e for e in ordered if keeps_completing(spec, e[-1], e[:-1])]):
        place = place_name(spec.mode.kind, ended[0][-1])
        return ServiceOutcome(ReleaseOutcome.FAILED, completing_text(spec, place))
    if timer.since_ms is None:
        timer.since_ms = plan.now_ms
    if slots.missing > slots.tolerated:
        timer.tasks, timer.has_lacked_tasks = frozenset(), True
        why = _describe(revision, slots.not_running[0]) if slots.not_running else ""
        return _until_deadline(plan, revision, timer.since_ms, "not running", why)
    if (ids := frozenset(task.id for task in slots.running)) != timer.tasks:
        timer.tasks, timer.running_since_ms = ids, plan.now_ms
    if why := closed_route_text(spec, slots.running):
        return _until_deadline(plan, revision, timer.since_ms, "not reachable", why)
    tasks = plan.draft.find(Task, BY_SERVICE, service.id)
    failing = current_failures(plan.draft, service, revision, tasks, plan.now_ns)
    if (failing := failing or crash_loops(tasks, plan.now_ns)) and slots.tolerated < 1:
        plan.wake_at(plan.now_ms + _LOOK_MS)
        since_ms = timer.running_since_ms + limits.restart_stable_ms
        return _until_deadline(plan, revision, since_ms, "not stable", _describe(revision, failing))
    watch_ms = 0 if is_updated and not timer.has_lacked_tasks else limits.converge_stable_ms
    return _SUCCEEDED if _is_due(plan, timer.running_since_ms + watch_ms) else _IN_PROGRESS


def _until_deadline(
    plan: PlanContext, revision: Revision, since_ms: int, what: str, why: str
) -> ServiceOutcome:
    """Let a service fail for `what` it still is at its start deadline."""
    deadline_ms = revision.spec.update.start_deadline_ns // 1_000_000
    if not deadline_ms or not _is_due(plan, since_ms + deadline_ms):
        return _IN_PROGRESS
    return ServiceOutcome(
        ReleaseOutcome.FAILED, f"{what} within {deadline_text(deadline_ms)}{why and f': {why}'}"
    )


def _is_due(plan: PlanContext, at_ms: int) -> bool:
    if at_ms > plan.now_ms:
        plan.wake_at(at_ms)
    return at_ms <= plan.now_ms


class _Slots:
    """The tasks of one restart generation: one for each slot that works, and all of each slot that does not."""

    def __init__(self, view: View, revision: Revision) -> None:
        spec, history = revision.spec, view.find(Revision, BY_SERVICE, revision.service_id)
        ids = {each.id for each in history if each.restart_generation == revision.restart_generation}
        slots = defaultdict[SlotKey, list[Task]](list)
        for task in view.find(Task, BY_SERVICE, revision.service_id):
            if task.revision_id in ids and task.desired_state < TaskState.REMOVE:
                slots[slot_key(spec.mode.kind, task)].append(task)
        may_complete = spec.mode.kind.job or spec.task.restart.condition is not RestartCondition.ANY
        self.running, self.not_running = list[Task](), list[Sequence[Task]]()
        for _, tasks in sorted(slots.items()):
            last = max(tasks, key=age_key)
            has_completed = may_complete and last.status.state is TaskState.COMPLETE
            if works := next(filter(is_healthy, tasks), last if has_completed else None):
                self.running.append(works)
            elif any(map(is_live, tasks)) or last.status.state in _FAILED:
                self.not_running.append(tasks)
        found = len(self.running) + len(self.not_running)
        wanted = max(found, 1) if spec.mode.kind.everywhere or spec.mode.kind.job else spec.mode.replicas
        self.missing = max(wanted - len(self.running), 0)
        self.tolerated = 0 if spec.mode.kind.job else min(spec.update.max_failure_ratio * wanted, wanted - 1)

    def are_too_many(self, failed: Sequence[Sequence[Task]]) -> bool:
        """Tell whether these slots are more than the failure ratio allows."""
        return min(len(failed), self.missing) > max(self.tolerated, 0)


def _has_failure(tasks: Sequence[Task]) -> bool:
    last = max(tasks, key=age_key)
    return last.status.state in _FAILED or last.status.kept_unhealthy or last.quick_ends > 0


def _describe(revision: Revision, tasks: Sequence[Task]) -> str:
    """Say what is wrong in a slot: how its last task has failed, or else what it waits for."""
    task = max([each for each in tasks if each.status.state in _FAILED] or tasks, key=age_key)
    status, name = task.status, f"task {revision.spec.name}.{place_name(revision.spec.mode.kind, task)}"
    why = status.err or ("" if status.exit_code is None else f"exit code {status.exit_code}")
    what = "failed" if status.state in _FAILED else f"is {status.state.name.lower()}"
    return f"{name} {what} ({why})" if why else f"{name} {what}"
