"""Lets a planner fail a release, and roll back that release alone, or updates by the same rules.

`--rollback-on-failure` and its `--prune` are stored with the release, so they work without the command. A later release
cancels both, and neither touches a service that was changed since.
"""

from collections.abc import Sequence
from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition, Refused
from covey.model.objects import ErrorWatch, Release, Revision, Service, SkippedRollback, Task
from covey.model.port_index import PortIndex
from covey.model.stacks import stack_of
from covey.model.states import ReleaseKind, ReleaseOutcome, TaskState
from covey.model.updates.error_limits import judged_revisions
from covey.model.updates.history import AUTOMATIC
from covey.model.updates.releases import numbered
from covey.model.updates.stable_revision import current_revision
from covey.wording.releases import without_advice
from manager.allocator.address_claims import claim_addresses
from manager.allocator.ports import claimed_ports, services_naming
from manager.allocator.routes import claim_routes
from manager.orchestrator import trials
from manager.orchestrator.automatic_rollback import restore
from manager.orchestrator.revision_files import require_used
from manager.orchestrator.rollback_data import data_obstacle
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.view import BY_SERVICE

from .created_services import TakenBack, record_taken, take_back
from .last_deploy import released
from .records import record_image_changes, record_rollback
from .rollback_plan import RollbackPlan, plan_undo
from .stacks import services_of, stored_history


def roll_back_release(
    draft: Draft, release: Release, reason: str, rng: Random, now_ns: int, earlier: Sequence[Release] = ()
) -> Release:
    """Store that a release has failed, and roll it back as `covey stack rollback` would. Returns it as it is stored.

    Its `notes` say what was skipped. If one service cannot be rolled back, or there is a later release, none is.
    The `earlier` releases, which directly precede it and were judged with it, are undone too. One with a follow-up is
    undone wholly: see `plan_undo`.
    """
    follow_up = release.follow_up and replace(release.follow_up, is_rolled_back=True)
    draft.put(release := replace(_failed(release, reason, now_ns), follow_up=follow_up))
    releases, undone = numbered(stored_history(draft, release.stack)), [*earlier, release]
    plan = plan_undo(draft, services_of(draft, release.stack), undone, wholly=follow_up is not None)
    plan.notes += (
        f"This also undoes release {each.number}, whose errors had not been judged yet" for each in earlier
    )
    if release.kind is not ReleaseKind.DEPLOY or release.id != releases[-1].id:
        plan = RollbackPlan(notes=["Nothing was rolled back: it is not the last deploy of its stack"])
    plan, taken = _carry_out(
        draft, plan, rng, now_ns, f"rolling back release {release.number}: {without_advice(reason)}"
    )
    draft.put(release := replace(release, notes=tuple(plan.notes)))
    if plan.services:
        for each in (draft.get(Release, one.id) or one for one in earlier):
            note = f"Rolled back with release {release.number}, which has failed; their errors were judged together"
            draft.put(replace(each, notes=(*each.notes, note)))
        record_rollback(
            draft,
            numbered(stored_history(draft, release.stack)),
            [each.service for each in plan.services],
            restores=undone[0].number - 1,
            notes=plan.notes,
            author=AUTOMATIC,
            now_ns=now_ns,
        )
        record_taken(draft, release.stack, taken)
    return draft.get(Release, release.id) or release


def roll_back_update(
    draft: Draft, service: Service, watch: ErrorWatch, rng: Random, now_ns: int
) -> tuple[str, ...]:
    """Roll back the updates outside deploys that a watch has failed, like one release. Returns what was skipped."""
    ids = watch.other_revision_ids if watch.release else judged_revisions(watch)
    images = list(filter(None, (draft.get(Release, id) for id in ids)))
    before = {each.services[0].service_id: each.services[0].revision_before for each in reversed(images)}
    before |= {service.id: watch.revision_before} if watch.revision_before else {}
    updated = {each.service_id: each for each in filter(None, (draft.get(Revision, id) for id in ids))}
    if not watch.release and watch.revision_before:
        updated.setdefault(service.id, current_revision(draft, service))
    entries = tuple(
        replace(released(each), changed=True, revision_before=before[id])
        for id, each in updated.items()
        if id in before
    )
    stack = stack_of(current_revision(draft, service).spec.labels)
    services = services_of(draft, stack) if stack else {service.name: service}
    plan = plan_undo(draft, services, [Release(services=entries)])
    plan, _ = _carry_out(draft, plan, rng, now_ns, f"rolling back update: {watch.reason}")
    for each in (
        each for each in images if each.outcome in (ReleaseOutcome.IN_PROGRESS, ReleaseOutcome.FAILED)
    ):
        draft.put(replace(_failed(each, watch.reason, now_ns), notes=tuple(plan.notes)))
    record_image_changes(draft, now_ns, only={each.service.id for each in plan.services})
    return tuple(plan.notes)


def _failed(release: Release, reason: str, now_ns: int) -> Release:
    """A release that has ended without success keeps that outcome, and its reason."""
    is_kept = release.outcome in (ReleaseOutcome.ABANDONED, ReleaseOutcome.REPLACED)
    return replace(
        release,
        outcome=release.outcome if is_kept else ReleaseOutcome.FAILED,
        reason="; ".join(dict.fromkeys(filter(None, (release.reason, reason)))),
        ended_at_ns=release.ended_at_ns or now_ns,
        is_watched=False,
        recovered=False,
    )


def _carry_out(
    draft: Draft, plan: RollbackPlan, rng: Random, now_ns: int, message: str
) -> tuple[RollbackPlan, list[TakenBack]]:
    """Write a plan, without the services that it would take data from. Returns what was done."""
    done = RollbackPlan(removed=plan.removed, created=plan.created, notes=list(plan.notes))
    for each in plan.services:
        if why := data_obstacle(draft, each.service, each.target, rng, with_replicas=each.with_replicas):
            skipped = SkippedRollback(each.service.revision_id, now_ns, why)
            draft.put(replace(each.service, skipped_rollback=skipped))
            done.notes.append(f"Skipped {each.service.name}: {why}")
        else:
            done.services.append(each)
    try:
        _write(Draft(draft), done, rng, now_ns, message)  # a refusal must leave nothing
    except Refused as error:
        return RollbackPlan(notes=[f"Nothing was rolled back: {error}"]), []
    taken = _write(draft, done, rng, now_ns, message)
    done.notes += (each.note for each in taken)
    done.notes += (
        f"Job {each.service.name} runs again in its earlier version; that undoes no changes to data"
        for each in done.services
        if each.is_job and _has_to_run(draft, each.service.id)
    )
    return done, taken


def _has_to_run(draft: Draft, service_id: str) -> bool:
    """A job that was held keeps the tasks that it has completed before."""
    service = draft.get(Service, service_id)
    assert service is not None, "it was just rolled back"
    generation, history = current_revision(draft, service).restart_generation, history_of(draft, service_id)
    same = {each.id for each in history.values() if each.restart_generation == generation}
    tasks = draft.find(Task, BY_SERVICE, service_id)
    return not any(each.revision_id in same and each.status.state is TaskState.COMPLETE for each in tasks)


def _write(draft: Draft, plan: RollbackPlan, rng: Random, now_ns: int, message: str) -> list[TakenBack]:
    """Write a plan, and return the routes and ports that it takes back."""
    for service in plan.removed:  # first, as they may have the ports of others
        draft.put(replace(service, pending_delete=True))
    wanted, names = plan.services, {each.service.name for each in plan.services}
    together = names | {each.name for each in plan.created}
    for each in wanted:
        restore(
            draft,
            trials.after_promotion(each.service),
            each.target,
            rng,
            now_ns,
            message,
            with_replicas=each.with_replicas,
            versions=each.rotated,
            together=together,
        )
    taken = take_back(draft, plan, rng, AUTOMATIC)
    if risk := next((each.risk for each in taken if each.risk), ""):
        raise FailedPrecondition(risk)
    for each in wanted:
        spec = current_revision(draft, draft.get(Service, each.service.id) or each.service).spec
        if not require_used(draft, spec):
            raise FailedPrecondition(f"a network of revision {each.target.number} of {spec.name} was removed")
        claim_routes(draft, spec, each.current.spec)
        claim_addresses(draft, spec, each.current.spec)
        ports = [one for port in spec.endpoint.ports for one in port.opened() if one.published_port]
        for other in services_naming(draft, {port.published_port for port in ports}):
            is_taken = any(map(PortIndex(ports).excludes, claimed_ports(draft, other)))
            if is_taken and other.name not in names and not other.pending_delete:
                raise FailedPrecondition(f"service {other.name} has taken a port of {spec.name}")
    return taken
