"""Recognizes compressed archives by their first bytes, and unpacks them in pieces, as Docker does it.

An archive may consist of several compressed streams, as pbzip2 and bgzip write them (RFC 1952, 2.2), and zeros may
follow each one. A stream's checksum is at its end, so only `require_end` says that all data were right.
"""

import bz2
import lzma
import sys
import zlib
from collections.abc import Generator, Iterator
from typing import Protocol

from covey.errors import InvalidArgument, ResourceExhausted

_PIECE_BYTES = 256 * 1024
_INPUT_BYTES = 64 * 1024  # at a time: the end of each stream copies all that follows it
_HEAD_BYTES = 10
# "BZh" alone may begin the name of a plain archive's first file. A block follows it, or the end.
_BZIP2_BLOCKS = (b"1AY&SY", b"\x17rE8P\x90")
_XZ_HEADS = (b"\xfd7zXZ\0", b"\x5d\0\0\x80")  # the second is that of lzma(1)
_ZSTD_HEADS = (b"\x28\xb5\x2f\xfd", b"\x50\x2a\x4d\x18")  # the second is that of pzstd


class _Decompressor(Protocol):
    @property
    def eof(self) -> bool: ...

    @property
    def unused_data(self) -> bytes: ...

    def decompress(self, data: bytes, max_length: int = ..., /) -> bytes: ...


class _Zstd:
    """A frame of zstd, which raises `OSError` for damaged data, as bzip2 does."""

    def __init__(self) -> None:
        if sys.version_info >= (3, 14):  # here, because few archives need it
            from compression import zstd
        else:
            from backports import zstd  # pyright: ignore[reportMissingImports]  only older Pythons get it
        self._frame, self._error = zstd.ZstdDecompressor(), zstd.ZstdError

    @property
    def eof(self) -> bool:
        return self._frame.eof

    @property
    def unused_data(self) -> bytes:
        return self._frame.unused_data

    def decompress(self, data: bytes, max_length: int = -1, /) -> bytes:
        try:
            return self._frame.decompress(data, max_length)
        except self._error as error:
            raise OSError(str(error)) from None


class Decompression:
    """Decompresses an archive as a stream. It never holds more than one piece."""

    def __init__(self) -> None:
        self._head = b""  # of the next stream, until it is long enough to be recognized
        self._stream: _Decompressor | None = None
        self._is_compressed = False
        self._is_plain = False
        self._has_excess = False

    def pieces(self, data: bytes) -> Iterator[bytes]:
        """Yield the next part of the uncompressed archive. Empty data means the end."""
        for at in range(0, len(data) or 1, _INPUT_BYTES):
            if self._is_plain and data:
                yield data[at:]
                return
            yield from self._pieces(data[at : at + _INPUT_BYTES])

    def _pieces(self, data: bytes) -> Iterator[bytes]:
        is_end = not data
        while not self._is_plain and not self._has_excess:
            if self._stream is None and not (data := self._begin(data, is_end)):
                return
            if self._stream is not None:
                data = yield from _plain(self._stream, data)
                if not self._stream.eof:
                    return
                self._stream = None
        if self._is_plain and data:
            yield data

    def require_end(self) -> None:
        """Raise `InvalidArgument` unless the data have ended together with a stream."""
        if self._stream is not None:
            raise InvalidArgument(
                "the compressed archive ends in the middle, so it was not sent completely; copy it again"
            )
        if self._has_excess:
            raise InvalidArgument("the compressed archive is damaged (other data follow it); make it again")

    def _begin(self, data: bytes, is_end: bool) -> bytes:
        """Recognize what the data begin with, and return them. Returns nothing while they are too few."""
        data = self._head + data
        if self._is_compressed:
            data = data.lstrip(b"\0")
        if not data or (len(data) < _HEAD_BYTES and not is_end):
            self._head = data
            return b""
        self._head, self._stream = b"", _decompressor(data)
        if self._stream is not None:
            self._is_compressed = True
        elif self._is_compressed:
            self._has_excess = True
        else:
            self._is_plain = True
        return data


def _plain(stream: _Decompressor, data: bytes) -> Generator[bytes, None, bytes]:
    """Yield what the data decompress to. Returns those that follow the end of the stream."""
    while True:
        try:
            piece = stream.decompress(data, _PIECE_BYTES)
        except (zlib.error, lzma.LZMAError, OSError) as error:
            raise InvalidArgument(f"the compressed archive is damaged ({error}); make it again") from None
        except MemoryError:  # the header of xz can ask for 4 GiB
            raise ResourceExhausted(
                "the compressed archive needs more memory than is available; compress it with gzip"
            ) from None
        if piece:
            yield piece
        if stream.eof:
            return stream.unused_data
        data = getattr(stream, "unconsumed_tail", b"")  # zlib hands back what it has not used; others keep it
        if not data and not piece:
            return b""


def is_compressed(head: bytes) -> bool:
    """Return whether an archive with these first bytes is compressed."""
    return _decompressor(head) is not None


def _decompressor(head: bytes) -> _Decompressor | None:
    if head.startswith(b"\x1f\x8b"):
        return zlib.decompressobj(zlib.MAX_WBITS | 16)
    if head.startswith(b"BZh") and head[4:10] in _BZIP2_BLOCKS:
        return bz2.BZ2Decompressor()
    if head.startswith(_XZ_HEADS):
        return lzma.LZMADecompressor()
    if head.startswith(_ZSTD_HEADS):
        return _Zstd()
    return None
