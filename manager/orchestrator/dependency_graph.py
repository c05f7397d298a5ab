"""Which services depend on which, by name."""

from collections.abc import Callable, Collection, Iterator, Sequence

from covey.model.objects import Revision, Service
from covey.model.services.dependencies import held_for
from covey.model.specs import Dependency, ServiceSpec
from manager.store.view import BY_NAME, View


def find_named(view: View, name: str) -> Service | None:
    """Find a service by its name; None if there is none, or it is being removed."""
    return next(iter(view.find(Service, BY_NAME, name)), None)


def find_cycle(view: View, spec: ServiceSpec, dependency: str) -> list[str]:
    """Find a path from a dependency of a service back to that service; empty if there is none.

    The service is at both ends of the path: `["web", "db", "web"]`.
    """
    goal = BY_NAME.value(spec.name)
    came_from = {BY_NAME.value(dependency): ""}
    todo = [dependency]
    while todo:
        name = todo.pop()
        if BY_NAME.value(name) == goal:
            path = [name]
            while previous := came_from[BY_NAME.value(path[-1])]:
                path.append(previous)
            return [spec.name, *reversed(path)]
        for following in (each.service for each in _dependencies_of(view, name)):
            if BY_NAME.value(following) not in came_from:
                came_from[BY_NAME.value(following)] = name
                todo.append(following)
    return []


def find_nearest(
    view: View, spec: ServiceSpec, matches: Callable[[Dependency], bool]
) -> Iterator[Dependency]:
    """Search the dependencies of a service breadth first for those that match. It does not descend below a match.

    Dependencies that form a cycle with the service are left out.
    """
    found = [each for each in spec.depends_on if not find_cycle(view, spec, each.service)]
    seen = set(found)
    for dependency in found:  # the queue of the search
        if matches(dependency):
            yield dependency
        else:
            further = [each for each in _dependencies_of(view, dependency.service) if each not in seen]
            seen.update(further)
            found += further


def dependencies_first(specs: Sequence[ServiceSpec]) -> list[ServiceSpec]:
    """Sort services topologically, dependencies first. Cycles are tolerated."""
    unseen = {BY_NAME.value(spec.name): spec for spec in reversed(specs)}
    ordered, path = list[ServiceSpec](), list[ServiceSpec]()
    while unseen or path:
        if not path:
            path.append(unseen.popitem()[1])
        names = (BY_NAME.value(each.service) for each in path[-1].depends_on)
        name = next((name for name in names if name in unseen), None)
        if name is None:
            ordered.append(path.pop())
        else:
            path.append(unseen.pop(name))
    return ordered


def _dependencies_of(view: View, name: str) -> tuple[Dependency, ...]:
    service = find_named(view, name)
    revision = None if service is None else view.get(Revision, service.revision_id)
    return () if revision is None else revision.spec.depends_on


class WaitingServices:
    """A reverse index: which services wait for a name, so that they are reconciled when that service changes."""

    def __init__(self) -> None:
        self._waiting: dict[object, set[str]] = {}  # ids by the name that they wait for
        self._awaited: dict[str, frozenset[object]] = {}  # the reverse

    def observe(self, id: str, service: Service | None) -> None:
        """Take note of what a service waits for now."""
        awaited = () if service is None else (*service.awaited, *held_for(service))
        before = self._awaited.get(id, frozenset())
        if not (awaited or before):
            return
        names = frozenset(BY_NAME.value(each.service) for each in awaited)
        for name in before - names:
            self._waiting[name].discard(id)
            if not self._waiting[name]:
                del self._waiting[name]
        for name in names - before:
            self._waiting.setdefault(name, set()).add(id)
        if names:
            self._awaited[id] = names
        else:
            self._awaited.pop(id, None)

    def __bool__(self) -> bool:
        """Tell whether any service waits for another."""
        return bool(self._waiting)

    def waiting_for(self, service: Service) -> Collection[str]:
        """Return the ids of the services that wait for this one."""
        return self._waiting.get(BY_NAME.value(service.name), ())
