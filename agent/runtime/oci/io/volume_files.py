"""Reads and writes the files of a volume, in a process of its own: `python -I -S -X utf8 volume_files.py WORK PATH...`.

A file server that does not answer blocks system calls for ever. A thread could not be killed then, nor left behind. This
imports nothing but the standard library, and so starts fast. If something fails, it exits with 1 and says why on stderr.

* `pack DIRECTORY` writes a tar archive to stdout. Its members are sorted, and it contains nothing of the moment, so the
  same files always give the same bytes.
* `unpack STAGE` reads one from stdin into `STAGE/new`, and ends once all of it is on the disk.
* `exchange DIRECTORY STAGE` replaces the directory's files by those in `STAGE/new`. If it fails, the directory has the
  files that it had.
* `tidy DIRECTORY STAGE` completes an exchange that was interrupted, if there was one, and deletes the stage.
* `delete DIRECTORY` deletes a directory.

A container may change the files at any time, and an archive can hold any names. So `pack` and `unpack` make the directory
their root (chroot(2)): no symbolic link leads out of it.

The archives are of the POSIX format (pax) with the extensions of GNU tar for sparse files and extended attributes.
"""

import bz2  # noqa: F401  tarfile imports these when it needs them, but then there is another root directory
import ctypes
import errno
import gzip  # noqa: F401
import lzma  # noqa: F401
import os
import shutil
import stat
import sys
import tarfile
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, BinaryIO

STAGE = ".covey-restore"
"""The stage in a volume that is mounted, since nothing beside it is on the same file system."""
_PIECE_BYTES = 1 << 20
_RECORD_BYTES = tarfile.RECORDSIZE
_XATTR = "SCHILY.xattr."
_NOT_KEPT = ("security.selinux", "trusted.overlay.")
"""Extended attributes that belong to the host, not to the files."""
_KINDS = {stat.S_IFCHR: tarfile.CHRTYPE, stat.S_IFBLK: tarfile.BLKTYPE, stat.S_IFIFO: tarfile.FIFOTYPE}
_MODES = {kind: mode for mode, kind in _KINDS.items()}


class ArchiveFault(Exception):
    """An archive that cannot be restored. The message says why, and what to do."""


# --- to an archive ---------------------------------------------------------------------------------


def pack(directory: str, out: BinaryIO) -> None:
    """Write the files below `directory` to an archive."""
    os.chroot(directory)
    os.chdir("/")
    links = dict[tuple[int, int], str]()
    written = 0
    for path, status in _tree():
        written += _write_member(path, status, links, out)
    end = 2 * tarfile.BLOCKSIZE
    out.write(bytes(end + -(written + end) % _RECORD_BYTES))
    out.flush()


def _tree() -> Iterator[tuple[str, os.stat_result]]:
    """Yield the paths below the working directory in order, each directory before its content."""
    waiting = ["."]
    while waiting:
        path = waiting.pop()
        try:
            status = os.lstat(path)
            names = sorted(os.listdir(path), reverse=True) if stat.S_ISDIR(status.st_mode) else []
        except (FileNotFoundError, NotADirectoryError):  # it has just been removed
            continue
        if path == "." and STAGE in names:
            names.remove(STAGE)
        waiting += [f"{path}/{name}" for name in names]
        yield path, status


def _write_member(path: str, status: os.stat_result, links: dict[tuple[int, int], str], out: BinaryIO) -> int:
    """Write a file with its header; returns how many bytes that were."""
    kind = stat.S_IFMT(status.st_mode)
    if kind == stat.S_IFSOCK:  # it is useless without the process that opened it
        return 0
    info = tarfile.TarInfo(path)
    info.mode, info.uid, info.gid = stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid
    headers = dict[str, str]()
    info.pax_headers = headers
    _set_time(info, headers, status.st_mtime_ns)
    same = (status.st_dev, status.st_ino)
    if kind != stat.S_IFDIR and same in links:
        info.type, info.linkname = tarfile.LNKTYPE, links[same]
        return _write_header(info, out)
    if kind != stat.S_IFDIR and status.st_nlink > 1:
        links[same] = path
    try:
        for name in os.listxattr(path, follow_symlinks=False):
            if not name.startswith(_NOT_KEPT):
                value = os.getxattr(path, name, follow_symlinks=False)
                headers[_XATTR + name] = value.decode("utf-8", "surrogateescape")
        if kind == stat.S_IFLNK:
            info.type, info.linkname = tarfile.SYMTYPE, os.readlink(path)
        elif kind == stat.S_IFREG:
            return _write_file(info, headers, path, out)
    except OSError as error:
        if error.errno == errno.ENOENT:  # it has just been removed
            return 0
        if error.errno != errno.ENOTSUP:
            raise
    if kind == stat.S_IFDIR:
        info.type = tarfile.DIRTYPE
    elif kind in _KINDS:
        info.type = _KINDS[kind]
        info.devmajor, info.devminor = os.major(status.st_rdev), os.minor(status.st_rdev)
    return _write_header(info, out)


def _set_time(info: tarfile.TarInfo, headers: dict[str, str], ns: int) -> None:
    seconds, rest = divmod(abs(ns), 1_000_000_000)
    info.mtime = seconds if ns >= 0 else 0
    if rest or ns < 0:
        headers["mtime"] = f"{'-' if ns < 0 else ''}{seconds}.{rest:09d}"


def _write_header(info: tarfile.TarInfo, out: BinaryIO) -> int:
    return out.write(info.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape"))


def _write_file(info: tarfile.TarInfo, headers: dict[str, str], path: str, out: BinaryIO) -> int:
    """Write a regular file. Of one with holes only the data, in the sparse format 1.0 of GNU tar."""
    # A container may have put something else there meanwhile, such as a fifo, which would wait for a writer.
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    with open(fd, "rb", buffering=0) as file:
        size = os.fstat(fd).st_size
        extents = list(_extents(fd, size))
        info.size = size
        sparse_map = b""
        if extents != [(0, size)] and size:
            extents.append((size, 0))
            numbers = [len(extents), *(number for extent in extents for number in extent)]
            sparse_map = b"".join(b"%d\n" % number for number in numbers)
            sparse_map += bytes(-len(sparse_map) % tarfile.BLOCKSIZE)
            # Before "size", which tarfile adds for large files: of the two, the last one counts there.
            headers |= {
                "GNU.sparse.major": "1",
                "GNU.sparse.minor": "0",
                "GNU.sparse.name": path,
                "GNU.sparse.realsize": str(size),
            }
            parent, _, name = path.rpartition("/")
            info.name = f"{parent}/GNUSparseFile.0/{name}"
            info.size = len(sparse_map) + sum(length for _, length in extents)
        written = _write_header(info, out) + out.write(sparse_map)
        for start, length in extents:
            written += _copy(file, start, length, out)
    return written + out.write(bytes(-info.size % tarfile.BLOCKSIZE))


def _extents(fd: int, size: int) -> Iterator[tuple[int, int]]:
    """Yield the start and length of each part of a file that has data."""
    end = 0
    while end < size:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:  # only a hole is left
                return
            raise
        end = min(os.lseek(fd, start, os.SEEK_HOLE), size)
        if end <= start:  # it has just become shorter
            return
        yield start, end - start


def _copy(file: Any, start: int, length: int, out: BinaryIO) -> int:
    """Copy a part of a file. If it has become shorter meanwhile, zeros take the place of what is missing."""
    file.seek(start)
    left = length
    while left and (piece := file.read(min(left, _PIECE_BYTES))):
        out.write(piece)
        left -= len(piece)
    while left:
        left -= out.write(bytes(min(left, _PIECE_BYTES)))
    return length


# --- from an archive -------------------------------------------------------------------------------


class StrictMember(tarfile.TarInfo):
    """Refuses damaged headers and a missing end, which tarfile takes for the end of the archive."""

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> "StrictMember":
        """See `TarInfo.frombuf`."""
        if len(buf) < tarfile.BLOCKSIZE:
            raise ArchiveFault("the archive ends in the middle")
        if any(buf):
            try:
                return super().frombuf(buf, encoding, errors)
            except tarfile.HeaderError as error:
                raise ArchiveFault(f"this is no tar archive, or a damaged one ({error})") from None
        return super().frombuf(buf, encoding, errors)  # the end


def unpack(stage: str, source: BinaryIO) -> None:
    """Make the files of an archive in `stage`."""
    with _keeping_time(os.path.dirname(stage)):
        os.makedirs(f"{stage}/new", mode=0o755)
    place = os.open(stage, os.O_RDONLY | os.O_DIRECTORY)
    os.chroot(f"{stage}/new")
    os.chdir("/")
    times = dict[str, int]()
    with tarfile.open(
        fileobj=source,
        mode="r|*",
        tarinfo=StrictMember,
        encoding="utf-8",
        errors="surrogateescape",
        bufsize=_RECORD_BYTES,
    ) as archive:
        parent = ""
        for info in archive:
            path = _path_of(info.pax_headers.get("GNU.sparse.name", info.name))
            if (above := os.path.dirname(path)) != parent:
                _make_parent(above)
                parent = above
            _make(archive, info, path)
            _set_attributes(info, path, times)
            vars(archive)["members"].clear()  # or it would remember all of them
    while source.read(_PIECE_BYTES):
        pass  # whoever sends it may not be able to stop
    for path, time_ns in times.items():
        os.utime(path, ns=(time_ns, time_ns))
    _sync(place)


def _path_of(name: str) -> str:
    """Return a member's path from the root. Refuses one that leads out of the volume."""
    parts = [part for part in name.split("/") if part not in ("", ".")]
    if name.startswith("/") or ".." in parts:
        raise ArchiveFault(
            f"{name!r} in the archive leads out of the volume; make the archive with `tar -C DIRECTORY -c .`"
        )
    return f"/{'/'.join(parts)}"


def _make_parent(path: str) -> None:
    if os.path.realpath(path) != path:
        raise ArchiveFault(f"{path!r} in the archive leads through a symbolic link; make the archive anew")
    os.makedirs(path, mode=0o755, exist_ok=True)


def _make(archive: tarfile.TarFile, info: tarfile.TarInfo, path: str) -> None:
    if info.isdir():
        if path != "/" and not (os.path.isdir(path) and not os.path.islink(path)):
            os.mkdir(path)
        return
    if os.path.lexists(path):  # a later member replaces an earlier one
        os.unlink(path)
    if info.islnk():
        os.link(_path_of(info.linkname), path, follow_symlinks=False)
    elif info.issym():
        os.symlink(info.linkname, path)
    elif info.isreg():
        info.size = int(info.pax_headers.get("GNU.sparse.realsize", info.size))
        archive.makefile(info, path)
    elif info.type in _MODES:
        os.mknod(path, 0o600 | _MODES[info.type], os.makedev(info.devmajor, info.devminor))
    else:
        raise ArchiveFault(f"{path!r} in the archive is of the unknown type {info.type!r}; leave it out")


def _set_attributes(info: tarfile.TarInfo, path: str, times: dict[str, int]) -> None:
    """Set owner, mode, extended attributes and time. Those of a directory change again with its content: see `times`."""
    if info.islnk():
        return
    os.chown(path, info.uid, info.gid, follow_symlinks=False)
    if not info.issym():
        os.chmod(path, info.mode & 0o7777)
    for key, value in info.pax_headers.items():
        if key.startswith(_XATTR) and not key.startswith(tuple(_XATTR + name for name in _NOT_KEPT)):
            name, data = key.removeprefix(_XATTR), value.encode("utf-8", "surrogateescape")
            os.setxattr(path, name, data, follow_symlinks=False)
    time_ns = _time_ns(info)
    if info.isdir():
        times[path] = time_ns
    else:
        os.utime(path, ns=(time_ns, time_ns), follow_symlinks=False)


def _time_ns(info: tarfile.TarInfo) -> int:
    """Return the time of a member. tarfile has it as a floating-point number, which is not exact."""
    text = info.pax_headers.get("mtime", str(info.mtime))
    seconds, _, rest = text.lstrip("-").partition(".")
    ns = int(seconds or 0) * 1_000_000_000 + int(f"{rest:0<9.9}")
    return -ns if text.startswith("-") else ns


# --- into the volume -------------------------------------------------------------------------------


def exchange(directory: str, stage: str) -> None:
    """Replace the files of `directory` by those in `STAGE/new`."""
    os.rename(f"{stage}/new", f"{stage}/ready")
    _sync_directory(stage)
    resume(directory, stage)


def resume(directory: str, stage: str) -> None:
    """Go on with an exchange. As long as `ready` exists, there is one.

    Without `away`, the directory has only old files, and with it only new ones.
    """
    ready, old, away = (f"{stage}/{name}" for name in ("ready", "old", "away"))
    if not os.path.isdir(ready):
        return
    try:
        if not os.path.isdir(away):
            os.makedirs(old, exist_ok=True)
            _move(directory, old)
            os.rename(old, away)
            _sync_directory(stage)
        try:
            _move(ready, directory)
        except OSError:
            _move(directory, ready)
            os.rename(away, old)
            raise
    except OSError:
        _move(old, directory)
        os.rename(ready, f"{stage}/refused")
        raise
    _sync_directory(directory)
    os.rename(ready, f"{stage}/done")
    _sync_directory(stage)


def _move(source: str, target: str) -> None:
    """Move the content of a directory to another one, which also gets the owner, mode and time that this one had."""
    status = os.stat(source)
    for name in set(os.listxattr(target)) - set(os.listxattr(source)):
        os.removexattr(target, name)
    os.chown(target, status.st_uid, status.st_gid)
    shutil.copystat(source, target)
    for name in os.listdir(source):
        if name != STAGE:
            os.rename(f"{source}/{name}", f"{target}/{name}")
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


def tidy(directory: str, stage: str) -> None:
    """Complete an exchange that was interrupted, and delete the stage."""
    resume(directory, stage)
    if os.path.isdir(stage):
        with _keeping_time(os.path.dirname(stage)):
            shutil.rmtree(stage)


@contextmanager
def _keeping_time(directory: str) -> Iterator[None]:
    """Let a directory have the time that it had, which is the volume's own if it is mounted."""
    status = os.stat(directory)
    yield
    os.utime(directory, ns=(status.st_atime_ns, status.st_mtime_ns))


def _sync(fd: int) -> None:
    """Write all data of a file system to its disk."""
    if ctypes.CDLL(None, use_errno=True).syncfs(fd) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def _sync_directory(path: str) -> None:
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def main(work: str, *paths: str) -> int:
    """Do one thing. Returns the exit code."""
    try:
        match work:
            case "pack":
                pack(paths[0], sys.stdout.buffer)
            case "unpack":
                unpack(paths[0], sys.stdin.buffer)
            case "exchange":
                exchange(*paths)
            case "tidy":
                tidy(*paths)
            case "delete":
                shutil.rmtree(paths[0])
            case _:
                raise AssertionError(work)
    except ArchiveFault as error:
        sys.stderr.write(str(error))
        return 1
    except (tarfile.TarError, zlib.error, EOFError) as error:
        sys.stderr.write(f"the archive is damaged, or ends in the middle ({error})")
        return 1
    except OSError as error:
        where = f"{error.filename!r}: " if error.filename else ""
        full = error.errno in (errno.ENOSPC, errno.EDQUOT)
        remedy = "; free some space there" if full else ""
        sys.stderr.write(f"{where}{error.strerror or error}{remedy}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
