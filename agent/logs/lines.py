"""The lines of a container's log: parses them, joins the parts of long ones, and selects those that a reader wants."""

import re
from collections.abc import Iterator
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple

from agent.session.messages import LogSelection
from covey import limits

# An RFC 3339 time with nanoseconds, which are more digits than datetime has; the stream; and the tag.
_LINE = re.compile(rb"([\d:T-]{19})(?:\.(\d{0,9})\d*)?(Z|[+-]\d\d:\d\d) std(out|err) (P)?[^ ]* ?")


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
    if (found := _LINE.match(line)) is None:
        return None
    second, fraction, zone, stream, tag = found.groups(b"")
    if (whole_ns := _second_ns(second + zone)) is None:
        return None
    at_ns = whole_ns + int(fraction.ljust(9, b"0"))
    return FileLine(at_ns, stream == b"err", not tag, line[found.end() :])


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


@lru_cache(maxsize=1)  # most lines have the second of the one before
def _second_ns(text: bytes) -> int | None:
    try:
        return int(datetime.fromisoformat(text.decode()).timestamp()) * 10**9
    except ValueError:
        return None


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
