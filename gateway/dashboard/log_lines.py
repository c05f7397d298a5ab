"""Turns the records of logs into the lines that a page shows, in bounded memory. Pure."""

import re
from collections import deque
from dataclasses import dataclass

from covey import limits
from covey.client.views import LogLine

_COLOURS = re.compile(r"\x1b\[[0-9;]*m")
# Control characters but tab and newline, and those that turn the direction of the text around them.
_INVISIBLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")


def visible(words: str) -> str:
    """Write out the characters that would hide or reorder text: `\\x1b`, `\\u202e`."""
    return _INVISIBLE.sub(lambda found: ascii(found[0])[1:-1], words)


@dataclass(frozen=True, slots=True)
class ShownLine:
    """A line as text, in which nothing is invisible."""

    task_id: str
    node_id: str
    at_ns: int
    stderr: bool
    text: str


@dataclass(slots=True)
class _Unfinished:
    first: LogLine
    data: bytes = b""
    has_waited: bool = False


class LineBuffer:
    """Joins the parts of lines, and keeps the newest lines that have all words of `search`, until they are taken."""

    def __init__(self, search: str, line_bytes: int = limits.dashboard_log_line_bytes) -> None:
        self._line_bytes = line_bytes
        self._words = search.lower().split()
        self._unfinished = dict[tuple[str, bool], _Unfinished]()
        self._lines = deque[ShownLine](maxlen=limits.dashboard_log_lines)

    def add(self, record: LogLine) -> None:
        """Take a record."""
        source = record.task_id, record.stderr
        line = self._unfinished.setdefault(source, _Unfinished(record))
        line.data, line.has_waited = (line.data + record.data)[: self._line_bytes + 1], False
        if not record.partial:
            self._finish(source)

    def take(self, *, last: bool = False) -> list[ShownLine]:
        """Return the lines since the last call. One without an end, such as a prompt, comes with the second call."""
        for source, line in list(self._unfinished.items()):
            if last or line.has_waited:
                self._finish(source)
            line.has_waited = True
        return self.take_finished()

    def take_finished(self) -> list[ShownLine]:
        """Return the lines that have ended since the last call."""
        taken = list(self._lines)
        self._lines.clear()
        return taken

    def _finish(self, source: tuple[str, bool]) -> None:
        line, most = self._unfinished.pop(source), self._line_bytes
        text = _COLOURS.sub("", line.data[:most].removesuffix(b"\r").decode(errors="replace"))
        lowered, first = text.lower(), line.first
        if all(word in lowered for word in self._words):
            shown = visible(text) + (" … (cut)" if len(line.data) > most else "")
            self._lines.append(ShownLine(first.task_id, first.node_id, first.at_ns, first.stderr, shown))
