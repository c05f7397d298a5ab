"""The cluster's state as the gateway knows it, kept from the change feed. Pure."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, TypeVar

import msgspec
from msgspec import Struct, field

from covey.client.views import ObjectChange, StateChange, StoredObject
from covey.model.objects import (
    Cluster,
    ClusterImage,
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    Revision,
    Service,
    StoredFile,
    Task,
)
from covey.model.objects_by_id import ObjectsById

Member = TypeVar("Member", Task, Endpoint)


class StateTables(Struct):
    """All objects by id, at one version."""

    version: ClusterVersion = ClusterVersion()
    cluster: dict[str, Cluster] = field(default_factory=dict[str, Cluster])
    node: dict[str, Node] = field(default_factory=dict[str, Node])
    service: dict[str, Service] = field(default_factory=dict[str, Service])
    revision: dict[str, Revision] = field(default_factory=dict[str, Revision])
    task: dict[str, Task] = field(default_factory=dict[str, Task])
    network: dict[str, Network] = field(default_factory=dict[str, Network])
    endpoint: dict[str, Endpoint] = field(default_factory=dict[str, Endpoint])
    file: dict[str, StoredFile] = field(default_factory=dict[str, StoredFile])
    tasks_of: dict[str, dict[str, Task]] = field(default_factory=dict[str, dict[str, Task]])
    """The tasks of each service. Clients that wait for one ask for them many times a second."""
    endpoints_of: dict[str, dict[str, Endpoint]] = field(default_factory=dict[str, dict[str, Endpoint]])
    """The endpoints of each task."""
    shown_tasks: dict[str, tuple[Sequence[object], msgspec.Raw]] = field(
        default_factory=dict[str, tuple[Sequence[object], msgspec.Raw]]
    )
    """The JSON of each task that was asked for, and the objects it was made from."""

    def __post_init__(self) -> None:
        """Index what is there from the start."""
        for task in self.task.values():
            _regroup(self.tasks_of, lambda each: each.service_id, None, task)
        for endpoint in self.endpoint.values():
            _regroup(self.endpoints_of, lambda each: each.task_id, None, endpoint)

    def change(self, kind: str, id: str, after: Any) -> None:
        """Add or replace an object; with None, remove it if it is there."""
        table = getattr(self, kind)
        before = table.pop(id, None) if after is None else table.get(id)
        if after is not None:
            table[id] = after
        if kind == "task":
            _regroup(self.tasks_of, lambda each: each.service_id, before, after)
            self.shown_tasks.pop(id, None)
        elif kind == "endpoint":
            _regroup(self.endpoints_of, lambda each: each.task_id, before, after)


class TablesView(ObjectsById):
    """The tables, as `covey.derived` and `covey.problems` read them. The change feed lacks some kinds."""

    def __init__(self, tables: StateTables) -> None:
        kinds = (Cluster, Node, Service, Revision, Task, Network)
        super().__init__({kind: getattr(tables, kind.__name__.lower()) for kind in kinds})
        self._tables = tables

    def tasks_of(self, service_id: str) -> Collection[Task]:
        """See `ClusterView`."""
        return self._tables.tasks_of.get(service_id, {}).values()

    def images_in_use(self) -> Iterable[ClusterImage]:
        """See `ClusterView`."""
        return ()


def _regroup(
    groups: dict[str, dict[str, Member]],
    key: Callable[[Member], str],
    before: Member | None,
    after: Member | None,
) -> None:
    """Move an object to the group to which it belongs now."""
    if before is not None:
        group = groups[key(before)]
        del group[before.id]
        if not group:
            del groups[key(before)]
    if after is not None:
        groups.setdefault(key(after), {})[after.id] = after


class ReadModel:
    """Follows one stream of changes after another. `tables` only shows whole changes."""

    def __init__(self) -> None:
        self.tables = StateTables()
        self._pending: list[ObjectChange] = []

    @property
    def version(self) -> ClusterVersion | None:
        """The version after which the next stream should go on; None if it should send all objects."""
        return self.tables.version if self.tables.cluster else None

    def begin_stream(self) -> None:
        """Forget the part of a change that the last stream did not complete."""
        self._pending.clear()

    def apply(self, change: StateChange) -> None:
        """Add a response of the stream. Its changes count once one with a version has come."""
        if change.missed:
            self._pending.clear()
        self._pending += change.changes
        if change.version is None:
            return
        if change.complete:
            self.tables = StateTables()
        _change(self.tables, self._pending)
        self.tables.version = change.version
        self._pending.clear()


def _change(tables: StateTables, changes: Iterable[ObjectChange]) -> None:
    for change in changes:
        stored = change.after or change.before
        if stored is None:
            continue  # of a kind that only newer managers have
        kind, item = item_of(stored)
        if not kind:
            continue
        tables.change(kind, item.id, item if change.after else None)


Item = Cluster | Node | Service | Revision | Task | Network | Endpoint | StoredFile


def item_of(stored: StoredObject) -> tuple[str, Item]:
    """Return the one object that is set, with the name of its kind; "" if it is of an unknown kind."""
    for kind in stored.__struct_fields__:
        item = getattr(stored, kind)
        if item is not None:
            return kind, item
    return "", Cluster()
