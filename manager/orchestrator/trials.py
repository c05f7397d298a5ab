"""How a trial of canaries begins, goes on and ends, in a draft. `canaries` runs its tasks.

Until the promotion, the stable revision is the service (`covey.model.canaries`). So an update only changes the candidate,
and these are the exceptions:

* A scale, or an update to 0 replicas, sets the number of both sides. It then outlasts promotion and rollback.
* A revocation and a restart *renew* the stable revision: it is followed by one with new tasks, which is rolled out.

Each candidate that is followed by another revision before its promotion is marked, so that rollbacks pass over it.
"""

from collections import Counter
from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import cluster_level, storable
from covey.model.autoscaling import scales_itself, with_replicas
from covey.model.canaries import settings_revision_id
from covey.model.objects import Cluster, FileContent, Revision, Service, Task, Trial, UpdateStatus, content_id
from covey.model.specs import ServiceSpec, files_of
from covey.model.states import UpdateState
from covey.model.task_changes import needs_new_tasks
from covey.validation.trials import check_beside
from manager.store.draft import Draft
from manager.store.revisions import current_revision, stable_revision
from manager.store.view import BY_SERVICE, View

from .drain import is_serving
from .revisions import adopt, next_revision
from .slots import is_live


def adopt_update(
    draft: Draft, service: Service, current: Revision, revision: Revision, *, scale: bool = False
) -> Service:
    """Store the next revision of a service. Returns the service with it, and with the trial that it begins or continues.

    One that has the tasks of the stable revision, or no canaries, ends a trial. Raises `FailedPrecondition` if its
    canaries cannot run beside the stable tasks. `scale` says that it is one, even if the candidate has that number.
    """
    new_tasks, tried = revision.restart_generation != current.restart_generation, service.trial is not None
    if not tried:
        stable = _majority_revision(draft, service) if new_tasks and revision.spec.canary else None
        if stable is None:
            draft.put(revision)
            return adopt(service, current, revision)
        renews = _must_go_on(draft, service, current, stable)
        stable = current if renews else stable
        service = replace(service, trial=Trial(stable.id, settings_revision_id=stable.id, renews=renews))
    else:
        mark_candidates(draft, service)
    assert service.trial is not None, "it has begun"
    stable = stable_revision(draft, service)
    trial = None
    if tried and new_tasks and not needs_new_tasks(stable.spec, revision.spec):
        revision = replace(revision, restart_generation=stable.restart_generation)
    elif revision.spec.canary is not None:
        trial = _continued(draft, service, current, revision, scale=scale)
    draft.put(revision)
    after = replace(adopt(service, current, revision), trial=trial, previous_revision_id=stable.id)
    keeps_stable = trial is not None or revision.restart_generation == stable.restart_generation
    if keeps_stable and service.trial.renews and service.update_status.state.in_progress:
        return replace(after, update_status=service.update_status)  # it is that of a rollout which goes on
    return after


def _must_go_on(view: View, service: Service, current: Revision, majority: Revision) -> bool:
    """Tell whether `current` is being rolled out after a promotion, a rollback or a revocation. No hold undoes that."""
    state = service.update_status.state
    revokes = _has_revoked_data(view, majority) and not _has_revoked_data(view, current)
    return (revokes and not state.paused) or (state.in_progress and current.spec.canary is not None)


def _has_revoked_data(view: View, revision: Revision) -> bool:
    files = files_of(revision.spec)
    return any(view.get(FileContent, content_id(each.file, each.version)) is None for each in files)


def _continued(view: View, service: Service, current: Revision, revision: Revision, *, scale: bool) -> Trial:
    """Return the trial of a service with `revision` as its candidate."""
    trial, stable, spec = service.trial, stable_revision(view, service).spec, revision.spec
    assert trial is not None, "it has begun"
    only_number = spec != current.spec and with_replicas(spec, current.spec.mode.replicas) == current.spec
    scales = scale or (only_number and not scales_itself(stable)) or not spec.mode.replicas
    replicas = 0 if scales or spec.mode.replicas == stable.mode.replicas else stable.mode.replicas
    settings_id = settings_revision_id(service)
    stored = _stored_stable(view, trial)
    if (
        stable.endpoint != spec.endpoint == stored.spec.endpoint
    ):  # an older release gave it a candidate's ports
        settings_id, stable = stored.id, stored.spec
    new_tasks = revision.restart_generation != current.restart_generation
    if new_tasks or spec.canary != current.spec.canary:
        check_beside(stable, spec)
    trial = replace(
        trial, ready=trial.ready and not new_tasks, settings_revision_id=settings_id, replicas=replicas
    )
    if new_tasks and not storable(trial, cluster_level(view.all(Cluster))).settings_revision_id:
        _check_without_settings(stable, spec, replicas)
    return trial


def _check_without_settings(stable: ServiceSpec, spec: ServiceSpec, replicas: int) -> None:
    """Refuse what would take from the stable tasks at once, while the trial cannot store their settings."""
    before, after = stable.endpoint, spec.endpoint
    keeps = {*before.ports, *before.routes} <= {*after.ports, *after.routes}
    if not keeps or spec.mode.replicas < replicas:
        raise FailedPrecondition(
            f"update-canary: the old tasks of {spec.name} cannot keep their {'number' if keeps else 'ports and routes'} "
            f"until all managers are upgraded; upgrade them first, or update with --update-canary 0"
        )


def _majority_revision(view: View, service: Service) -> Revision | None:
    """Find the newest revision of the tasks that most replicas run. Without any, canaries have nothing to protect."""
    history = {each.id: each for each in view.find(Revision, BY_SERVICE, service.id)}
    tasks = (task for task in view.find(Task, BY_SERVICE, service.id) if is_live(task) and not task.canary)
    counts = Counter(history[task.revision_id].restart_generation for task in tasks if is_serving(task))
    running = (each for each in history.values() if each.restart_generation in counts and not each.unpromoted)
    return max(
        running,
        key=lambda each: (counts[each.restart_generation], -each.restart_generation, each.number),
        default=None,
    )


def adopt_renewal(
    draft: Draft, service: Service, change: Callable[[ServiceSpec], ServiceSpec], rng: Random, author: str
) -> Service:
    """Store a `change` of both sides of a trial, which goes on. Returns the service; the same if neither changes."""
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
    """Return a service with its canaries promoted: the rollout may begin.

    If that changes its ports or routes, the orchestrator ends the trial, in the commit in which the canaries take the
    place of old tasks. Otherwise requests for the new port would go to the old tasks for a moment.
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
    """Return a service without its trial, if that is promoted."""
    return replace(service, trial=None) if service.trial is not None and service.trial.promoted else service


def with_stable_number(view: View, service: Service) -> Revision:
    """Return the current revision with the number of replicas that a rollback keeps."""
    current = current_revision(view, service)
    return replace(current, spec=replace(current.spec, mode=stable_revision(view, service).spec.mode))


def mark_candidates(draft: Draft, service: Service, but: str = "") -> None:
    """Mark the candidate of a trial as not promoted; if it began below feature level 4, the earlier ones too."""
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
