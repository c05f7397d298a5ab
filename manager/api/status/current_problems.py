"""Keeps the list of problems current, at a cost that follows the changes of the store and not its tasks."""

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from covey.errors import CoveyError
from covey.model.objects import AuditSummary, ClusterImage, Node, Revision, Service, Task
from covey.model.problem import ClusterProblem
from covey.problems.facts import ProblemFacts
from covey.problems.listing import find_problems
from covey.problems.manager_facts import ClusterFacts
from manager.images.catalog import images_in_use
from manager.store.kinds import T
from manager.store.store import Store, Watch
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE, View

COMMITS_KEPT_MAX = 1_024  # between two calls; after more, all services are read again
FOLLOWED_NS = 120 * 10**9  # what the last list had, or lacked, says nothing after longer than this


class StoreView:
    """A view of the store, as `covey.problems` reads it."""

    def __init__(self, view: View) -> None:
        self._view = view

    def get(self, kind: type[T], id: str) -> T | None:
        """See `ClusterView`."""
        return self._view.get(kind, id)

    def all(self, kind: type[T]) -> Iterable[T]:
        """See `ClusterView`."""
        return self._view.all(kind)

    def tasks_of(self, service_id: str) -> Collection[Task]:
        """See `ClusterView`."""
        return self._view.find(Task, BY_SERVICE, service_id)

    def images_in_use(self) -> Iterable[ClusterImage]:
        """See `ClusterView`."""
        return images_in_use(self._view)


class CurrentProblems:
    """Lists the problems of a store. It does nothing between two calls."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._watch: Watch | None = None
        self._sound = set[str]()
        self._began = dict[str, int]()
        self._listed_ns = 0

    def find(self, managers: ClusterFacts, audit: AuditSummary, now_ns: int) -> list[ClusterProblem]:
        """Return what `find_problems` does. While this is called often, it knows better when each has begun."""
        self._forget_changed()
        found = find_problems(ProblemFacts(StoreView(self._store), now_ns, managers, audit, self._sound))
        troubled = {each.service for each in found}
        self._sound = {each.id for each in self._store.all(Service) if each.name not in troubled}
        if now_ns - self._listed_ns < FOLLOWED_NS:
            found = [replace(each, began_at_ns=self._earliest(each, now_ns)) for each in found]
        self._began, self._listed_ns = {each.key: each.began_at_ns for each in found}, now_ns
        return found

    def _earliest(self, problem: ClusterProblem, now_ns: int) -> int:
        """The store forgets the first failures of a crash loop, and has no time for some problems."""
        return min(filter(None, (problem.began_at_ns, self._began.get(problem.key, now_ns))), default=0)

    def _forget_changed(self) -> None:
        try:
            commits = None if self._watch is None else self._watch.take()
        except CoveyError:  # too many, or a snapshot has replaced the state
            commits = None
        if commits is None:
            if self._watch is not None:
                self._watch.close()
            self._watch, self._sound = self._store.watch(COMMITS_KEPT_MAX), set()
        elif any(map(_changes_a_node, commits)):
            self._sound.clear()
        else:
            self._sound.difference_update(id for commit in commits for id in _changed_services(commit))


def _changes_a_node(commit: Commit) -> bool:
    return any(
        isinstance(each.after, Node)
        and isinstance(each.before, Node)
        and (each.before.status.state, each.before.spec) != (each.after.status.state, each.after.spec)
        for each in commit.changes
    )


def _changed_services(commit: Commit) -> Iterator[str]:
    for change in commit.changes:
        item = change.after or change.before
        if isinstance(item, Task | Revision):
            yield item.service_id
        elif isinstance(item, Service):
            yield item.id
