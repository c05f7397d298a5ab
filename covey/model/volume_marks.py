"""Compares the directories of a node with the volumes that it was told. Agents and managers share these rules. Pure."""

from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from .assignments import ReportedVolume, VolumeReport, VolumeVerdict
from .objects import Volume, VolumeMark
from .states import VolumeFault, VolumeState
from .volumes import is_folder

SNAPSHOT_STEP = 100_000
"""A snapshot raises a stamp to the next multiple of this; all else raises it by one.

The store learns the stamps of snapshots only now and then. A disk that has gone back by seconds passes the comparison
with the store, and goes on counting. With this step it does not catch up with its standby, so the next pass notices it.
"""


AS_RESTORED = 1
"""In place of a stamp: nothing was written to a directory since the restore that began its generation."""


def mark_of(volume: Volume) -> VolumeMark:
    """Return what the directory of a volume must have at least."""
    return VolumeMark(volume.id, volume.generation, volume.stamp)


def mark_above(id: str, marks: Sequence[VolumeMark]) -> VolumeMark:
    """Return the mark of restored files, whose generation and stamp are above all of these."""
    return VolumeMark(id, max(e.generation for e in marks) + 1, max(e.stamp for e in marks) + 1)


def snapshot_stamp(stamp: int) -> int:
    """Return the stamp that a snapshot gives a directory."""
    return (stamp // SNAPSHOT_STEP + 1) * SNAPSHOT_STEP


def after_snapshot(stamp: int) -> int:
    """Return the stamp of files that are no snapshot. A full disk may have left their directory with that of one."""
    return stamp if stamp % SNAPSHOT_STEP else stamp + 1


def end_stamp(volume: Volume, mark: VolumeMark) -> int:
    """Return the stamp that places a directory with this mark after all copies that were made of it."""
    return max(mark.stamp, volume.owed_stamp) + volume.was_in_use


def retired_position(
    volume: Volume, mark: VolumeMark | None, *, is_as_sent: bool, saved_stamp: int = 0
) -> VolumeMark | None:
    """Say how far the files of a directory go that is retired for a volume. `is_as_sent`: they equal its last snapshot.

    Stamps rise while a task can write, whether or not it does. So only its disk tells that nothing is unsent, or
    that nothing was written since the backup with the `saved_stamp`.
    """
    if mark is None or not mark.id:
        return None
    sent = mark.stamp - mark.stamp % SNAPSHOT_STEP if is_as_sent else 0
    end = end_stamp(volume, mark)  # a node that is cut off raises no stamp for a task that it starts
    return replace(mark, stamp=min(filter(None, (sent, saved_stamp)), default=end and after_snapshot(end)))


def _id_of(directory: ReportedVolume) -> str:
    return directory.mark.id if directory.mark else ""


def is_directory_of(directory: ReportedVolume, volume: Volume) -> bool:
    """Tell whether a directory has the id of a volume, or may get it. `owner_of` chooses if it fits several."""
    is_origin = _id_of(directory) == volume.origin and volume.created_ns in (0, directory.created_ns)
    return _id_of(directory) == volume.id or (is_origin and not volume.is_marked)


def owner_of(told: Iterable[Volume], directory: ReportedVolume) -> Volume | None:
    """Return the volume whose directory this is. `told` are the node's volumes of its name, here and below.

    One that a person has chosen takes it from an old one. A new one only gets what no old one has left.
    """
    told, id = list(told), _id_of(directory)
    is_leaving = any(each.retirement is not None for each in told)

    def rank(volume: Volume) -> tuple[bool, bool, bool]:
        is_old, is_new = volume.state is VolumeState.OLD, volume.state is VolumeState.NEW and volume.id != id
        return not (is_old or is_new), volume.id == id, is_old

    owner = max((each for each in told if is_directory_of(directory, each)), key=rank, default=None)
    return None if owner is not None and is_leaving and not any(rank(owner)) else owner


def fault_of(volume: Volume, directory: ReportedVolume | None, told: Iterable[Volume] = ()) -> VolumeFault:
    """Compare a volume with the directory of its name on its home."""
    if directory is None:
        return VolumeFault.NONE if volume.state is VolumeState.NEW else VolumeFault.VANISHED
    if directory.lost:
        return VolumeFault.VANISHED
    if owner_of((volume, *(each for each in told if each.id != volume.id)), directory) is not volume:
        return VolumeFault.REPLACED
    if (mark := directory.mark) is None:  # an agent of the last release has no stamps to compare
        return VolumeFault.NONE
    is_older = mark.stamp < volume.stamp or (mark.id == volume.id and mark.generation < volume.generation)
    return VolumeFault.GONE_BACK if is_older else VolumeFault.NONE


def next_mark(told: Sequence[Volume], directory: ReportedVolume) -> VolumeMark | None:
    """Return the mark that a directory is to get, if it lacks the id of its volume.

    It keeps another id until its volume is in use, because `covey volume use` decides by that id.
    """
    owner, mark = owner_of(told, directory), directory.mark or VolumeMark()
    if owner is None or owner.id == mark.id or owner.retirement is not None or fault_of(owner, directory):
        return None
    if mark.id and owner.state in (VolumeState.OLD, VolumeState.IN_DOUBT):
        return None
    return VolumeMark(owner.id, max(owner.generation, mark.generation), mark.stamp)


def retiring(told: Sequence[Volume], directory: ReportedVolume) -> Volume | None:
    """Return the old volume for which a directory is to go to the trash.

    Whatever has the name goes, even if it is not that volume any more, unless it is another volume's.
    """
    if (owner := owner_of(told, directory)) is not None:
        return owner if owner.retirement is not None else None
    return next((each for each in told if each.retirement is not None), None)


def compared(
    report: VolumeReport,
    told: Iterable[Volume],
    removed_ids: Collection[str],
    retired_ids: Collection[str] = (),
) -> VolumeReport:
    """Add a node's verdicts to the list of its directories. It must have been listed after the volumes were told.

    A user has removed the volumes `removed_ids`. The node has carried out the retirements of `retired_ids`, so
    whatever has their names now has come later.
    """
    directories, by_name = {each.name: each for each in report.volumes}, dict[str, list[Volume]]()
    faults, removed, retired = list[VolumeVerdict](), list[str](), list[str]()
    for volume in told:
        if volume.retirement is not None and volume.id in retired_ids:
            retired.append(volume.id)
        elif not is_folder(volume.name) and volume.name not in report.unreadable:
            by_name.setdefault(volume.name, []).append(volume)
    for name, volumes in sorted(by_name.items()):
        directory = directories.get(name)
        if (directory is None and report.truncated) or (directory and retiring(volumes, directory)):
            continue
        for each in volumes:
            if each.id in removed_ids and not (directory and is_directory_of(directory, each)):
                removed.append(each.id)
            elif each.retirement is not None:
                retired.append(each.id)
            elif fault := fault_of(each, directory, volumes):
                faults.append(VolumeVerdict(mark_of(each), fault))
    return replace(
        report, is_compared=True, faults=tuple(faults), removed_ids=tuple(removed), retired_ids=tuple(retired)
    )
