"""Answers for managers where the slots of a service have their volumes (`covey.derived.wanted_volumes`)."""

from collections.abc import Hashable, Sequence

from covey.derived.related import Related
from covey.derived.waits import Waits, waits_of
from covey.derived.wanted_volumes import Want, WantedVolumes, allowed_nodes
from covey.model.objects import Node, Revision, Service, Task
from covey.model.placement.constraint import parse_all
from covey.model.specs import ServiceSpec
from covey.model.stored_objects import T
from manager.store.view import KEYS, View

__all__ = ["Indexed", "allowed_nodes", "homes_of", "satisfied", "volumes_of"]

_INDEXES = {index.name: index for indexes in KEYS.values() for index in indexes}


class Indexed(Related):
    """A view whose lookups use the indexes of the store. They see what a draft gets afterwards."""

    def __init__(self, view: View) -> None:
        super().__init__(view)
        self._find = view.find

    def lookup(self, kind: type[T], index: str, value: Hashable) -> Sequence[T]:
        """Ask the index of that name."""
        return self._find(kind, _INDEXES[index], value)


def volumes_of(view: View, service: Service, revision: Revision) -> Waits | None:
    """Read the volumes of a revision; None if no data can hold its tasks."""
    return waits_of(Indexed(view), service, revision) if revision.spec.task.container.mounts else None


def homes_of(view: View, spec: ServiceSpec, slot: int) -> list[Want]:
    """Say which volumes a slot gets, or would get, if its service has this spec."""
    indexed = Indexed(view)
    id = service.id if (service := indexed.service_named(spec.name)) else ""
    return WantedVolumes(indexed, id, spec).of(Task(service_id=id, slot=slot))


def satisfied(constraints: tuple[str, ...], node: Node) -> tuple[str, ...]:
    """Select the constraints that a node satisfies."""
    return tuple(text for text, e in zip(constraints, parse_all(constraints), strict=True) if e.holds(node))
