"""What an entry of the trash is."""

import re
from enum import StrEnum
from hashlib import sha256
from pathlib import Path

from msgspec import Struct

from covey.errors import InvalidArgument
from covey.model.objects import VolumeMark
from covey.model.volumes import is_volume_name

OLD_COPY_CAUSE = "remove-old-copy"
"""The cause of a volume that was removed after its service had switched to a copy on another node."""
UNSENT_CAUSE = "unsent-writes"
"""The cause of a volume whose service was switched to an older standby. Only the user deletes its files."""
RESTORE_CAUSES = ("restore", "revert", "trash-restore")
"""The causes of files that a user has replaced by a restore. They are discarded, even if a short disk has them pinned."""


class TrashKind(StrEnum):
    """What an entry was. When space is short, the kinds are deleted in this order."""

    CONTAINER = "container"
    ANONYMOUS = "anonymous-volume"
    REPLACED = "replaced-files"
    VOLUME = "volume"


class TrashNote(Struct, frozen=True):
    """What is known of removed files. Release 0.5.0 stored only `cause` and the two last fields, for replaced files.

    `service` is the service or container that had them, or else their volume. `labels` and `created_ns` are the volume's.
    `unwritten`: a restore made them, and no task has had write access since. `pinned`: only the user deletes them.
    `id` is set if users can see it before the entry exists. `task_id` had the files until `ended_ns`.
    `ahead_since_ns` is when its time was first found to be in the future. `files_ns` is the moment of the files, if the
    managers have told it. `is_marked`: they keep the entry by `PinTrash`. They last cleared that mark at `unmarked_ns`.
    The managers know them as those of the volume `volume_id`. Their directory had the `mark`.
    `position` says how far the files go, if that mark does not; a standby has only this.
    """

    kind: TrashKind = TrashKind.REPLACED
    name: str = ""
    cause: str = ""
    service: str = ""
    labels: dict[str, str] = {}
    created_ns: int = 0
    unwritten: bool = False
    pinned: bool = False
    id: str = ""
    task_id: str = ""
    ended_ns: int = 0
    at_ns: int = 0
    ahead_since_ns: int = 0
    files_ns: int = 0
    is_marked: bool = False
    unmarked_ns: int = 0
    volume_id: str = ""
    mark: VolumeMark | None = None
    position: VolumeMark | None = None

    @property
    def files_mark(self) -> VolumeMark | None:
        """Where the files are in the history of their volume."""
        return self.position or self.mark

    @property
    def stays(self) -> bool:
        """Whether the entry neither expires nor is evicted."""
        return self.pinned or self.is_marked

    @property
    def is_reported(self) -> bool:
        """Whether the managers are told of the entry, as it has the files of a named volume."""
        return self.kind in (TrashKind.VOLUME, TrashKind.REPLACED) and is_volume_name(self.name)

    @property
    def retained_at_ns(self) -> int:
        """When the retention began, by the clock of that time."""
        return self.unmarked_ns or self.at_ns

    def kept_since_ns(self, now_ns: int) -> int:
        """When the retention began. That time is never corrected, as it may be the present clock that is wrong."""
        at_ns = self.retained_at_ns
        return at_ns if at_ns <= now_ns else min(self.ahead_since_ns or now_ns, now_ns)


class TrashedFiles(Struct, frozen=True):
    """An entry: the directory `place` in the trash `root`. Later ones have a higher `number`. `bytes` -1: not known."""

    root: Path
    number: int
    note: TrashNote
    files: Path
    bytes: int = -1

    @property
    def place(self) -> Path:
        """The directory with the note and the files."""
        return self.root / str(self.number)

    @property
    def id(self) -> str:
        """The id that users see."""
        return self.note.id or entry_id(self.number)


def entry_id(number: int | str) -> str:
    """Return the id of an entry. Numbers are times, so they all begin with the same digits."""
    return sha256(str(number).encode()).hexdigest()[:12]


def check_entry_id(id: str) -> None:
    """Raise `InvalidArgument` unless this can be the id of an entry."""
    if not re.fullmatch("[0-9a-z]{12,64}", id):
        raise InvalidArgument(
            f"{id[:80]!r} is not the id of a trash entry; use 12 to 64 digits and small letters"
        )
