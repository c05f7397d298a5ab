"""Notices that a store has gone back in time together with its disks, as on a single server. Pure.

Each backup carries a higher stamp than all before it, and the store has that stamp before the backup exists
(`BackupSeries.stamps`). So a backup with a higher one than the store knows was made in a future that the store has lost.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from covey.model.backups import Backup, time_text
from covey.model.objects import BackupFinding, BackupSeries, Volume, VolumeMark
from covey.model.quantity import counted
from covey.model.states import VolumeState
from covey.model.volume_history import VolumeHistory
from covey.model.volume_marks import mark_of


def highest(id: str, marks: Iterable[VolumeMark]) -> VolumeMark:
    """Return the highest generation and stamp that any of the marks gives a volume."""
    own = [VolumeMark(id), *(each for each in marks if each.id == id)]
    return VolumeMark(id, max(each.generation for each in own), max(each.stamp for each in own))


def with_stamps(series: BackupSeries, marks: Iterable[VolumeMark]) -> BackupSeries:
    """Return a series whose backups may have these marks, too."""
    known = [*series.stamps, *marks]
    return replace(series, stamps=tuple(highest(id, known) for id in sorted({each.id for each in known})))


def with_first_stamps(series: BackupSeries, volumes: Iterable[Volume]) -> BackupSeries:
    """Give a series the stamps that it lacks, as when it is new: those of its volumes, once they are ready."""
    known = {each.id for each in series.stamps}
    return with_stamps(
        series, (mark_of(e) for e in volumes if e.state is VolumeState.READY and e.id not in known)
    )


def next_marks(
    series: BackupSeries,
    volumes: Sequence[Volume],
    backups: Iterable[Backup],
    all_series: Iterable[BackupSeries] = (),
) -> list[VolumeMark]:
    """Return the marks for a new backup of these volumes. They ask for one stamp, which is above all that are known.

    It is also above the backups of the volumes whose place they have taken. So a recovered cluster can order the backups
    of two volumes, although its state lacks the fork between them.
    """
    formers = {id for each in volumes for id in VolumeHistory(each).ids} - {each.id for each in volumes}
    known = [*series.stamps, *map(mark_of, volumes), *(mark for each in backups for mark in each.marks)]
    known += (
        mark for each in (all_series if formers else ()) for mark in each.good_marks if mark.id in formers
    )
    stamp = 1 + max((*(each.stamp for each in known), *(each.owed_stamp for each in volumes)), default=0)
    return [VolumeMark(each.id, each.generation, stamp) for each in volumes]


def find_gone_back(series: BackupSeries, backups: Iterable[Backup], now_ns: int) -> BackupFinding | None:
    """Describe the `backups` of a series, the oldest first, that the store has never allowed; None if there are none."""
    stored = {each.id: each.stamp for each in series.stamps}
    later = [each for each in backups if any(e.stamp > stored.get(e.id, e.stamp) for e in each.marks)]
    if not later:
        return None
    text = f"It had made {counted(len(later), 'later backup')}, until {time_text(later[-1])}"
    return BackupFinding(now_ns, text, later[-1].id)
