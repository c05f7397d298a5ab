"""Shows the volumes and bindings of a cluster whose store still has the records of an earlier release.

Until `Cluster.volumes_migrated`, readers get the result of `covey.derived.migration` for the `SHOWN_KINDS`. It is in no
log and no snapshot, which managers of the last release must be able to read. What may be written meanwhile is stored in
their form.
"""

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from covey import errors
from covey.derived.migration.records import migrate
from covey.derived.migration.volumes import files_of, standby_row, standby_row_id
from covey.feature_level import KINDS_SINCE
from covey.model.objects import (
    Binding,
    Cluster,
    Node,
    Object,
    Revision,
    Service,
    SpareCopy,
    Task,
    Volume,
    VolumeLocation,
    location_id,
)
from covey.model.stored_objects import StoredObjects

from .kinds import ObjectKind, kind_name
from .transaction import Change, ExpectedVersion, Key, Transaction

SHOWN_KINDS: tuple[ObjectKind, ...] = (Volume, Binding, SpareCopy)
RowsByKind = Mapping[ObjectKind, Mapping[str, Object]]


def shown_objects(stored: StoredObjects) -> dict[ObjectKind, Iterable[Object]]:
    """Derive the objects of the `SHOWN_KINDS`."""
    result = migrate(stored)
    return {Volume: result.volumes, Binding: result.bindings, SpareCopy: result.spares}


def may_change_result(stored: StoredObjects, change: Change) -> bool:
    """Tell whether the migration reads what has changed. Most changes are of tasks without volumes."""
    if isinstance(task := change.after or change.before, Task):
        revision = stored.get(Revision, task.revision_id)
        return revision is None or any(each.source for each in revision.spec.task.container.mounts)
    return change.kind in (Cluster, Node, Service, Revision, VolumeLocation, SpareCopy)


def differences(before: RowsByKind, after: RowsByKind) -> Iterator[Change]:
    """Yield the changes between two states of the `SHOWN_KINDS`."""
    for kind in SHOWN_KINDS:
        old, new = before[kind], after[kind]
        yield from (Change(kind, old.get(id), each) for id, each in new.items() if old.get(id) != each)
        yield from (Change(kind, each, None) for id, each in old.items() if id not in new)


def in_old_form(shown: StoredObjects, cluster: Cluster, transaction: Transaction) -> Transaction:
    """Return a transaction as it is stored before the migration. Raises `Refused` if that form cannot express it.

    Of a volume, only the standby and the stamp can change.
    """
    touched = (*map(type, transaction.put), *(each.kind for each in transaction.delete))
    removes_node = any(each.kind is Node for each in transaction.delete)
    expect = {(e.kind, e.id): e for e in transaction.expect if e.kind not in (Volume, Binding)}
    if len(expect) == len(transaction.expect) and SpareCopy not in touched and not removes_node:
        return transaction
    if deleted := next((each for each in transaction.delete if each.kind in (Volume, Binding)), None):
        raise _refusal(deleted.kind, deleted.id)
    put, delete = list[Object](), list(transaction.delete)
    has_old_managers = cluster.feature_level < KINDS_SINCE[Volume]
    for each in transaction.put:
        if not isinstance(each, Volume | Binding):
            put.append(_old_spare(shown, each) if isinstance(each, SpareCopy) and has_old_managers else each)
        elif isinstance(each, Volume) and _has_progress(shown, each):
            id = standby_row_id(each.home, each.name)
            known = shown.get(VolumeLocation, id)
            expect[VolumeLocation, id] = ExpectedVersion(
                VolumeLocation, id, known.meta.version if known else 0
            )
            if (row := standby_row(each, known)) is not None:
                put.append(row)
            elif known is not None:
                delete.append(Key(VolumeLocation, id))
        elif shown.get(type(each), each.id) != each:
            raise _refusal(type(each), each.id)
    # So this transaction and the one that sets the flag conflict, in either order.
    expect.setdefault((Cluster, cluster.id), ExpectedVersion(Cluster, cluster.id, cluster.meta.version))
    if not has_old_managers and Cluster not in touched and (put or delete):
        put.append(cluster)
    return Transaction(tuple(expect.values()), tuple(put), tuple(delete))


def _has_progress(shown: StoredObjects, volume: Volume) -> bool:
    """Tell whether the standby or the stamp of a volume changes, and nothing else."""
    known = shown.get(Volume, volume.id)
    if known is not None and known.meta.version != volume.meta.version:
        raise errors.Conflict(
            f"volume {volume.id} changed since it was read; read it again and repeat the request"
        )
    return known is not None and known != volume == replace(known, standby=volume.standby, stamp=volume.stamp)


def _old_spare(shown: StoredObjects, spare: SpareCopy) -> SpareCopy:
    def location(id: str) -> VolumeLocation | None:
        volume = shown.get(Volume, id)
        return None if volume is None else shown.get(VolumeLocation, location_id(volume.home, volume.name))

    source, lost = location(spare.source_id), location(spare.pinned_for)
    pin = spare.pinned_for if lost is None else files_of(lost)
    return replace(spare, volume_id="", source_id=source.id if source else "", pinned_for=pin)


def _refusal(kind: ObjectKind, id: str) -> errors.FailedPrecondition:
    return errors.FailedPrecondition(
        f"{kind_name(kind)} {id} cannot change until all managers run this release; upgrade them "
        "(covey cluster upgrade), or demote one that is lost (covey node demote NODE)"
    )
