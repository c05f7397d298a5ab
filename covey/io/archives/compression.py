"""Recognizes compressed archives by their first bytes, and unpacks them in pieces, as Docker does it."""

import bz2
import lzma
import zlib
from collections.abc import Iterator
from typing import Protocol

from covey.errors import InvalidArgument

_PIECE_BYTES = 256 * 1024
_HEAD_BYTES = 6


class _Decompressor(Protocol):
    @property
    def eof(self) -> bool: ...

    def decompress(self, data: bytes, max_length: int = ..., /) -> bytes: ...


class Decompression:
    """Decompresses an archive as a stream. It never holds more than one piece."""

    def __init__(self) -> None:
        self._head = b""
        self._known = False
        self._decompressor: _Decompressor | None = None

    def pieces(self, data: bytes) -> Iterator[bytes]:
        """Yield the next part of the uncompressed archive. Empty data means the end."""
        if not self._known:
            self._head += data
            if data and len(self._head) < _HEAD_BYTES:
                return
            data, self._known = self._head, True
            self._decompressor = _decompressor(data)
        if self._decompressor is None:
            yield from (data,) if data else ()
            return
        try:
            yield from _plain(self._decompressor, data)
        except (zlib.error, lzma.LZMAError, OSError, EOFError) as error:
            raise InvalidArgument(f"the compressed archive is damaged ({error}); make it again") from None


def _plain(decompressor: _Decompressor, data: bytes) -> Iterator[bytes]:
    while not decompressor.eof:
        piece = decompressor.decompress(data, _PIECE_BYTES)
        if piece:
            yield piece
        data = getattr(
            decompressor, "unconsumed_tail", b""
        )  # zlib hands back what it has not used yet; others keep it
        if not data and (len(piece) < _PIECE_BYTES or getattr(decompressor, "needs_input", False)):
            return


def _decompressor(head: bytes) -> _Decompressor | None:
    if head.startswith(b"\x1f\x8b"):
        return zlib.decompressobj(zlib.MAX_WBITS | 16)
    if head.startswith(b"BZh"):
        return bz2.BZ2Decompressor()
    if head.startswith(b"\xfd7zXZ\0"):
        return lzma.LZMADecompressor()
    if head.startswith(b"\x28\xb5\x2f\xfd"):
        raise InvalidArgument(
            "the archive is compressed with zstd, which is not read; unpack it with zstd -d first"
        )
    return None
