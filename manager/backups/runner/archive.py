"""Writes and reads a backup file. The docstring of the package describes the format."""

import os
from collections.abc import Callable, Iterable, Iterator
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from typing import BinaryIO

import msgspec
from msgspec import Struct

from covey import limits
from covey.errors import Corrupt, InvalidArgument
from covey.io import encrypted_file
from covey.model.objects import Cluster, Object
from manager.store import snapshot

BACKUP_READ_BYTES = 1024 * 1024

FORMAT = 1
_MAGIC = b"COVEY-BACKUP "
_FIRST_LINE = _MAGIC + b"%d\n" % FORMAT
_LENGTH_BYTES = 4
_DIGEST_BYTES = sha256().digest_size
_FIRST_LINE_BYTES_MAX = 64


class BackupHeader(Struct, frozen=True):
    """What a backup contains: the store at `index`, in the cluster's `epoch`. `version` of Covey wrote it."""

    cluster_id: str
    epoch: int
    index: int
    made_at_ns: int
    version: str


class Archive(Struct, frozen=True):
    """A backup file that was verified. Its chunks are read only when they are used; `open` opens the decrypted file."""

    path: Path
    header: BackupHeader
    open: Callable[[], BinaryIO]

    def chunks(self) -> Iterator[bytes]:
        """Give the snapshot's chunks."""
        with self.open() as file:
            _first_line(file, self.path)
            frames = _frames(file, self.path)
            next(frames)
            yield from frames

    def objects(self) -> list[Object]:
        """Give every object; raises `Corrupt` if this version cannot read one."""
        try:
            return list(snapshot.objects(self.chunks()))
        except Corrupt as error:
            raise Corrupt(f"{self.path}: {error}") from error


def pack(header: BackupHeader, chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Give the bytes of a backup file, about a chunk at a time."""
    digest = sha256()

    def hashed(data: bytes) -> bytes:
        digest.update(data)
        return data

    yield hashed(_FIRST_LINE + _frame(msgspec.msgpack.encode(header)))
    for chunk in chunks:
        yield hashed(_frame(chunk))
    yield hashed(_frame(b""))
    yield digest.digest()


def open_archive(path: Path, passphrase: str = "") -> Archive:
    """Read a backup file completely, and verify it.

    Raises `InvalidArgument` if the file does not exist or is no backup, or if the passphrase is wrong, missing or not
    needed; `Corrupt` if it is cut off, damaged, or has a format that this version does not know.
    """
    try:
        encrypted = encrypted_file.is_encrypted(path)
    except OSError as error:
        raise InvalidArgument(
            f"{path}: cannot be read ({error.strerror}); give a file that root can read"
        ) from error
    opened = _decrypted(path, passphrase) if encrypted else lambda: path.open("rb")
    with opened() as file:
        first = _first_line(file, path)
        if passphrase and not encrypted:
            # Whoever expects an encrypted backup must not get a plain one that somebody has swapped in.
            raise InvalidArgument(f"{path}: the backup is not encrypted; to use it, leave out the passphrase")
        _check_digest(file, path)
        file.seek(len(first))
        frames = _frames(file, path)
        try:
            header = msgspec.msgpack.decode(next(frames), type=BackupHeader)
            # Check the frames, too: the checksum could be right although we wrote them wrong.
            for _ in frames:
                pass
        except (StopIteration, msgspec.DecodeError, UnicodeDecodeError) as error:
            raise Corrupt(f"{path}: the header of the backup cannot be read ({error}); {_REMEDY}") from error
    return Archive(path, header, opened)


def _decrypted(path: Path, passphrase: str) -> Callable[[], BinaryIO]:
    """Decrypt a file into memory: what it contains must not be on a disk in plain text."""
    if not passphrase:
        raise InvalidArgument(
            f"{path}: the backup is encrypted; give the file with its passphrase: --passphrase-file FILE"
        )
    content = b"".join(encrypted_file.decrypt(path, passphrase))
    return lambda: BytesIO(content)


def check_content(archive: Archive, objects: Iterable[Object]) -> Cluster:
    """Give the cluster that a backup contains; raises `Corrupt` if it is not the one in the header."""
    clusters = [item for item in objects if isinstance(item, Cluster)]
    if [cluster.id for cluster in clusters] != [archive.header.cluster_id]:
        found = ", ".join(cluster.id for cluster in clusters) or "none"
        raise Corrupt(
            f"{archive.path}: the header says cluster {archive.header.cluster_id}, but it contains {found}; {_REMEDY}"
        )
    return clusters[0]


def _first_line(file: BinaryIO, path: Path) -> bytes:
    line = file.readline(_FIRST_LINE_BYTES_MAX)
    if not line.startswith(_MAGIC):
        raise InvalidArgument(f"{path}: not a backup that `covey cluster backup` wrote")
    if line != _FIRST_LINE:
        number = line[len(_MAGIC) :].decode("ascii", "replace").strip()
        raise Corrupt(
            f"{path}: the backup has format {number!r}, and this version reads {FORMAT}; run the version that wrote it"
        )
    return line


def _check_digest(file: BinaryIO, path: Path) -> None:
    """Read the file from its beginning and compare its sum with its last bytes."""
    left = file.seek(0, os.SEEK_END) - _DIGEST_BYTES
    if left < len(_FIRST_LINE) + 2 * _LENGTH_BYTES:
        raise Corrupt(f"{path}: the backup is truncated; {_REMEDY}")
    digest = sha256()
    file.seek(0)
    while left:
        data = file.read(min(left, BACKUP_READ_BYTES))
        if not data:
            raise Corrupt(f"{path}: the backup shrank while it was read; {_REMEDY}")
        digest.update(data)
        left -= len(data)
    if file.read() != digest.digest():
        raise Corrupt(f"{path}: the backup is truncated or damaged: its checksum does not match; {_REMEDY}")


def _frames(file: BinaryIO, path: Path) -> Iterator[bytes]:
    """Yield the data of each length-prefixed frame: the header, then the chunks. A length of 0 marks the end."""
    while size := int.from_bytes(_exactly(file, _LENGTH_BYTES, path)):
        if size > limits.backup_frame_bytes_max:
            raise Corrupt(
                f"{path}: invalid frame of {size} bytes (the maximum is {limits.backup_frame_bytes_max}); {_REMEDY}"
            )
        yield _exactly(file, size, path)


def _exactly(file: BinaryIO, size: int, path: Path) -> bytes:
    data = file.read(size)
    if len(data) != size:
        raise Corrupt(f"{path}: the backup is truncated; {_REMEDY}")
    return data


def _frame(data: bytes) -> bytes:
    assert len(data) <= limits.backup_frame_bytes_max, "chunks are far smaller"
    return len(data).to_bytes(_LENGTH_BYTES) + data


_REMEDY = "use another copy of it, or an earlier backup"
