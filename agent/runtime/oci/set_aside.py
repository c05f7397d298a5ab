"""The files that restores have replaced in volumes without options: `STATE/volumes/NAME/aside/ID/files`.

A copy has a `note.json` beside its files, and comes and goes as a whole, by renaming its directory. Ids are numbers that
rise, whatever the clock does. While a volume's files are exchanged (`io/volume_files.py`), its stage also has:

* `keep-ID`, with the note of the copy that the old files are to become. Without it, they are deleted with the stage.
* `back-ID`, the copy that is being brought back. Its files are the stage's `new` ones.

So the stage alone says what `rescue` has to do, after an error and after a crash alike. It is beside the volume's files,
where no container can write. That of a volume with options is among them, and is never read here.
"""

# shell: notes when files were set aside, and gives directories that are to be deleted random names

import errno
import os
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from agent.runtime.node_volumes import SetAside
from covey import limits
from covey.io.files import sync_directory, write_atomic

from .volumes import Volumes

_NOTE, _FILES = "note.json", "files"


class _Note(msgspec.Struct, frozen=True):
    """`ahead_since_ns`: when `at_ns` was first found to be in the future."""

    at_ns: int
    cause: str = ""
    ahead_since_ns: int = 0


class SetAsideFiles:
    """The copies of one node. Its methods block, and raise `OSError`."""

    def __init__(self, volumes: Volumes) -> None:
        self._volumes = volumes

    def stage(self, name: str) -> Path:
        """Where the files of a volume without options are exchanged."""
        return self._volumes.named(name).with_name("restore")

    def files(self, copy: SetAside) -> Path:
        """Where the files of a copy are."""
        return self._place(copy) / _FILES

    def list(self, names: Iterable[str]) -> Sequence[SetAside]:
        """The copies of these volumes, the oldest first."""
        found = list[SetAside]()
        for name in names:
            for id in self._ids(name):
                note = _read_note(self._folder(name), id)
                found.append(SetAside(name, id, note.at_ns, note.cause))
        return sorted(found, key=lambda each: each.id)

    def plan_to_keep(self, name: str, cause: str) -> None:
        """Have the next exchange set the old files aside. What takes space is written now, while it may still fail."""
        now_ns = time.time_ns()
        id = max([now_ns, *(each + 1 for each in self._ids(name))])
        self._folder(name).mkdir(mode=0o700, exist_ok=True)
        planned = self.stage(name) / f"keep-{id}"
        planned.mkdir(parents=True)
        write_atomic(planned / _NOTE, msgspec.json.encode(_Note(now_ns, cause)))
        sync_directory(planned.parent)
        sync_directory(planned.parent.parent)

    def take_back(self, name: str, id: int) -> None:
        """Make the files of a copy the new ones of the next exchange."""
        stage = self.stage(name)
        stage.mkdir(exist_ok=True)
        sync_directory(stage.parent)
        _rename(self._folder(name) / str(id), stage / f"back-{id}")
        _rename(stage / f"back-{id}" / _FILES, stage / "new")

    def rescue(self, name: str) -> None:
        """Take out of the stage what must outlive it. Unless this returns, the stage must not be deleted."""
        stage = self.stage(name)
        has = _entries(stage)
        if "ready" in has:
            raise OSError(errno.EBUSY, "the exchange of its files has not come to an end")
        # After an exchange, the old files. Else those of a copy that has not been brought back after all.
        prefix, sources = ("keep-", {"away"}) if "done" in has else ("back-", {"new", "refused"})
        for copy in (stage / each for each in has if each.startswith(prefix)):
            for source in sources.intersection(has):
                _rename(stage / source, copy / _FILES)
            if _entries(copy / _FILES):
                _rename(copy, self._folder(name) / copy.name.removeprefix(prefix))

    def is_expired(self, copy: SetAside) -> bool:
        """Whether a copy has been kept for long enough.

        If its time is in the future, the days count from when that was noticed. The time itself stays: it may be the
        present clock that is wrong, and then the copy must not look old once that has been set.
        """
        now_ns, note = time.time_ns(), _read_note(self._folder(copy.volume), copy.id)
        since_ns = note.at_ns if note.at_ns <= now_ns else note.ahead_since_ns
        if not 0 < since_ns <= now_ns:
            write_atomic(self._place(copy) / _NOTE, msgspec.json.encode(replace(note, ahead_since_ns=now_ns)))
            return False
        return now_ns - since_ns >= limits.volume_set_aside_s * 1_000_000_000

    def hide(self, copy: SetAside) -> Path | None:
        """Take a copy away; returns the directory that is to be deleted, or None if it is gone already.

        That is where `VolumeRecords.leftovers` finds it after a crash.
        """
        hidden = self._folder(copy.volume).parents[1] / f".removed-{uuid4().hex}"
        with suppress(FileNotFoundError):
            _rename(self._place(copy), hidden)
        return hidden if hidden.exists() else None

    def _folder(self, name: str) -> Path:
        return self._volumes.named(name).with_name("aside")

    def _place(self, copy: SetAside) -> Path:
        return self._folder(copy.volume) / str(copy.id)

    def _ids(self, name: str) -> Sequence[int]:
        return [int(each) for each in _entries(self._folder(name)) if each.isascii() and each.isdigit()]


def _read_note(folder: Path, id: int) -> _Note:
    try:
        return msgspec.json.decode((folder / str(id) / _NOTE).read_bytes(), type=_Note)
    except (FileNotFoundError, msgspec.DecodeError):  # the files count all the same
        return _Note(at_ns=id)


def _entries(directory: Path) -> Sequence[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError:
        return ()


def _rename(source: Path, target: Path) -> None:
    os.rename(source, target)
    sync_directory(target.parent)
    sync_directory(source.parent)
