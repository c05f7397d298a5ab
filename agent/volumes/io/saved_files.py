"""Has restic save the files of a directory and restore them, and makes up for what restic leaves undone."""

import asyncio
import posixpath
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from covey.backups.io.restic import LINKS_SINCE, FilesError, Restic, restic_version
from covey.errors import InvalidArgument
from covey.io.waiting import cancel_and_wait

from .volume_files import STAGE
from .volume_program import VolumeFilesError, punch_holes, survey, work_on_files

_LINKS_NAMED = 3
_NEWER = f"restic {'.'.join(map(str, LINKS_SINCE))} or newer"


class SavedFiles(NamedTuple):
    """A new snapshot. Its size is about that of an archive of the files. The `warnings` say what it lacks."""

    snapshot_id: str
    size_bytes: int
    warnings: Sequence[str]


async def save_files(
    restic: Restic,
    directory: Path,
    at_ns: int,
    *,
    without: Collection[str] = (),
    staged: Mapping[str, Path] | None = None,
) -> SavedFiles:
    """Write a snapshot of a directory, which tasks may change meanwhile. Raises `VolumeFilesError`, or restic's errors.

    All paths are relative to its top. Those `without` are left out, and need not exist. For each of the `staged`, a
    file or folder that nothing changes stands in; the folder around it must exist.
    """
    left_out = [STAGE, *map(_inside, without)]
    copies = {_inside(path): str(copy) for path, copy in (staged or {}).items()}
    surveying = asyncio.create_task(survey(directory, left_out, copies))
    try:
        id, warnings = await restic.save_tree(str(directory), at_ns, left_out, copies)
        size_bytes, links = await surveying
    except FilesError as error:
        raise VolumeFilesError(str(error)) from error
    finally:
        await cancel_and_wait(surveying)
    if links and (version := await restic_version()) < LINKS_SINCE:
        warnings.append(
            f"restic {'.'.join(map(str, version))} spoils the targets of symbolic links that are not UTF-8; install "
            f"{_NEWER} on the node, or change these links: {_named(links)}"
        )
    return SavedFiles(id, size_bytes, warnings)


async def restore_files(
    restic: Restic, snapshot_id: str, stage: Path, *, only: Sequence[str] = ()
) -> Sequence[str]:
    """Make the files of a snapshot in `STAGE/new`, or `only` some paths with their parents, and write them to the disk.

    Returns warnings. Raises `VolumeFilesError`, or restic's errors.
    """
    await work_on_files("begin", stage)
    try:
        await restic.restore_tree(snapshot_id, str(stage / "new"), [_inside(each) for each in only])
    except FilesError as error:
        raise VolumeFilesError(str(error)) from error
    if links := await punch_holes(stage):
        return [
            f"the targets of these symbolic links may be spoiled, as only {_NEWER} saves and restores those that are "
            f"not UTF-8: {_named(links)}"
        ]
    return ()


def _inside(path: str) -> str:
    normal = posixpath.normpath(path)
    if normal.partition("/")[0] in ("", ".", ".."):
        raise InvalidArgument(f"{path!r} is not a path below the top of a volume; write it like db/app.db")
    return normal


def _named(links: Sequence[str]) -> str:
    more = f" and {len(links) - _LINKS_NAMED} more" if len(links) > _LINKS_NAMED else ""
    return ", ".join(links[:_LINKS_NAMED]) + more
