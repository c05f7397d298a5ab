"""Canaries as people read them, and what a trial keeps in force. Pure.

While `Service.trial` is set, the current revision is a *candidate*. A few of its tasks, the *canaries*, run beside those
of the stable revision (`covey.model.updates.stable_revision`). A *preview* is a canary that gets none of the service's
traffic.

An update has no trial if it needs no new tasks, or if the service has no running task. During a trial:

* No other service can take a port or route of either revision.
* `service ls`, `route ls`, `run --like` and the dashboard use the stable revision. `exec` and `port-forward` prefer an
  old task. `inspect`, `update`, `stack diff` and `Spec` in Docker's API have the candidate.
* A change of only the replica count applies at once, and stays after a promotion or rollback. So does any count while
  the service has 0 replicas.
* The timer of `promote=` starts again with a new leader, and after a failure with the action `continue`.
* Previews do not count as serving, for lingering or for dependencies. Docker's API does not list them.
* A canary runs where its slot has a writable bind, if that node can take it. That of a database waits for the old
  server.

An update is refused if its canaries could not run beside the old tasks: if, without previews, it removes a container
port that a published port or a route uses; if it publishes a port in host mode that the old tasks have on every node;
or if it gives the previews an alias of the old tasks.
"""

from collections.abc import Callable

from msgspec.structs import replace

from covey.model.objects import Revision, Service, Task
from covey.model.quantity import counted, duration_text
from covey.model.specs import Canary, ServiceSpec


def stable_revision(service: Service, revision_by_id: Callable[[str], Revision]) -> Revision:
    """Return the revision that serves. During a trial it is merged from several, so never store it.

    Covey's own code uses `covey.model.updates.stable_revision`, which explains the merge, and whose result cannot be
    stored.
    """
    current, trial = revision_by_id(service.revision_id), service.trial
    if trial is None:
        return current
    old = revision_by_id(trial.stable_revision_id)
    settings = revision_by_id(settings_revision_id(service)).spec
    attachments = {each.target: each for each in settings.task.networks}
    networks = tuple(
        replace(each, aliases=attachments.get(each.target, each).aliases) for each in old.spec.task.networks
    )
    task = replace(
        old.spec.task, networks=networks, placement=settings.task.placement, restart=settings.task.restart
    )
    mode = replace(settings.mode, replicas=trial.replicas or current.spec.mode.replicas)
    return replace(old, spec=replace(settings, mode=mode, task=task))


def settings_revision_id(service: Service) -> str:
    """Return the id of the stored revision that has the ports and routes that are in force.

    In a trial that began below feature level 4, that is the candidate.
    """
    return (service.trial.settings_revision_id if service.trial else "") or service.revision_id


def revision_ids_in_force(service: Service) -> tuple[str, ...]:
    """Return the ids of the current revision and those that make up the stable one. What they use must stay."""
    if service.trial is None:
        return (service.revision_id,)
    ids = (service.revision_id, service.trial.stable_revision_id, settings_revision_id(service))
    return tuple(dict.fromkeys(ids))


def preview_name(spec: ServiceSpec, task: Task) -> str:
    """Return the name by which a preview is reached; empty for any other task. `spec` is that of its revision."""
    return spec.canary.preview if task.canary and spec.canary is not None else ""


def canary_count(spec: ServiceSpec) -> int:
    """Return how many canaries a revision starts."""
    return 0 if spec.canary is None else min(spec.canary.count or spec.mode.replicas, spec.mode.replicas)


def canary_text(canary: Canary) -> str:
    """Return the settings as `--update-canary` takes them."""
    parts = (
        str(canary.count or "all"),
        canary.preview and f"preview={canary.preview}",
        canary.promote_ns and f"promote={duration_text(canary.promote_ns)}",
    )
    return ",".join(part for part in parts if part)


def canaries_text(spec: ServiceSpec) -> str:
    """Name the canaries of a revision: `2 canaries`, `1 preview`."""
    count, previews = canary_count(spec), spec.canary is not None and bool(spec.canary.preview)
    return counted(count, "preview") if previews else counted(count, "canary", "canaries")


def until_trial_ends(service: Service) -> str:
    """Add to a refusal that a service has the ports and routes of both its revisions; empty without a trial."""
    return ", at least until its canaries are promoted or rolled back" if service.trial is not None else ""
