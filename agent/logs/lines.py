"""The lines of a container's log: parses them, joins the parts of long ones, and selects those that a reader wants."""

from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

from agent.session.messages import LogSelection
from covey import limits

_FRACTION_DIGITS = 9


class OutputLine(NamedTuple):
    """One line as the container wrote it, without its newline.

    If `partial`, the line continues in the next record of its stream. All parts of a line have the time of its beginning.
    For readers who follow, `cursor` says where the log goes on after it.
    """

    at_ns: int
    stderr: bool
    data: bytes
    partial: bool = False
    cursor: bytes = b""


class FileLine(NamedTuple):
    """One line of the log file. If `full`, the container's line ends here."""

    at_ns: int
    stderr: bool
    full: bool
    data: bytes


def parse(line: bytes) -> FileLine | None:
    """Read `TIMESTAMP STREAM TAG TEXT`. None if it is something else, such as a line that a full disk cut off."""
    parts = line.split(b" ", 3)
    if len(parts) < 3 or parts[1] not in (b"stdout", b"stderr"):
        return None
    at_ns = _time_ns(parts[0].decode("ascii", "replace"))
    if at_ns is None:
        return None
    data = parts[3] if len(parts) == 4 else b""
    return FileLine(at_ns, parts[1] == b"stderr", not parts[2].startswith(b"P"), data)


def are_before(text: bytes, since_ns: int) -> bool:
    """Tell whether these lines of a file are certainly all older, by parsing only one of them.

    In one time zone, the latest line sorts last, to within a second. A binary search would miss lines if the clock was
    ever set back.
    """
    lines = text.split(b"\n")
    latest = max(lines)
    line, stamp = parse(latest), latest.partition(b" ")[0]
    zone = b"Z" if stamp.endswith(b"Z") else stamp[-len("+00:00") :]
    return line is not None and line.at_ns + 10**9 <= since_ns and text.count(zone + b" std") == len(lines)


def _time_ns(text: str) -> int | None:
    """Read an RFC 3339 time with nanoseconds, which are more digits than datetime has."""
    head, dot, rest = text.partition(".")
    digits = rest[: len(rest) - len(rest.lstrip("0123456789"))] if dot else ""
    try:
        whole = datetime.fromisoformat(head + rest[len(digits) :] if dot else head)
    except ValueError:
        return None
    if whole.tzinfo is None:
        return None
    return int(whole.timestamp()) * 10**9 + int(digits[:_FRACTION_DIGITS].ljust(_FRACTION_DIGITS, "0") or 0)


class LineJoiner:
    """Joins the parts of lines, separately for stdout and stderr. A line over a size limit is returned in parts.

    conmon writes what it reads at once. If that does not end with a newline, it is a part, also when nothing follows.
    """

    def __init__(self) -> None:
        self._parts: dict[bool, tuple[int, bytearray]] = {}
        self._places: dict[bool, int] = {}

    def feed(self, line: FileLine, place: int = 0) -> OutputLine | None:
        """Take the file's line at `place`. Returns the container's line if it is complete now, or too long to wait."""
        held = self._parts.pop(line.stderr, None)
        if held is None and line.full:
            return OutputLine(line.at_ns, line.stderr, line.data)
        at_ns, data = held or (line.at_ns, bytearray())
        if not data:
            self._places[line.stderr] = place
        data += line.data
        if line.full:
            return OutputLine(at_ns, line.stderr, bytes(data))
        self._parts[line.stderr] = (at_ns, data)
        return self._take(line.stderr) if len(data) >= limits.container_log_record_bytes_max else None

    @property
    def newest_ns(self) -> int:
        """The time of the newest line that has begun and not ended; 0 if there is none."""
        return max((at_ns for at_ns, _ in self._parts.values()), default=0)

    def flush(self) -> Iterator[OutputLine]:
        """What is there of lines whose end has not been written."""
        return (self._take(stderr) for stderr, (_, data) in sorted(self._parts.items()) if data)

    def returned_up_to(self, stderr: bool, place: int) -> int:
        """Where that begins of a stream which was not returned yet, if the file was read up to `place`."""
        held = self._parts.get(stderr)
        return self._places[stderr] if held and held[1] else place

    def _take(self, stderr: bool) -> OutputLine:
        at_ns, data = self._parts[stderr]
        self._parts[stderr] = (at_ns, bytearray())  # the line is not over: its time stays
        return OutputLine(at_ns, stderr, bytes(data), partial=True)


def is_selected(record: OutputLine, options: LogSelection) -> bool:
    """Whether a reader with these options wants the line."""
    hidden = options.no_stderr if record.stderr else options.no_stdout
    return not hidden and record.at_ns >= options.since_ns
