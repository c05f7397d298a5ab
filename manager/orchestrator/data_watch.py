"""Finds the services that a change of a volume, a binding or a copy concerns, so that they are reconciled."""

from collections.abc import Iterable, Iterator

from covey.model.binding_owners import CLUSTER, is_of_node, services_of
from covey.model.data_waits import awaits_data, is_only_stamped
from covey.model.objects import (
    BackupSeries,
    Binding,
    Node,
    Object,
    Revision,
    Service,
    SpareCopy,
    Task,
    Volume,
)
from covey.model.volume_states import USABLE
from covey.model.volumes import is_folder
from manager.store.view import BY_NAME, BY_NODE, BY_SERVICE, BY_VOLUME, View

DATA_KINDS = frozenset((Volume, Binding, SpareCopy, BackupSeries))


class DataWatch:
    """Knows which services wait for which names. The limit of a wait and its advice depend on much else."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._awaited = dict[str, set[str]]()  # by service: the names, and the ids of their homes

    def note(self, service_id: str, tasks: Iterable[Task]) -> None:
        """Take note of the live tasks that a service has after it was reconciled."""
        missing = [each.missing_data for each in tasks if each.missing_data and awaits_data(each)]
        if missing:
            self._awaited[service_id] = {word for each in missing for word in (each.volume, each.node_id)}
        else:
            self._awaited.pop(service_id, None)

    def waiting_for(self, words: Iterable[str]) -> list[str]:
        """List the services that wait for volumes with these names, or on the nodes with these ids."""
        wanted = set(words) if self._awaited else set[str]()
        return (
            [id for id, awaited in self._awaited.items() if not wanted.isdisjoint(awaited)] if wanted else []
        )

    def after_service(self, name: str) -> list[str]:
        """List the services whose wait may depend on the spec of this one."""
        bindings = self._view.find(Binding, BY_SERVICE, name) if self._awaited else ()
        return self.waiting_for(each.name for each in bindings)

    def after_node(self, id: str, before: Object | None, after: Object | None) -> list[str]:
        """List the services that wait for a node; all that wait, if the copies on it come within reach or leave it."""
        is_same = (
            isinstance(before, Node) and isinstance(after, Node) and before.status.state is after.status.state
        )
        return self.waiting_for([id]) if is_same else list(self._awaited)

    def concerned(self, before: Object | None, after: Object | None) -> Iterator[str]:
        """Yield the ids of the services to reconcile after a change of one of the `DATA_KINDS`."""
        if is_only_stamped(before, after):
            return
        if isinstance(changed := after or before, BackupSeries):
            yield from self.waiting_for((*changed.volumes, changed.source.volume))
        elif isinstance(changed, Volume | Binding | SpareCopy):
            yield from self.waiting_for([changed.name])
        if isinstance(changed, Binding) and _means_more(before, after):
            yield from self._of_binding(changed, was_moved=before is not None)
        elif isinstance(after, Volume) and _may_stop_tasks(before, after):
            for home in sorted({each.home for each in (before, after) if isinstance(each, Volume)}):
                yield from self._mounting_on(home)

    def _of_binding(self, binding: Binding, *, was_moved: bool) -> Iterator[str]:
        for name in sorted(services_of(binding)) if was_moved or not is_of_node(binding) else ():
            yield from (each.id for each in self._view.find(Service, BY_NAME, name))
        if not (is_folder(binding.name) or is_of_node(binding)):
            yield from (each.service_id for each in self._view.find(Revision, BY_VOLUME, binding.name))
        if binding.owner == CLUSTER:
            # Revisions are not indexed by what their templates stand for. Such readers have a directory of the name.
            others = (
                e for e in self._view.find(Volume, BY_VOLUME, binding.name) if e.id != binding.volume_id
            )
            for home in sorted({each.home for each in others}):
                yield from self._mounting_on(home)

    def _mounting_on(self, node_id: str) -> Iterator[str]:
        for id in dict.fromkeys(each.revision_id for each in self._view.find(Task, BY_NODE, node_id)):
            if (revision := self._view.get(Revision, id)) is not None and revision.spec.task.container.mounts:
                yield revision.service_id


def _means_more(before: Object | None, after: Object | None) -> bool:
    """Tell whether a binding was made, deleted, released or given another volume."""
    if not (isinstance(before, Binding) and isinstance(after, Binding)):
        return True
    return (before.volume_id, before.may_start_empty) != (after.volume_id, after.may_start_empty)


def _may_stop_tasks(before: Object | None, after: Volume) -> bool:
    """Tell whether a volume has become unusable, has another fault or home, or is found to be on a file server."""
    if not isinstance(before, Volume):
        return after.state not in USABLE
    is_worse = after.state not in USABLE and (before.state, before.fault) != (after.state, after.fault)
    return is_worse or (before.home, before.is_remote) != (after.home, after.is_remote)
