"""Finds the objects that belong to a volume or a service, for code that managers and commands share. Pure."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

from covey.model.binding_owners import services_of
from covey.model.objects import Binding, Node, Revision, Service, Task, Volume
from covey.model.states import TaskState
from covey.model.stored_objects import StoredObjects, T
from covey.model.updates.stable_revision import stable_revision

_KEYS: Mapping[tuple[type, str], Callable[[Any], Iterable[Hashable]]] = {
    (Volume, "volume"): lambda volume: (volume.name,),
    (Volume, "place"): lambda volume: ((volume.home, volume.name),),
    (Binding, "volume"): lambda binding: (binding.name,),
    (Binding, "bound"): lambda binding: (binding.volume_id,),
    (Binding, "service"): services_of,
    (Task, "node"): lambda task: (task.node_id,),
    (Task, "service"): lambda task: (task.service_id,),
    (Service, "name"): lambda service: () if service.pending_delete else (service.name,),
    (Revision, "volume"): lambda revision: {each.source for each in revision.spec.task.container.mounts},
    (Revision, "owner"): lambda revision: () if revision.spec.one_off else (revision.spec.task.network_of,),
    (Node, "unreported"): lambda node: (node.awaits_volumes,),
}
"""By the names of the store's indexes, which a manager uses instead (`manager.volumes.homes.Indexed`)."""


class Related:
    """A view with lookups. It keeps what it has read, so it is valid for as long as the view does not change."""

    def __init__(self, view: StoredObjects) -> None:
        self._view = view
        self._indexes = dict[tuple[type, str], Mapping[Hashable, Sequence[Any]]]()
        self._slots = dict[str, frozenset[int]]()
        self._owned = dict[str, Mapping[str, Sequence[Binding]]]()

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        return self._view.get(kind, id)

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind."""
        return self._view.all(kind)

    def lookup(self, kind: type[T], index: str, value: Hashable) -> Sequence[T]:
        """Find the objects that have a value in one of `_KEYS`."""
        if (kind, index) not in self._indexes:
            self._indexes[kind, index] = found = defaultdict[Hashable, list[T]](list)
            for each in self._view.all(kind):
                for key in _KEYS[kind, index](each):
                    found[key].append(each)
        return self._indexes[kind, index].get(value, ())

    def volumes_named(self, name: str) -> Sequence[Volume]:
        """List the volumes of a name."""
        return self.lookup(Volume, "volume", name)

    def volumes_at(self, node_id: str, name: str) -> Sequence[Volume]:
        """List a node's volumes of a name. All but one are old."""
        return self.lookup(Volume, "place", (node_id, name))

    def bindings_to(self, volume: Volume) -> Sequence[Binding]:
        """List the bindings that name a volume."""
        return self.lookup(Binding, "bound", volume.id)

    def bindings_of(self, service: str) -> Sequence[Binding]:
        """List the bindings that a service owns, or was ever assigned."""
        return self.lookup(Binding, "service", service)

    def owned_by(self, service: str, owner: str) -> Sequence[Binding]:
        """List the bindings that one slot of a service had when this was first asked."""
        if service not in self._owned:
            self._owned[service] = found = defaultdict[str, list[Binding]](list)
            for each in self.bindings_of(service):
                found[each.owner].append(each)
        return self._owned[service].get(owner, ())

    def tasks_on(self, node_id: str) -> Sequence[Task]:
        """List the tasks of a node."""
        return self.lookup(Task, "node", node_id)

    def tasks_of(self, service_id: str) -> Sequence[Task]:
        """List the tasks of a service."""
        return self.lookup(Task, "service", service_id)

    def service_named(self, name: str) -> Service | None:
        """Find a service that is not being removed."""
        return next(iter(self.lookup(Service, "name", name)), None)

    def services_mounting(self, source: str) -> list[Service]:
        """List the services that have a mount with this source in some revision."""
        return self._services(self.lookup(Revision, "volume", source))

    def sidecars_of(self, name: str) -> list[Service]:
        """List the services that are a sidecar of this one in some revision."""
        return self._services(self.lookup(Revision, "owner", name))

    def _services(self, revisions: Iterable[Revision]) -> list[Service]:
        found = (self.get(Service, id) for id in dict.fromkeys(each.service_id for each in revisions))
        return [each for each in found if each is not None and not each.pending_delete]

    def slots(self, service: Service) -> frozenset[int]:
        """Return the numbers of the slots that a service has, at least one. One stands for all those of a job."""
        if service.id not in self._slots:
            mode, tasks = stable_revision(self, service).spec.mode, self.tasks_of(service.id)
            found = {each.slot for each in tasks if each.desired_state < TaskState.REMOVE}
            if mode.kind.job or mode.kind.everywhere:
                found = {min(found, default=0)}
            self._slots[service.id] = frozenset(found or range(1, max(mode.replicas, 1) + 1))
        return self._slots[service.id]

    @cached_property
    def nodes(self) -> Sequence[Node]:
        """All nodes."""
        return list(self.all(Node))


def related(view: StoredObjects) -> Related:
    """Return a view with lookups."""
    return view if isinstance(view, Related) else Related(view)
