"""Finds the previous revision in the history of a service."""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from covey.model.autoscaling import with_replicas
from covey.model.objects import Revision, Service
from covey.model.specs import ServiceMode, ServiceSpec

AUTOMATIC: Final = "covey"
"""The author of an automatic rollback."""


def other_tasks(one: Revision, other: Revision) -> bool:
    """Return whether one revision replaces the tasks of the other, or gives them other nodes or aliases."""
    placement, other_placement = one.spec.task.placement, other.spec.task.placement
    return (
        one.restart_generation != other.restart_generation
        or one.spec.task.networks != other.spec.task.networks
        or placement.constraints != other_placement.constraints
        or placement.max_replicas_per_node != other_placement.max_replicas_per_node
    )


def goes_back_to(current: Revision, revisions: Iterable[Revision]) -> Revision | None:
    """Find the revision that a rollback restores by default: the newest older one with other tasks.

    The number of replicas does not count, because a rollback keeps it. After an automatic rollback, the failed
    revision is skipped: the result is the one before the restored one, also if the service was scaled since. So are
    candidates that were never promoted. Of a job, only the settings count: running it again is nothing to undo.
    """
    history = {revision.number: revision for revision in revisions}
    since = current
    while True:
        while since.author == AUTOMATIC and since.restores in history and since.restores < since.number:
            since = history[since.restores]
        number = max((number for number in history if number < since.number), default=None)
        if number is None:
            return None
        since = history[number]
        if since.unpromoted:
            continue
        replaced_tasks = other_tasks(since, current) and not current.spec.mode.kind.job
        if replaced_tasks or _restored(since.spec) != _restored(current.spec):
            return since


def rollback_target(service: Service, revisions: Iterable[Revision]) -> Revision | None:
    """Find the revision that a rollback of a service restores: during a trial or a hold, the one that runs."""
    kept = {revision.id: revision for revision in revisions}
    if service.trial is not None:
        return kept.get(service.trial.stable_revision_id)
    if service.hold is not None and service.hold.serving_revision_id in kept:
        return kept[service.hold.serving_revision_id]
    current = kept.get(service.revision_id)
    return current and goes_back_to(current, kept.values())


def only_runs_again(before: ServiceSpec, after: ServiceSpec) -> bool:
    """Tell whether an update does nothing but run a job, as `covey service restart` does."""
    return after.mode.kind.job and _unforced(before) == _unforced(after)


def _unforced(spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, force_update=0))


def previous_revision(service: Service, current: Revision, kept: Mapping[str, Revision]) -> Revision | None:
    """Return Docker's `PreviousSpec`, which its rollback restores. As with Docker, an automatic rollback leaves none.

    During a trial it is the stable revision, with the number that the service has.
    """
    if (trial := service.trial) is not None and not trial.promoted:
        stable = kept.get(trial.stable_revision_id)
        return stable and replace(
            stable, spec=with_replicas(stable.spec, trial.replicas or current.spec.mode.replicas)
        )
    if current.author == AUTOMATIC and current.restores and service.previous_revision_id != current.id:
        return None
    return kept.get(service.previous_revision_id)


def _restored(spec: ServiceSpec) -> ServiceSpec:
    """Return a spec without what a rollback keeps, and without its count of forced updates."""
    schedule = spec.schedule and replace(spec.schedule, suspended=False)
    return replace(_unforced(spec), mode=ServiceMode(), schedule=schedule)
