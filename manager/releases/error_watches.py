"""Opens the watches of errors for a release, and finds what decides whether a watch may count."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey.derived.releases import changed_services
from covey.derived.serving import serves
from covey.derived.stable_revision import current_revision
from covey.model.objects import ErrorWatch, Release, Revision, Service, Task
from covey.model.states import ReleaseOutcome
from manager.orchestrator.dependency_graph import find_named
from manager.orchestrator.slots import is_live
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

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


def changed_by(view: View, watch: ErrorWatch) -> list[Service]:
    """List the services whose change a watch judges."""
    revisions = filter(None, (view.get(Revision, id) for id in watch.revision_ids))
    return list(filter(None, (view.get(Service, each.service_id) for each in revisions)))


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
