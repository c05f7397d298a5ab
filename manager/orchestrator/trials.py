"""Begins, continues and ends a trial of canaries, by writing to a draft. `canaries` runs the tasks of the trial.

A trial has two *sides*: the stable revision and the candidate. Until the promotion, the service works as its stable
revision says (`covey.model.updates.stable_revision`). So an update changes only the candidate, with these exceptions:

* A scale, or an update to 0 replicas, sets the number of replicas on both sides. That number stays after a promotion or
  a rollback.
* The revocation of a secret or config, and a forced restart, *renew* the stable revision: a revision that needs new
  tasks becomes the stable one, and is rolled out while the trial continues.

If another revision follows a candidate before its promotion, the candidate is marked `unpromoted`, and rollbacks skip it.
"""

from collections import Counter
from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from covey.model.objects import FileContent, Revision, Service, Task, Trial, UpdateStatus, content_id
from covey.model.services.autoscaling import scales_itself, with_replicas
from covey.model.services.serving import is_healthy
from covey.model.specs import ServiceSpec, files_of
from covey.model.states import UpdateState
from covey.model.updates.canaries import settings_revision_id
from covey.model.updates.stable_revision import MergedRevision, current_revision, stable_revision, with_spec
from covey.model.updates.task_changes import needs_new_tasks
from covey.validation.trials import check_beside
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

from .revisions import adopt, next_revision
from .slots import is_live


def adopt_update(
    draft: Draft, service: Service, current: Revision, revision: Revision, *, scale: bool = False
) -> Service:
    """Store `revision`, which follows `current`. Returns the service with that revision, and with its trial, if any.

    A trial begins if `revision` has canaries and needs new tasks, and the service has healthy tasks. A trial that is
    under way continues with `revision` as its candidate. It ends if `revision` has no canaries, or goes back to the
    tasks of the stable revision.

    `scale` means that the user has scaled the service, so both sides get the number of replicas of `revision`. The
    specs alone do not always show this: the candidate may have had that number already.

    Raises `FailedPrecondition` if the canaries of `revision` cannot run beside the stable tasks.
    """
    new_tasks, in_trial = revision.restart_generation != current.restart_generation, service.trial is not None
    if not in_trial:
        stable = _majority_revision(draft, service) if new_tasks and revision.spec.canary else None
        if stable is None:
            draft.put(revision)
            return adopt(service, current, revision)
        renews = _must_finish_rollout(draft, service, current, stable)
        stable = current if renews else stable
        service = replace(service, trial=Trial(stable.id, settings_revision_id=stable.id, renews=renews))
    else:
        mark_candidates(draft, service)
    assert service.trial is not None, "it has begun"
    stable = stable_revision(draft, service)
    trial = None
    if in_trial and new_tasks and not needs_new_tasks(stable.spec, revision.spec):
        # The update undoes the candidate. With this restart generation, the stable tasks are not replaced.
        revision = replace(
            revision,
            restart_generation=stable.restart_generation,
            strict_confinement=stable.strict_confinement,
        )
    elif revision.spec.canary is not None:
        trial = _next_trial(draft, service, current, revision, scale=scale)
    draft.put(revision)
    after = replace(adopt(service, current, revision), trial=trial, previous_revision_id=stable.id)
    keeps_stable = trial is not None or revision.restart_generation == stable.restart_generation
    if keeps_stable and service.trial.renews and service.update_status.state.in_progress:
        # The rollout of the renewed stable revision continues, so it keeps its status.
        return replace(after, update_status=service.update_status)
    return after


def _must_finish_rollout(view: View, service: Service, current: Revision, majority: Revision) -> bool:
    """Tell whether `current` becomes the stable revision of a new trial, so that its rollout continues.

    Normally the stable revision is `majority`, which most tasks run. But that must not undo a revocation, unless its
    rollout is paused. Nor must it undo a promotion or a rollback: one of these is under way if `current` has canaries
    and is being rolled out.
    """
    state = service.update_status.state
    revokes = _has_revoked_data(view, majority) and not _has_revoked_data(view, current)
    return (revokes and not state.paused) or (state.in_progress and current.spec.canary is not None)


def _has_revoked_data(view: View, revision: Revision) -> bool:
    """Tell whether a revision uses a version of a secret or config whose content has been deleted."""
    files = files_of(revision.spec)
    return any(view.get(FileContent, content_id(each.file, each.version)) is None for each in files)


def _next_trial(view: View, service: Service, current: Revision, revision: Revision, *, scale: bool) -> Trial:
    """Return the trial of a service with `revision` as its candidate."""
    trial, stable, spec = service.trial, stable_revision(view, service).spec, revision.spec
    assert trial is not None, "it has begun"
    only_number = spec != current.spec and with_replicas(spec, current.spec.mode.replicas) == current.spec
    scales = scale or (only_number and not scales_itself(stable)) or not spec.mode.replicas
    # `Trial.replicas` is 0 if the stable side has the same number of replicas as the candidate.
    replicas = 0 if scales or spec.mode.replicas == stable.mode.replicas else stable.mode.replicas
    settings_id = settings_revision_id(service)
    stored = _stored_stable(view, trial)
    # If an older release began the trial, the ports and routes in force may be those of a candidate. An update that
    # goes back to those of the stored stable revision puts that revision's settings in force again.
    if stable.endpoint != spec.endpoint == stored.spec.endpoint:
        settings_id, stable = stored.id, stored.spec
    new_tasks = revision.restart_generation != current.restart_generation
    if new_tasks or spec.canary != current.spec.canary:
        check_beside(stable, spec)
    return replace(
        trial, ready=trial.ready and not new_tasks, settings_revision_id=settings_id, replicas=replicas
    )


def _majority_revision(view: View, service: Service) -> Revision | None:
    """Find the newest revision of the restart generation that most healthy replicas run.

    In a tie, the older generation is chosen. Candidates that were never promoted are left out. Returns None if there is
    no such revision, as when no replica is healthy: then a trial has no tasks to protect.
    """
    history = {each.id: each for each in view.find(Revision, BY_SERVICE, service.id)}
    tasks = (task for task in view.find(Task, BY_SERVICE, service.id) if is_live(task) and not task.canary)
    counts = Counter(history[task.revision_id].restart_generation for task in tasks if is_healthy(task))
    running = (each for each in history.values() if each.restart_generation in counts and not each.unpromoted)
    return max(
        running,
        key=lambda each: (counts[each.restart_generation], -each.restart_generation, each.number),
        default=None,
    )


def adopt_renewal(
    draft: Draft, service: Service, change: Callable[[ServiceSpec], ServiceSpec], rng: Random, author: str
) -> Service:
    """Apply `change` to both the stable revision and the candidate, and store the results. The trial continues.

    Returns the service with the new revisions, or unchanged if `change` affects neither side.
    """
    trial, current = service.trial, current_revision(draft, service)
    assert trial is not None, "only a trial has two sides"
    stable = _stored_stable(draft, trial)
    spec, candidate = change(stable.spec), change(current.spec)
    if (spec, candidate) == (stable.spec, current.spec):
        return service
    mark_candidates(draft, service)
    if spec != stable.spec:
        spec = replace(spec, mode=stable_revision(draft, service).spec.mode)
        renewed = replace(next_revision(service, stable, spec, rng, author=author), restores=stable.number)
        draft.put(renewed)
        settings_id = renewed.id if trial.settings_revision_id == stable.id else trial.settings_revision_id
        trial = replace(trial, stable_revision_id=renewed.id, settings_revision_id=settings_id, renews=True)
        status = service.update_status if service.hold else UpdateStatus()
        service = replace(service, last_revision_number=renewed.number, update_status=status)
    revision = next_revision(service, current, candidate, rng, author=author)
    draft.put(revision)
    service = adopt(replace(service, trial=replace(trial, ready=False)), current, revision)
    return replace(service, previous_revision_id=trial.stable_revision_id)


def promote(draft: Draft, service: Service, now_ns: int) -> Service:
    """Return a service with its canaries promoted, so that the rollout may begin.

    If the promotion changes the ports or routes, the trial is only marked `promoted`. The orchestrator then ends it in
    the same commit in which the canaries replace old tasks. Otherwise requests for a new port would go to the old tasks
    for a moment.
    """
    trial = service.trial
    assert trial is not None, "there are canaries"
    mark_candidates(draft, service, but=service.revision_id)
    same = stable_revision(draft, service).spec.endpoint == current_revision(draft, service).spec.endpoint
    return replace(
        service,
        trial=None if same else replace(trial, ready=False, promoted=True),
        previous_revision_id=trial.stable_revision_id,
        update_status=UpdateStatus(UpdateState.UPDATING, now_ns, 0, "update in progress"),
    )


def after_promotion(service: Service) -> Service:
    """Return a service without its trial if the trial is marked `promoted`; otherwise return it unchanged."""
    return replace(service, trial=None) if service.trial is not None and service.trial.promoted else service


def with_stable_number(view: View, service: Service) -> MergedRevision:
    """Return the current revision with the stable revision's number of replicas, which is what a rollback keeps."""
    current = current_revision(view, service)
    return with_spec(current, replace(current.spec, mode=stable_revision(view, service).spec.mode))


def mark_candidates(draft: Draft, service: Service, but: str = "") -> None:
    """Mark the candidate of a service's trial as `unpromoted`, unless its id is `but`.

    A trial that began below feature level 4 could not mark its earlier candidates, so these are marked too. They are
    the revisions after the stable one that have canaries and another restart generation.
    """
    trial = service.trial
    if trial is None:
        return
    stable = _stored_stable(draft, trial)
    for each in list(draft.find(Revision, BY_SERVICE, service.id)):
        later = each.number > stable.number and each.restart_generation != stable.restart_generation
        unmarked = not trial.settings_revision_id and later and each.spec.canary is not None
        if each.id != but and (each.id == service.revision_id or unmarked):
            draft.put(replace(each, unpromoted=True))


def _stored_stable(view: View, trial: Trial) -> Revision:
    stable = view.get(Revision, trial.stable_revision_id)
    assert stable is not None, "the stable revision is kept during its trial"
    return stable
