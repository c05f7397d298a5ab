"""Opens the watches of errors for a release, and finds what decides whether a watch may count."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey.derived.releases import UNSUCCESSFUL, changed_services
from covey.derived.serving import serves
from covey.derived.stable_revision import current_revision
from covey.model.objects import ErrorWatch, Release, Revision, Service, Task
from covey.model.stacks import stack_of
from covey.model.states import ReleaseOutcome
from manager.orchestrator.dependency_graph import find_named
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
    if not (watch.release or earlier.release):
        return replace(watch, revision_before=earlier.revision_before)
    if watch.release == earlier.release:  # another part of the same deploy
        return replace(watch, earlier_releases=earlier.earlier_releases)
    if earlier.release and watch.release == earlier.release + 1:
        return replace(watch, earlier_releases=(*earlier.earlier_releases, earlier.release))
    return watch


def changed_by(view: View, service: Service, watch: ErrorWatch) -> list[Service]:
    """List the services whose change the watch of a service judges."""
    ids = [each.service_id for id in watch.revision_ids if (each := view.get(Revision, id))]
    for release in releases_of(view, service, watch.earlier_releases):
        ids += (each.service_id for each in changed_services(release))
    return list(filter(None, (view.get(Service, id) for id in dict.fromkeys(ids))))


def has_only_new_tasks(view: View, service: Service) -> bool:
    """Tell whether no old task gets requests any more. Until then, errors may be those of the old version."""
    if service.hold or service.trial:
        return False
    revisions = view.find(Revision, BY_SERVICE, service.id)
    generation = current_revision(view, service).restart_generation
    old = {each.id for each in revisions if each.restart_generation != generation}
    return not any(
        task.revision_id in old and is_live(task) for task in view.find(Task, BY_SERVICE, service.id)
    )


def find_down(view: View, services: Iterable[Service]) -> str:
    """Name one of these services, or of all that they depend on, of which no task serves; empty if there is none."""
    for service in _with_dependencies(view, services):
        tasks = view.find(Task, BY_SERVICE, service.id)
        if not current_revision(view, service).spec.mode.kind.job and not any(serves(view, t) for t in tasks):
            return service.name
    return ""


def _with_dependencies(view: View, services: Iterable[Service]) -> Iterator[Service]:
    queue = list(services)
    seen = {each.id for each in queue}
    for service in queue:
        yield service
        for dependency in current_revision(view, service).spec.depends_on:
            if (found := find_named(view, dependency.service)) is not None and found.id not in seen:
                seen.add(found.id)
                queue.append(found)
