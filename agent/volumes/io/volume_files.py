"""Reads and writes the files of a volume, in a process of its own: `python -I -S -X utf8 volume_files.py WORK PATH...`.

A file server that does not answer blocks system calls for ever. A thread could not be killed then, nor left behind. This
imports only the standard library and `covey.archives`, and so starts fast. If something fails, it exits with 1 and
says why on stderr. What it says there before it exits with 0 is a warning.

* `pack DIRECTORY [PATH COPY]...` writes a tar archive to stdout. Each copy counts instead of its path, which an empty
  one leaves out. The same files give the same bytes, if they have the same holes.
* `digest DIRECTORY` writes lines to stdout: how many bytes it has read and, in the last one, their `ArchiveDigest`.
* `unpack STAGE` reads one from stdin into `STAGE/new`, and ends once all of it is on the disk.
* `survey DIRECTORY [PATH COPY]...` writes lines to stdout: the links whose targets are not UTF-8, and last the size of
  an archive. Empty lines show progress.
* `begin STAGE` makes `STAGE/new` for restic, and `punch STAGE` ends its work: it makes holes and writes all to the disk.
  Its lines are the links whose targets restic may have spoiled.
* `exchange DIRECTORY STAGE` replaces the directory's files by those in `STAGE/new`. If it fails, the directory has the
  files that it had.
* `confirm DIRECTORY STAGE` completes an exchange that was interrupted, and fails unless the directory has the new files.
  The old ones are in `STAGE/away` then. After an exchange that has failed, the new ones are in `STAGE/refused`.
* `tidy DIRECTORY STAGE` completes an exchange that was interrupted, if there was one, and deletes the stage.
* `copy DIRECTORY TARGET` copies files into an empty directory, by reflinks if it can, and writes them to the disk.
* `delete DIRECTORY` deletes a directory.
"""

import errno
import fcntl
import os
import resource
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import BinaryIO, TextIO

if __name__ == "__main__":  # with -I and -S, Python finds only the standard library
    sys.path.append(os.path.normpath(f"{__file__}/../../../.."))

from covey.archives import attributes
from covey.archives.digest import ArchiveDigest
from covey.archives.entry import shown
from covey.archives.packing import Packing
from covey.archives.restic_trees import archived_bytes, punch_tree, tree_entries
from covey.archives.unpacking import Unpacking, UnpackRules
from covey.errors import CoveyError
from covey.io.syscalls import signal_when_parent_ends, syncfs
from covey.io.trees import remove_tree

STAGE = ".covey-restore"
"""The stage in a volume that is mounted, since nothing beside it is on the same file system."""
_PIECE_BYTES = 256 * 1024
_PROGRESS_BYTES = 4 * 1024 * 1024  # between two lines of `digest`
_PROGRESS_ENTRIES = 500
_LINK_BYTES = 70  # of the path of a link in a warning
_RECORD_BYTES = 10_240  # tar reads and writes so much at a time
_ATTRIBUTES_NAMED = 5  # in a warning
_SUBVOLUME_INODE = 256
_PATH_CHARS = 300  # of a path in an error, whose end would be cut off otherwise
_REMEDIES = {
    **dict.fromkeys((errno.ENOSPC, errno.EDQUOT), "; free some space there"),
    errno.EACCES: "; if it is on a file server, give root access there (NFS: no_root_squash)",
}


def pack(directory: str, out: BinaryIO, copies: Mapping[str, str] | None = None) -> None:
    """Write the files below `directory` to an archive. If that fails, the archive has no end, so no restore takes it."""
    copies = copies or {}
    without = {STAGE, *(path for path, copy in copies.items() if not copy)}
    with _opened(directory) as place:
        packing = Packing(place, b".", exact=True, without=without, copies=copies)
        written = sum(map(out.write, packing.pieces()))
    out.write(bytes(-written % _RECORD_BYTES))
    out.flush()


def digest(directory: str, out: TextIO) -> None:
    """Write the digest of the files below `directory`, after lines that tell the progress."""
    hashed, read, told = ArchiveDigest(), 0, 0
    with _opened(directory) as place:
        for piece in Packing(place, b".", exact=True, without=(STAGE,)).pieces():
            hashed.update(piece)
            read += len(piece)
            if read - told >= _PROGRESS_BYTES:
                print(told := read, file=out, flush=True)
    print(read, hashed.hexdigest(), file=out, flush=True)


def survey(directory: str, copies: Mapping[str, str], out: TextIO) -> None:
    """Write the links below `directory` whose targets are not UTF-8, and then the size of an archive of it."""
    size = 0
    for place, top in [("", f"{directory}/."), *(each for each in copies.items() if each[1])]:
        above = place and f"{place}/"
        without = {path.removeprefix(above) for path in copies if path.startswith(above)}
        for count, (path, status, target) in enumerate(tree_entries(top, without), 1):
            size += archived_bytes(status)
            if target and target.decode(errors="replace").encode() != target:
                print(_link_name(os.path.join(place, path)), file=out)
            if not count % _PROGRESS_ENTRIES:
                print(file=out, flush=True)
    print(size, file=out, flush=True)


def punch(stage: str, out: TextIO) -> None:
    """Give the files in `STAGE/new` their holes. Write the links that have what restic puts for bytes outside UTF-8."""
    with _opened(stage) as above, _opened("new", above) as new:
        untold = 0
        for count in punch_tree(new):
            if (untold := untold + count) >= _PROGRESS_BYTES:
                untold = 0
                print(file=out, flush=True)
        for count, (path, _, target) in enumerate(tree_entries(f"{attributes.path_of(new)}/."), 1):
            if "\ufffd".encode() in target:
                print(_link_name(path), file=out)
            if not count % _PROGRESS_ENTRIES:
                print(file=out, flush=True)
        out.flush()
        os.close(out.fileno())  # no more progress comes, and writing to the disk has a longer time limit
        syncfs(new)


def _link_name(path: str) -> str:
    return shown(os.fsencode(path)[-_LINK_BYTES:])


def begin(stage: str) -> None:
    """Make the empty directory `STAGE/new`."""
    with _keeping_time(os.path.dirname(stage)):
        if _is_foreign(stage):
            os.unlink(stage)
        os.makedirs(f"{stage}/new", mode=0o755)
    with _opened(stage) as above, _opened("new", above) as new:
        attributes.remove_acls(attributes.path_of(new))


def unpack(stage: str, source: BinaryIO) -> str:
    """Make the files of an archive in `STAGE/new`. Returns a warning, or nothing."""
    begin(stage)
    rules = UnpackRules(keep_owners=True, privileged=True, exact=True)
    with _opened(stage) as above, _opened("new", above) as new:
        with closing(Unpacking(new, b"/", rules)) as unpacking:
            while piece := source.read(_PIECE_BYTES):
                unpacking.add(piece)
            unpacking.finish()
        syncfs(new)
    if not (refused := unpacking.refused_attributes):
        return ""
    named = [
        f"{shown(os.fsencode(name)[:60])} of {count} file{'' if count == 1 else 's'}"
        for name, count in refused.most_common(_ATTRIBUTES_NAMED)
    ]
    more = " and others" if len(refused) > len(named) else ""
    return f"extended attributes that the volume's file system does not support were skipped: {', '.join(named)}{more}"


@contextmanager
def _opened(directory: str, above: int | None = None) -> Iterator[int]:
    """Open a directory. One that is named from `above` is in the stage, where a container could put a link."""
    fd = os.open(
        directory, os.O_RDONLY | os.O_DIRECTORY | (0 if above is None else os.O_NOFOLLOW), dir_fd=above
    )
    try:
        yield fd
    finally:
        os.close(fd)


def exchange(directory: str, stage: str) -> None:
    """Replace the files of `directory` by those in `STAGE/new`."""
    for each in (stage, *(f"{stage}/{name}" for name in ("new", "old", "away"))):
        if _is_foreign(each):
            raise OSError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), each)
    os.rename(f"{stage}/new", f"{stage}/ready")
    _sync_directory(stage)
    resume(directory, stage)


def resume(directory: str, stage: str) -> None:
    """Go on with an exchange. As long as `ready` exists, there is one.

    Without `away`, the directory has only old files, and with it only new ones.
    """
    paths = [f"{stage}/{name}" for name in ("ready", "old", "away")]
    if not os.path.isdir(paths[0]) or any(map(_is_foreign, (stage, *paths))):
        return
    with _opened(stage) as fd:
        if os.path.basename(stage) != STAGE:  # not on a file server
            fcntl.flock(fd, fcntl.LOCK_EX)  # the process of a killed agent may still be at it
        if os.path.isdir(paths[0]):
            (_resume_by_copying if needs_copy(directory, paths[0]) else _resume_by_renaming)(directory, stage)


def _resume_by_renaming(directory: str, stage: str) -> None:
    ready, old, away = (f"{stage}/{name}" for name in ("ready", "old", "away"))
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


def needs_copy(directory: str, new: str) -> bool:
    """Whether one of two directories is a subvolume of Btrfs, whose files cannot be renamed to the other."""
    first, second = os.stat(directory), os.stat(new)
    return first.st_dev != second.st_dev and _SUBVOLUME_INODE in (first.st_ino, second.st_ino)


def _resume_by_copying(directory: str, stage: str) -> None:
    """`ready` and `away` stay complete, so each step can begin again."""
    ready, old, away = (f"{stage}/{name}" for name in ("ready", "old", "away"))
    try:
        if not os.path.isdir(away):
            remove_tree(old)
            os.mkdir(old)
            copy(directory, old)
            os.rename(old, away)
            _sync_directory(stage)
        _clear(directory)
        copy(ready, directory)
    except OSError:
        if os.path.isdir(away):
            with suppress(OSError):  # what cannot be deleted is old, and `copy` leaves it
                _clear(directory)
            copy(away, directory)
        os.rename(ready, f"{stage}/refused")
        raise
    os.rename(ready, f"{stage}/done")
    _sync_directory(stage)


def _clear(directory: str) -> None:
    """Delete all that can be deleted in a directory, and then raise the first error."""
    failures = list[OSError]()
    for name in os.listdir(directory):
        try:
            remove_tree(f"{directory}/{name}")
        except OSError as error:
            failures.append(error)
    if failures:
        raise failures[0]


def copy(source: str, target: str) -> None:
    """Copy the files that a directory lacks, and the owner, mode and attributes of the top. No task may write there."""
    for name in set(attributes.names(target)) - set(attributes.names(source)):
        os.removexattr(target, name)
    argv = ["cp", "--archive", "--preserve=xattr", "--update", "--reflink=auto", "--", f"{source}/.", target]
    # A copy that outlived this process could go on while the next one deletes.
    dies_with_us = partial(signal_when_parent_ends, signal.SIGKILL)
    done = subprocess.run(argv, stderr=subprocess.PIPE, preexec_fn=dies_with_us, check=False)
    if done.returncode:
        raise OSError(
            done.stderr.decode(errors="replace").partition("\n")[0][-_PATH_CHARS:] or "cp was killed"
        )
    with _opened(target) as fd:
        syncfs(fd)


def _is_foreign(path: str) -> bool:
    """Whether a container has put a link or a file where a directory of the stage belongs."""
    return os.path.islink(path) or (os.path.exists(path) and not os.path.isdir(path))


def _move(source: str, target: str) -> None:
    """Move the content of a directory to another one, which also gets the owner, mode and time that this one had."""
    status = os.stat(source)
    for name in set(attributes.names(target)) - set(attributes.names(source)):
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
    if os.path.lexists(stage):
        with _keeping_time(os.path.dirname(stage)):
            remove_tree(stage)


def delete(directory: str) -> None:
    """Delete a directory, and wait until its space counts as free."""
    remove_tree(directory)
    with suppress(FileNotFoundError), _opened(os.path.dirname(directory)) as above:
        if not os.fstatvfs(above).f_files:  # Btrfs, which frees blocks only with its next transaction
            syncfs(above)


def clear(directory: str) -> None:
    """Do as `delete` with all that is in a directory."""
    paths = [os.path.join(directory, name) for name in os.listdir(directory)]
    for path in paths[1:]:
        remove_tree(path)
    for path in paths[:1]:
        delete(path)


@contextmanager
def _keeping_time(directory: str) -> Iterator[None]:
    """Let a directory have the time that it had, which is the volume's own if it is mounted."""
    status = os.stat(directory)
    yield
    os.utime(directory, ns=(status.st_atime_ns, status.st_mtime_ns))


def _sync_directory(path: str) -> None:
    with _opened(path) as fd:
        os.fsync(fd)


def main(work: str, *paths: str) -> int:
    """Do one thing. Returns the exit code."""
    try:
        match work:
            case "pack":
                pack(paths[0], sys.stdout.buffer, _copies(paths[1:]))
            case "digest":
                digest(paths[0], sys.stdout)
            case "unpack":
                sys.stderr.write(unpack(paths[0], sys.stdin.buffer))
            case "survey":
                survey(paths[0], _copies(paths[1:]), sys.stdout)
            case "begin":
                begin(*paths)
            case "punch":
                punch(paths[0], sys.stdout)
            case "exchange":
                exchange(*paths)
            case "confirm":
                resume(*paths)
                os.stat(f"{paths[1]}/done")
            case "tidy":
                tidy(*paths)
            case "copy":
                copy(*paths)
            case "clear":
                clear(paths[0])
            case "delete":
                delete(paths[0])
            case _:
                raise AssertionError(work)
    except (CoveyError, OSError) as error:
        sys.stderr.write(_reason(error))
        return 1
    return 0


def _copies(pairs: Sequence[str]) -> dict[str, str]:
    return dict(zip(pairs[::2], pairs[1::2], strict=True))


def _reason(error: Exception) -> str:
    """Say what has failed. For errors of the system, the remedies are others than those of `covey cp`."""
    cause = error if isinstance(error, OSError) else error.__cause__
    if not isinstance(cause, OSError):
        return str(error)
    where = f"{str(cause.filename)[-_PATH_CHARS:]!r}: " if cause.filename else ""
    return f"{where}{cause.strerror or cause}{_REMEDIES.get(cause.errno or 0, '')}"


if __name__ == "__main__":
    # Each folder of a path is open while it is packed.
    with suppress(ValueError):  # the limit that there is suffices for all but the deepest
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    sys.exit(main(*sys.argv[1:]))
