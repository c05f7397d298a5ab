"""Writes the headers of tar archives: POSIX ustar, with extended headers (pax) for what does not fit.

Names stay the bytes that they are, as with GNU tar. Extended attributes are written as by Go and GNU tar
(`SCHILY.xattr`), sparse files as by GNU tar 1.0 (`GNU.sparse`), which bsdtar and Go read as well.

Tar has a checksum for each header, but none for the records of an extended one. So their CRC-32 is written into that
header's name, which other programs ignore.
"""

import re
import zlib

from .entry import BLOCK_BYTES, ArchivedKind, ArchiveEntry, padding

END = bytes(2 * BLOCK_BYTES)
"""What an archive ends with."""

CHECKED_NAME = b"PaxHeader.crc32."
"""What the name of an extended header begins with, if its checksum follows."""

_NAME_BYTES = 100
_ESCAPED = re.compile("=|%(?=25|3D)")  # in the name of an attribute, as GNU tar reads it
_OCTAL_7_MAX = 0o7777777
_OCTAL_11_MAX = 0o77777777777


def header(entry: ArchiveEntry) -> bytes:
    """Return the headers that precede an entry's data. For a sparse file, the list of its pieces is part of it."""
    records = dict[str, bytes]()
    if entry.pieces is None:
        name = _text(records, "path", entry.name)
    else:  # a program that knows no sparse files must not unpack the pieces under the file's name
        name = (b"GNUSparseFile.0/" + entry.name.rpartition(b"/")[2])[:_NAME_BYTES]
    target = _text(records, "linkpath", entry.target)
    uid, gid = _number(records, "uid", entry.uid), _number(records, "gid", entry.gid)
    seconds, rest = divmod(entry.modified_ns, 1_000_000_000)
    if rest or not 0 <= seconds <= _OCTAL_11_MAX:
        records["mtime"] = _decimal(entry.modified_ns)
    size, pieces = entry.size if entry.kind is ArchivedKind.FILE else 0, b""
    if entry.pieces is not None:
        records |= {"GNU.sparse.major": b"1", "GNU.sparse.minor": b"0", "GNU.sparse.name": entry.name}
        records["GNU.sparse.realsize"] = b"%d" % entry.size
        pieces = b"%d\n" % len(entry.pieces) + b"".join(b"%d\n%d\n" % piece for piece in entry.pieces)
        pieces += bytes(padding(len(pieces)))
        size = len(pieces) + sum(length for _, length in entry.pieces)
    elif size > _OCTAL_11_MAX:
        records["size"] = b"%d" % size
    for key, value in entry.attributes.items():
        records["SCHILY.xattr." + _ESCAPED.sub(lambda found: f"%{ord(found[0]):X}", key)] = value
    mtime = min(max(seconds, 0), _OCTAL_11_MAX)
    plain = _ustar(name, entry, uid, gid, size, mtime, target)
    return _extended(records) + plain + pieces


def extended_name(records: bytes) -> bytes:
    """Return the name of the extended header that has these records."""
    return b"%b%08x" % (CHECKED_NAME, zlib.crc32(records))


def _size(size: int) -> bytes:
    """Return the field for a size. A large one is binary, as GNU tar writes it.

    A sparse file has only this, and no record `size`: Python's tarfile, by which Covey 0.2.0 restores, misreads that.
    """
    return b"%011o\0" % size if size <= _OCTAL_11_MAX else b"\x80" + size.to_bytes(11, "big")


def _text(records: dict[str, bytes], key: str, value: bytes) -> bytes:
    if len(value) > _NAME_BYTES:
        records[key] = value
    return value[:_NAME_BYTES]


def _number(records: dict[str, bytes], key: str, value: int) -> int:
    if value > _OCTAL_7_MAX:
        records[key] = b"%d" % value
        return 0
    return value


def _decimal(ns: int) -> bytes:
    sign, (seconds, rest) = b"-" if ns < 0 else b"", divmod(abs(ns), 1_000_000_000)
    return sign + b"%d.%09d" % (seconds, rest)


def _extended(records: dict[str, bytes]) -> bytes:
    if not records:
        return b""
    data = b"".join(_record(key.encode(errors="surrogateescape"), value) for key, value in records.items())
    about = ArchiveEntry(extended_name(data), ArchivedKind.FILE)
    return _ustar(about.name, about, 0, 0, len(data), 0, b"", b"x") + data + bytes(padding(len(data)))


def _record(key: bytes, value: bytes) -> bytes:
    """Return `LENGTH KEY=VALUE`. The length includes its own digits."""
    rest = len(key) + len(value) + 3
    length = rest + len(str(rest))
    length = rest + len(str(length))
    return b"%d %b=%b\n" % (length, key, value)


def _ustar(
    name: bytes,
    entry: ArchiveEntry,
    uid: int,
    gid: int,
    size: int,
    mtime: int,
    target: bytes,
    kind: bytes = b"",
) -> bytes:
    block = b"%b%07o\0%07o\0%07o\0%b%011o\0        %b%bustar\x0000%b%07o\0%07o\0" % (
        name.ljust(_NAME_BYTES, b"\0"),
        entry.mode,
        uid,
        gid,
        _size(size),
        mtime,
        kind or entry.kind.value,
        target.ljust(_NAME_BYTES, b"\0"),
        bytes(64),  # names of the owner and the group: numbers count, as with containers
        *entry.device,
    )
    block = block.ljust(BLOCK_BYTES, b"\0")
    return block[:148] + b"%06o\0 " % sum(block) + block[156:]
