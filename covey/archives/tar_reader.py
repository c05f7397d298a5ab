"""Reads tar archives that come in pieces: POSIX ustar and pax, GNU tar's long names and sparse files.

The parsers are generators: they yield when they need data, and resume after `ArchiveInput.add`. So nothing waits in a
thread for a slow sender.
"""

import re
from collections.abc import Generator
from typing import TypeVar

from covey import limits
from covey.errors import InvalidArgument

from .entry import BLOCK_BYTES, ArchivedKind, ArchiveEntry, padding, shown
from .tar_headers import CHECKED_NAME, extended_name

R = TypeVar("R")
Steps = Generator[None, None, R]
"""A generator that yields when it needs more data, and returns R."""

_ATTRIBUTE = "SCHILY.xattr."
_ESCAPED = re.compile("%(25|3D)")  # in the name of an attribute, as GNU tar writes it
_ZEROS = bytes(BLOCK_BYTES)
_KINDS = {kind.value: kind for kind in ArchivedKind} | {b"\0": ArchivedKind.FILE, b"7": ArchivedKind.FILE}
_OWNER_MAX = 2**32 - 1  # chown(2) takes this one for "unchanged"
_DEVICE_MAX = 2**31 - 1  # of each number, for makedev(3)
_SIZE_MAX = 2**60
_DIGITS_MAX = 20
_USED_KEYS = (b"path", b"linkpath", b"uid", b"gid", b"mtime", b"size", b"GNU.sparse.", _ATTRIBUTE.encode())
_DEFAULTS_BYTES_MAX = 4096  # of global headers, which are read again for each entry
_BROKEN_OFF = "the archive ends in the middle of a file, so it was not sent completely; copy it again"
_NO_END = "the archive is empty or ends in the middle: its end marker is missing; copy or make it again"
_DAMAGED_HEADER = "the archive has a damaged header; make it again"


class ArchiveInput:
    """The part of the data that has come and is not used yet."""

    def __init__(self) -> None:
        self._data = memoryview(b"")
        self._ended = False

    def add(self, data: bytes) -> None:
        """Add data; nothing means that no more will come."""
        self._ended = self._ended or not data
        self._data = memoryview(bytes(self._data) + data if self._data else data)

    def some(self, most: int) -> Steps[memoryview]:
        """Return as much as there is, at most `most` bytes. It is empty at the end of the data."""
        while not self._data and not self._ended:
            yield
        taken, self._data = self._data[:most], self._data[most:]
        return taken

    def exactly(self, size: int) -> Steps[bytes]:
        """Return so many bytes. Raises `InvalidArgument` if the data end before."""
        taken = bytearray()
        while len(taken) < size:
            if not (piece := (yield from self.some(size - len(taken)))):
                raise InvalidArgument(_BROKEN_OFF)
            taken += piece
        return bytes(taken)

    def skip_padding(self, file_bytes: int) -> Steps[None]:
        """Drop what fills a file's last block. The data may end there, as those of `docker build -f -` do."""
        size = padding(file_bytes)
        while size > 0 and (dropped := (yield from self.some(size))):
            size -= len(dropped)

    def at_end(self) -> Steps[bool]:
        """Return whether no more data come."""
        while not self._data and not self._ended:
            yield
        return not self._data


class TarReader:
    """Reads the headers of an archive. The data of each file must be taken from `input` before the next header.

    Like Docker, it takes the end of the data for the end of the archive, and ignores what follows a block of zeros. With
    `exact`, the archive must have an entry, end with two such blocks, and be followed by nothing but zeros. Headers and
    sparse files then have no limits, as the files of a volume have none.
    """

    def __init__(self, input: ArchiveInput, *, exact: bool = False) -> None:
        self.input = input
        self._exact = exact
        self._defaults = dict[str, bytes]()
        self._any = False

    def next(self) -> Steps[ArchiveEntry | None]:
        """Return the next entry, None at the end. Its `size` is that of the data in the archive if `pieces` is None.

        Raises `InvalidArgument` if this is no archive.
        """
        records, is_begun = dict(self._defaults), False
        while not (yield from self.input.at_end()):
            block = yield from self.input.exactly(BLOCK_BYTES)
            if block == _ZEROS:
                if self._exact:
                    yield from self._end(is_begun)
                return None
            self._check(block)
            kind, size = block[156:157], _number(block[124:136])
            if kind not in (b"x", b"g", b"L", b"K"):
                return (yield from self._entry(block, kind, size, records))
            data = yield from self._long_header(block, size)
            is_begun = is_begun or kind != b"g"
            if kind in (b"x", b"g"):
                found = _records(data)
                records |= found
                if kind == b"g":
                    self._add_defaults(found)
            else:
                records["path" if kind == b"L" else "linkpath"] = data.partition(b"\0")[0]
        if self._exact:
            raise InvalidArgument(_NO_END)
        if not self._any:
            raise InvalidArgument("there is no data; send a tar archive")
        return None

    def _add_defaults(self, records: dict[str, bytes]) -> None:
        self._defaults |= records
        if sum(len(key) + len(value) for key, value in self._defaults.items()) > _DEFAULTS_BYTES_MAX:
            raise InvalidArgument(
                f"the archive has global headers of more than {_DEFAULTS_BYTES_MAX} bytes; make it without them"
            )

    def _end(self, is_in_entry: bool) -> Steps[None]:
        """Read all that follows a block of zeros. Raises `InvalidArgument` if that was not the end of a whole archive."""
        zeros = 0
        while data := bytes((yield from self.input.some(_SIZE_MAX))):
            if data.count(0) != len(data):
                raise InvalidArgument(
                    "the archive is damaged, or several were joined: data follow its end marker; make it again"
                )
            zeros += len(data)
        if zeros < BLOCK_BYTES:
            raise InvalidArgument(_NO_END)
        if is_in_entry:
            raise InvalidArgument(_DAMAGED_HEADER)
        if not self._any:
            raise InvalidArgument(
                "the archive has nothing but zeros; if it should contain no files, make one of an empty directory"
            )

    def _check(self, block: bytes) -> None:
        """Raise `InvalidArgument` if the checksum is wrong. It is the sum of all bytes, with blanks for itself."""
        if _number(block[148:156]) != sum(block) - sum(block[148:156]) + 8 * ord(" "):
            raise InvalidArgument(
                "the archive is damaged; make it again"
                if self._any
                else "the data is not a tar archive, or is damaged; make one with tar"
            )
        self._any = True

    def _long_header(self, block: bytes, size: int) -> Steps[bytes]:
        if size > limits.archive_header_bytes_max and not self._exact:
            raise InvalidArgument(
                f"the archive has a header of {size} bytes, and at most {limits.archive_header_bytes_max} are read"
            )
        data = (yield from self.input.exactly(size + padding(size)))[:size]
        if size < 0 or (block.startswith(CHECKED_NAME) and not block.startswith(extended_name(data))):
            raise InvalidArgument(_DAMAGED_HEADER)
        return data

    def _entry(self, block: bytes, kind: bytes, size: int, records: dict[str, bytes]) -> Steps[ArchiveEntry]:
        name = block[:100].partition(b"\0")[0]
        if block[257:263] == b"ustar\0" and (prefix := block[345:500].partition(b"\0")[0]):
            name = prefix + b"/" + name
        name = records.get("GNU.sparse.name", records.get("path", name))
        if kind not in _KINDS and kind != b"S":
            raise InvalidArgument(
                f"{shown(name)} has an unknown file type ({kind.decode(errors='replace')!r}); leave it out"
            )
        entry = ArchiveEntry(
            name,
            ArchivedKind.FILE if kind == b"S" else _KINDS[kind],
            _number(block[100:108]) & 0o7777,
            _decimal(records, "uid", _number(block[108:116])),
            _decimal(records, "gid", _number(block[116:124])),
            _nanoseconds(records.get("mtime", b"%d" % _number(block[136:148]))),
            _decimal(records, "size", size),
            records.get("linkpath", block[157:257].partition(b"\0")[0]),
            (_number(block[329:337]), _number(block[337:345])) if kind in (b"3", b"4") else (0, 0),
            {
                _ESCAPED.sub(lambda found: chr(int(found[1], 16)), key.removeprefix(_ATTRIBUTE)): value
                for key, value in records.items()
                if key.startswith(_ATTRIBUTE)
            },
        )
        _check_values(entry)
        # Archives from before there were folders mark them so.
        if entry.kind is ArchivedKind.FILE and name.endswith(b"/"):
            entry.kind = ArchivedKind.FOLDER
        if kind == b"S":
            yield from self._old_sparse(block, entry)
        elif "GNU.sparse.map" in records:
            numbers = [_whole(each) for each in records["GNU.sparse.map"].split(b",")]
            _set_pieces(entry, numbers, _decimal(records, "GNU.sparse.size", 0))
        elif records.get("GNU.sparse.major") == b"1":
            yield from self._new_sparse(entry, _decimal(records, "GNU.sparse.realsize", 0))
        elif "GNU.sparse.size" in records:
            raise InvalidArgument(
                f"{shown(name)} is a sparse file in an old format; make the archive with tar --format=gnu"
            )
        return entry

    def _old_sparse(self, block: bytes, entry: ArchiveEntry) -> Steps[None]:
        """Read the pieces as GNU tar writes them without pax: four in the header, 21 in each block after it."""
        numbers, more, real_size = _pairs(block[386:482]), block[482], _number(block[483:495])
        while more:
            following = yield from self.input.exactly(BLOCK_BYTES)
            numbers += _pairs(following[:504])
            more = following[504]
            self._check_pieces(len(numbers) // 2)
        _set_pieces(entry, numbers, real_size)

    def _new_sparse(self, entry: ArchiveEntry, real_size: int) -> Steps[None]:
        """Read the sparse map that precedes the data: their number, then offsets and lengths, a line each."""
        text, numbers, wanted, read = b"", list[int](), 1, 0
        while len(numbers) < wanted:
            if b"\n" not in text:
                text += yield from self.input.exactly(BLOCK_BYTES)
                read += BLOCK_BYTES
                if len(text) > 2 * BLOCK_BYTES:
                    raise InvalidArgument(f"the archive is damaged at {shown(entry.name)}; make it again")
            *lines, text = text.split(b"\n")
            numbers += map(_whole, lines[: wanted - len(numbers) if len(numbers) else None])
            if numbers:
                self._check_pieces(numbers[0])
                wanted = 1 + 2 * numbers[0]
        entry.size -= read
        _set_pieces(entry, numbers[1:wanted], real_size)

    def _check_pieces(self, count: int) -> None:
        if count > limits.archive_pieces_max and not self._exact:
            raise InvalidArgument(
                f"the archive has a sparse file of {count} pieces, and at most {limits.archive_pieces_max} are read; "
                "make it without --sparse"
            )


def _check_values(entry: ArchiveEntry) -> None:
    """Raise `InvalidArgument` if a number is out of the kernel's range, or a text is none that it takes."""
    if b"\0" in entry.target or any("\0" in name for name in entry.attributes):
        raise InvalidArgument(f"the archive is damaged at {shown(entry.name)}; make it again")
    owners, seconds = (entry.uid, entry.gid, *entry.device), abs(entry.modified_ns) // 1_000_000_000
    too_large = max(owners) >= _OWNER_MAX or max(entry.device) > _DEVICE_MAX
    if min(*owners, entry.size) < 0 or too_large or max(entry.size, seconds) >= _SIZE_MAX:
        raise InvalidArgument(f"the archive is damaged at {shown(entry.name)}; make it again")


def _set_pieces(entry: ArchiveEntry, numbers: list[int], real_size: int) -> None:
    """Make a file sparse. Raises `InvalidArgument` if its sparse map does not match its data."""
    pieces = list(zip(numbers[::2], numbers[1::2], strict=False))
    end = 0
    for offset, length in pieces:
        if offset < end or length < 0:
            break
        end = offset + length
    else:
        if (
            end <= real_size < _SIZE_MAX
            and sum(length for _, length in pieces) == entry.size
            and not len(numbers) % 2
        ):
            entry.pieces, entry.size = pieces, real_size
            return
    raise InvalidArgument(f"the archive is damaged at {shown(entry.name)}; make it again")


def _pairs(data: bytes) -> list[int]:
    """Return offsets and lengths, of 12 bytes each. Unused ones are empty."""
    return [_number(data[at : at + 12]) for at in range(0, len(data), 12) if data[at] or data[at + 11]]


def _records(data: bytes) -> dict[str, bytes]:
    """Return the records of an extended header that are used: `LENGTH KEY=VALUE`, with a line end."""
    found, at, end = dict[str, bytes](), 0, len(data.rstrip(b"\0"))
    while at < end:
        length = _whole(data[at : at + _DIGITS_MAX + 1].partition(b" ")[0])
        record = data[at : at + length].partition(b" ")[2]
        key, equals, value = record[:-1].partition(b"=")
        if not equals or record[-1:] != b"\n":
            raise InvalidArgument(_DAMAGED_HEADER)
        if key.startswith(_USED_KEYS):
            found[key.decode(errors="surrogateescape")] = value
        at += length
    return found


def _number(field: bytes) -> int:
    """Return a number of a header: octal digits, or with the first bit set, binary (GNU tar's)."""
    if field[0] & 0x80:
        return int.from_bytes(field, "big", signed=True) if field[0] == 0xFF else _binary(field)
    try:
        return int(field.partition(b"\0")[0].strip() or b"0", 8)
    except ValueError:
        return -1  # no checksum, size or piece is like this


def _binary(field: bytes) -> int:
    return int.from_bytes(bytes([field[0] & 0x7F]) + field[1:], "big")


def _whole(text: bytes) -> int:
    if not text.isdigit() or len(text) > _DIGITS_MAX:
        raise InvalidArgument(_DAMAGED_HEADER)
    return int(text)


def _decimal(records: dict[str, bytes], key: str, otherwise: int) -> int:
    return _whole(records[key]) if records.get(key) else otherwise


def _nanoseconds(text: bytes) -> int:
    """Return a time in seconds, with or without a fraction."""
    whole, _, fraction = text.removeprefix(b"-").partition(b".")
    ns = _whole(whole or b"0") * 1_000_000_000 + _whole(fraction[:9].ljust(9, b"0"))
    return -ns if text.startswith(b"-") else ns
