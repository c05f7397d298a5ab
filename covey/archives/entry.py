"""One file, folder or link of an archive."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum

BLOCK_BYTES = 512
"""Everything in a tar archive begins at a multiple of it."""


class ArchivedKind(Enum):
    """The kinds, by their letter in the header."""

    FILE = b"0"
    HARD_LINK = b"1"
    SYMBOLIC_LINK = b"2"
    CHARACTER_DEVICE = b"3"
    BLOCK_DEVICE = b"4"
    FOLDER = b"5"
    FIFO = b"6"


@dataclass(slots=True)
class ArchiveEntry:
    """What an archive says of a file, folder or link.

    `mode` has the permissions only. `attributes` are extended attributes. `pieces` are the offsets and lengths of a
    sparse file's data, None if the file is whole.
    """

    name: bytes
    kind: ArchivedKind
    mode: int = 0o644
    uid: int = 0
    gid: int = 0
    modified_ns: int = 0
    size: int = 0
    target: bytes = b""
    device: tuple[int, int] = (0, 0)
    attributes: dict[str, bytes] = field(default_factory=dict)
    pieces: Sequence[tuple[int, int]] | None = None

    @property
    def times(self) -> tuple[int, int]:
        """The times of access and change, as utime(2) takes them."""
        return self.modified_ns, self.modified_ns


def padding(size: int) -> int:
    """Return how many zero bytes follow so many bytes of data."""
    return -size % BLOCK_BYTES


def shown(name: bytes) -> str:
    """Return a name for errors and logs, whatever bytes it has."""
    text = name.decode(errors="backslashreplace")
    return text if text.isprintable() else repr(text)[1:-1]
