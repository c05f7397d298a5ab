"""The steps by which a leader stores the result of `covey.derived.migration`. Each is one transaction.

A step is worked out from the store as it is, so any leader can go on after a crash. Stored volumes and bindings are not
read before the flag is set, and the old records are deleted only after it.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey import limits
from covey.derived.migration.open_work import Rewrite, end_open_work
from covey.derived.migration.records import drop_old_records, flagged, migrate
from covey.model.objects import Binding, Cluster, Meta, Object, Volume
from covey.model.stored_objects import StoredObjects
from manager.store.entry import encode_object
from manager.store.kinds import ObjectKind
from manager.store.transaction import ExpectedVersion, Key, Transaction

BATCH_BYTES_MAX = limits.entry_bytes_max // 4
BATCH_OBJECTS_MAX = 1_000


def next_cancellation(stored: StoredObjects) -> Transaction:
    """Return the next step in ending the work of an earlier leader; an empty one if there is none."""
    is_done = all(each.volumes_migrated for each in stored.all(Cluster))
    return Transaction() if is_done else _batch(end_open_work(stored))


def next_step(stored: StoredObjects) -> Transaction:
    """Return the next step once all managers know volumes and bindings; an empty one at the end."""
    cluster = next(iter(stored.all(Cluster)))
    return _batch(drop_old_records(stored) if cluster.volumes_migrated else _results(stored, cluster))


def _results(stored: StoredObjects, cluster: Cluster) -> Iterator[Rewrite]:
    """Yield what the store lacks, and then the flag. So that comes with the last changes, however often they occur."""
    result = migrate(stored)
    wanted: list[Object] = [*result.volumes, *result.bindings, *result.spares, *result.ended_series]
    ids = {(type(each), each.id) for each in wanted}
    earlier: list[Object] = [*stored.all(Volume), *stored.all(Binding)]
    yield from (Rewrite(delete=(each,)) for each in earlier if (type(each), each.id) not in ids)
    for each in wanted:
        kind: ObjectKind = type(each)
        known: Object | None = stored.get(kind, each.id)
        new = replace(each, meta=known.meta if known else Meta(created_at_ns=each.meta.created_at_ns))
        if new != known:
            yield Rewrite((new,))
    yield Rewrite((flagged(cluster),))


def _batch(rewrites: Iterable[Rewrite]) -> Transaction:
    """Make a transaction of the first rewrites."""
    put, delete, size = list[Object](), list[Object](), 0
    for rewrite in rewrites:
        put += rewrite.put
        delete += rewrite.delete
        size += sum(len(memoryview(encode_object(each)[1])) for each in rewrite.put)
        if size >= BATCH_BYTES_MAX or len(put) + len(delete) >= BATCH_OBJECTS_MAX:
            break
    expect = (ExpectedVersion(type(each), each.id, each.meta.version) for each in (*put, *delete))
    return Transaction(tuple(expect), tuple(put), tuple(Key(type(each), each.id) for each in delete))
