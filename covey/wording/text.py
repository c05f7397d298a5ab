"""Tables, ages, dates and shortened text."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from enum import IntEnum

from covey.ids import SHORT_LENGTH
from covey.model.quantity import ago as ago
from covey.model.quantity import first_few as first_few

_GAP = "   "
_ELLIPSIS = "…"
_ERROR_CHARS = 60
_ERROR_AND_REMEDY_CHARS = 120


def table(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a left-aligned table. Lines have no trailing spaces, so that the last column can be long."""
    lines = [tuple(headers), *(tuple(row) for row in rows)]
    widths = [max(cell_width(line[column]) for line in lines) for column in range(len(headers))]
    return "\n".join(
        _GAP.join(padded(cell, width) for cell, width in zip(line, widths, strict=True)).rstrip()
        for line in lines
    )


def cell_width(cell: str) -> int:
    """Return how many columns of a terminal a text takes."""
    if cell.isascii():
        return len(cell)
    from rich.cells import cell_len  # late: most tables are ASCII, and commands start fast

    return cell_len(cell)


def padded(cell: str, width: int) -> str:
    """Add spaces to a text until it takes that many columns of a terminal."""
    return cell + " " * (width - cell_width(cell))


def short(identifier: str, whole: bool = False) -> str:
    """Return the first 12 characters of an id. All commands accept this form."""
    return identifier if whole else identifier[:SHORT_LENGTH]


def first_line(text: str, whole: bool = False, *, keep_end: bool = False) -> str:
    """Return an error as a table shows it: in quotes, on one line, cut unless `whole`.

    With `keep_end` it is cut in the middle, and only if it is much longer, because its end has the remedy.
    """
    if not text:
        return ""
    shown = (
        " | ".join(line.strip() for line in text.splitlines() if line.strip())
        if whole
        else text.split("\n")[0]
    )
    if not whole and keep_end and len(shown) > _ERROR_AND_REMEDY_CHARS:
        end = _ERROR_AND_REMEDY_CHARS // 2
        shown = shown[: _ERROR_AND_REMEDY_CHARS - end - 1] + _ELLIPSIS + shown[-end:]
    elif not whole and not keep_end and len(shown) > _ERROR_CHARS:
        shown = shown[: _ERROR_CHARS - 1] + _ELLIPSIS
    return f'"{shown}"'


def date(ns: int) -> str | None:
    """Format a time as in RFC 3339, with nanoseconds. None means never."""
    if not ns:
        return None
    seconds, rest = divmod(ns, 1_000_000_000)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{rest:09d}Z"


def enum_text(member: IntEnum) -> str:
    """Return a member of an enumeration as users write it: in lower case, with dashes."""
    return member.name.lower().replace("_", "-")
