"""The trash on disk. This module only renames, and never deletes files. All of it blocks, and raises `OSError`.

A rename cannot cross mounts, so there are several *roots*: `STATE/trash`, and `.trash` in each part of the state
directory that is another mount. An entry is `ROOT/NUMBER`, with `note.json` and the renamed folder. The note is written
first, so after a crash the files are either where they were, or in a complete entry. The managers' mark is the empty
file `pinned` beside the note, so that it needs no block of a full disk. To clear it, it is renamed to `unpinned`, whose
time says when.

While the files of a volume are exchanged (`volume_files.py`), its stage may have two entries:

* `keep-NUMBER`, which the old files are to become. Without it, they are deleted with the stage.
* `back-NUMBER`, which is being restored. Its files are the stage's `new` ones.

So the stage alone says what `rescue` has to do, after an error and after a crash alike.
"""

# shell: notes when files were removed, and gives folders that are to be deleted random names

import errno
import os
import re
import threading
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from covey.io.files import sync_directory, write_atomic
from covey.io.host_mounts import HostMounts
from covey.io.rooted_paths import mount_id
from covey.io.syscalls import file_identity

from .entries import TrashedFiles, TrashKind, TrashNote, entry_id

TRASH = ".trash"
FILES, VOLUME, CONTAINER = "files", "volume", "container"
"""The name of a folder in its entry. It tells where the user's files are, even if the note is damaged."""
_CONTENTS = (FILES, f"{VOLUME}/data", f"{CONTAINER}/upper")
_NOTE = "note.json"
_MARK, _CLEARED_MARK = "pinned", "unpinned"
_HIDDEN = ".removed-"


class TrashFolders:
    """The trash of the state directory `state`. Safe to use from several threads.

    `additions` counts the entries that have begun to expire. `on_change` gets the note of each entry that has come
    or gone, or whose mark has changed, in the thread that did it.
    """

    def __init__(self, state: Path) -> None:
        self._state = state
        self._lock = threading.RLock()
        self._known = dict[tuple[Path, str], TrashedFiles]()  # so that each note is read only once
        self._last_number = 0
        self.additions = 0
        self.on_change: Callable[[TrashNote], None] = lambda _note: None

    def _roots(self) -> Sequence[Path]:
        volumes, host = self._state / "volumes", HostMounts()
        parts = [self._state / "kept", self._state / "containers"]
        with suppress(OSError):  # a failed disk of volumes must not hide the other entries
            if not host.find_missing(volumes):  # looking into an automount would wait for its disk
                real = host.resolved(volumes)
                names = (each for each in names_in(volumes) if host.types.get(f"{real}/{each}") != "autofs")
                parts += [volumes, *(volumes / each for each in names if not each.startswith("."))]
        return list(filter(os.path.isdir, (self._state / "trash", *(each / TRASH for each in parts))))

    def _new_place(self, source: Path, number: int) -> Path:
        """Choose a free name in the topmost root to which `source` can be renamed."""
        above = [each for each in reversed(source.parents) if each.is_relative_to(self._state)]
        top = next(each for each in above if is_same_mount(each, source.parent))
        root = top / ("trash" if top == self._state else TRASH)
        if not root.exists():
            root.mkdir(mode=0o700)
            sync_directory(top)
        while (root / str(number)).exists():
            number += 1
        return root / str(number)

    def _next_number(self) -> int:
        with self._lock:
            known = max((each.number for each in self._known.values()), default=0)
            self._last_number = max(time.time_ns(), known + 1, self._last_number + 1)
            return self._last_number

    def list(self) -> Sequence[TrashedFiles]:
        """All entries, oldest first."""
        with self._lock:
            places = [(root, name) for root in self._roots() for name in _numbers_in(root)]
            found = {each: self._known.get(each) or _read_entry(Path(*each)) for each in places}
            self._known = {place: entry for place, entry in found.items() if entry is not None}
            return sorted(self._known.values(), key=lambda each: each.number)

    def leftovers(self) -> Sequence[Path]:
        """The directories that were being deleted, or were to become entries, when an agent ended."""
        with self._lock:
            roots = self._roots()
            hidden = [each for root in roots for each in root.glob(f"{_HIDDEN}*")]
            places = (root / name for root in roots for name in _numbers_in(root))
            return [*hidden, *(each for each in places if _files_of(each) is None)]

    def put(self, source: Path, name: str, note: TrashNote) -> TrashedFiles | None:
        """Move a folder into a new entry, as `FILES`, `VOLUME` or `CONTAINER`. None if it has no data directory."""
        with self._lock:
            place = self._new_place(source, self._next_number())
            place.mkdir()
            try:
                _write_note(place, replace(note, at_ns=note.at_ns or time.time_ns()))
            except OSError as error:
                # An entry without a note is pinned, too, but the managers would not know it.
                if note.is_marked or not (note.pinned and is_disk_full(error)):
                    raise
            if note.is_marked:
                _set_mark(place)
            sync_directory(place.parent)
            _rename(source, place / name)
            self.additions += 1
            self.on_change(note)
            return _read_entry(place)

    def mark(self, ids: Collection[str], *, is_marked: bool) -> None:
        """Set or clear the managers' mark of those of these entries that are there, durably."""
        with self._lock:
            for each in self.list():
                if each.id in ids and each.note.is_marked != is_marked:
                    del self._known[each.root, str(each.number)]
                    (_set_mark if is_marked else _clear_mark)(each.place)
                    if not is_marked:
                        self.additions += 1
                    self.on_change(each.note)

    def release(self, numbers: Collection[int]) -> None:
        """Let entries expire that only the user could delete. Their retention begins now."""
        with self._lock:
            for each in self.list():
                if each.number in numbers:
                    _write_note(each.place, replace(each.note, pinned=False, at_ns=time.time_ns()))
                    del self._known[each.root, str(each.number)]
                    self.additions += 1
                    self.on_change(each.note)

    def hide_entry(self, entry: TrashedFiles) -> Path | None:
        """Take an entry out of the trash. Returns the directory to delete, or None if it is already gone."""
        with self._lock:
            if not entry.place.exists():
                return None
            hidden = hide(entry.place)
            self.on_change(entry.note)
            return hidden

    def note_clock(self, now_ns: int) -> None:
        """Begin the retention of the entries whose time is in the future."""
        with self._lock:
            for each in self.list():
                if each.note.retained_at_ns > now_ns and not 0 < each.note.ahead_since_ns <= now_ns:
                    _write_note(each.place, replace(each.note, ahead_since_ns=now_ns))
                    del self._known[each.root, str(each.number)]

    # --- the stage of a restore ---

    def plan_to_keep(self, stage: Path, note: TrashNote) -> None:
        """Have the next exchange keep the old files. What takes space is written now, while it may still fail."""
        with self._lock:
            planned = stage / f"keep-{self._new_place(stage, self._next_number()).name}"
        planned.mkdir(parents=True)
        _write_note(planned, replace(note, at_ns=time.time_ns()))
        sync_directory(stage)
        sync_directory(stage.parent)

    def take_back(self, entry: TrashedFiles, stage: Path) -> None:
        """Make the files of an entry the new ones of the next exchange."""
        stage.mkdir(exist_ok=True)
        sync_directory(stage.parent)
        back = stage / f"back-{entry.number}"
        with self._lock:
            self._known.pop((entry.root, str(entry.number)), None)
            _rename(entry.place, back)
        _rename(back / entry.files.relative_to(entry.place), stage / "new")

    def rescue(self, stage: Path, of_volume: TrashNote) -> None:
        """Take out of the stage what must outlive it. Unless this returns, the stage must not be deleted."""
        has = names_in(stage)
        if "ready" in has:
            raise OSError(errno.EBUSY, "its files were only partly replaced")
        # After an exchange, the old files. Otherwise those of an entry that has not been restored after all.
        prefix, sources = ("keep-", {"away"}) if "done" in has else ("back-", {"new", "refused"})
        for entry in (stage / each for each in has if each.startswith(prefix)):
            for source in sources.intersection(has):
                _rename(stage / source, entry / FILES)
            if (files := _files_of(entry)) and names_in(files):
                self._admit(entry, int(entry.name.removeprefix(prefix)), of_volume)

    def _admit(self, entry: Path, number: int, of_volume: TrashNote) -> None:
        """Move a whole entry into the trash. `of_volume` has what a note of release 0.5.0 lacks."""
        if not (old := _read_note(entry, number)).name:
            _write_note(entry, replace(of_volume, at_ns=old.at_ns, cause=old.cause, pinned=old.pinned))
        with self._lock:
            _rename(entry, self._new_place(entry, number))
            self.additions += 1
            self.on_change(old if old.name else of_volume)

    # --- what a leave and earlier releases have left ---

    def adopt_set_aside(self, aside: Path, of_volume: TrashNote) -> None:
        """Take over the files that release 0.5.0 has set aside in a volume's directory `aside`."""
        for name in _numbers_in(aside):
            self._admit(aside / name, int(name), of_volume)
        aside.rmdir()

    def adopt_left(self) -> None:
        """Take over the files of containers that release 0.5.0 has left in `STATE/kept.left-*`."""
        for left in self._state.glob("kept.left-*"):
            self.pin_containers(left, "left-behind", left.stat().st_mtime_ns)
            if not names_in(left):
                left.rmdir()

    def pin_containers(self, kept: Path, cause: str, at_ns: int = 0) -> None:
        """Move all containers of a directory like `STATE/kept` into the trash, until the user deletes them."""
        for owner in (kept / each for each in names_in(kept) if not each.startswith(".")):
            note = TrashNote(TrashKind.CONTAINER, _container_name(owner), cause, pinned=True, at_ns=at_ns)
            for name in names_in(owner):
                if re.fullmatch("[0-9a-f]{64}", name):  # an anonymous volume, from before a downgrade
                    self.put(owner / name, FILES, replace(note, kind=TrashKind.ANONYMOUS, name=name))
            if owner.is_dir() and owner.name != "lost+found":
                self.put(owner, CONTAINER, note)


def future_id(folder: Path) -> str:
    """The id for the entry that a folder is to become. Empty if it is gone."""
    with suppress(FileNotFoundError):
        return entry_id(f"{folder}:{file_identity(folder)}")
    return ""


def hide(folder: Path) -> Path:
    """Give a folder a name that marks it for deletion, and return that. This works on a full disk."""
    hidden = folder.with_name(f"{_HIDDEN}{uuid4().hex}")
    os.rename(folder, hidden)
    sync_directory(folder.parent)
    return hidden


def names_in(directory: Path) -> Sequence[str]:
    """List a directory, which may be missing."""
    try:
        return os.listdir(directory)
    except (FileNotFoundError, NotADirectoryError):
        return ()


def is_disk_full(error: OSError) -> bool:
    """Tell whether a write has failed for lack of space."""
    return error.errno in (errno.ENOSPC, errno.EDQUOT)


def is_same_mount(first: Path, second: Path) -> bool:
    """Tell whether files can be renamed between two directories. Subvolumes of btrfs differ only in their device."""

    def mount_of(directory: Path) -> object:
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            return mount_id(fd), os.fstat(fd).st_dev
        finally:
            os.close(fd)

    return mount_of(first) == mount_of(second)


def _container_name(owner: Path) -> str:
    try:
        return str(msgspec.json.decode((owner / "kept.json").read_bytes())["container"]["name"] or owner.name)
    except (OSError, msgspec.DecodeError, KeyError, TypeError):
        return owner.name


def _numbers_in(directory: Path) -> Sequence[str]:
    return [each for each in names_in(directory) if each.isascii() and each.isdigit()]


def _files_of(place: Path) -> Path | None:
    return next((place / each for each in _CONTENTS if (place / each).is_dir()), None)


def _read_entry(place: Path) -> TrashedFiles | None:
    number, files = int(place.name), _files_of(place)
    if files is None:
        return None
    note = replace(_read_note(place, number), is_marked=(place / _MARK).exists())
    with suppress(FileNotFoundError):
        note = replace(note, unmarked_ns=(place / _CLEARED_MARK).stat().st_mtime_ns)
    return TrashedFiles(place.parent, number, note, files)


def _set_mark(place: Path) -> None:
    (place / _MARK).touch()
    sync_directory(place)


def _clear_mark(place: Path) -> None:
    with (place / _MARK).open("rb") as mark:
        now_ns = time.time_ns()
        os.utime(mark.fileno(), ns=(now_ns, now_ns))
        os.fsync(mark.fileno())
    _rename(place / _MARK, place / _CLEARED_MARK)


def _read_note(place: Path, number: int) -> TrashNote:
    try:
        return msgspec.json.decode((place / _NOTE).read_bytes(), type=TrashNote)
    except (FileNotFoundError, msgspec.DecodeError, UnicodeDecodeError):  # nothing says that the files may go
        kind = TrashKind.CONTAINER if (place / CONTAINER).exists() else TrashKind.ANONYMOUS
        return TrashNote(kind, cause="unknown", pinned=True, at_ns=number)


def _write_note(place: Path, note: TrashNote) -> None:
    write_atomic(place / _NOTE, msgspec.json.encode(replace(note, is_marked=False, unmarked_ns=0)))


def _rename(source: Path, target: Path) -> None:
    os.rename(source, target)
    sync_directory(target.parent)
    sync_directory(source.parent)
