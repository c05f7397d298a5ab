"""A digest of the files in an archive, by which a volume and its copy are compared.

The bytes of their archives may differ, as it is the file system that says which zeros are holes. ZFS makes holes of
written zeros, NFS 3 shows none, and ext4 shows preallocated space as a hole only until somebody has read it.
"""

import hashlib
from dataclasses import replace

from .entry import ArchivedKind, ArchiveEntry
from .tar_headers import header
from .tar_reader import ArchiveInput, Steps, TarReader

_SPAN_BYTES = 64 * 1024  # files are hashed in spans of this size, without the zeros that each ends with
_ZEROS = bytes(_SPAN_BYTES)


class ArchiveDigest:
    """Takes an uncompressed archive in pieces, like `hashlib.sha256`. All counts but whether zeros are holes.

    Its methods raise `InvalidArgument` if the archive is cut or damaged.
    """

    def __init__(self) -> None:
        self._input = ArchiveInput()
        self._hash = hashlib.sha256()
        self._steps = self._work()

    def update(self, data: bytes) -> None:
        """Take the next part of the archive."""
        if data:
            self._input.add(data)
            next(self._steps)

    def hexdigest(self) -> str:
        """Return the digest, as no more data come."""
        self._input.add(b"")
        next(self._steps, None)
        return self._hash.hexdigest()

    def _work(self) -> Steps[None]:
        reader = TarReader(self._input, exact=True)
        while (entry := (yield from reader.next())) is not None:
            # GNU tar has attributes in the file system's order, and repeats them for hard links.
            attributes = (
                {} if entry.kind is ArchivedKind.HARD_LINK else dict(sorted(entry.attributes.items()))
            )
            self._hash.update(b"entry\n" + header(replace(entry, pieces=None, attributes=attributes)))
            if entry.kind is ArchivedKind.FILE:
                yield from self._content(entry)

    def _content(self, entry: ArchiveEntry) -> Steps[None]:
        span, start, stored = bytearray(), 0, 0
        for offset, length in entry.pieces if entry.pieces is not None else [(0, entry.size)]:
            end, stored = offset + length, stored + length
            while offset < end:
                if offset >= start + _SPAN_BYTES:
                    self._add_span(start, span)
                    span, start = bytearray(), offset - offset % _SPAN_BYTES
                span += bytes(offset - start - len(span))
                span += yield from self._input.exactly(min(end, start + _SPAN_BYTES) - offset)
                offset = start + len(span)
        self._add_span(start, span)
        yield from self._input.skip_padding(stored)

    def _add_span(self, start: int, span: bytearray) -> None:
        if span != _ZEROS and (data := span.rstrip(b"\0")):  # comparing is much faster than stripping
            self._hash.update(b"%d %d\n" % (start, len(data)))
            self._hash.update(data)
