"""Opens the watches of errors for a release or a new image, and finds what decides whether a watch may count.

If a deploy or an update follows before the watched one has answered within the limit for 10 s, they are judged
together, and a failure rolls back both. During the watch of a release, a new image is always judged with it, and so is
an update of the service with the route or of one that the release has changed.

A watch begins once each changed service has no old tasks or is paused, so with canaries after the promotion. It can
fail earlier if it waits only for services that the route does not need. A restart, a new version of a secret and a
failed rollout do not end it.

The baseline is the minute before the change, or up to 5 minutes if that had few requests. The minute after a failed
change is left out, so that the same mistake fails again. Errors do not count for 15 s after an excused outage, which
prolongs the watch by at most 2 minutes.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from covey.model.objects import ErrorWatch, Release, Revision, Service, Task
from covey.model.routing.closed_routes import closed_while_serving_text
from covey.model.stacks import stack_of
from covey.model.states import ReleaseOutcome
from covey.model.updates.error_limits import judged_revisions
from covey.model.updates.history import carries_on, other_tasks
from covey.model.updates.releases import UNSUCCESSFUL, changed_services
from covey.model.updates.stable_revision import current_revision
from manager.orchestrator.slots import is_live
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

from .last_deploy import release_id
from .stacks import services_of


def watch_release(draft: Draft, id: str) -> None:
    """Open a watch on each service with a limit in the stack that a deploy has written, and mark its release.

    A service that the release has created has no time before, and a rollback would not remove it.
    """
    release = draft.get(Release, id)
    if release is None or release.outcome is not ReleaseOutcome.IN_PROGRESS:
        return
    services, changed = services_of(draft, release.stack), changed_services(release)
    created = {each.service_id for each in changed if not each.revision_before}
    revision_ids = tuple(services[each.name].revision_id for each in changed if each.name in services)
    for service in services.values() if revision_ids else ():
        if current_revision(draft, service).spec.error_limit is not None and service.id not in created:
            draft.put(replace(service, error_watch=ErrorWatch(release.number, revision_ids)))
            draft.put(replace(release, is_watched=True))


def watch_image(draft: Draft, stack: str, revision: Revision) -> bool:
    """Open a watch on each service with a limit in the stack of one that has got a new image. Tells whether there is one.

    That service itself has got its watch with the revision.
    """
    if revision.restores:
        return False
    services = services_of(draft, stack).values()
    limited = [each for each in services if current_revision(draft, each).spec.error_limit is not None]
    for service in (each for each in limited if each.id != revision.service_id):
        draft.put(replace(service, error_watch=ErrorWatch(revision_ids=(revision.id,))))
    return bool(limited)


def is_still_judged(view: View, release: Release | None, watch: ErrorWatch) -> bool:
    """Tell whether the watch of a release goes on: while any of it may answer requests, and until the next release.

    The outcome of its rollout does not matter, or a release that crashes would stay where a milder one is undone.
    """
    if release is None or view.get(Release, release_id(release.stack, release.number + 1)) is not None:
        return False
    return release.outcome is ReleaseOutcome.IN_PROGRESS or any(
        _may_answer(view, id) for id in judged_revisions(watch)
    )


def _may_answer(view: View, revision_id: str) -> bool:
    revision = view.get(Revision, revision_id)
    service = None if revision is None else view.get(Service, revision.service_id)
    if revision is None or service is None or revision.spec.mode.kind.job or service.stopped:
        return False
    return is_in_force(view, revision_id) and not (service.hold and service.update_status.state.paused)


def is_in_force(view: View, revision_id: str) -> bool:
    """Tell whether a service still rolls out or runs the settings of a revision."""
    revision = view.get(Revision, revision_id)
    service = None if revision is None else view.get(Service, revision.service_id)
    if revision is None or service is None or service.pending_delete:
        return False
    return carries_on(revision, current_revision(view, service))


def releases_of(view: View, service: Service, numbers: Iterable[int]) -> list[Release]:
    """Return the releases with these numbers that the stack of a service still has."""
    stack = stack_of(current_revision(view, service).spec.labels)
    return list(filter(None, (view.get(Release, release_id(stack, each)) for each in numbers)))


def taking_over(view: View, service: Service, watch: ErrorWatch, earlier: ErrorWatch) -> ErrorWatch:
    """Return a watch that also judges the change of an `earlier` one, which it has replaced while that was open.

    Else the errors of that change would excuse themselves, or be blamed on the next change alone.
    """
    if any(each.outcome in UNSUCCESSFUL for each in releases_of(view, service, [earlier.release])):
        return watch
    watch = replace(watch, before=earlier.before)
    if not watch.release:
        return _with_update(view, service, watch, earlier)
    if watch.release == earlier.release:  # another part of the same deploy
        return replace(watch, earlier_releases=earlier.earlier_releases)
    if earlier.release and watch.release == earlier.release + 1:
        return replace(watch, earlier_releases=(*earlier.earlier_releases, earlier.release))
    return watch


def _with_update(view: View, service: Service, watch: ErrorWatch, earlier: ErrorWatch) -> ErrorWatch:
    """An update joins the watch of other updates, or of a release."""
    if not earlier.release:
        updated = {each.id for each in changed_by(view, service, watch)}
        own = (each for id in judged_revisions(earlier) if (each := view.get(Revision, id)))
        others = (each.id for each in own if each.service_id in updated or is_in_force(view, each.id))
        return replace(
            watch,
            revision_before=earlier.revision_before or watch.revision_before,
            other_revision_ids=tuple(id for id in others if id not in watch.revision_ids),
        )
    release = next(iter(releases_of(view, service, [earlier.release])), None)
    joined = _joined(earlier, watch.revision_ids)
    return joined if is_still_judged(view, release, joined) else watch


def with_changes_by_hand(view: View, watch: ErrorWatch) -> ErrorWatch:
    """Return the watch of a release, which also judges the later updates of the services that it judges."""
    found = list[str]()
    for revision in filter(None, (view.get(Revision, id) for id in watch.revision_ids if watch.release)):
        if (service := view.get(Service, revision.service_id)) is None:
            continue
        current = current_revision(view, service)
        is_other = (
            other_tasks(revision, current) or revision.spec.endpoint.routes != current.spec.endpoint.routes
        )
        own = filter(None, (view.get(Revision, id) for id in judged_revisions(watch)))
        is_judged = any(each.service_id == service.id and carries_on(each, current) for each in own)
        if is_other and not (is_judged or current.restores or current.deploy):
            found.append(current.id)
    return _joined(watch, found)


def _joined(watch: ErrorWatch, revision_ids: Iterable[str]) -> ErrorWatch:
    return replace(watch, other_revision_ids=tuple(dict.fromkeys((*watch.other_revision_ids, *revision_ids))))


def updates_in(view: View, watch: ErrorWatch) -> dict[str, ErrorWatch]:
    """Return the updates that have joined the watch of a release, as a watch for each service, by its id."""
    found = dict[str, ErrorWatch]()
    for revision in filter(None, (view.get(Revision, id) for id in watch.other_revision_ids)):
        first = ErrorWatch(revision_before=revision.number - 1, reason=watch.reason)
        own = found.get(revision.service_id, first)
        found[revision.service_id] = replace(own, revision_ids=(*own.revision_ids, revision.id))
    return found


def changed_by(view: View, service: Service, watch: ErrorWatch) -> list[Service]:
    """List the services whose change the watch of a service judges."""
    ids = [each.service_id for id in judged_revisions(watch) if (each := view.get(Revision, id))]
    for release in releases_of(view, service, watch.earlier_releases):
        ids += (each.service_id for each in changed_services(release))
    return list(filter(None, (view.get(Service, id) for id in dict.fromkeys(ids))))


def has_closed_route(view: View, service: Service) -> bool:
    """Tell whether a new task runs, and lacks a routed port. Its update then replaces no further task."""
    tasks = (
        each for each in view.find(Task, BY_SERVICE, service.id) if each.revision_id == service.revision_id
    )
    return bool(closed_while_serving_text(current_revision(view, service).spec, tasks))


def has_settled(view: View, service: Service) -> bool:
    """Tell whether an update has replaced all the tasks that it will. Until then, errors may be the old version's."""
    if service.update_status.state.paused:
        return True
    if service.hold or service.trial:
        return False
    revisions = view.find(Revision, BY_SERVICE, service.id)
    generation = current_revision(view, service).restart_generation
    old = {each.id for each in revisions if each.restart_generation != generation}
    return not any(
        task.revision_id in old and is_live(task) for task in view.find(Task, BY_SERVICE, service.id)
    )
