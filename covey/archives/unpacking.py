"""Writes the files of a tar archive below a folder, while the archive comes in.

A file gets its name only when it is complete, and so does a new folder at the top of the archive with all that is in it.
So an archive that breaks off, or does not fit on the disk, leaves no half files behind. An `exact` archive is unpacked
into a new folder instead, which the caller throws away if it fails.
"""

import errno
import os
import stat
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.linux import is_linux
from covey.io.rooted_paths import mount_id, open_below, open_folder_below
from covey.io.trees import remove_tree

from . import attributes
from .compression import Decompression
from .entry import ArchivedKind, ArchiveEntry, shown
from .faults import naming
from .tar_reader import ArchiveInput, Steps, TarReader

_SPECIAL = {
    ArchivedKind.FIFO: stat.S_IFIFO,
    ArchivedKind.CHARACTER_DEVICE: stat.S_IFCHR,
    ArchivedKind.BLOCK_DEVICE: stat.S_IFBLK,
}
_PERMISSIONS, _FOLDER_PERMISSIONS = 0o777, 0o1777
PathParts = tuple[bytes, ...]
"""A path below the folder, without `.` and empty parts."""


@dataclass(frozen=True, slots=True)
class UnpackRules:
    """How files are made.

    - `keep_kinds`: refuse to replace a folder by something else, and the other way round.
    - `only_new`: refuse to replace anything, or to add to a folder that exists.
    - `keep_owners`: files belong to whom the archive says. Else to `owner`, or without one, to us.
    - `inherit_owners`: without these, a file keeps the owner of the one that it replaces, or gets that of its folder.
    - `id_shift` is added to the owners of the archive and to `owner`, for a user namespace.
    - `privileged`: make devices and programs with setuid. Else the former are left out, as always without Linux.
    - `exact`: the folder becomes the copy of a volume. It gets the owner, mode and time of the entry `.`, and every file
      all of its extended attributes. The archive must be whole (see `TarReader`), and name no file by an absolute path
      or through a symbolic link. It needs Linux.
    """

    keep_kinds: bool = True
    keep_owners: bool = False
    owner: tuple[int, int] | None = None
    privileged: bool = False
    exact: bool = False
    inherit_owners: bool = False
    id_shift: int = 0
    only_new: bool = False


class Unpacking:
    """Unpacks into `folder`, as a process sees it whose root `root` is open for. It must exist.

    Symbolic links lead nowhere outside the root. Names that point upward are refused. `left_out` has the devices that
    were not made; `refused_attributes`, of an exact archive, how many files could not be given each attribute.
    """

    def __init__(self, root: int, folder: bytes, rules: UnpackRules) -> None:
        self._root = root
        self._folder = folder
        self._rules = rules
        self._input = ArchiveInput()
        self._decompression = Decompression()
        self._staged = dict[bytes, bytes]()  # new folders at the top: the names that they have until the end
        self._entered = list[
            tuple[PathParts, ArchiveEntry]
        ]()  # folders that get their mode and time when all is in them
        with naming("open", folder):
            self._parent: tuple[PathParts, int] = ((), self._open(()))
        self.left_out = list[str]()
        self.refused_attributes = Counter[str]()
        self._times = dict[PathParts, tuple[int, int]]()  # of folders that an exact archive may return to
        self.bytes = 0
        self._steps: Steps[None] | None = self._work()
        next(self._steps)

    def add(self, data: bytes) -> None:
        """Unpack the next part of the archive. Raises an error that names the file that cannot be written."""
        for piece in self._decompression.pieces(data):
            self._go_on(piece)

    def finish(self) -> None:
        """Finish the work, as no more data come. Raises `InvalidArgument` if the archive is not complete."""
        self.add(b"")
        # After the archive's end marker, what follows does not count.
        if self._steps is not None:
            self._decompression.require_end()
        self._go_on(b"")

    def _go_on(self, data: bytes) -> None:
        if self._steps is None:
            return  # what follows an archive does not count
        self._input.add(data)
        try:
            next(self._steps)
        except StopIteration:
            self._steps = None

    def close(self) -> None:
        """End the work, and remove what is not complete."""
        if self._steps is not None:
            self._steps.close()
        with suppress(OSError):
            top = self._open(())
            for name in self._staged.values():
                with suppress(OSError):
                    remove_tree(os.fsdecode(name), dir_fd=top)
            os.close(top)
        self._staged.clear()
        if self._parent[1] >= 0:
            os.close(self._parent[1])
            self._parent = ((), -1)

    def _work(self) -> Steps[None]:
        reader = TarReader(self._input, exact=self._rules.exact)
        yield
        while (entry := (yield from reader.next())) is not None:
            parts = self._parts(entry.name)
            self._leave_folders(parts)
            if parts:
                yield from self._entry(parts, entry)
            elif entry.kind is not ArchivedKind.FOLDER:
                raise InvalidArgument("the archive has a file without a name; make it again")
            elif self._rules.exact:
                self._enter_folder(parts, entry)
        self._leave_folders(None)
        for parts, times in self._times.items():
            with naming("write", self._shown(parts)):
                os.utime(attributes.path_of(self._enter(parts)), ns=times)
        top = self._enter(())
        for name, staged in list(self._staged.items()):
            with naming("make", self._shown((name,))):
                self._require_new(top, name)
                os.rename(staged, name, src_dir_fd=top, dst_dir_fd=top)
            del self._staged[name]

    def _entry(self, parts: PathParts, entry: ArchiveEntry) -> Steps[None]:
        parent = self._enter(parts[:-1])
        exists = self._make_room(parent, parts, entry)
        name = self._real(parts)[-1]
        if entry.kind is ArchivedKind.FILE:
            yield from self._file(parent, parts, entry)
            return
        with naming("write", self._shown(parts)):
            if entry.kind is ArchivedKind.FOLDER:
                if not exists:
                    self._make_folder(parent, parts)
                self._enter_folder(parts, entry)
            elif entry.kind is ArchivedKind.HARD_LINK:
                self._link(parent, name, self._parts(entry.target))
            elif entry.kind is ArchivedKind.SYMBOLIC_LINK:
                os.symlink(entry.target, name, dir_fd=parent)
                self._describe_special(parent, name, entry)
            elif is_linux() and (entry.kind is ArchivedKind.FIFO or self._rules.privileged):
                os.mknod(name, _SPECIAL[entry.kind] | 0o600, os.makedev(*entry.device), dir_fd=parent)
                self._describe_special(parent, name, entry)
            elif entry.kind is ArchivedKind.FIFO and os.mkfifo in os.supports_dir_fd:  # since macOS 13
                os.mkfifo(name, 0o600, dir_fd=parent)
                self._describe_special(parent, name, entry)
            else:
                self.left_out.append(shown(entry.name))

    def _file(self, parent: int, parts: PathParts, entry: ArchiveEntry) -> Steps[None]:
        """Write a file. Unless the archive is exact, it has another name until it is complete."""
        name = self._real(parts)[-1]
        unfinished = name if self._rules.exact else _unfinished_name()
        with naming("write", self._shown(parts)):
            file = os.open(
                unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=parent
            )
            try:
                size = 0
                for offset, length in entry.pieces if entry.pieces is not None else [(0, entry.size)]:
                    size += length
                    yield from self._data(file, offset, length)
                if entry.pieces is not None:
                    os.ftruncate(file, entry.size)
                yield from self._input.skip_padding(size)
                self._inherit_owner(parent, unfinished, name)
                self._describe(file, entry)
                if unfinished != name:
                    self._require_new(parent, name)
                    os.rename(unfinished, name, src_dir_fd=parent, dst_dir_fd=parent)
                self.bytes += size
            except BaseException:
                with suppress(OSError):
                    os.unlink(unfinished, dir_fd=parent)
                raise
            finally:
                os.close(file)

    def _data(self, file: int, offset: int, length: int) -> Steps[None]:
        while length > 0:
            data = yield from self._input.some(length)
            if not data:
                yield from self._input.exactly(1)  # which says that the archive is not complete
            length -= len(data)
            while data:
                written = os.pwrite(file, data, offset)
                data, offset = data[written:], offset + written

    def _describe(self, file: int | str, entry: ArchiveEntry) -> None:
        """Set a file's owner, mode, attributes and time, in this order, as each can clear what follows."""
        self._set_owner(entry, partial(os.chown, file))
        if entry.kind is not ArchivedKind.SYMBOLIC_LINK:
            kept = _FOLDER_PERMISSIONS if entry.kind is ArchivedKind.FOLDER else _PERMISSIONS
            os.chmod(file, entry.mode if self._rules.privileged else entry.mode & kept)
        if not self._rules.exact:
            for name, value in entry.attributes.items() if is_linux() else ():
                if attributes.is_portable(name) and (
                    name != attributes.CAPABILITIES or self._rules.privileged
                ):
                    with suppress(OSError):  # not every file system has them
                        os.setxattr(file, name, value)
        elif entry.attributes:
            self.refused_attributes.update(attributes.set_all(file, entry.attributes))
        os.utime(file, ns=entry.times)

    def _describe_special(self, parent: int, name: bytes, entry: ArchiveEntry) -> None:
        """Describe a symbolic link, fifo or device. A link that somebody has put in its place is not followed."""
        if entry.kind is ArchivedKind.SYMBOLIC_LINK and not is_linux():
            self._set_owner(entry, partial(os.chown, name, dir_fd=parent, follow_symlinks=False))
            os.utime(name, ns=entry.times, dir_fd=parent, follow_symlinks=False)
            return
        access = os.O_PATH if is_linux() else os.O_RDONLY | os.O_NONBLOCK
        place = os.open(name, access | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
        try:
            self._describe(attributes.path_of(place) if is_linux() else place, entry)
        finally:
            os.close(place)

    def _set_owner(self, entry: ArchiveEntry, chown: Callable[[int, int], None]) -> None:
        if owner := (entry.uid, entry.gid) if self._rules.keep_owners else self._rules.owner:
            if self._rules.id_shift and max(owner) >= limits.user_namespace_ids:
                raise InvalidArgument(
                    f"a user namespace has no user or group {max(owner)}; give the files one below "
                    f"{limits.user_namespace_ids}, or copy them without --archive"
                )
            try:
                chown(*(id + self._rules.id_shift for id in owner))
            except PermissionError:
                if os.geteuid() == 0:
                    raise
                # Only root can change a file's owner; `cp --archive` ignores that failure, too.

    def _inherit_owner(self, parent: int, new: bytes, earlier: bytes) -> None:
        if self._rules.inherit_owners:
            try:
                status = os.stat(earlier, dir_fd=parent, follow_symlinks=False)
            except FileNotFoundError:
                status = os.fstat(parent)
            os.chown(new, status.st_uid, status.st_gid, dir_fd=parent, follow_symlinks=False)

    def _link(self, parent: int, name: bytes, target: PathParts) -> None:
        """Make a hard link to a file that the archive had before."""
        if not target:
            raise InvalidArgument("the archive has a link with an empty target; make it again")
        folder = self._open(target[:-1])
        try:
            real = self._real(target)[-1]
            os.link(real, name, src_dir_fd=folder, dst_dir_fd=parent, follow_symlinks=False)
        finally:
            os.close(folder)

    def _make_room(self, parent: int, parts: PathParts, entry: ArchiveEntry) -> bool:
        """Remove what is in the place of an entry. A file is replaced by the next one at once, and a folder stays.

        Returns whether it stays. Raises `FailedPrecondition` if it is of another kind, and kinds are kept.
        """
        name = self._real(parts)[-1]
        with naming("write", self._shown(parts)):
            self._require_new(parent, name)
        try:
            mode = os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode
        except OSError:
            return False
        was_folder, is_folder = stat.S_ISDIR(mode), entry.kind is ArchivedKind.FOLDER
        if was_folder and is_folder:
            return True
        if was_folder != is_folder and self._rules.keep_kinds:
            kinds = ("a folder", "a file") if was_folder else ("no folder", "a folder")
            path = shown(self._shown(parts))
            raise FailedPrecondition(
                f"{path} is {kinds[0]}, and {kinds[1]} cannot replace it; remove it first"
            )
        with naming("replace", self._shown(parts)):
            _require_no_mount(parent, name)
            if was_folder:
                remove_tree(os.fsdecode(name), dir_fd=parent)
            elif entry.kind is not ArchivedKind.FILE or self._rules.exact:
                os.unlink(name, dir_fd=parent)
        return False

    def _require_new(self, parent: int, name: bytes) -> None:
        """Apply `only_new`. That is repeated before a file gets its name, as its data may have taken long."""
        if self._rules.only_new:
            with suppress(FileNotFoundError):
                os.stat(name, dir_fd=parent, follow_symlinks=False)
                raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST))

    def _make_folder(self, parent: int, parts: PathParts) -> None:
        """Make a folder that only we can use until all is in it. At the top, it gets its name at the end."""
        if len(parts) == 1 and not self._rules.exact:
            self._staged.setdefault(parts[0], _unfinished_name())
        os.mkdir(self._real(parts)[-1], 0o700, dir_fd=parent)
        self._inherit_owner(parent, self._real(parts)[-1], b".")

    def _enter(self, parts: PathParts) -> int:
        """Return a descriptor of a folder, which is made if it is missing. It is good until the next call."""
        if self._parent[0] == parts and self._parent[1] >= 0:
            return self._parent[1]
        with naming("open", self._shown(parts)):
            try:
                folder = self._open(parts)
            except FileNotFoundError:
                if not parts:
                    raise
                self._make_missing(parts)
                folder = self._open(parts)
        if self._parent[1] >= 0:
            os.close(self._parent[1])
        self._parent = (parts, folder)
        return folder

    def _make_missing(self, parts: PathParts) -> None:
        """Make a folder that has no entry of its own, and those above it that are missing, too."""
        first = len(parts)
        while first > 1 and self._is_missing(parts[: first - 1]):
            first -= 1
        for count in range(first, len(parts) + 1):
            self._make_folder(self._enter(parts[: count - 1]), parts[:count])
            self._enter_folder(
                parts[:count], ArchiveEntry(b"", ArchivedKind.FOLDER, 0o755, 0, 0, time.time_ns())
            )

    def _is_missing(self, parts: PathParts) -> bool:
        try:
            os.close(self._open(parts))
        except FileNotFoundError:
            return True
        return False

    def _open(self, parts: PathParts, *, readable: bool = False) -> int:
        path = b"/".join((self._folder or b".", *self._real(parts)))
        try:
            return open_folder_below(self._root, path, readable=readable, follow_links=not self._rules.exact)
        except OSError as error:
            if error.errno == errno.EXDEV and not is_linux():
                raise InvalidArgument(
                    f"cannot open {shown(self._shown(parts))}: {error.strerror}; remove the link, or copy without it"
                ) from None
            if error.errno != errno.ELOOP or not self._rules.exact:
                raise
            raise InvalidArgument(
                f"{shown(self._shown(parts))} in the archive leads through a symbolic link; make the archive again"
            ) from None

    def _enter_folder(self, parts: PathParts, entry: ArchiveEntry) -> None:
        """Have a folder described when all is in it. If its entry follows its content, that entry counts."""
        if self._entered and self._entered[-1][0] == parts:
            self._entered.pop()
        self._entered.append((parts, entry))

    def _leave_folders(self, parts: PathParts | None) -> None:
        """Finish the folders that the next entry is not in; with None, all."""
        while self._entered and (parts is None or self._entered[-1][0] != parts[: len(self._entered[-1][0])]):
            folder, entry = self._entered.pop()
            with naming("write", self._shown(folder)):
                file = self._open(folder, readable=True)
                try:
                    self._describe(file, entry)
                finally:
                    os.close(file)
            if self._rules.exact:
                self._times[folder] = entry.times

    def _real(self, parts: PathParts) -> PathParts:
        """Return the temporary path of an entry."""
        return (self._staged.get(parts[0], parts[0]), *parts[1:]) if parts else ()

    def _shown(self, parts: PathParts) -> bytes:
        return b"/".join((self._folder.rstrip(b"/"), *parts)) or b"/"

    def _parts(self, name: bytes) -> PathParts:
        parts = tuple(part for part in name.split(b"/") if part not in (b"", b"."))
        if self._rules.exact and (b".." in parts or name.startswith(b"/")):
            raise InvalidArgument(
                f"{shown(name)} in the archive points outside the volume; make the archive with `tar -C DIRECTORY -c .`"
            )
        if b".." in parts:
            raise InvalidArgument(
                f"the archive has {shown(name)}, which points to a parent directory; make it without `..`"
            )
        if b"\0" in name or (len(parts) > limits.archive_depth_max and not self._rules.exact):
            raise InvalidArgument(f"the archive has an invalid file name, {shown(name[:100])}; leave it out")
        return parts


def remove_below(root: int, path: bytes) -> None:
    """Remove a file, a link or an empty folder, as a process sees it whose root `root` is open for.

    A path that is gone already is no error, nor is a folder that has files or a mount, which stays.
    """
    folder, _, name = path.rpartition(b"/")
    if name in (b"", b".", b"..") or b"\0" in path:
        raise InvalidArgument(f"{shown(path)} cannot be removed; name a file, like /app/old.py")
    with naming("remove", path), suppress(FileNotFoundError, NotADirectoryError):
        parent = open_below(root, folder or b"/", os.O_PATH | os.O_DIRECTORY)
        is_folder = False
        try:
            is_folder = stat.S_ISDIR(os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode)
            _require_no_mount(parent, name)
            (os.rmdir if is_folder else os.unlink)(name, dir_fd=parent)
        except OSError as error:
            if not is_folder or error.errno not in (errno.ENOTEMPTY, errno.EEXIST, errno.EBUSY):
                raise
        finally:
            os.close(parent)


def _require_no_mount(parent: int, name: bytes) -> None:
    """Raise OSError for a mount point. The kernel checks only our namespace, and would detach a container's mount."""
    if not is_linux():
        return
    place = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
    try:
        if mount_id(place) != mount_id(parent):
            raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))
    finally:
        os.close(place)


def _unfinished_name() -> bytes:
    return f".covey-copy-{os.urandom(6).hex()}".encode()
