"""Writes the headers of tar archives: POSIX ustar, with extended headers (pax) for what does not fit.

Names stay the bytes that they are, as with GNU tar. Extended attributes are written as by Go and GNU tar
(`SCHILY.xattr`), sparse files as by GNU tar 1.0 (`GNU.sparse`), which bsdtar and Go read as well.
"""

from .entry import BLOCK_BYTES, ArchivedKind, ArchiveEntry, padding

END = bytes(2 * BLOCK_BYTES)
"""What an archive ends with."""

_NAME_BYTES = 100
_OCTAL_7_MAX = 0o7777777
_OCTAL_11_MAX = 0o77777777777


def header(entry: ArchiveEntry) -> bytes:
    """Return the headers that precede an entry's data. For a sparse file, the list of its pieces is part of it."""
    records = dict[str, bytes]()
    name, target = _text(records, "path", entry.name), _text(records, "linkpath", entry.target)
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
    if size > _OCTAL_11_MAX:
        records["size"] = b"%d" % size
    for key, value in entry.attributes.items():
        records[f"SCHILY.xattr.{key}"] = value
    mtime = min(max(seconds, 0), _OCTAL_11_MAX)
    plain = _ustar(name, entry, uid, gid, min(size, _OCTAL_11_MAX), mtime, target)
    return _extended(records) + plain + pieces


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
    about = ArchiveEntry(b"PaxHeader", ArchivedKind.FILE)
    return _ustar(b"PaxHeader", about, 0, 0, len(data), 0, b"", b"x") + data + bytes(padding(len(data)))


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
    block = b"%b%07o\0%07o\0%07o\0%011o\0%011o\0        %b%bustar\x0000%b%07o\0%07o\0" % (
        name.ljust(_NAME_BYTES, b"\0"),
        entry.mode,
        uid,
        gid,
        size,
        mtime,
        kind or entry.kind.value,
        target.ljust(_NAME_BYTES, b"\0"),
        bytes(64),  # names of the owner and the group: numbers count, as with containers
        *entry.device,
    )
    block = block.ljust(BLOCK_BYTES, b"\0")
    return block[:148] + b"%06o\0 " % sum(block) + block[156:]
