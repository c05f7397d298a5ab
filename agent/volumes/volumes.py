"""Named volumes: directories under `STATE/volumes` that outlive their containers.

As with Docker, a volume that is empty when a container uses it is filled with the files that the image has at this
path, with their owners and modes. So an image's data directory works as its author intended. Such files are
nobody's data. To tell them from others, `filled.json` has the names and times of those at the top of the volume.

A volume's `data` may be yet to be made. Then there is a file `unfilled` beside it. If both are missing, it has vanished.
"""

import errno
import os
import shutil
import stat
import threading
from collections import defaultdict
from pathlib import Path

import msgspec

from agent.open_in_root import directory_in_root
from covey.errors import InvalidArgument, Unavailable
from covey.io.files import write_atomic
from covey.io.host_mounts import mounted_types
from covey.io.trees import remove_tree, walk_tree
from covey.model.volumes import is_volume_name

from .io import subvolumes
from .io.change_times import fingerprint

UNFILLED = "unfilled"
UNWRITTEN = "unwritten"  # exists from a restore until a container gets write access
DATA_ID = "data-id.json"  # see `snapshot_volumes.py`
_FILLED = "filled.json"


class Volumes:
    """The volumes of one node. Safe to use from several threads. New directories of `as_subvolumes` are such."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._locks: dict[str, threading.Lock] = defaultdict(threading.Lock)
        self.as_subvolumes = set[str]()

    def named(self, name: str) -> Path:
        """Where the data of volume `name` is."""
        if not is_volume_name(name):
            raise InvalidArgument(f"volume name {name!r} must be letters, digits, '_', '.' and '-'")
        return self._directory / name / "data"

    def fingerprint(self, name: str) -> str:
        """Return a text that any write to a volume changes; empty if it has too many files. It blocks."""
        return fingerprint(str(self.named(name)), mounted_types())

    def free_bytes(self) -> int:
        """The space that is left for volumes without options."""
        return shutil.disk_usage(self._directory if self._directory.exists() else self._directory.parent).free

    def stage(self, name: str) -> Path:
        """Where the files of a volume without options are exchanged. No container can write there."""
        return self.named(name).with_name("restore")

    def prepare(self, name: str, rootfs: Path, target: str, *, copy: bool) -> Path:
        """Create volume `name` if it is new, and fill it from the image if it is empty. Returns its directory."""
        data = self.named(name)
        with self._locks[name]:
            if self.has_vanished(name):  # since `VolumeRecords.use`, which has to note it first
                raise Unavailable(f"the directory of volume {name} has just vanished; try again")
            self.fill(data, rootfs, target, copy=copy, name=name)
            data.with_name(UNFILLED).unlink(missing_ok=True)
        return data

    def has_vanished(self, name: str) -> bool:
        """Whether a volume without options has had a directory for its files, and has none now."""
        data = self.named(name)
        unfilled = _exists(data.with_name(UNFILLED))  # first, as it is deleted after `data` is made
        if not _exists(data):
            return not unfilled and _exists(data.parent)
        if unfilled:
            data.with_name(UNFILLED).unlink(missing_ok=True)
        return False

    def prepare_mounted(self, name: str, mounted: Path, rootfs: Path, target: str) -> None:
        """Copy the image's `target` into a mounted volume if that is empty.

        There is no place beside it to copy to first, so a crash may leave it half-filled, as with Docker.
        """
        with self._locks[name], directory_in_root(rootfs, target) as source:
            if source is None or any(mounted.iterdir()):
                return
            try:
                _copy_tree(source, mounted)
            except OSError as error:
                if error.errno not in (errno.EPERM, errno.EACCES, errno.EROFS):
                    raise
                raise InvalidArgument(
                    f"the image's files in {target} cannot be copied to volume {name}: {error.strerror}; "
                    "add volume-nocopy=true to the mount"
                ) from None
            self._note_filled(name, mounted)

    def has_own_files(self, name: str, directory: Path, without: str) -> bool:
        """Whether a volume's directory has anything but what an image has put there, and the entry `without`."""
        try:
            note = self.named(name).with_name(_FILLED).read_bytes()
            filled = set(msgspec.json.decode(note, type=list[tuple[bytes, int]]))
        except (FileNotFoundError, msgspec.DecodeError):  # then all files count, which loses none
            filled = set()
        try:
            with os.scandir(directory) as entries:
                return any(each.name != without and _stamp(each) not in filled for each in entries)
        except FileNotFoundError:  # a container may just have deleted the file
            return directory.exists()

    def _note_filled(self, name: str, directory: Path) -> None:
        with os.scandir(directory) as entries:
            filled = [_stamp(each) for each in entries] if name else []
        if filled:
            write_atomic(self.named(name).with_name(_FILLED), msgspec.json.encode(filled))

    def fill(self, data: Path, rootfs: Path, target: str, *, copy: bool, name: str = "") -> None:
        """Create `data`, and copy the image's `target` into it unless it has files already or `copy` is false.

        The files are copied to a directory beside it and then renamed: else a crash would leave the volume half-filled
        for ever. If `data` exists, it is kept, as other containers may have mounted it. It gets the owner and mode of
        `target`, but keeps its own if the image has no such directory, as in Docker.
        """
        data.parent.mkdir(parents=True, exist_ok=True, mode=0o711)
        if data.exists() and (not copy or any(data.iterdir())):
            return
        fresh = data.with_name("filling")
        remove_tree(fresh)
        with directory_in_root(rootfs, target) as source:
            if source is None and data.exists():
                return
            if name in self.as_subvolumes and not data.exists() and subvolumes.is_on_btrfs(data):
                subvolumes.create(fresh)
            else:
                fresh.mkdir(mode=0o755)
            if copy and source is not None:
                _copy_tree(source, fresh)
        self._note_filled(name, fresh)
        self._move_in(name, fresh, data)

    def _move_in(self, name: str, filled: Path, data: Path) -> None:
        if not data.exists():
            filled.rename(data)
        elif subvolumes.is_subvolume(data):
            _copy_tree(filled, data)  # nothing can be renamed into it, so a crash may leave it half-filled
            self._note_filled(name, data)
            remove_tree(filled)
        else:
            _copy_owner(filled.stat(), filled, data)
            for each in list(filled.iterdir()):
                each.rename(data / each.name)
            filled.rmdir()


def _exists(path: Path) -> bool:
    """Raises `OSError` if the disk does not tell."""
    try:
        path.lstat()
    except FileNotFoundError:
        return False
    return True


def _stamp(entry: os.DirEntry[str]) -> tuple[bytes, int]:
    return os.fsencode(entry.name), entry.stat(follow_symlinks=False).st_mtime_ns


def _copy_tree(source: Path, target: Path) -> None:
    """Copy a directory's content, and the directory's own owner, mode and times. Symbolic links are not followed.

    Hard links stay one file. Sockets, FIFOs and devices are left out.
    """
    links, folders = dict[tuple[int, int], Path](), list[tuple[os.stat_result, str]]()
    for folder in walk_tree(f"{source}/."):  # through the link /proc/self/fd/N, if that is what `source` is
        path = folder.path
        folders.append((folder.status, path))
        for name in folder.folders:
            (target / path / name).mkdir()
        for name in folder.files:
            original, copy = source / path / name, target / path / name
            status = original.lstat()
            if stat.S_ISLNK(status.st_mode):
                copy.symlink_to(os.readlink(original))
                os.chown(copy, status.st_uid, status.st_gid, follow_symlinks=False)
            elif status.st_nlink > 1 and (known := links.get((status.st_dev, status.st_ino))):
                os.link(known, copy)
            elif stat.S_ISREG(status.st_mode):
                shutil.copyfile(original, copy)
                _copy_owner(status, original, copy)
                links[status.st_dev, status.st_ino] = copy
    for status, path in reversed(folders):
        _copy_owner(status, source / path, target / path)


def _copy_owner(status: os.stat_result, source: Path, copy: Path) -> None:
    os.chown(copy, status.st_uid, status.st_gid)
    shutil.copystat(source, copy)


def make_empty(data: Path) -> None:
    """Make the directory of a new volume."""
    data.mkdir()
    data.chmod(0o755)
