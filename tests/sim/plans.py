"""What each plan has read, so that checkers judge it by that, and not by what was committed while it was in flight."""

from collections.abc import Mapping

from covey.model.objects import Task
from covey.model.objects_by_id import ObjectsById
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction


class PlannedState(ObjectsById):
    """The state that a plan has read, with the plan's own writes. `drained_ms`: how long each node had been drained."""

    def __init__(self, tables: Tables, transaction: Transaction, drained_ms: Mapping[str, float]) -> None:
        rows = tables.objects()
        for item in transaction.put:
            rows[type(item)][item.id] = item
        for key in transaction.delete:
            del rows[key.kind][key.id]
        super().__init__(rows)
        self.index, self.drained_ms = tables.index, drained_ms

    def tasks_of(self, service_id: str) -> list[Task]:
        return [task for task in self.all(Task) if task.service_id == service_id]


class Plans:
    """The plans that were proposed, by the objects that they write and the versions that they expect."""

    def __init__(self) -> None:
        self._proposed: dict[frozenset[tuple[str, int]], PlannedState] = {}

    def add(self, transaction: Transaction, state: PlannedState) -> None:
        self._proposed[frozenset((each.id, each.meta.version) for each in transaction.put)] = state

    def take(self, commit: Commit) -> PlannedState | None:
        """Return the state of the plan that a commit carries out; None if it is no plan's."""
        written = (each for each in commit.changes if each.after is not None)
        key = frozenset((each.id, each.before.meta.version if each.before else 0) for each in written)
        return self._proposed.pop(key, None)
