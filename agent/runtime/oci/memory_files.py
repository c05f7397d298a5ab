"""Keeps secrets and configs in memory while their container exists: one small file system for each container.

Nothing of it is ever on a disk. Its memory is not swapped: tmpfs has the option `noswap` since kernel 6.4, and ramfs,
which is used on older kernels, never swaps. It is below the run directory, which backups leave out. Only root can enter
it; the container sees single files of it, read-only. All of this blocks: call it in a thread.
"""

import errno
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from agent.mounts import mount, unmount
from agent.runtime.runtime import ContainerFile
from covey import limits

from .spec import BoundMount

_PAGE_BYTES_MAX = 64 * 1024  # on some ARM kernels
# Secret variables and the specification with them, in JSON, which has up to 6 characters for a byte. Only what is
# written takes memory.
_ADDED_BYTES_MAX = 2 * 6 * (limits.secret_variables_bytes_max + limits.spec_bytes_max)
_NOSUID, _NODEV = 2, 4  # mount(2)


class MemoryFiles:
    """The files of all containers, below `root`."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def write(self, container_id: str, files: Sequence[ContainerFile]) -> list[BoundMount]:
        """Write a container's files. Returns the mounts by which it sees them."""
        if not files:
            return []
        directory = self._mount(container_id, sum(len(file.data) + _PAGE_BYTES_MAX for file in files))
        return [_write(directory / str(number), file) for number, file in enumerate(files)]

    def add(self, container_id: str, name: str, data: bytes) -> Path:
        """Write a file that only root on the host sees, after `write`. Returns its absolute path."""
        directory = self.root / container_id
        if not os.path.ismount(directory):
            self._mount(container_id, 0)
        _write(directory / name, ContainerFile("", data, mode=0o600))
        return (directory / name).absolute()

    def _mount(self, container_id: str, size_bytes: int) -> Path:
        self.remove(container_id)
        directory = self.root / container_id
        directory.mkdir(mode=0o700, parents=True)
        _mount_memory(directory, size_bytes + _ADDED_BYTES_MAX)
        return directory

    def remove(self, container_id: str) -> None:
        """Remove a container's files, if it has any. They are gone even if another process keeps the mount."""
        directory = self.root / container_id
        try:
            names = os.listdir(directory)
        except FileNotFoundError:
            return
        for name in names:
            (directory / name).unlink(missing_ok=True)
        unmount(directory)
        with suppress(FileNotFoundError):  # another thread may do the same, as the container has just ended
            directory.rmdir()

    def ids(self) -> frozenset[str]:
        """The containers that have files in memory."""
        return frozenset(os.listdir(self.root)) if self.root.exists() else frozenset()

    def remove_all_but(self, container_ids: Iterable[str]) -> None:
        """Remove what a crash has left of containers that are gone."""
        for container_id in self.ids().difference(container_ids):
            self.remove(container_id)


def _mount_memory(directory: Path, size_bytes: int) -> None:
    try:
        mount(
            "covey-files", directory, "tmpfs", f"mode=0700,size={size_bytes},noswap", flags=_NOSUID | _NODEV
        )
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        mount("covey-files", directory, "ramfs", "mode=0700", flags=_NOSUID | _NODEV)


def _write(path: Path, file: ContainerFile) -> BoundMount:
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as out:
        out.write(file.data)
        os.fchown(out.fileno(), file.uid, file.gid)
        os.fchmod(out.fileno(), file.mode)  # after the owner, whose change clears some bits
    return BoundMount(file.target, "bind", str(path), ("rbind", "rprivate", "ro", "nosuid", "nodev"))
