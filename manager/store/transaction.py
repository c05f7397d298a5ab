"""Changes to the store: a transaction before it is applied, a commit after."""

from msgspec import Struct

from covey.model.objects import Object

from .kinds import ObjectKind


class ExpectedVersion(Struct, frozen=True, gc=False):
    """The version an object must have for a transaction to be applied; 0 means it must not exist."""

    kind: ObjectKind
    id: str
    version: int


class Key(Struct, frozen=True, gc=False):
    """The kind and id of an object."""

    kind: ObjectKind
    id: str


class Transaction(Struct, frozen=True):
    """Objects to put, objects to delete, and the versions that are expected. All of it is applied, or nothing.

    `expect` has every object that is put or deleted, and may have others that were only read. Of the `meta` of a put
    object only the time of creation counts, and only for a new object.
    """

    expect: tuple[ExpectedVersion, ...] = ()
    put: tuple[Object, ...] = ()
    delete: tuple[Key, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.put or self.delete)


class Change(Struct, frozen=True, gc=False):
    """One object before and after a commit: `before` is None for a new one, `after` for a deleted one."""

    kind: ObjectKind
    before: Object | None
    after: Object | None

    @property
    def id(self) -> str:
        """The object's id."""
        present = self.after if self.after is not None else self.before
        assert present is not None, "a change has a before or an after"
        return present.id


class Commit(Struct, frozen=True):
    """An applied transaction: its log index, the proposer's time, and what it changed."""

    index: int
    at_ns: int
    changes: tuple[Change, ...]
