"""The file of an export. It is encrypted like a backup (`covey.io.encrypted_file`).

Inside it has:

    COVEY-SWARM-EXPORT 1\\n
    a part with the `SwarmExport`, as JSON
    a part for each of its images, as `docker save` writes it

A part is a series of pieces, each after its length in 4 bytes. An empty piece ends it.
"""

import struct
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from covey.errors import Corrupt, InvalidArgument
from covey.io import encrypted_file

from ..exported import SwarmExport

_FIRST_LINE = b"COVEY-SWARM-EXPORT 1\n"
_LENGTH = struct.Struct(">I")


def write_export(
    file: BinaryIO, passphrase: str, export: SwarmExport, images: Iterable[Iterable[bytes]]
) -> None:
    """Write an export, and the archives of its images in their order."""
    encryptor = encrypted_file.Encryptor(passphrase)

    def write_part(pieces: Iterable[bytes]) -> None:
        for piece in filter(None, pieces):
            file.write(encryptor.add(_LENGTH.pack(len(piece)) + piece))
        file.write(encryptor.add(_LENGTH.pack(0)))

    file.write(encryptor.start() + encryptor.add(_FIRST_LINE))
    write_part([msgspec.json.encode(export)])
    for image in images:
        write_part(image)
    file.write(encryptor.finish())


class ExportReader:
    """Reads the parts of an export, one after the other."""

    def __init__(self, path: Path, frames: Iterator[bytes]) -> None:
        self._path = path
        self._frames = frames
        self._rest = bytearray()
        if self._take(len(_FIRST_LINE)) != _FIRST_LINE:
            raise _no_export(path)
        self.export = msgspec.json.decode(b"".join(self.part()), type=SwarmExport)

    def part(self) -> Generator[bytes, None, None]:
        """Yield the pieces of the next part."""
        while length := _LENGTH.unpack(self._take(_LENGTH.size))[0]:
            yield self._take(length)

    def skip_part(self) -> None:
        """Verify the next part, and drop it."""
        for _ in self.part():
            pass

    def _take(self, size: int) -> bytes:
        while len(self._rest) < size:
            if (frame := next(self._frames, None)) is None:
                raise _no_export(self._path)
            self._rest += frame
        taken = bytes(self._rest[:size])
        del self._rest[:size]
        return taken


@contextmanager
def open_export(path: Path, passphrase: str) -> Iterator[ExportReader]:
    """Open an export. Its reader raises `InvalidArgument` or `Corrupt`, with the remedy."""
    with closing(_frames(path, passphrase)) as frames:
        yield ExportReader(path, frames)


def read_export(path: Path, passphrase: str) -> SwarmExport:
    """Verify the whole file, and return its `SwarmExport`. The archives of images are read and dropped."""
    with open_export(path, passphrase) as reader:
        for _ in reader.export.images:
            reader.skip_part()
        return reader.export


def _frames(path: Path, passphrase: str) -> Generator[bytes, None, None]:
    """Yield the decrypted contents. A file that is not encrypted yields nothing, so the reader refuses it."""
    try:
        if encrypted_file.is_encrypted(path):
            yield from encrypted_file.decrypt(path, passphrase)
    except OSError as error:
        raise InvalidArgument(f"cannot read {path}: {error.strerror or error}") from error
    except InvalidArgument:
        raise InvalidArgument(f"{path}: the passphrase is wrong; use that of the export") from None
    except Corrupt:
        raise Corrupt(f"{path} is truncated or damaged; copy it again, or export again") from None


def _no_export(path: Path) -> InvalidArgument:
    return InvalidArgument(
        f"{path} is not an export that this release can read; make one with `covey migrate export`"
    )
