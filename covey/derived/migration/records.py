"""Gives all new records for the old ones of a store, or of a backup of the cluster."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    Object,
    Service,
    SpareCopy,
    Volume,
    VolumeLocation,
)
from covey.model.objects_by_id import ObjectsById, rows_of
from covey.model.specs import DataWait
from covey.model.stored_objects import StoredObjects

from . import NO_VOLUME
from .bindings import bindings_of
from .copies import Copies
from .open_work import Rewrite, end_open_work
from .volumes import new_pin, volumes_of


class Migration(NamedTuple):
    """All volumes, bindings and spare copies, and the series of backups that end because they have no volume."""

    volumes: Sequence[Volume]
    bindings: Sequence[Binding]
    spares: Sequence[SpareCopy]
    ended_series: Sequence[BackupSeries]


def migrate(view: StoredObjects) -> Migration:
    """Map the old records of any format to the new ones. Stored volumes and bindings are ignored, and so are moves."""
    copies = Copies(view)
    volumes = volumes_of(view, copies)
    bindings = bindings_of(view, copies, volumes)
    bound = defaultdict[str, set[str]](set)
    for binding in bindings:
        bound[binding.name].add(binding.volume_id)
    ids = {each.id for each in volumes.values()}
    spares = [_spare(each, copies, volumes, ids, bound[each.name]) for each in view.all(SpareCopy)]
    ended = [
        replace(each, has_ended=True, error=NO_VOLUME)
        for each in view.all(BackupSeries)
        if (each.source.volume or each.volumes)
        and not each.has_ended
        and ids.isdisjoint(each.source.lineages)
    ]
    return Migration(list(volumes.values()), bindings, spares, ended)


def _spare(
    spare: SpareCopy, copies: Copies, volumes: Mapping[str, Volume], ids: set[str], bound: set[str]
) -> SpareCopy:
    """Have a spare copy name volumes in place of locations. One that does so already stays as it is."""
    source = volumes.get(spare.source_id)
    source_id = source.id if source else spare.source_id if spare.source_id in ids else ""
    pin = new_pin(copies, volumes, spare.pinned_for)
    only = next(iter(bound)) if len(bound) == 1 and not spare.is_removed else ""
    volume_id = spare.volume_id or source_id or (pin if pin in ids else only)
    return replace(spare, volume_id=volume_id, source_id=source_id, pinned_for=pin)


def flagged(cluster: Cluster) -> Cluster:
    """Return the cluster as it is once the result is stored. It keeps only a data wait that a person has set."""
    spec = replace(cluster.spec, data_wait=None) if cluster.spec.data_wait == DataWait() else cluster.spec
    return replace(cluster, spec=spec, volumes_migrated=True, awaited_backups=())


def drop_old_records(view: StoredObjects) -> Iterator[Rewrite]:
    """Delete the old records, and clear the old fields of services, once the result is stored."""
    yield from (Rewrite(delete=(each,)) for each in view.all(VolumeLocation))
    for service in view.all(Service):
        if service.lost_data or service.left_files:
            yield Rewrite((replace(service, lost_data=(), left_files=()),))


def migrated(objects: Iterable[Object]) -> list[Object]:
    """Return the objects of a backup, with its cluster, as they would be after an upgrade."""
    rows = rows_of(objects)
    view = ObjectsById(rows)

    def write(rewrites: Iterable[Rewrite]) -> None:
        for rewrite in list(rewrites):
            for each in rewrite.put:
                rows.setdefault(type(each), {})[each.id] = each
            for each in rewrite.delete:
                del rows[type(each)][each.id]

    if clusters := [each.id for each in view.all(Cluster) if not each.volumes_migrated]:
        write(end_open_work(view))
        result = migrate(view)
        rows[Volume], rows[Binding] = {}, {}
        write([Rewrite((*result.volumes, *result.bindings, *result.spares, *result.ended_series))])
        write(Rewrite((flagged(each),)) for each in view.all(Cluster) if each.id in clusters)
    write(drop_old_records(view))
    return [each for of_kind in rows.values() for each in of_kind.values()]
