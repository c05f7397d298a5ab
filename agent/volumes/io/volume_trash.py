"""Decides what the trash gets of a volume that is removed, or whose files are replaced. All of it blocks."""

from contextlib import nullcontext
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from agent.volumes.node_trash import Disposal
from agent.volumes.node_volumes import VolumeRecord
from agent.volumes.volumes import DATA_ID, UNWRITTEN, Volumes
from covey.io import files
from covey.model.objects import VolumeMark
from covey.trash.entries import RESTORE_CAUSES, TrashKind, TrashNote
from covey.trash.folders import VOLUME, names_in

from .trash import TURNED_OFF, Trash


class RemovalTerms(Struct, frozen=True):
    """Why a volume is removed. Without a `cause`, its files are deleted. `TrashNote` explains the other fields.

    With a `volume_id` it is retired, and the managers must hear of its entry even if it is anonymous.
    """

    cause: str | None = None
    is_requested: bool = False
    files_ns: int = 0
    is_marked: bool = False
    is_permanent: bool = False
    volume_id: str = ""
    position: VolumeMark | None = None


def take_away(
    trash: Trash, volumes: Volumes, how: RemovalTerms, volume: VolumeRecord, directory: Path
) -> Disposal | None:
    """Move the directory of a volume to the trash, or have it deleted in the background."""
    note = removal_note(volumes, volume, how.cause) if how.cause else None
    if note is not None and how.volume_id:
        note = replace(
            note, kind=TrashKind.VOLUME, name=volume.name, volume_id=how.volume_id, position=how.position
        )
    note = note and replace(note, pinned=how.is_permanent)
    if note is not None and note.is_reported:  # nobody would clear the mark of another
        note = replace(note, files_ns=how.files_ns, is_marked=how.is_marked)
    with trash.removing(volume.name) if how.is_requested else nullcontext():
        return trash.discard(directory, VOLUME, note, wait=False)


def replaced_note(volume: VolumeRecord, cause: str = "", *, unwritten: bool = False) -> TrashNote:
    """Describe the files that a volume has now."""
    name = volume.name
    note = TrashNote(TrashKind.REPLACED, name, cause, name, volume.labels, volume.created_ns, unwritten)
    return replace(note, mark=volume.mark, volume_id=volume.mark.id) if volume.mark else note


def removal_note(volumes: Volumes, volume: VolumeRecord, cause: str) -> TrashNote | None:
    """Describe a volume for the trash. None if it is empty, or only a link to files that stay where they are."""
    data = volumes.named(volume.name)
    if data.is_symlink() or data.parent.is_symlink() or not names_in(data):
        return None
    note = replaced_note(volume, cause, unwritten=data.with_name(UNWRITTEN).exists())
    if not volume.anonymous:
        return replace(note, kind=TrashKind.VOLUME)
    service = volume.made_for.partition(":")[0]
    return replace(note, kind=TrashKind.ANONYMOUS, name=volume.made_for or volume.name, service=service)


def plan_exchange(trash: Trash, volumes: Volumes, volume: VolumeRecord, cause: str | None) -> str:
    """With a `cause`, have a volume's present files go to the trash. Returns a warning if they do not expire as usual.

    A restore promises an undo, so written files that a short disk would evict are pinned instead.
    """
    name, data = volume.name, volumes.named(volume.name)
    unwritten = data.with_name(UNWRITTEN).exists()
    files.remove(data.with_name(UNWRITTEN))
    files.remove(data.with_name(DATA_ID))
    if cause is None or volume.options:
        return ""
    note = replaced_note(volume, cause, unwritten=unwritten)
    if (refusal := trash.refusal(data, note)) == TURNED_OFF:
        warning = f"the previous files of volume {name} were deleted: {refusal} on its node"
    elif refusal and cause in RESTORE_CAUSES and not unwritten:
        trash.folders.plan_to_keep(volumes.stage(name), replace(note, pinned=True))
        warning = (
            f"{refusal}, so the previous files of volume {name} are pinned in the trash, and do not expire; once you "
            "no longer need them, free their space: find them with `covey trash ls`, and run `covey trash rm ID`"
        )
    else:
        trash.folders.plan_to_keep(volumes.stage(name), note)
        warning = (
            f"{refusal}, so the files of volume {name} that are set aside will be deleted within minutes; to keep "
            "them, free some space on the node, or restore them into another volume (covey trash restore --into)"
        )
    return warning if refusal and names_in(data) else ""
