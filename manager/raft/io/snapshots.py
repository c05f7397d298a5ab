"""Snapshots as files: STATE/manager/snapshots/INDEX.snapshot, and INDEX.staged for a leader's that is not in use yet.

A file is written under another name, fsynced, renamed, and its directory fsynced. So under its own name it is
complete. It has a magic word, an unencrypted header, and encrypted frames: length, last flag, bytes.

The header has a random salt. From it and the data key the file's own key is derived. A frame's nonce is its number
and the last flag, and every frame is bound to the header. So no frame can be changed, moved, left out or taken from
another file, and a file that was cut off lacks its last frame (Hoang and others, "Online authenticated-encryption and
its nonce-reuse misuse-resistance", 2015, STREAM).
"""

import contextlib
import itertools
import logging
import os
import secrets
import struct
import zlib
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import BinaryIO

import msgspec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import Struct

from covey import errors, limits
from covey.errors import LogFailed
from covey.io.files import sync_directory

from ..entry import SnapshotMark
from ..interfaces import SavedSnapshot
from .files import make_directory, refusal, rejoin, remove
from .keys import SALT_BYTES, DataKey, DecryptionFailed

FORMAT = 2
MAGIC = b"COVEYSNP"
_LENGTH = struct.Struct(">I")
_FRAME = struct.Struct(">I?")
_NONCE = struct.Struct(">3xQ?")
_log = logging.getLogger(__name__)


class SnapshotHeader(Struct, frozen=True):
    """What a snapshot contains, and how it is encrypted."""

    format: int
    cluster_id: str
    key: bytes  # the fingerprint of the data key
    salt: bytes
    mark: SnapshotMark


class SnapshotFiles:
    """The snapshots of one cluster in one directory."""

    def __init__(self, directory: Path, cluster_id: str, key: DataKey) -> None:
        self.directory = directory
        self._cluster_id = cluster_id
        self._key = key
        self._sound: set[int] = set()  # read completely since they were written or found
        self._numbers = itertools.count()
        try:
            make_directory(directory)
            for leftover in directory.glob("*.tmp"):
                leftover.unlink()
        except OSError as error:
            raise refusal(directory, error) from error

    def indexes(self, suffix: str = ".snapshot") -> list[int]:
        """List the indexes of the snapshots, the oldest first."""
        found = self.directory.glob(f"*{suffix}")
        return sorted(int(path.stem) for path in found if path.stem.isdecimal())

    def save(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Write a snapshot; once this returns, it survives a power loss."""
        writer = self.writer(mark, ".snapshot")
        try:
            for chunk in chunks:
                writer.write(chunk)
            writer.finish()
        finally:
            writer.abandon()

    def writer(self, mark: SnapshotMark, suffix: str = ".staged") -> "SnapshotWriter":
        """Start a snapshot that is written chunk by chunk."""
        path = self._path(mark.index, suffix)
        salt = secrets.token_bytes(SALT_BYTES)
        header = msgspec.msgpack.encode(
            SnapshotHeader(FORMAT, self._cluster_id, self._key.fingerprint, salt, mark)
        )
        self._sound.discard(mark.index)
        aside = path.with_suffix(f".{next(self._numbers)}.tmp")
        return SnapshotWriter(path, aside, header, self._key.derive("snapshot", salt))

    def newest(self, since: int = 0) -> SavedSnapshot | None:
        """Find the newest intact snapshot at or after the index `since`.

        A corrupt one is renamed to INDEX.snapshot.corrupt, for a person to look at.
        """
        for index in reversed(self.indexes()):
            if index < since:
                break
            path = self._path(index)
            chunks = SnapshotChunks(path, self._read, partial(self._sound.discard, index))
            try:
                mark = self._check(path, index).mark
                if index not in self._sound:
                    for _ in chunks:
                        pass
                    self._sound.add(index)
                return SavedSnapshot(mark, chunks)
            except errors.Corrupt as error:
                _log.error("%s; it is renamed to %s.corrupt, and the previous one is used", error, path.name)
                path.rename(path.with_name(f"{path.name}.corrupt"))
                sync_directory(self.directory)
            except (FileNotFoundError, errors.Unavailable):
                if index in self.indexes():
                    raise
                return self.newest(since)  # another thread has replaced it meanwhile
        return None

    def staged(self) -> SnapshotMark | None:
        """Give the mark of the snapshot that is staged; of the newest, if there are several."""
        for index in reversed(self.indexes(".staged")):
            return self._check(self._path(index, ".staged"), index).mark
        return None

    def promote(self, index: int) -> None:
        """Put the staged snapshot into use, and delete what it replaces: older ones, and others that are staged."""
        self._sound.discard(index)
        self._path(index, ".staged").rename(self._path(index))
        sync_directory(self.directory)
        remove(self._path(other) for other in self.indexes() if other < index)
        self.stage_only(index)

    def recover(self, installed: int) -> None:
        """At the start, finish what a crash interrupted. `installed`: the last installed snapshot, as the log says."""
        staged = self.indexes(".staged")
        if installed in staged:
            self.promote(installed)
        else:
            remove(self._path(index, ".staged") for index in staged)

    def stage_only(self, index: int) -> None:
        """Delete the other staged snapshots."""
        remove(self._path(other, ".staged") for other in self.indexes(".staged") if other != index)

    def forget_old(self) -> int | None:
        """Delete all but the newest `limits.snapshots_kept`; give the oldest kept, or None if there are fewer."""
        remove(self._path(index) for index in self.indexes()[: -limits.snapshots_kept])
        kept = self.indexes()
        return kept[0] if len(kept) >= limits.snapshots_kept else None

    def _path(self, index: int, suffix: str = ".snapshot") -> Path:
        return self.directory / f"{index:020}{suffix}"

    def _check(self, path: Path, index: int) -> SnapshotHeader:
        """Read the header, and refuse a file that is not of our cluster, index and key."""
        with _open(path) as file:
            header = _header(file, path)[0]
        if header.cluster_id != self._cluster_id or header.mark.index != index:
            raise errors.FailedPrecondition(
                f"the snapshot {path} belongs to cluster {header.cluster_id} and index {header.mark.index}, not to "
                f"{self._cluster_id} and {index}; move it away"
            )
        if header.key != self._key.fingerprint:
            raise errors.FailedPrecondition(
                f"the snapshot {path} is encrypted with a different key from the one in use; "
                f"restore the correct key. Or, {rejoin(path.parent.parent)}"
            )
        return header

    def _read(self, path: Path) -> Iterator[bytes]:
        with _open(path) as file:
            header, about = _header(file, path)
            cipher = self._key.derive("snapshot", header.salt)
            left = path.stat().st_size - file.tell()
            for number in itertools.count():
                head = file.read(_FRAME.size)
                left -= _FRAME.size
                if left < 0 or (length := _FRAME.unpack(head)[0]) > left:
                    raise _damaged(path, f"it ends within frame {number}")
                last = head[-1]
                left -= length
                try:
                    # The flag as it is in the file: a byte that is neither 0 nor 1 gives another nonce.
                    chunk = cipher.decrypt(
                        _NONCE.pack(number, False)[:-1] + bytes((last,)), file.read(length), about
                    )
                except DecryptionFailed:
                    raise _damaged(path, f"frame {number} is corrupt") from None
                if last:
                    if left or chunk:
                        raise _damaged(path, f"unexpected data after the last frame, {number}")
                    return
                yield chunk


class SnapshotChunks:
    """The chunks of a snapshot, read from the file each time one iterates; raises `Corrupt` if it is damaged."""

    def __init__(
        self, path: Path, read: Callable[[Path], Iterator[bytes]], distrust: Callable[[], None]
    ) -> None:
        self._path = path
        self._read = read
        self._distrust = distrust

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._read(self._path)
        except errors.Corrupt:
            self._distrust()
            raise
        except OSError as error:
            raise errors.Unavailable(f"cannot read {self._path}: {error.strerror}; check the disk") from error


class SnapshotWriter:
    """A snapshot that is being written. `finish` gives it its name; `abandon` deletes it unless it was finished."""

    def __init__(self, path: Path, aside: Path, header: bytes, cipher: AESGCM) -> None:
        self._path = path
        self._aside = aside
        self._about = header
        self._cipher = cipher
        self._count = 0
        self._file: BinaryIO | None = None
        try:
            self._file = open(os.open(aside, os.O_CREAT | os.O_WRONLY | os.O_TRUNC, 0o600), "wb")  # noqa: SIM115
            self._file.write(MAGIC + _LENGTH.pack(len(header)) + header + _LENGTH.pack(zlib.crc32(header)))
        except OSError as error:
            self.abandon()
            raise refusal(path, error) from error

    def write(self, chunk: bytes) -> None:
        """Add a chunk; raises `ResourceExhausted`, `Unavailable`."""
        self._frame(chunk, last=False)

    def finish(self) -> None:
        """Make it durable under its name. After `LogFailed` it is unknown which names the directory has."""
        self._frame(b"", last=True)
        assert self._file is not None, "not abandoned"
        try:
            self._file.flush()
            os.fsync(self._file.fileno())
            self._file.close()
            self._aside.rename(self._path)
        except OSError as error:
            raise refusal(self._path, error) from error
        self._file = None
        try:
            sync_directory(self._path.parent)
        except OSError as error:
            raise LogFailed(
                f"cannot make the name of {self._path} durable ({error.strerror}); nothing more is written; check the "
                "disk, then restart the manager"
            ) from error

    def abandon(self) -> None:
        """Delete the file if it was not finished."""
        if self._file is not None:
            with contextlib.suppress(OSError):
                self._file.close()  # it may fail to write what is buffered
            self._file = None
        with contextlib.suppress(OSError):
            self._aside.unlink(missing_ok=True)

    def _frame(self, chunk: bytes, *, last: bool) -> None:
        assert self._file is not None, "not finished, not abandoned"
        sealed = self._cipher.encrypt(_NONCE.pack(self._count, last), chunk, self._about)
        self._count += 1
        try:
            self._file.write(_FRAME.pack(len(sealed), last))
            self._file.write(sealed)
        except OSError as error:
            raise refusal(self._path, error) from error


def _open(path: Path) -> BinaryIO:
    return path.open("rb")


def _header(file: BinaryIO, path: Path) -> tuple[SnapshotHeader, bytes]:
    """Read the header; give its bytes, too."""
    start = file.read(len(MAGIC) + _LENGTH.size)
    if len(start) < len(MAGIC) + _LENGTH.size or not start.startswith(MAGIC):
        raise _damaged(path, "it is truncated, or not a snapshot of Covey")
    length = _LENGTH.unpack(start[len(MAGIC) :])[0]
    if length > path.stat().st_size:
        raise _damaged(path, "it ends within its header")
    data, crc = file.read(length), file.read(_LENGTH.size)
    if crc != _LENGTH.pack(zlib.crc32(data)):
        raise _damaged(path, "its header is corrupt")
    try:
        claimed = msgspec.msgpack.decode(data).get("format")
        if claimed != FORMAT:
            raise errors.FailedPrecondition(
                f"the snapshot {path} has format {claimed}, and this version reads {FORMAT}; "
                "run the version that wrote it"
            )
        return msgspec.msgpack.decode(data, type=SnapshotHeader), data
    except (msgspec.DecodeError, AttributeError) as error:
        raise _damaged(path, f"its header cannot be read: {error}") from error


def _damaged(path: Path, what: str) -> errors.Corrupt:
    return errors.Corrupt(f"the snapshot {path} is damaged: {what}")
