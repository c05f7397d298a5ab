"""Revisions of a service: how the next one is made, and which old ones are deleted.

Pure functions. The control API makes revisions with them; the orchestrator deletes old ones.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.ids import new_id
from covey.model.objects import Revision, ScheduleState, Service, UpdateStatus
from covey.model.services.autoscaling import with_kept_replicas
from covey.model.specs import Schedule, ServiceSpec
from covey.model.stacks import maker_of, with_maker
from covey.model.states import UpdateState
from covey.model.updates.canaries import revision_ids_in_force
from covey.model.updates.error_limits import watch_after
from covey.model.updates.history import (
    deployed_revision,
    goes_back_to,
    is_skipped,
    last_served,
    only_runs_again,
    only_scales,
    other_tasks,
    same_settings,
)
from covey.model.updates.task_changes import needs_new_tasks


def first_revision(service_id: str, spec: ServiceSpec, rng: Random, *, author: str = "") -> Revision:
    """Make the revision a new service starts with. `author` is who asked for it."""
    return Revision(
        id=new_id(rng), service_id=service_id, number=1, restart_generation=1, spec=spec, author=author
    )


def next_revision(
    service: Service,
    current: Revision,
    new_spec: ServiceSpec,
    rng: Random,
    *,
    force: bool = False,
    author: str = "",
) -> Revision:
    """Make the revision that follows `current`; with `force` it replaces all tasks in any case.

    A restart generation is the number of the revision that began it, so it is never used twice. Every
    revision of a job begins one: it runs anew, unless it has a schedule.
    """
    number = service.last_revision_number + 1
    runs_anew = new_spec.mode.kind.job and new_spec.schedule is None
    restart = force or runs_anew or needs_new_tasks(current.spec, new_spec)
    return Revision(
        id=new_id(rng),
        service_id=service.id,
        number=number,
        restart_generation=number if restart else current.restart_generation,
        spec=new_spec,
        author=author,
        docker_wording=current.docker_wording,
        strict_confinement=current.strict_confinement,
        deployed_protections=current.deployed_protections,
    )


def adopt(service: Service, current: Revision | None, revision: Revision) -> Service:
    """Return `service` with `revision` as its current one.

    A new restart generation supersedes any earlier rollout, and resets the update status. A smaller change
    leaves a running rollout alone, and clears the status of a completed rollback. It resumes a paused one, unless it
    only scales the service.

    A new service waits for those that it depends on: see `start_order`. One that a deploy holds stays so, and its
    status goes on saying why. A job that only runs again keeps its previous revision, which Docker's rollback restores.
    """
    if current is None:
        service = replace(service, awaited=revision.spec.depends_on)
    schedule = revision.spec.schedule and (service.schedule or ScheduleState())
    service = replace(service, schedule=schedule, error_watch=watch_after(service, current, revision))
    anew = current is None or current.restart_generation != revision.restart_generation
    if not service.hold and (anew or service.update_status.state is UpdateState.ROLLBACK_COMPLETED):
        service = replace(service, update_status=UpdateStatus())
    elif not (service.hold or (current is not None and only_scales(current.spec, revision.spec))):
        service = resume(service)
    if service.update_status.is_restart and current is not None and other_tasks(current, revision):
        service = replace(service, update_status=replace(service.update_status, is_restart=False))
    by_hand = current is not None and not revision.restores and only_runs_again(current.spec, revision.spec)
    return replace(
        service,
        revision_id=revision.id,
        previous_revision_id=service.previous_revision_id if by_hand else service.revision_id,
        last_revision_number=revision.number,
    )


def resume(service: Service) -> Service:
    """Return `service` with its update or rollback resumed, if that is paused.

    One that a deploy holds goes on without waiting for other services.
    """
    if service.hold:
        return without_hold(service)
    status = service.update_status
    if not status.state.paused:
        return service
    if status.state is UpdateState.ROLLBACK_PAUSED:
        status = replace(status, state=UpdateState.ROLLBACK_STARTED, message="rollback in progress")
    else:
        status = replace(status, state=UpdateState.UPDATING, message="update in progress")
    return replace(service, update_status=status)


def without_hold(service: Service) -> Service:
    """Return `service` without the hold of a deploy, if it has one."""
    return replace(service, hold=None, awaited=(), update_status=UpdateStatus()) if service.hold else service


def rollback_target(current: Revision, revisions: Iterable[Revision]) -> Revision | None:
    """Find the target of an automatic rollback: the newest older revision whose tasks differ from those of `current`.

    A difference in the placement constraints alone counts, too. Revisions that were never rolled out do not.
    """
    older = [
        r for r in revisions if r.number < current.number and not is_skipped(r) and other_tasks(r, current)
    ]
    return max(older, key=lambda r: r.number, default=None)


def find_rollback(current: Revision, revisions: Iterable[Revision], number: int = 0) -> Revision:
    """Find the target of a manual rollback: by its number, or (0) the one before `current`.

    With 0 it is what `goes_back_to` finds: one that differs in more than the number of replicas. Raises
    `InvalidArgument` for a number that is not there, `FailedPrecondition` if nothing is older.
    """
    history = sorted((r for r in revisions if r.number != current.number), key=lambda r: r.number)
    kept = ", ".join(str(r.number) for r in history) or "none but the current one"
    if number == current.number:
        raise InvalidArgument(f"revision: {number} is already the current one; choose one of: {kept}")
    if number:
        found = next((r for r in history if r.number == number), None)
        if found is None:
            raise InvalidArgument(f"revision: {number} does not exist; choose one of: {kept}")
        return found
    if (older := goes_back_to(current, history)) is not None:
        return older
    if not history:
        raise FailedPrecondition("the service has no earlier version to go back to; update it instead")
    tried = ", apart from canaries that were never promoted" if any(r.unpromoted for r in history) else ""
    if any(r.abandoned for r in history):
        tried = ", apart from those that were never rolled out"
    raise FailedPrecondition(
        f"revision: none before {current.number} differs from it in more than the number of replicas{tried}; "
        f"choose one of: {kept}"
    )


def rollback_revision(
    service: Service, current: Revision, to: Revision, rng: Random, *, author: str = ""
) -> Revision:
    """Make the revision that brings `to` back.

    It has the restart generation of `to`, so that tasks of `to` which still run are right as they are,
    and keeps the present number of replicas. A job runs again.
    """
    number = service.last_revision_number + 1
    labels = with_maker(to.spec.labels, maker_of(current.spec.labels))  # a stack that was taken over stays so
    return Revision(
        id=new_id(rng),
        service_id=service.id,
        number=number,
        restart_generation=number if to.spec.mode.kind.job else to.restart_generation,
        spec=with_kept_replicas(
            replace(to.spec, mode=current.spec.mode, labels=labels, schedule=_as_suspended(to, current))
        ),
        author=author,
        restores=to.number,
        docker_wording=to.docker_wording,
        strict_confinement=to.strict_confinement,
        deployed_protections=to.deployed_protections,
    )


def _as_suspended(to: Revision, current: Revision) -> Schedule | None:
    """Return the schedule that a rollback restores: it neither suspends nor resumes."""
    restored, present = to.spec.schedule, current.spec.schedule
    return restored and replace(restored, suspended=present is not None and present.suspended)


def begin_rollback(
    service: Service,
    current: Revision,
    back: Revision,
    now_ns: int,
    message: str = "manually requested rollback",
) -> Service:
    """Return `service` with the rollback to `back` begun. A job has no rollout: it runs the restored revision.

    A deploy's hold ends, unless it holds the restored revision too. A trial ends, and leaves no previous revision.
    """
    if service.hold and (service.trial or back.restores < service.hold.first_revision):
        service = without_hold(service)
    service = adopt(service, current, back)
    if service.trial is not None:
        service = replace(service, trial=None, previous_revision_id="")
    if back.spec.mode.kind.job or service.hold:
        return service
    status = UpdateStatus(UpdateState.ROLLBACK_STARTED, now_ns, 0, message)
    return replace(service, update_status=status)


def prunable(service: Service, revisions: Sequence[Revision], in_use: Collection[str]) -> list[Revision]:
    """List the revisions to delete: beyond the history limit, and neither current, previous nor in use.

    Scaling and restarts have a limit of their own, so they displace no other revision. The targets of rollbacks, also
    of its stack, are kept too.
    """
    kept = {*revision_ids_in_force(service), service.previous_revision_id, *in_use}
    if service.hold:
        kept.add(service.hold.serving_revision_id)
    current = next((r for r in revisions if r.id == service.revision_id), None)
    if current is not None:
        rollback_targets = (rollback_target(current, revisions), goes_back_to(current, revisions))
        kept.update(r.id for r in rollback_targets if r is not None)
    if service.last_deploy:
        deployed = deployed_revision(revisions)
        kept.update(
            r.id for r in revisions if r is deployed or r.number == service.last_deploy.revision_before
        )
    served = [last_served(r, revisions) for r in revisions if r.id in kept]
    kept.update(r.id for r in served if r is not None)
    by_age = sorted(revisions, key=lambda r: r.number, reverse=True)
    changes = [later for later, earlier in pairwise(by_age) if not _repeats(earlier, later)] + by_age[-1:]
    kept.update(r.id for r in changes[: limits.revisions_kept_per_service])
    return [r for r in by_age[limits.revisions_kept_per_service :] if r.id not in kept]


def _repeats(earlier: Revision, later: Revision) -> bool:
    """Tell whether a revision has only scaled or restarted the service by hand, and `earlier` can stand for it."""
    if later.deploy or later.restores or is_skipped(earlier) != is_skipped(later):
        return False
    return same_settings(earlier.spec, later.spec)
