"""Turns the records of logs into the lines that a page shows, in bounded memory. Pure."""

import re
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from covey import limits
from covey.client.views import LogLine

_COLOURS = re.compile(r"\x1b\[[0-9;]*m")
# Control characters but tab and newline, and those that turn the direction of the text around them.
_INVISIBLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
_CONTEXT = 200  # characters before a match far into a line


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
    data: bytearray = field(default_factory=bytearray)
    has_waited: bool = False


class LineBuffer:
    """Joins the parts of lines, and keeps the newest lines that have all words of `search`, until they are taken.

    `line_bytes` of each are shown. `read` and `matched` count lines, also those that were not kept.
    """

    def __init__(self, search: str, line_bytes: int = limits.dashboard_log_line_bytes) -> None:
        self._line_bytes = line_bytes
        self._words = search.lower().split()
        self._read_bytes = limits.dashboard_log_searched_line_bytes if self._words else line_bytes
        self.read = self.matched = 0
        self._unfinished = dict[tuple[str, bool], _Unfinished]()
        self._lines = deque[ShownLine](maxlen=limits.dashboard_log_lines)

    def add(self, record: LogLine) -> None:
        """Take a record."""
        source = record.task_id, record.stderr
        line = self._unfinished.setdefault(source, _Unfinished(record))
        line.data += record.data[: self._read_bytes + 1 - len(line.data)]
        line.has_waited = False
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
        line, most = self._unfinished.pop(source), self._read_bytes
        text = _COLOURS.sub("", line.data[:most].removesuffix(b"\r").decode(errors="replace"))
        lowered, first = text.lower(), line.first
        self.read += 1
        if all(word in lowered for word in self._words):
            self.matched += 1
            shown = self._excerpt(text, lowered) if len(line.data) > self._line_bytes else visible(text)
            self._lines.append(ShownLine(first.task_id, first.node_id, first.at_ns, first.stderr, shown))

    def _excerpt(self, text: str, lowered: str) -> str:
        """Cut a long line. Its beginning gives way if the first word of the search is not in that."""
        kept = text.encode()[: self._line_bytes].decode(errors="ignore")
        if not self._words or self._words[0] in kept.lower():
            return f"{visible(kept)} … (cut)"
        rest = text[max(lowered.index(self._words[0]) - _CONTEXT, 0) :]
        return f"… {visible(rest.encode()[: self._line_bytes].decode(errors='ignore'))} … (cut)"


def last_words(lines: Sequence[ShownLine]) -> list[str]:
    """Return the last line of each stream that was written to in the last second of a log, in their order.

    A program often flushes its stdout after it has told stderr why it ends.
    """
    ordered = sorted((each for each in lines if each.text.strip()), key=lambda each: each.at_ns)
    last = {each.stderr: each for each in ordered if each.at_ns > ordered[-1].at_ns - 10**9}
    return [each.text for each in sorted(last.values(), key=ordered.index)]
