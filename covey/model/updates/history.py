"""Finds the previous revision in the history of a service."""

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from covey.model.objects import Revision, Service, Trial
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.updates.task_changes import needs_new_tasks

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


def is_skipped(revision: Revision) -> bool:
    """Tell whether a revision was never rolled out, so that only a rollback that names it restores it."""
    return revision.unpromoted or revision.abandoned


def last_served(revision: Revision, revisions: Iterable[Revision]) -> Revision | None:
    """Return `revision`, or if rollbacks skip it, the newest one before it that they do not skip."""
    if not is_skipped(revision):
        return revision
    older = (
        each
        for each in revisions
        if each.service_id == revision.service_id and each.number < revision.number and not is_skipped(each)
    )
    return max(older, key=lambda each: each.number, default=None)


def deployed_revision(revisions: Iterable[Revision]) -> Revision | None:
    """Find the newest revision that a deploy of a stack has made."""
    return max((each for each in revisions if each.deploy), key=lambda each: each.number, default=None)


def based_on(revision: Revision, history: Mapping[int, Revision]) -> int:
    """Follow rollbacks and manual changes back to a deployed revision, and return its number; 0 if none is kept."""
    number = revision.number
    while number := max((each for each in history if each <= number), default=0):
        if history[number].deploy:
            break
        number = history[number].restores or number - 1
    return number


def same_image(one: ServiceSpec, other: ServiceSpec) -> bool:
    """Compare the images of two specs, by digest if both have one."""
    first, second = one.task.container, other.task.container
    if first.image_digest and second.image_digest:
        return first.image_digest == second.image_digest
    return first.image == second.image


def same_settings(one: ServiceSpec, other: ServiceSpec) -> bool:
    """Tell whether two specs are equal apart from scaling, restarts and the suspension of a schedule."""
    return _restored(one) == _restored(other)


def carries_on(revision: Revision, later: Revision) -> bool:
    """Tell whether a service was only scaled, restarted or given other versions of files by hand since a revision."""
    if later.restores and later.id != revision.id:
        return False
    if later.deploy:
        return same_settings(revision.spec, later.spec)
    return _same_but_versions(revision.spec, later.spec)


def rotated_secrets(history: Mapping[int, Revision], current: Revision, back: Revision) -> dict[str, int]:
    """Return the versions of secrets, by their ids, that stay when a rollback puts `back` in place of `current`.

    They came by hand, in a revision of their own. A rollback that undoes nothing else is meant to undo that.
    """
    if _same_but_versions(back.spec, current.spec):
        return {}
    rotated = {
        each
        for number, later in history.items()
        if number > back.restores and (earlier := history.get(number - 1)) and carries_on(earlier, later)
        for each in set(later.spec.task.container.secrets) - set(earlier.spec.task.container.secrets)
    }
    return {each.file: each.version for each in current.spec.task.container.secrets if each in rotated}


def _same_but_versions(one: ServiceSpec, other: ServiceSpec) -> bool:
    return same_settings(_without_versions(one), _without_versions(other))


def _without_versions(spec: ServiceSpec) -> ServiceSpec:
    container = spec.task.container
    secrets, configs = (
        tuple(replace(each, version=0) for each in files) for files in (container.secrets, container.configs)
    )
    container = replace(container, secrets=secrets, configs=configs)
    return replace(spec, task=replace(spec.task, container=container))


def goes_back_to(current: Revision, revisions: Iterable[Revision]) -> Revision | None:
    """Find the revision that a rollback restores by default: the newest older one with other tasks.

    The number of replicas does not count, because a rollback keeps it. After an automatic rollback, the failed
    revision is skipped: the result is the one before the restored one, also if the service was scaled since. So are
    revisions that were never rolled out. Of a job, only the settings count: running it again is nothing to undo.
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
        if is_skipped(since):
            continue
        replaced_tasks = other_tasks(since, current) and not current.spec.mode.kind.job
        if replaced_tasks or not same_settings(since.spec, current.spec):
            return since


def rollback_target(service: Service, revisions: Iterable[Revision]) -> Revision | None:
    """Find the revision that a rollback of a service restores: during a trial or a hold, the one that runs."""
    kept = {revision.id: revision for revision in revisions}
    if service.trial is not None:
        return _stable_target(service.trial, kept)
    if service.hold is not None and service.hold.serving_revision_id in kept:
        return last_served(kept[service.hold.serving_revision_id], kept.values())
    current = kept.get(service.revision_id)
    return current and goes_back_to(current, kept.values())


def _stable_target(trial: Trial, kept: Mapping[str, Revision]) -> Revision | None:
    """A trial may have begun beside the tasks of a failed update. It can be ended even if nothing served before that."""
    stable = kept.get(trial.stable_revision_id)
    return stable and (last_served(stable, kept.values()) or stable)


def only_scales(before: ServiceSpec, after: ServiceSpec) -> bool:
    """Tell whether an update changes the number of replicas, and nothing else."""
    return before.mode != after.mode and replace(before, mode=after.mode) == after


def only_runs_again(before: ServiceSpec, after: ServiceSpec) -> bool:
    """Tell whether an update does nothing but run a job, as `covey service restart` does."""
    return after.mode.kind.job and _unforced(before) == _unforced(after)


def changes_tasks(before: ServiceSpec, after: ServiceSpec) -> bool:
    """Tell whether an update needs new tasks for more than a restart."""
    return needs_new_tasks(_unforced(before), _unforced(after))


def _unforced(spec: ServiceSpec) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, force_update=0))


def previous_revision(service: Service, current: Revision, kept: Mapping[str, Revision]) -> Revision | None:
    """Return Docker's `PreviousSpec`, which its rollback restores. As with Docker, an automatic rollback leaves none.

    During a trial it is the stable revision, with the number that the service has. Abandoned revisions are skipped.
    """
    if (trial := service.trial) is not None and not trial.promoted:
        stable = _stable_target(trial, kept)
        return stable and replace(
            stable, spec=with_replicas(stable.spec, trial.replicas or current.spec.mode.replicas)
        )
    if current.author == AUTOMATIC and current.restores and service.previous_revision_id != current.id:
        return None
    previous = kept.get(service.previous_revision_id)
    if previous is None or not previous.abandoned:
        return previous
    served = last_served(previous, kept.values())
    return None if served is None or served.number == current.restores else served


def _restored(spec: ServiceSpec) -> ServiceSpec:
    """Return a spec without what a rollback keeps, and without its count of forced updates."""
    schedule = spec.schedule and replace(spec.schedule, suspended=False)
    return replace(_unforced(spec), mode=ServiceMode(), schedule=schedule)
