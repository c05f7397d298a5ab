"""Cursors: how far somebody has read a container's log, in a form that outlasts the agent and rotations. Pure.

Times cannot say that: many lines have the same one, and clocks are set back. So a cursor names a file and an offset in
it, once for stdout and once for stderr, because a line of one can be unfinished while the other goes on.
"""

import struct
import zlib

FILE_HEAD_BYTES = 30  # the time of a file's first line

_PLACE = struct.Struct(">QIQ")  # the file's inode, the checksum of its head, and the offset


class LogCursors:
    """Translates between cursors and places: offsets in all files of a log, one after the other."""

    def __init__(self) -> None:
        self._files: list[tuple[int, int, int]] = []

    def add_file(self, place: int, inode: int, head: bytes) -> None:
        """Add the next file, which begins at `place`. Its name changes, and its inode may have been used before."""
        self._files.append((place, inode, zlib.crc32(head)))

    def encode(self, stdout: int, stderr: int) -> bytes:
        """Return the cursor for the places at which the two streams go on."""
        return self._encode(stdout) + self._encode(stderr)

    def _encode(self, place: int) -> bytes:
        for begin, inode, checksum in reversed(self._files):
            if begin < place:
                return _PLACE.pack(inode, checksum, place - begin)
        return _PLACE.pack(0, 0, 0)

    def decode(self, cursor: bytes) -> tuple[int | None, int | None]:
        """Return the places of stdout and stderr. None: that file is gone, so all that are left are newer."""
        if len(cursor) != 2 * _PLACE.size:
            return None, None
        return self._decode(cursor[: _PLACE.size]), self._decode(cursor[_PLACE.size :])

    def _decode(self, part: bytes) -> int | None:
        inode, checksum, offset = _PLACE.unpack(part)
        if not offset:
            return 0
        return next((file[0] + offset for file in self._files if file[1:] == (inode, checksum)), None)
