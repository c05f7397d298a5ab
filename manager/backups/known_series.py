"""Compares what the destination lists with what the store knows of its series. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.backups.selection import is_meant
from covey.model.backups import SeriesEntry, awaits_whole_backup
from covey.model.objects import BackupSeries
from manager.store.view import View
from manager.volumes.awaited_backups import awaited_backups


def lost_backup(known: BackupSeries, listed: SeriesEntry) -> str:
    """Return a message if the destination lists neither the last good backup of a series nor a later one; else empty."""
    # A later backup is enough: the last one that a restored cluster knows of may have expired since.
    if not known.good_id or any(e.id == known.good_id or e.at_ns >= known.good_at_ns for e in listed.backups):
        return ""
    return f"its backup {known.good_id} is missing at the destination"


def unknown_loss(known: BackupSeries, listed: SeriesEntry) -> str:
    """Return the message of `lost_backup`, but none if damage has already been recorded since that backup."""
    return "" if awaits_whole_backup(known) else lost_backup(known, listed)


def with_losses(view: View, listed: Sequence[SeriesEntry], names: Sequence[str]) -> list[SeriesEntry]:
    """Return the `listed` series, with the losses that the store reveals noted in `unreadable`.

    A series that lacks its last good backup is marked. A series with backups that is missing in the catalog is added
    and marked, if one of the `names` means it.
    """
    found = {each.name: each for each in listed}
    for known in view.all(BackupSeries):
        series = found.get(known.id, SeriesEntry(known.id, known.source))
        if known.id in found:
            found[known.id] = replace(series, unreadable=series.unreadable or lost_backup(known, series))
        elif known.good_id and any(is_meant(series, name) for name in names):
            found[known.id] = replace(series, unreadable="it is missing in the catalog")
    return list(found.values())


def without_earlier_series(
    view: View, listed: Sequence[SeriesEntry], names: Sequence[str]
) -> list[SeriesEntry]:
    """Leave out the series that are older than the one whose data a restored cluster waits for.

    A volume or dump of a slot has one series for each lineage that it has had. The restored state says which lineage
    was in use when it was saved, so nobody has to choose among the earlier ones. A series that one of the `names` gives
    in full always stays.
    """
    awaited = {(each.service, each.place, each.lineage) for each in awaited_backups(view) if each.lineage}

    def is_awaited(series: SeriesEntry) -> bool:
        source = series.source
        return all((source.service, source.place, each) in awaited for each in source.lineage.split("+"))

    def is_earlier(series: SeriesEntry) -> bool:
        """Tell whether the awaited series of the same volume or dump has a later backup than `series`.

        If `series` has the later backup, it is kept: it may have begun after the state was saved.
        """
        return bool(series.backups) and any(
            replace(other.source, lineage="") == replace(series.source, lineage="")
            and other.backups[-1].at_ns > series.backups[-1].at_ns
            for other in listed
            if other.backups and is_awaited(other)
        )

    named = {name.partition(":")[0] for name in names}
    return [each for each in listed if each.name in named or not is_earlier(each)]
