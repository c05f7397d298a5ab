"""Compares the directories of a node with the volumes that it was told. Agents and managers share these rules. Pure."""

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from .assignments import ReportedVolume, VolumeReport, VolumeVerdict
from .objects import Volume, VolumeMark
from .states import VolumeFault, VolumeState
from .volumes import is_folder


def mark_of(volume: Volume) -> VolumeMark:
    """Return what the directory of a volume must have at least."""
    return VolumeMark(volume.id, volume.generation, volume.stamp)


def is_directory_of(directory: ReportedVolume, volume: Volume) -> bool:
    """Tell whether a directory has the id of a volume, or is the one that is to get it."""
    id = directory.mark.id if directory.mark else ""
    is_origin = id == volume.origin and volume.created_ns in (0, directory.created_ns)
    return id == volume.id or (is_origin and not volume.is_marked)


def fault_of(volume: Volume, directory: ReportedVolume | None) -> VolumeFault:
    """Compare a volume with the directory of its name on its home."""
    if directory is None:
        return VolumeFault.NONE if volume.state is VolumeState.NEW else VolumeFault.VANISHED
    if directory.lost:
        return VolumeFault.VANISHED
    if not is_directory_of(directory, volume):
        return VolumeFault.REPLACED
    if (mark := directory.mark) is None:  # an agent of the last release has no stamps to compare
        return VolumeFault.NONE
    is_older = mark.stamp < volume.stamp or (mark.id == volume.id and mark.generation < volume.generation)
    return VolumeFault.GONE_BACK if is_older else VolumeFault.NONE


def retiring(told: Iterable[Volume], directory: ReportedVolume) -> Volume | None:
    """Return the old volume for which a directory is to go to the trash. `told` are the node's volumes of its name.

    Whatever has the name goes, even if it is not that volume any more, unless it is its successor's.
    """
    told = list(told)
    known = (each for each in told if each.retirement is None and each.state is not VolumeState.NEW)
    has_id = directory.mark is not None and any(
        each.id == directory.mark.id and each.retirement is None for each in told
    )
    if has_id or any(is_directory_of(directory, each) for each in known):
        return None
    leaving = [each for each in told if each.retirement is not None]
    return max(leaving, key=lambda each: is_directory_of(directory, each), default=None)


def compared(report: VolumeReport, told: Iterable[Volume], removed_ids: Collection[str]) -> VolumeReport:
    """Add a node's verdicts to the list of its directories. It must have been listed after the volumes were told."""
    directories, by_name = {each.name: each for each in report.volumes}, dict[str, list[Volume]]()
    for volume in told:
        by_name.setdefault(volume.name, []).append(volume)
    faults, removed, retired = list[VolumeVerdict](), list[str](), list[str]()
    for name, volumes in sorted(by_name.items()):
        removed += (each.id for each in volumes if each.id in removed_ids)
        directory = directories.get(name)
        if is_folder(name) or name in report.unreadable or (directory is None and report.truncated):
            continue
        if directory is None or retiring(volumes, directory) is None:
            retired += (each.id for each in volumes if each.retirement is not None)
            faults += _faults(
                (e for e in volumes if e.retirement is None and e.id not in removed_ids), directory
            )
    return replace(
        report, is_compared=True, faults=tuple(faults), removed_ids=tuple(removed), retired_ids=tuple(retired)
    )


def _faults(volumes: Iterable[Volume], directory: ReportedVolume | None) -> Iterator[VolumeVerdict]:
    return (VolumeVerdict(mark_of(each), fault) for each in volumes if (fault := fault_of(each, directory)))
