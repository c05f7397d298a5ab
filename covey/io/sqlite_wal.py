"""Reads sqlite's write-ahead file: how much of it is in use, and damage that sqlite would take for its end.

For sqlite the file ends at the first frame whose checksum is wrong, because a power loss may have left the last
transaction incomplete. But if a byte changed in an earlier transaction, acknowledged writes would be lost without
notice.

The two can be told apart. Every commit is fsynced before the next transaction is written, and the checksum of a frame
continues that of the frame before. So a frame that continues a commit proves that the commit was durable. If sqlite
would stop before that commit, the file is damaged. Damage to the last transaction, or to the header of the frame
before it, cannot be found: it looks like an incomplete end.

(The format: sqlite's "Database File Format", section 4, "The Write-Ahead Log".)
"""

import os
import struct
import sys
from array import array
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from msgspec import Struct

_HEADER = struct.Struct(">8I")  # magic, version, page size, checkpoints, salts, checksums
_FRAME = struct.Struct(">6I")  # page, pages after a commit or 0, salts, checksums
_SUMMED_BYTES = 8  # of the frame's header, and then the page
_MAGIC = 0x377F0682  # the last bit says in which byte order checksums are added up
_PAGE_BYTES = 4096  # of what we write
_MASK = 0xFFFFFFFF
_Pair = tuple[int, int]


class _Frame(Struct, frozen=True):
    commits: bool
    salts: _Pair  # of this round; frames that are left from before the last checkpoint have others
    sums: _Pair  # as they are in the file
    summed: bytes

    def continues(self, sums: _Pair, swapped: bool) -> bool:
        """Whether this frame was written after one with these checksums."""
        return _add(self.summed, sums, swapped) == self.sums


def has_reached(path: Path, size: int) -> bool:
    """Tell whether more than `size` bytes were written since the file last began again. Raises `OSError`.

    Its length does not say that: after a checkpoint sqlite writes over the old frames, with new salts.
    """
    with path.open("rb", buffering=0) as file:
        header = file.read(_HEADER.size)
        if len(header) < _HEADER.size:
            return False
        _, _, page_bytes, _, salt, pepper, _, _ = _HEADER.unpack(header)
        start = size - (size - _HEADER.size) % (_FRAME.size + page_bytes)
        frame = os.pread(file.fileno(), _FRAME.size, start)
    return len(frame) == _FRAME.size and _FRAME.unpack(frame)[2:4] == (salt, pepper)


def lost_frame(path: Path) -> int | None:
    """Find a frame whose commit was durable and that sqlite would not reach; give its number, or None."""
    try:
        file = path.open("rb")
    except FileNotFoundError:
        return None
    with file:
        header = file.read(_HEADER.size)
        if len(header) < _HEADER.size:
            return None
        magic, _, page_bytes, _, *salts, one, two = _HEADER.unpack(header)
        swapped = (magic & 1) != (sys.byteorder == "big")
        sums = (one, two)
        sound = magic & ~1 == _MAGIC and _add(header[:24], (0, 0), swapped) == sums
        if not sound:
            page_bytes, swapped = _PAGE_BYTES, sys.byteorder == "big"
        before: _Frame | None = None
        for number, frame in enumerate(_frames(file, page_bytes)):
            if number == 0 and not sound:
                salts = list(frame.salts)
            this_round = frame.salts == tuple(salts)
            if sound:
                sound = this_round and frame.continues(sums, swapped)
                sums = frame.sums
            elif (
                before is not None and before.commits and this_round and frame.continues(before.sums, swapped)
            ):
                return number - 1
            before = frame
    return None


def _frames(file: BinaryIO, page_bytes: int) -> Iterator[_Frame]:
    while len(data := file.read(_FRAME.size + page_bytes)) == _FRAME.size + page_bytes:
        _, pages, salt, pepper, one, two = _FRAME.unpack_from(data)
        summed = data[:_SUMMED_BYTES] + data[_FRAME.size :]
        yield _Frame(bool(pages), (salt, pepper), (one, two), summed)


def _add(data: bytes, sums: _Pair, swapped: bool) -> _Pair:
    words = array("I", data)
    if swapped:
        words.byteswap()
    one, two = sums
    pairs = iter(words)
    for even, odd in zip(pairs, pairs, strict=True):
        one = (one + even + two) & _MASK
        two = (two + odd + one) & _MASK
    return one, two
