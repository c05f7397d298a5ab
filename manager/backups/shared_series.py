"""Lets each service that mounts a volume find its backups, which are in the series of only one of them. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.model.backups import SeriesEntry, slot_name
from covey.model.objects import BackupSeries, BackupSource, Service
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_history import VolumeHistory
from manager.store.view import BY_NAME, View

from .sources import slots_of


def shared_series(view: View, name: str) -> dict[str, tuple[str, str]]:
    """Find the series of other services that save the volumes of a service or slot, with its slots and mount points."""
    name = name.partition(":")[0]
    found, series = dict[str, tuple[str, str]](), [e for e in view.all(BackupSeries) if e.source.volume]
    for service in view.find(Service, BY_NAME, name.partition(".")[0]):
        own = {
            each.source.lineage
            for each in series
            if each.source.service == service.name and not each.has_ended
        }
        for slot in slots_of(view, service, stable_revision(view, service).spec):
            if name in (service.name, slot_name(BackupSource(service.name, slot.place))):
                targets = {id: e.mount.target for e in slot.bound for id in VolumeHistory(e.volume).ids - own}
                found |= {
                    e.id: (slot.place, targets[e.source.lineage])
                    for e in series
                    if e.source.lineage in targets
                }
    return found


def as_seen_by(view: View, name: str, listed: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Make the `shared_series` of a service look like its own, so that their files have the paths that it knows."""
    shared, service = shared_series(view, name), name.partition(":")[0].partition(".")[0]

    def own(series: SeriesEntry) -> SeriesEntry:
        place, path = shared[series.name]
        backups = tuple(replace(each, path=path) for each in series.backups)
        return replace(series, source=replace(series.source, service=service, place=place), backups=backups)

    return [own(each) if each.name in shared else each for each in listed]
