"""The store's log entries as bytes: a transaction, the time, and a number by which the proposer knows its own entry.

The first byte is the format. The rest is msgpack: expected versions, objects to put (each as its kind's number and
its own bytes), keys to delete. All entries must stay readable: a new layout gets a new format byte, and the old decoder
stays.

Entries are written in format 1. Release 0.2.0 also wrote format 2, which adds new tasks as columns. It is found in that
release's logs, and comes from its leaders during an upgrade.
"""

from itertools import cycle
from typing import Any

import msgspec
from msgspec import Raw, Struct
from msgspec.structs import replace

from covey import errors, limits
from covey.model.objects import Meta, Object, Task

from .kinds import KIND_OF_TAG, TAGS, ObjectKind, kind_name
from .transaction import ExpectedVersion, Key, Transaction

FORMAT, _FORMAT_WITH_COLUMNS = 1, 2


class StoreEntry(Struct, frozen=True):
    """A transaction in the log, at the proposer's UTC time. By `proposal` the proposer knows its own entry."""

    transaction: Transaction
    at_ns: int = 0
    proposal: int = 0


class _Body(Struct, frozen=True, array_like=True):
    proposal: int
    at_ns: int
    expect: list[tuple[int, str, int]]
    put: list[tuple[int, Raw]]
    delete: list[tuple[int, str]]


class _TaskColumns(Struct, frozen=True, array_like=True):
    """New tasks in format 2. They are copies of `template`; a column has a value for each task, or one for all."""

    template: Task
    ids: list[str]
    service_ids: list[str]
    revision_ids: list[str]
    slots: list[int]
    node_ids: list[str]

    def __post_init__(self) -> None:
        for column in (self.service_ids, self.revision_ids, self.slots, self.node_ids):
            if len(column) not in (1, len(self.ids)):
                raise ValueError(f"{len(column)} values for {len(self.ids)} new tasks")

    def tasks(self) -> list[Task]:
        # Format 2 ignored the template's `meta`, whereas a put keeps a time of creation.
        task = replace(self.template, meta=Meta())
        columns = cycle(self.service_ids), cycle(self.revision_ids), cycle(self.slots), cycle(self.node_ids)
        return [
            replace(task, id=id, service_id=service_id, revision_id=revision_id, slot=slot, node_id=node_id)
            for id, service_id, revision_id, slot, node_id in zip(self.ids, *columns, strict=False)
        ]


class _BodyWithColumns(_Body, frozen=True, array_like=True):
    columns: list[_TaskColumns]


_encoder = msgspec.msgpack.Encoder()
_body_decoders: dict[bytes, msgspec.msgpack.Decoder[_Body]] = {
    bytes((FORMAT,)): msgspec.msgpack.Decoder(_Body),
    bytes((_FORMAT_WITH_COLUMNS,)): msgspec.msgpack.Decoder(_BodyWithColumns),
}
_object_decoders: dict[int, msgspec.msgpack.Decoder[Any]] = {
    tag: msgspec.msgpack.Decoder(kind) for tag, kind in KIND_OF_TAG.items()
}


def encode_object(obj: Object) -> tuple[int, Raw]:
    """Give the number of an object's kind, and its bytes."""
    return TAGS[type(obj)], Raw(_encoder.encode(obj))


def decode_object(tag: int, data: Raw | bytes) -> Object:
    """Read an object back; raises `Corrupt`."""
    try:
        decoder = _object_decoders[tag]
    except KeyError:
        raise errors.Corrupt(f"this version does not know objects of kind {tag}; {_UPGRADE}") from None
    try:
        obj: Object = decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise errors.Corrupt(
            f"a stored {kind_name(KIND_OF_TAG[tag])} cannot be read ({error}); {_UPGRADE}"
        ) from error
    return obj


def encode(entry: StoreEntry) -> bytes:
    """Give the bytes of an entry; raises `ResourceExhausted` if it is larger than an entry may be."""
    transaction = entry.transaction
    body = (
        entry.proposal,
        entry.at_ns,
        [(TAGS[expect.kind], expect.id, expect.version) for expect in transaction.expect],
        [(TAGS[type(obj)], obj) for obj in transaction.put],
        [(TAGS[key.kind], key.id) for key in transaction.delete],
    )
    data = bytes((FORMAT,)) + _encoder.encode(body)
    if len(data) > limits.entry_bytes_max:
        raise errors.ResourceExhausted(
            f"the change is too large: {len(data)} bytes, and at most {limits.entry_bytes_max} can be "
            "committed at once; change fewer objects at a time"
        )
    return data


def read_back(data: bytes) -> StoreEntry:
    """Decode an entry before it goes into the log; raises `Bug` if an object holds what its type does not allow."""
    try:
        return decode(data)
    except errors.Corrupt as error:
        # In the log it would stop every manager, again at every start.
        raise errors.Bug(f"the transaction could not be read back: {error}") from error


def decode(data: bytes) -> StoreEntry:
    """Read an entry back; raises `Corrupt`."""
    decoder = _body_decoders.get(data[:1])
    if decoder is None:
        raise errors.Corrupt(
            f"a log entry has format {data[:1].hex() or 'nothing'}, not {FORMAT} or {_FORMAT_WITH_COLUMNS}; {_UPGRADE}"
        )
    try:
        body = decoder.decode(memoryview(data)[1:])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise errors.Corrupt(f"a log entry cannot be read ({error}); {_UPGRADE}") from error
    expect = [ExpectedVersion(_kind(tag), id, version) for tag, id, version in body.expect]
    put = [decode_object(tag, raw) for tag, raw in body.put]
    delete = [Key(_kind(tag), id) for tag, id in body.delete]
    if isinstance(body, _BodyWithColumns):
        # As puts, they change the tables exactly as in 0.2.0. Only watchers see them before the deletions, not after.
        new_tasks = [task for columns in body.columns for task in columns.tasks()]
        expect += [ExpectedVersion(Task, task.id, 0) for task in new_tasks]
        put += new_tasks
    transaction = Transaction(tuple(expect), tuple(put), tuple(delete))
    return StoreEntry(transaction, body.at_ns, body.proposal)


def _kind(tag: int) -> ObjectKind:
    try:
        return KIND_OF_TAG[tag]
    except KeyError:
        raise errors.Corrupt(f"this version does not know objects of kind {tag}; {_UPGRADE}") from None


_UPGRADE = "if a newer version of Covey wrote it, run that one; else restore the state from a backup"
