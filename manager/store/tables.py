"""All objects in memory with their indexes, and the one function that changes them."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from covey import errors
from covey.model.objects import KINDS, Cluster, Meta, Object, Volume
from covey.model.objects_by_id import ObjectsById
from covey.model.stored_objects import StoredObjects

from .kinds import ObjectKind, T, kind_name
from .shown_volumes import SHOWN_KINDS, differences, in_old_form, may_change_result, shown_objects
from .sorted_ids import SortedIds
from .transaction import Change, Commit, Transaction
from .view import BY_NAME, KEYS, Index, Keys, keys


class IndexEntries:
    """The contents of one index: the ids of the objects that have each value.

    Many values belong to one object only (a name, the task of an endpoint). Its id is then stored as it is, without a
    `SortedIds` around it, which would take about 200 bytes more.
    """

    __slots__ = ("_ids",)

    def __init__(self) -> None:
        self._ids: dict[Hashable, SortedIds | str] = {}

    def __iter__(self) -> Iterator[Hashable]:
        return iter(self._ids)

    def get(self, value: Hashable) -> Sequence[str]:
        """Return the ids under a value, sorted."""
        ids = self._ids.get(value)
        if ids is None:
            return ()
        return (ids,) if isinstance(ids, str) else ids.read()

    def add(self, values: Iterable[Hashable], id: str) -> None:
        """Add an id under values that do not have it yet."""
        for value in values:
            ids = self._ids.get(value)
            if ids is None:
                self._ids[value] = id
            elif isinstance(ids, str):
                self._ids[value] = SortedIds((ids, id))
            else:
                ids.add(id)

    def remove(self, values: Iterable[Hashable], id: str) -> None:
        """Remove an id from values that have it."""
        for value in values:
            ids = self._ids[value]
            if isinstance(ids, str) or len(ids) == 1:
                del self._ids[value]
            else:
                ids.remove(id)


class Table:
    """All objects of one kind. Every read is ordered by id.

    A `lazy` one builds an index when it is first asked for. A draft has many tables, and most of their indexes are never
    read.
    """

    __slots__ = ("_ids", "_indexes", "kind", "rows")

    def __init__(self, kind: ObjectKind, objects: Iterable[Object] = (), *, lazy: bool = False) -> None:
        self.kind = kind
        self.rows: dict[str, Any] = {obj.id: obj for obj in objects}
        self._ids: SortedIds | None = None
        self._indexes: dict[Index, tuple[Keys, IndexEntries]] = {}
        if not lazy:
            self._ids = SortedIds(self.rows)
            for by in KEYS.get(kind, {}):
                self._index(by)

    def put(self, obj: Object) -> None:
        """Insert or replace an object."""
        id = obj.id
        before = self.rows.get(id)
        self.rows[id] = obj
        if before is None and self._ids is not None:
            self._ids.add(id)
        for by, (of, entries) in self._indexes.items():
            values = of(obj)
            if before is None:
                entries.add(keys(by, values), id)
            elif (had := of(before)) != values:
                old, new = set(keys(by, had)), set(keys(by, values))
                entries.remove(old - new, id)
                entries.add(new - old, id)

    def delete(self, id: str) -> None:
        """Remove an object that is there."""
        before = self.rows.pop(id)
        if self._ids is not None:
            self._ids.remove(id)
        for by, (of, entries) in self._indexes.items():
            entries.remove(keys(by, of(before)), id)

    @property
    def ids(self) -> Sequence[str]:
        """The ids of all objects, sorted. Do not change the list: it is the table's own."""
        if self._ids is None:
            self._ids = SortedIds(self.rows)
        return self._ids.read()

    def find(self, by: Index, value: Hashable) -> Sequence[str]:
        """Find the ids that the index `by` has under `value`, sorted. Do not change the list: it is the table's own."""
        return self._index(by).get(by.value(value))

    @property
    def indexes(self) -> dict[Index, dict[Hashable, Sequence[str]]]:
        """What every index has. For tests and audits: it reads everything."""
        return {
            by: {value: list(self._index(by).get(value)) for value in self._index(by)}
            for by in KEYS.get(self.kind, {})
        }

    def _index(self, by: Index) -> IndexEntries:
        """Return an index; it is built on first use."""
        if (built := self._indexes.get(by)) is not None:
            return built[1]
        of = KEYS.get(self.kind, {}).get(by)
        if of is None:
            raise errors.Bug(f"{kind_name(self.kind)} has no index {by!r}; add it to manager.store.view.KEYS")
        entries = IndexEntries()
        for obj in self.rows.values():
            entries.add(keys(by, of(obj)), obj.id)
        self._indexes[by] = of, entries
        return entries


class _DerivedTables(dict[ObjectKind, Table]):
    """The stored tables, and those of the `SHOWN_KINDS`, which are derived when they are first read."""

    def __init__(self, tables: dict[ObjectKind, Table], stored: StoredObjects) -> None:
        super().__init__((kind, table) for kind, table in tables.items() if kind not in SHOWN_KINDS)
        self._stored = stored

    def __missing__(self, kind: ObjectKind) -> Table:
        self.update(
            {each: Table(each, rows, lazy=True) for each, rows in shown_objects(self._stored).items()}
        )
        return self[kind]


class Tables:
    """The state of the cluster in memory: a `View` that only `apply` changes.

    Before the migration of volumes, it shows other objects than it has `stored`: see `shown_volumes`.
    """

    def __init__(self, index: int = 0, objects: Iterable[Object] = ()) -> None:
        self._index = index
        rows: dict[ObjectKind, list[Object]] = {kind: [] for kind in KINDS}
        for obj in objects:
            rows[type(obj)].append(obj)
        self._tables: dict[ObjectKind, Table] = {kind: Table(kind, rows[kind]) for kind in KINDS}
        self._stored = ObjectsById({kind: table.rows for kind, table in self._tables.items()})
        self._shown = self._tables_to_show()

    def _unmigrated_cluster(self) -> Cluster | None:
        return next((each for each in self._stored.all(Cluster) if not each.volumes_migrated), None)

    def _tables_to_show(self) -> dict[ObjectKind, Table]:
        return (
            self._tables if self._unmigrated_cluster() is None else _DerivedTables(self._tables, self._stored)
        )

    @property
    def stored(self) -> StoredObjects:
        """The objects as the log has them, in no order. For the migration of volumes."""
        return self._stored

    @property
    def index(self) -> int:
        """The log index of the last entry applied."""
        return self._index

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        found: T | None = self._shown[kind].rows.get(id)
        return found

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind, ordered by id."""
        table = self._shown[kind]
        return [table.rows[id] for id in table.ids]

    def count(self, kind: type[T]) -> int:
        """Count the objects of a kind."""
        return len(self._shown[kind].rows)

    def find(self, kind: type[T], by: Index, value: Hashable) -> Sequence[T]:
        """Find the objects that the index `by` has under `value`, ordered by id."""
        table = self._shown[kind]
        return [table.rows[id] for id in table.find(by, value)]

    def storable(self, transaction: Transaction) -> Transaction:
        """Return what the log is to have for a transaction on these tables; raises `Refused` if it cannot have it yet."""
        cluster = None if self._shown is self._tables else self._unmigrated_cluster()
        return transaction if cluster is None else in_old_form(self, cluster, transaction)

    def commit(self, transaction: Transaction, at_ns: int = 0) -> Commit:
        """Apply a transaction at the next index, without a log; raises the reason if it is refused."""
        outcome = self.apply(self.storable(transaction), self._index + 1, at_ns)
        if isinstance(outcome, errors.Refused):
            raise outcome
        return outcome

    def apply(self, transaction: Transaction, index: int, at_ns: int) -> Commit | errors.Refused:
        """Apply the log entry at `index`, or return why it is refused. Either way the tables are at `index` then.

        A pure function of the tables and the arguments: every manager gets the same result.
        """
        assert index > self._index, f"entry {index} comes after {self._index}"
        self._index = index
        refusal = self._check_versions(transaction) or self._check_names(transaction)
        if refusal is not None:
            return refusal
        changes = self._put(transaction.put, index, at_ns)
        for key in transaction.delete:
            table = self._tables[key.kind]
            changes.append(Change(key.kind, table.rows[key.id], None))
            table.delete(key.id)
        if self._shown is not self._tables or any(each.kind is Cluster for each in changes):
            changes = self._as_shown(changes)
        return Commit(index, at_ns, tuple(changes))

    def _as_shown(self, changes: list[Change]) -> list[Change]:
        """Bring the shown tables up to date, and return the changes that their readers see."""
        before = self._shown
        if any(may_change_result(self._stored, each) for each in changes):
            self._shown = self._tables_to_show()
        if before is self._tables or (Volume not in before and self._shown is self._tables):
            return changes
        changes = [each for each in changes if each.kind not in SHOWN_KINDS]
        if Volume in before and before is not self._shown:  # unless nobody has read them, as during a start
            old, new = ({kind: each[kind].rows for kind in SHOWN_KINDS} for each in (before, self._shown))
            changes += differences(old, new)
        return changes

    def _put(self, objects: Sequence[Object], index: int, at_ns: int) -> list[Change]:
        changes: list[Change] = []
        of_new = Meta(version=index, created_at_ns=at_ns, updated_at_ns=at_ns)  # thousands share it
        for obj in objects:
            kind = type(obj)
            table = self._tables[kind]
            before = table.rows.get(obj.id)
            if before is None:
                # What is restored from a backup keeps its age: slots and addresses are given in order of age.
                restored_ns = obj.meta.created_at_ns
                meta = replace(of_new, created_at_ns=restored_ns) if restored_ns else of_new
            else:
                assert before.meta.version < index, "versions only rise"
                meta = replace(of_new, created_at_ns=before.meta.created_at_ns)
            after = replace(obj, meta=meta)
            table.put(after)
            changes.append(Change(kind, before, after))
        return changes

    def _check_versions(self, transaction: Transaction) -> errors.Refused | None:
        expected: dict[tuple[ObjectKind, str], int] = {}
        for expect in transaction.expect:
            present = self._tables[expect.kind].rows.get(expect.id)
            version = 0 if present is None else present.meta.version
            if version != expect.version:
                return errors.Conflict(
                    _conflict_message(kind_name(expect.kind), expect.id, expect.version, version)
                )
            expected[expect.kind, expect.id] = version
        written = [(type(obj), obj.id) for obj in transaction.put]
        written += [(key.kind, key.id) for key in transaction.delete]
        different = set(written)
        if len(different) != len(written):
            return errors.InvalidArgument("a transaction may write each object once only; write what results")
        if not different <= expected.keys():
            kind, id = next(each for each in written if each not in expected)
            return errors.InvalidArgument(
                f"the transaction writes {kind_name(kind)} {id} without the version it expects"
            )
        for key in transaction.delete:
            if not expected[key.kind, key.id]:
                return errors.NotFound(f"there is no {kind_name(key.kind)} {key.id} to delete")
        return None

    def _check_names(self, transaction: Transaction) -> errors.Refused | None:
        put = [obj for obj in transaction.put if type(obj) in BY_NAME.unique]
        if not put:
            return None
        written = {(type(obj), obj.id) for obj in put} | {(key.kind, key.id) for key in transaction.delete}
        taken: set[tuple[ObjectKind, Hashable]] = set()
        for obj in put:
            kind = type(obj)
            for given in KEYS[kind][BY_NAME](obj):
                name = BY_NAME.value(given)
                held = any((kind, id) not in written for id in self._tables[kind].find(BY_NAME, name))
                if held or (kind, name) in taken:
                    return name_taken(kind, given)
                taken.add((kind, name))
        return None

    def objects(self) -> dict[ObjectKind, dict[str, Object]]:
        """Copy the rows, but not the objects, which never change. Later commits do not change the copy."""
        return {kind: dict(self._shown[kind].rows) for kind in KINDS}

    def stored_objects(self) -> dict[ObjectKind, dict[str, Object]]:
        """Do as `objects`, for a snapshot or a backup."""
        return {kind: dict(table.rows) for kind, table in self._tables.items()}

    def validate(self) -> None:
        """Check every index against the rows; raises `Bug`. For tests and audits: it reads everything."""
        for kind, table in self._tables.items():
            fresh = Table(kind, table.rows.values())
            if (fresh.ids, fresh.indexes) != (table.ids, table.indexes):
                raise errors.Bug(f"the indexes of {kind_name(kind)} do not match its rows")
            for id, obj in table.rows.items():
                if id != obj.id or not 0 < obj.meta.version <= self._index:
                    raise errors.Bug(f"{kind_name(kind)} {id} has id {obj.id} and version {obj.meta.version}")
            for name, ids in table.indexes.get(BY_NAME, {}).items():
                if kind in BY_NAME.unique and len(ids) != 1:
                    raise errors.Bug(f"{len(ids)} {kind_name(kind)}s are called {name}")


def name_taken(kind: ObjectKind, name: Hashable) -> errors.Refused:
    """Say that another object has this name. Users name no volume's place, so its writer has to read again."""
    if kind is Volume:
        return errors.Conflict(
            f"another volume has got the place {name}; read it again and repeat the request"
        )
    return errors.AlreadyExists(
        f"{kind_name(kind)} {name} already exists (names ignore case); choose another name, or remove that one first"
    )


def _conflict_message(what: str, id: str, expected: int, version: int) -> str:
    again = "read it again and repeat the request"
    if not expected:
        return f"{what} {id} already exists (version {version}); {again}"
    if not version:
        return f"{what} {id} was deleted since it was read at version {expected}; {again}"
    return f"{what} {id} changed since it was read: version {version}, not {expected}; {again}"
