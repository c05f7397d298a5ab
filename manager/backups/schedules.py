"""Decides which items are saved: by the schedules of services or the default, and each volume once. Pure."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.bindings import is_database
from covey.derived.default_backups import is_dispensable
from covey.model.backup_schedules import cluster_policy, volume_policy, with_schedule
from covey.model.backups import series_name
from covey.model.objects import BackupSeries, BackupSource, Cluster, Revision, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.updates.stable_revision import stable_revision
from manager.store.view import BY_BACKUP, BY_DATA, BY_SERVICE, Index, View

from .sources import BackupItem, cluster_items, items_of


class ScheduledItem(NamedTuple):
    """An item, whose spec has its schedule. It saves the data of `services`: its own, then others that write to it."""

    item: BackupItem
    services: Sequence[Service] = ()
    is_default: bool = False

    @property
    def is_stopped(self) -> bool:
        """Whether no backup becomes due: nothing writes to the volume, or no task could make the dump."""
        needed = self.services if self.item.source.volume else self.services[:1]
        return bool(needed) and all(each.stopped for each in needed)


def services_with_own_schedule(view: View) -> list[Service]:
    """List the services whose stable spec has a schedule."""
    return [service for service, spec in _services_by(view, BY_BACKUP) if spec.backup is not None]


def _services_by(view: View, *indexes: Index) -> Iterator[tuple[Service, ServiceSpec]]:
    """Yield the services that have a revision in one of these indexes, each with its stable spec."""
    for id in sorted({each.service_id for by in indexes for each in view.find(Revision, by, True)}):
        service = view.get(Service, id)
        if service is not None and not service.pending_delete:
            yield service, stable_revision(view, service).spec


def own_items(view: View, cluster: Cluster) -> dict[str, ScheduledItem]:
    """Return the items of the cluster's state and images, by series."""
    scheduled = replace(cluster, spec=replace(cluster.spec, backup=cluster_policy(cluster)))
    return {series_name(cluster.id, e.source): ScheduledItem(e) for e in cluster_items(view, scheduled)}


def service_items(view: View, cluster: Cluster) -> dict[str, ScheduledItem]:
    """Return the items of all services, by series. One that would save a volume again adds its service to another."""
    kept, savers = dict[BackupSource, ScheduledItem](), defaultdict[str, list[BackupSource]](list)
    for _, new in sorted(_candidates(view, cluster), key=lambda each: each[0]):
        found = (kept[source] for volume in new.item.volumes for source in savers[volume.id])
        if others := [each for each in found if _makes_needless(each, new, kept)]:
            kept |= {e.item.source: e._replace(services=[*e.services, *new.services]) for e in others}
        else:
            kept[new.item.source] = new
            for volume in new.item.volumes:
                savers[volume.id].append(new.item.source)
    return {
        series_name(cluster.id, source): each._replace(
            item=each.item._replace(beside=[e for e in each.item.beside if e in kept])
        )
        for source, each in kept.items()
    }


def _candidates(view: View, cluster: Cluster) -> Iterator[tuple[tuple[bool | str, ...], ScheduledItem]]:
    """Yield the items that services would have each on its own, with a key by which the first gets a shared volume.

    The order is: a schedule of its own, a dump, a database server, and a series that exists, so that it goes on.
    """
    for service, stated in _services_by(view, BY_BACKUP, *([BY_DATA] if volume_policy(cluster) else [])):
        spec, is_default = with_schedule(cluster, stated), stated.backup is None
        tasks = view.find(Task, BY_SERVICE, service.id)
        if spec.backup is None or (is_default and is_dispensable(spec, tasks)):
            continue
        is_server = is_database(spec, tasks)
        for item in items_of(view, service, spec):
            source, is_dumped = item.source, item.dump is not None or not item.source.volume
            # A slot that waits for its dump has no items, and no other service saves its half-loaded files instead.
            if is_default and not is_dumped and any(each.awaits_dump for each in item.volumes):
                continue
            series = view.get(BackupSeries, series_name(cluster.id, item.dump or source))
            rank = (
                is_default,
                not is_dumped,
                not is_server,
                series is None,
                bool(series and series.has_ended),
            )
            yield (
                (*rank, source.service, source.place, source.volume),
                ScheduledItem(item, [service], is_default),
            )


def _makes_needless(
    other: ScheduledItem, new: ScheduledItem, kept: Mapping[BackupSource, ScheduledItem]
) -> bool:
    """Tell whether an item is left out for another one that has one of its volumes.

    The schedules that people have given to different services are all followed. Only a replica's dump replaces a dump,
    and that is restored together with the rest of the volumes that it covers.
    """
    item, source = new.item, other.item.source
    is_replica = source.service == item.source.service
    if not item.source.volume:
        return is_replica and not source.volume and source.lineage == item.source.lineage
    if (is_replica and source.place == item.source.place) or (item.without and item.dump in kept):
        return False
    return is_replica or new.is_default
