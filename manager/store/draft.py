"""A transaction that is being written; reads see its own writes."""

from collections.abc import Hashable, Iterable, Sequence
from itertools import chain

from msgspec.structs import replace

from covey import errors
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL, storable
from covey.model.objects import KINDS, Cluster, Object

from .kinds import ObjectKind, T, kind_name
from .tables import Table
from .transaction import Change, ExpectedVersion, Key, Transaction
from .view import Index, View


class Draft:
    """A `View` of another view (the store, tables, another draft) with changes on top.

    The base itself does not change. When the transaction is applied, each written object must still have the version
    it had when it was read (`meta.version` of the object that is put). After an await the draft reads the base as it
    is then; its own writes stay as they are.
    """

    def __init__(self, base: View) -> None:
        self._base = base
        # Without a cluster, one is being created or restored, and must lose nothing of its backup.
        stored = next((cluster.feature_level for cluster in base.all(Cluster)), FEATURE_LEVEL)
        self._level = max(stored, OLDEST_LEVEL)  # no leader writes beside a manager that is older
        self._written: dict[ObjectKind, Table] = {kind: Table(kind, lazy=True) for kind in KINDS}
        self._deleted: dict[ObjectKind, dict[str, int]] = {kind: {} for kind in KINDS}  # with their versions
        # A transaction expects the version that the written object was made from. If an object was written twice, from
        # different versions, the older one is noted here and expected, so that the transaction conflicts.
        self._older: dict[tuple[ObjectKind, str], int] = {}
        self._required: dict[tuple[ObjectKind, str], int] = {}

    @property
    def base(self) -> View:
        """The state without the changes."""
        return self._base

    @property
    def index(self) -> int:
        """The index of the state this draft is over."""
        return self._base.index

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        written: T | None = self._written[kind].rows.get(id)
        if written is not None or id in self._deleted[kind]:
            return written
        return self._base.get(kind, id)

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind, ordered by id."""
        written = self._written[kind]
        return self._merge(kind, self._base.all(kind), written.ids if written.rows else ())

    def find(self, kind: type[T], by: Index, value: Hashable) -> Sequence[T]:
        """Find the objects that the index `by` has under `value`, ordered by id."""
        written = self._written[kind]
        return self._merge(
            kind, self._base.find(kind, by, value), written.find(by, value) if written.rows else ()
        )

    def _merge(self, kind: type[T], base: Iterable[T], ids: Sequence[str]) -> Sequence[T]:
        written, deleted = self._written[kind], self._deleted[kind]
        if not written.rows and not deleted:
            return base if isinstance(base, list) else list(base)
        merged = [obj for obj in base if obj.id not in written.rows and obj.id not in deleted]
        if ids:
            merged.extend(written.rows[id] for id in ids)
            merged.sort(key=lambda obj: obj.id)
        return merged

    def put(self, obj: Object) -> None:
        """Create an object (`meta.version` 0), or replace the version that `obj` was made from.

        Putting an object that the base has already adds nothing to the transaction. While the cluster may have older
        managers, the fields that they cannot read are left out (`covey.feature_level.storable`).
        """
        if self._level < FEATURE_LEVEL:
            obj = storable(obj, self._level)
        id, kind = obj.id, type(obj)
        assert kind in self._written, f"a {kind.__name__} is only for reading"
        assert id, f"a {kind_name(kind)} has an id"
        table, deleted = self._written[kind], self._deleted[kind]
        before = table.rows.get(id)
        if not obj.meta.version and id not in deleted and (before is None or not before.meta.version):
            table.put(obj)  # it is new, like most objects of a large plan
            return
        present = self._base.get(kind, id)
        if id in deleted:
            # Created again after it was deleted here: for everybody else that is an update.
            if present is not None and not obj.meta.version:
                obj = replace(obj, meta=present.meta)
            self._expect_older(kind, id, deleted.pop(id), obj.meta.version)
        if before is not None and before.meta.version != obj.meta.version:
            self._expect_older(kind, id, before.meta.version, obj.meta.version)
        if present is None or obj != present:
            table.put(obj)
            return
        self._older.pop((kind, id), None)
        if before is not None:
            table.delete(id)

    def _expect_older(self, kind: ObjectKind, id: str, version: int, other: int) -> None:
        known = self._older.get((kind, id), version)
        self._older[kind, id] = min(known, version, other)

    def delete(self, kind: ObjectKind, id: str) -> None:
        """Delete an object that exists. One that was created in this draft is dropped from it."""
        present = self.get(kind, id)
        if present is None:
            raise errors.NotFound(f"there is no {kind_name(kind)} {id}")
        version = self._older.pop((kind, id), present.meta.version)
        if id in self._written[kind].rows:
            self._written[kind].delete(id)
        if version:
            self._deleted[kind][id] = version

    def require(self, obj: Object) -> None:
        """Refuse the transaction if `obj`, which was only read, changes before it is applied."""
        self._required.setdefault((type(obj), obj.id), obj.meta.version)

    def touch(self, obj: Object) -> None:
        """Write `obj` as it is. A transaction that was made from its present version is refused then, also a deletion.

        For an object that may be deleted only while nothing refers to it: whoever writes a reference touches it.
        """
        self._written[type(obj)].put(obj)

    def changes(self) -> list[Change]:
        """List what the draft changes. Objects that others deleted from the base meanwhile are left out."""
        found: list[Change] = []
        for kind, table in self._written.items():
            get = self._base.get
            found += [
                Change(kind, get(kind, id) if obj.meta.version else None, obj)
                for id, obj in table.rows.items()
            ]
        for kind, ids in self._deleted.items():
            for id in sorted(ids):
                if (present := self._base.get(kind, id)) is not None:
                    found.append(Change(kind, present, None))
        return found

    def transaction(self) -> Transaction:
        """Return the transaction; an empty one if nothing was written."""
        put = tuple(chain.from_iterable(table.rows.values() for table in self._written.values()))
        deleted = [(kind, id, ids[id]) for kind, ids in self._deleted.items() for id in sorted(ids)]
        if not put and not deleted:
            return Transaction()
        expected = {(type(obj), obj.id): obj.meta.version for obj in put}
        expected |= {(kind, id): version for kind, id, version in deleted}
        expected = {**self._required, **expected, **self._older}
        return Transaction(
            tuple([ExpectedVersion(kind, id, version) for (kind, id), version in expected.items()]),
            put,
            tuple([Key(kind, id) for kind, id, _version in deleted]),
        )
