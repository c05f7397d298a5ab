"""Which services depend on which, by name."""

from collections.abc import Callable, Collection, Iterator, Sequence

from covey.model.dependencies import held_for
from covey.model.objects import Revision, Service
from covey.model.specs import Dependency, ServiceSpec
from manager.store.view import BY_NAME, View


def find_named(view: View, name: str) -> Service | None:
    """Find a service by its name; None if there is none, or it is being removed."""
    return next(iter(view.find(Service, BY_NAME, name)), None)


def find_cycle(view: View, spec: ServiceSpec, dependency: str) -> list[str]:
    """Find a way from a dependency of a service back to that service; empty if there is none.

    It has the names on the way, with that of the service at both ends: `["web", "db", "web"]`.
    """
    goal = BY_NAME.value(spec.name)
    came_from = {BY_NAME.value(dependency): ""}
    todo = [dependency]
    while todo:
        name = todo.pop()
        if BY_NAME.value(name) == goal:
            way = [name]
            while previous := came_from[BY_NAME.value(way[-1])]:
                way.append(previous)
            return [spec.name, *reversed(way)]
        for following in (each.service for each in _dependencies_of(view, name)):
            if BY_NAME.value(following) not in came_from:
                came_from[BY_NAME.value(following)] = name
                todo.append(following)
    return []


def find_nearest(
    view: View, spec: ServiceSpec, matches: Callable[[Dependency], bool]
) -> Iterator[Dependency]:
    """Find the dependencies of a service that match, and in place of each other one those that it has, and so on.

    Those that depend on the service themselves are left out.
    """
    found = [each for each in spec.depends_on if not find_cycle(view, spec, each.service)]
    seen = set(found)
    for dependency in found:  # it grows meanwhile
        if matches(dependency):
            yield dependency
        else:
            further = [each for each in _dependencies_of(view, dependency.service) if each not in seen]
            seen.update(further)
            found += further


def dependencies_first(specs: Sequence[ServiceSpec]) -> list[ServiceSpec]:
    """Sort services so that each comes after those that it depends on, as far as there is no cycle."""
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
    """Which services wait for one with a certain name, so that they are looked at when something happens to it."""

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
