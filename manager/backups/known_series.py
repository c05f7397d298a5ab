"""Keeps the series that have ended, and compares what the destination lists with what the store knows. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from msgspec.structs import replace

from covey import limits
from covey.backups.selection import is_meant
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import is_unconfirmed
from covey.errors import NotFound
from covey.model.backups import SeriesEntry, awaits_whole_backup, highest_stamp, is_later, last_good
from covey.model.objects import BackupSeries, Binding, ScheduleState, Volume
from covey.model.volume_history import VolumeHistory
from covey.wording.ways_back import ways_among
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View

from .restore_target import is_bound, is_in_doubt


def end_series(draft: Draft, series: BackupSeries) -> None:
    """Keep only what the list of copies needs of a series that gets no new backups, if it may have any."""
    is_of_folder = series.node_id and series.source.lineage == series.node_id
    may_have_backup = series.good_id or is_unconfirmed(series)
    if not (may_have_backup and (series.source.volume or series.volumes or is_of_folder)):
        draft.delete(BackupSeries, series.id)
    elif not series.has_ended:
        idle = replace(series, schedule=ScheduleState(), owed_ns=0, ends_by_ns=0, failures=0, error="")
        draft.put(replace(idle, has_ended=True, finished=series.attempts, wanted=0))


def forget_oldest_series(draft: Draft) -> None:
    """Bound the number of ended series. Those of removed data go first. The destination still lists them all."""
    ended = [each for each in draft.all(BackupSeries) if each.has_ended]
    if len(ended) > limits.ended_series_max:
        ended.sort(key=lambda each: (each.is_removed, -each.good_at_ns))
        for each in ended[limits.ended_series_max :]:
            draft.delete(BackupSeries, each.id)


@contextmanager
def naming_other_copies(view: View, names: Sequence[str]) -> Iterator[None]:
    """If the block finds no backups of these services or slots, add to its error what their volumes have instead."""
    try:
        yield
    except NotFound as error:
        known, services = KnownCopies(view), {name.partition(".")[0] for name in names}
        ids = dict.fromkeys(
            e.volume_id for name in sorted(services) for e in view.find(Binding, BY_SERVICE, name)
        )
        volumes = filter(None, (view.get(Volume, id) for id in ids))
        ways = (
            f"for volume {e.name}, {text}" for e in volumes if (text := ways_among(known, known.beside(e)))
        )
        raise NotFound("; ".join((str(error), *ways))) from None


def lost_backup(known: BackupSeries, listed: SeriesEntry) -> str:
    """Return a message if the destination lists neither the last good backup of a series nor a later one; else empty."""
    # A later backup is enough: the last one that a restored cluster knows of may have expired since.
    good = last_good(known)
    if not good.id or any(each.id == good.id or not is_later(good, each) for each in listed.backups):
        return ""
    return f"its backup {known.good_id} is missing at the destination"


def unknown_loss(known: BackupSeries, listed: SeriesEntry) -> str:
    """Return the message of `lost_backup`, but none if damage has already been recorded since that backup."""
    return "" if awaits_whole_backup(known) else lost_backup(known, listed)


def live_series(view: View) -> list[BackupSeries]:
    """List the series that get new backups."""
    return [each for each in view.all(BackupSeries) if not each.has_ended]


def with_losses(
    live: Iterable[BackupSeries], listed: Sequence[SeriesEntry], names: Sequence[str]
) -> list[SeriesEntry]:
    """Return the `listed` series, with the losses that the store reveals noted in `unreadable`.

    A series that lacks its last good backup is marked. A series with backups that is missing in the catalog is added
    and marked, if one of the `names` means it. Read the `live_series` before the listing: a backup may end during it.
    """
    found = {each.name: each for each in listed}
    for known in live:
        series = found.get(known.id, SeriesEntry(known.id, known.source))
        if known.id in found:
            found[known.id] = replace(series, unreadable=series.unreadable or lost_backup(known, series))
        elif known.good_id and any(is_meant(series, name) for name in names):
            found[known.id] = replace(series, unreadable="it is missing in the catalog")
    return list(found.values())


def as_listed(live: Sequence[BackupSeries], listed: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Return series for `covey backup ls`: `with_losses`, but a repository that is only being set up is no loss."""
    first = {each.id for each in live if each.ends_by_ns and not each.good_id}
    return [
        replace(each, unreadable="")
        if each.name in first and not (each.backups or each.damaged_repositories)
        else each
        for each in with_losses(live, listed, ())
    ]


def without_earlier_series(
    view: View, listed: Sequence[SeriesEntry], names: Sequence[str]
) -> list[SeriesEntry]:
    """Leave out the series that are older than the one of a slot's volume, if nobody has to choose among them.

    A slot has one series for each volume that it has had. The present one counts if a restored cluster knows it, or if
    its last backup is of files that a user has restored. A series that one of the `names` gives in full always stays.
    """

    def counts(series: SeriesEntry) -> bool:
        restored = {mark.id for mark in series.backups[-1].marks if mark.generation}
        volumes = (view.get(Volume, id) for id in series.source.lineages)
        return all(e and is_bound(view, e) and (e.id in restored or is_in_doubt(e)) for e in volumes)

    def follows(series: SeriesEntry, earlier: SeriesEntry) -> bool:
        """Tell whether a series has the later backup. The stamps of a volume go on from those of its predecessors."""
        last, other = series.backups[-1], earlier.backups[-1]
        volumes = filter(None, (view.get(Volume, id) for id in series.source.lineages))
        ids = {id for each in volumes for id in VolumeHistory(each).ids}
        if highest_stamp(last) and highest_stamp(other) and ids.issuperset(earlier.source.lineages):
            return highest_stamp(last) > highest_stamp(other)
        return is_later(last, other)

    def is_earlier(series: SeriesEntry) -> bool:
        """Tell whether a series that counts, of the same name or dump, has a later backup than `series`.

        If `series` has the later backup, it is kept: it may have begun after the state was saved.
        """
        return bool(series.backups) and any(
            replace(other.source, lineage="") == replace(series.source, lineage="") and follows(other, series)
            for other in listed
            if other.backups and counts(other)
        )

    named = {name.partition(":")[0] for name in names}
    return [each for each in listed if each.name in named or not is_earlier(each)]
