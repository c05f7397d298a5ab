"""The snapshots and standbys of a node on disk, in `STATE/volumes/.standby`. All of it blocks, and raises `OSError`.

* `NAME/ID/data` is a read-only snapshot of volume NAME, taken or received, with `snapshot.json` beside it. It is made in
  a folder `.new-*`, and gets its name when it is complete.
* `.committed.json` says which snapshots are the standbys. It is one file, so that several volumes change at once.
  Their times may be later in memory than there, so that passes without a change write nothing.

No volume's name begins with a dot, so no release takes these for volumes. Only root can enter, as streams carry devices
and setuid programs. It is a subvolume, without which the `btrfs receive` of 0.7.0 finds no parents.
"""

import errno
import os
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from uuid import uuid4

import msgspec

from covey import limits
from covey.io import files
from covey.io.trees import remove_tree
from covey.model.objects import VolumeMark
from covey.model.volumes import is_volume_name
from covey.trash.entries import TrashKind, TrashNote
from covey.trash.folders import FILES, TrashFolders, names_in

from . import subvolumes

DATA = "data"
_NOTE = "snapshot.json"
_RECLAIMS = 3  # the first sync starts the cleaner, and only later ones show what it has freed


class SnapshotNote(msgspec.Struct, frozen=True):
    """What a snapshot has of its volume besides the files. See `SnapshotVolume` in standbys.proto.

    Only a received one has `stamp_ns`, since the source makes that after the snapshot.
    """

    data_id: str
    labels: dict[str, str] = {}
    stamp_ns: int = 0


class CommittedSnapshot(msgspec.Struct, frozen=True):
    """See `CommitStandbys` in standbys.proto. `is_promoted`: the node's volume of this name was made from it."""

    snapshot_id: str
    note: SnapshotNote
    equal_at_ns: int = 0
    source_node_id: str = ""
    images: tuple[str, ...] = ()
    is_promoted: bool = False
    mark: VolumeMark | None = None

    def only_follows(self, earlier: "CommittedSnapshot") -> bool:
        """Tell whether it is the same standby at a later time."""
        is_same = msgspec.structs.replace(earlier, equal_at_ns=self.equal_at_ns, mark=self.mark) == self
        return is_same and self.equal_at_ns > earlier.equal_at_ns

    def trash_note(self, name: str, cause: str, kind: TrashKind = TrashKind.VOLUME) -> TrashNote:
        """Describe its files for the trash."""
        labels = self.note.labels
        return TrashNote(kind, name, cause, name, labels, files_ns=self.equal_at_ns, position=self.mark)


class SnapshotFolders:
    """The snapshots below the directory of the volumes. One thread at a time may change them."""

    def __init__(self, volumes: Path) -> None:
        self.root = volumes / ".standby"
        self._committed = self.root / ".committed.json"
        self._unwritten = dict[str, CommittedSnapshot]()  # the standbys whose times are later than the file's
        self._written_s = time.monotonic()
        self.reclaims_due = 0

    def names(self) -> Sequence[str]:
        """The volumes that have snapshots."""
        return sorted(filter(is_volume_name, names_in(self.root)))

    def data(self, name: str, id: str) -> Path:
        """Where the files of a snapshot are."""
        return self.root / name / id / DATA

    def held(self, name: str) -> Mapping[str, SnapshotNote]:
        """The complete snapshots of a volume by their ids, the oldest first."""
        found = dict[str, SnapshotNote]()
        for id in sorted(names_in(self.root / name)):
            with suppress(
                FileNotFoundError, msgspec.DecodeError
            ):  # a power loss or a deletion has cut it off
                note = msgspec.json.decode((self.root / name / id / _NOTE).read_bytes(), type=SnapshotNote)
                if subvolumes.is_subvolume(self.data(name, id)):
                    found[id] = note
        return found

    def standbys(self) -> dict[str, CommittedSnapshot]:
        """The standbys, by the names of their volumes."""
        written = self._read()
        return written | _later(self._unwritten, written)

    def _read(self) -> dict[str, CommittedSnapshot]:
        try:
            return msgspec.json.decode(self._committed.read_bytes(), type=dict[str, CommittedSnapshot])
        except FileNotFoundError:
            return {}
        except msgspec.DecodeError as error:
            raise OSError(
                f"{self._committed} is damaged ({error}); delete it to have the standbys copied again"
            ) from error

    def commit(self, standbys: Mapping[str, CommittedSnapshot]) -> None:
        """Replace all standbys, durably."""
        files.write_atomic(self._committed, msgspec.json.encode(standbys))
        self._unwritten, self._written_s = {}, time.monotonic()

    def commit_lazily(self, standbys: Mapping[str, CommittedSnapshot]) -> None:
        """Do as `commit`, but if only times have advanced, keep them in memory. A crash makes them earlier again."""
        written = self._read()
        if written | (later := _later(standbys, written)) == standbys:
            self._unwritten = later
        else:
            self.commit(standbys)

    def are_times_due(self) -> bool:
        """Tell whether it is time for `write_times`. It does not block."""
        return bool(self._unwritten) and time.monotonic() - self._written_s >= limits.standby_time_written_s

    def write_times(self) -> None:
        """Write the times that are only in memory."""
        if self._unwritten:
            self.commit(self.standbys())

    def new_folder(self) -> Path:
        """Make a folder in which `DATA` can be made."""
        if not self.root.exists():
            subvolumes.create(self.root)
        self.root.chmod(files.PRIVATE_DIRECTORY)
        (folder := self.root / f".new-{uuid4().hex}").mkdir()
        return folder

    def add(self, folder: Path, name: str, id: str, note: SnapshotNote) -> None:
        """Give a new folder its place. Its files must be on the disk."""
        (folder / _NOTE).write_bytes(msgspec.json.encode(note))
        (self.root / name).mkdir(exist_ok=True)
        delete_folder(self.root / name / id)
        folder.rename(self.root / name / id)

    @contextmanager
    def writable_copy(self, name: str, id: str) -> Iterator[Path]:
        """Yield a copy of a snapshot to move to the trash, where it can be deleted like other files."""
        (folder := self.root.with_name(f".new-{uuid4().hex}")).mkdir(
            files.PRIVATE_DIRECTORY
        )  # see `VolumeRecords`
        try:
            subvolumes.snapshot(self.data(name, id), folder / DATA, writable=True)
            yield folder / DATA
        finally:
            delete_folder(folder)

    def prune(self, name: str, keep: Collection[str], busy: Collection[Path]) -> bool:
        """Delete a volume's snapshots, except its standby, `keep` and `busy`. Tells whether there were any."""
        standby = self.standbys().get(name)
        ids = set(names_in(self.root / name)) - {*keep, standby.snapshot_id if standby else ""}
        doomed = {self.root / name / id for id in ids} - {*busy}
        for each in doomed:
            self.delete(each)
        if (self.root / name).exists() and not names_in(self.root / name):
            (self.root / name).rmdir()
        return bool(doomed)

    def delete(self, folder: Path) -> None:
        """Delete the folder of a snapshot."""
        delete_folder(folder)
        self.reclaims_due = _RECLAIMS

    def reclaim(self) -> None:
        """Have the space of deleted snapshots freed now. Repeat it after a pause while `reclaims_due`."""
        self.reclaims_due = max(self.reclaims_due - 1, 0)
        subvolumes.reclaim(self.root.parent)

    def delete_leftovers(self) -> None:
        """Delete what an earlier agent has left unfinished."""
        for each in self.root.glob(".new-*"):
            delete_folder(each)
        files.remove_leftovers(self.root)


def _later(
    standbys: Mapping[str, CommittedSnapshot], written: Mapping[str, CommittedSnapshot]
) -> dict[str, CommittedSnapshot]:
    """Select the standbys that differ from the written ones only by a later time."""
    return {name: e for name, e in standbys.items() if name in written and e.only_follows(written[name])}


def pin_standbys(state: Path, cause: str) -> None:
    """Move all standbys of a node into the trash, until the user deletes them, and delete its snapshots."""
    folders = SnapshotFolders(state / "volumes")
    if not folders.root.exists():
        return
    for name, each in folders.standbys().items():
        if subvolumes.is_subvolume(folders.data(name, each.snapshot_id)):
            note = msgspec.structs.replace(each.trash_note(name, cause), pinned=True)
            with folders.writable_copy(name, each.snapshot_id) as copy:
                TrashFolders(state).put(copy, FILES, note)
    folders.commit({})
    for name in folders.names():
        folders.prune(name, (), ())
    folders.delete_leftovers()
    remove_tree(folders.root)


def delete_folder(folder: Path) -> None:
    """Delete a folder with the subvolumes at its top. It may be missing."""
    for each in filter(subvolumes.is_subvolume, (folder / name for name in names_in(folder))):
        try:
            subvolumes.destroy(each)
        except OSError as error:
            if error.errno != errno.ENOTEMPTY:  # those with others inside are deleted file by file
                raise
    if os.path.lexists(folder):
        remove_tree(folder)
