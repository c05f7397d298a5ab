"""Lets a planner fail a release, and roll back that release alone, or one update by the same rules."""

from collections.abc import Sequence
from random import Random

from msgspec.structs import replace

from covey.derived.releases import numbered
from covey.derived.stable_revision import current_revision
from covey.errors import FailedPrecondition, Refused
from covey.model.history import AUTOMATIC
from covey.model.objects import ErrorWatch, Release, Revision, Service
from covey.model.states import ReleaseKind, ReleaseOutcome
from manager.allocator.address_claims import claim_addresses
from manager.allocator.ports import claimed_ports, services_naming
from manager.allocator.routes import claim_routes
from manager.orchestrator import trials
from manager.orchestrator.automatic_rollback import restore
from manager.orchestrator.revision_files import require_used
from manager.store.draft import Draft

from .last_deploy import released
from .records import record_image_changes, record_rollback
from .rollback_plan import ServiceRollback, plan_undo
from .stacks import services_of, stored_history


def roll_back_release(
    draft: Draft, release: Release, reason: str, rng: Random, now_ns: int, earlier: Sequence[Release] = ()
) -> Release:
    """Store that a release has failed, and roll it back as `covey stack rollback` would. Returns it as it is stored.

    Its `notes` say what was skipped. If one service cannot be rolled back, or there is a later release, none is.
    The `earlier` releases, which directly precede it and were judged with it, are undone too.
    """
    release = replace(
        release, outcome=ReleaseOutcome.FAILED, reason=reason, ended_at_ns=now_ns, is_watched=False
    )
    draft.put(release)
    releases = numbered(stored_history(draft, release.stack))
    undone = [*earlier, release]
    plan = plan_undo(draft, services_of(draft, release.stack), undone)
    plan.notes += (
        f"This also undoes release {each.number}, whose errors had not been judged yet" for each in earlier
    )
    message = f"rolling back release {release.number}: {reason}"
    try:
        if release.kind is not ReleaseKind.DEPLOY or release.id != releases[-1].id:
            raise FailedPrecondition("it is not the last deploy of its stack")
        _restore_all(Draft(draft), plan.services, rng, now_ns, message)  # a refusal must leave nothing
    except Refused as error:
        draft.put(release := replace(release, notes=(f"Nothing was rolled back: {error}",)))
        return release
    _restore_all(draft, plan.services, rng, now_ns, message)
    draft.put(release := replace(release, notes=tuple(plan.notes)))
    if plan.services:
        record_rollback(
            draft,
            [*releases[:-1], release],
            [each.service for each in plan.services],
            restores=undone[0].number - 1,
            notes=plan.notes,
            author=AUTOMATIC,
            now_ns=now_ns,
        )
    return draft.get(Release, release.id) or release


def roll_back_update(
    draft: Draft, service: Service, watch: ErrorWatch, rng: Random, now_ns: int
) -> tuple[str, ...]:
    """Roll back the update that a watch has failed, like a release of that service alone. Returns what was skipped."""
    updated = draft.get(Revision, watch.revision_ids[0]) or current_revision(draft, service)
    entry = replace(released(updated), changed=True, revision_before=watch.revision_before)
    plan = plan_undo(draft, {service.name: service}, [Release(services=(entry,))])
    message = f"rolling back update: {watch.reason}"
    try:
        _restore_all(Draft(draft), plan.services, rng, now_ns, message)  # a refusal must leave nothing
    except Refused as error:
        return (f"Nothing was rolled back: {error}",)
    _restore_all(draft, plan.services, rng, now_ns, message)
    record_image_changes(draft, now_ns)
    return tuple(plan.notes)


def _restore_all(
    draft: Draft, wanted: Sequence[ServiceRollback], rng: Random, now_ns: int, message: str
) -> None:
    together = {each.service.name for each in wanted}
    services = [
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
        for each in wanted
    ]
    for each, service in zip(wanted, services, strict=True):
        spec = current_revision(draft, service).spec
        if not require_used(draft, spec):
            raise FailedPrecondition(f"a network of revision {each.target.number} of {spec.name} was removed")
        claim_routes(draft, spec, each.current.spec)
        claim_addresses(draft, spec, each.current.spec)
        ports = [one for port in spec.endpoint.ports for one in port.opened() if one.published_port]
        for other in services_naming(draft, {port.published_port for port in ports}):
            is_taken = any(port.excludes(own) for port in claimed_ports(draft, other) for own in ports)
            if is_taken and other.name not in together and not other.pending_delete:
                raise FailedPrecondition(f"service {other.name} has taken a port of {spec.name}")
