"""Reads the log files of a container: first the history, then what is appended. It blocks: use it in a thread."""

import os
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from itertools import chain, takewhile
from pathlib import Path

from agent.session.messages import LogSelection

from .cursors import FILE_HEAD_BYTES, LogCursors
from .lines import LineJoiner, OutputLine, are_before, is_selected, parse
from .old_prefixes import old_prefix

CONTAINER_LOG_READ_BYTES = 64 * 1024
SKIPPED_BLOCKS_PER_TURN = 32  # that takes about as long as parsing one

PAUSE = OutputLine(-1, False, b"")
"""No line, but the end of a reader's turn. Its time sorts it first, so a merge of logs passes it on at once."""


class LogFiles:
    """One container's log. `history` has the lines up to the moment when this object was made, `appended` those after it.

    Files are kept open, so that a rotation in between neither hides nor repeats a line. With a `cursor`, the history is
    all that follows it; `has_gap` says that rotation has deleted its file, and perhaps lines after it.
    """

    def __init__(self, path: Path, options: LogSelection, cursor: bytes = b"") -> None:
        self._path = path
        self._options = options
        self._joiner = LineJoiner()
        self._rest = b""
        self._current = _open(path)
        self._older = list[int]()
        self._ranges = list[tuple[int, int]]()  # the files of the history, with their sizes
        self._place = 0  # how far all files are read
        self._cursors = LogCursors()
        try:
            self._open_history()
        except BaseException:
            self.close()
            raise
        self._offset = self._ranges[-1][1] if self._current >= 0 else 0  # the place in the current file
        self.may_have_more = False  # `appended` has read something, perhaps without a selected line
        self._resumes = bool(cursor)
        stdout, stderr = self._cursors.decode(cursor) if cursor else (0, 0)
        self._first = (stdout or 0, stderr or 0)  # the places before which the reader has all lines
        self.has_gap = bool(self._ranges) and None in (stdout, stderr)

    def _open_history(self) -> None:
        for each in reversed(_numbered(self._path)):
            if (fd := _open(each)) >= 0:
                self._older.append(fd)
        current = [self._current] if self._current >= 0 else []
        # The current file has a second name, which it keeps after a rotation. What follows it is newer.
        older = takewhile(lambda fd: not current or not os.path.sameopenfile(fd, self._current), self._older)
        for fd in (*older, *current):
            size = os.fstat(fd).st_size
            self._ranges.append((fd, size))
            if size:
                self._add_file(fd)
            self._place += size

    def _add_file(self, fd: int) -> None:
        self._cursors.add_file(self._place, os.fstat(fd).st_ino, os.pread(fd, FILE_HEAD_BYTES, 0))

    @property
    def cursor(self) -> bytes:
        """Where the log goes on, once the history has been read."""
        return self._cursor_at(self._place - len(self._rest), self._joiner)

    def _cursor_at(self, place: int, joiner: LineJoiner) -> bytes:
        return self._cursors.encode(
            max(self._first[False], joiner.returned_up_to(False, place)),
            max(self._first[True], joiner.returned_up_to(True, place)),
        )

    def close(self) -> None:
        """Close the files."""
        self._close_older()
        if self._current >= 0:
            os.close(self._current)
            self._current = -1

    def _close_older(self) -> None:
        while self._older:
            os.close(self._older.pop())

    def history(self) -> Iterator[OutputLine]:
        """The selected lines that were there when this object was made, oldest first."""
        return (each for each in self.history_in_turns() if each is not PAUSE)

    def history_in_turns(self) -> Iterator[OutputLine]:
        """As `history`, with a `PAUSE` after a bounded amount of work, however few lines are selected."""
        tail = self._options.tail
        if self._resumes or tail is None or tail < 0:
            yield from self._records(min(self._first), cut=False)
        elif tail > 0:
            yield from self._tail(tail)

    def _tail(self, tail: int) -> Iterator[OutputLine]:
        """The last `tail` lines. Reads more and more of the end until there are enough."""
        window = self._first_window(min(tail, sys.maxsize - 2) + 2)
        while True:
            skipped = max(0, self._place - window)
            # One more than needed: the first may be half a line.
            newest = deque[list[OutputLine]](maxlen=min(tail, sys.maxsize - 1) + 1)
            yield from _collect_lines(self._records(skipped, cut=skipped > 0), newest)
            if skipped == 0 or len(newest) > tail:
                yield from chain.from_iterable(list(newest)[-tail:])
                return
            window = window * 4 if window >= CONTAINER_LOG_READ_BYTES else CONTAINER_LOG_READ_BYTES

    def _first_window(self, newlines: int) -> int:
        """The size of the end that has so many newlines. A whole block if that has fewer, or a line in parts."""
        fd, size = self._ranges[-1] if self._ranges else (-1, 0)
        begin = max(0, size - CONTAINER_LOG_READ_BYTES)
        block = os.pread(fd, size - begin, begin) if size else b""
        before, *lines = block.rsplit(b"\n", newlines)
        if len(lines) < newlines or b" stdout P" in block or b" stderr P" in block:
            return CONTAINER_LOG_READ_BYTES
        return len(block) - len(before)

    def _records(self, skip: int, *, cut: bool) -> Iterator[OutputLine]:
        """The history from the place `skip` on. If `cut`, that may be within a line."""
        joiner, rest, begin, skipped = LineJoiner(), b"", 0, 0
        since_ns = self._options.since_ns
        for fd, size in self._ranges:
            offset, old = max(0, skip - begin), old_prefix(fd)
            if offset < old.size <= size and old.before_ns <= since_ns and joiner.newest_ns < since_ns:
                joiner, rest, offset, cut = LineJoiner(), b"", old.size, False
            is_all_old = not skip
            while offset < size:
                block = os.pread(fd, min(CONTAINER_LOG_READ_BYTES, size - offset), offset)
                if not block:
                    break
                place = begin + offset - len(rest)
                offset += len(block)
                text, newline, rest = (rest + block).rpartition(b"\n")
                if cut and newline:
                    half, _, text = text.partition(b"\n")
                    place, cut = place + len(half) + 1, False
                if joiner.newest_ns < since_ns and are_before(text, since_ns):
                    _skip(text, place, joiner)
                    if is_all_old and not joiner.newest_ns:
                        old.size, old.before_ns = offset - len(rest), since_ns
                    skipped += 1
                    if skipped % SKIPPED_BLOCKS_PER_TURN:
                        continue
                else:
                    is_all_old = False
                    yield from self._wanted(text.split(b"\n"), place, joiner)
                yield PAUSE
            begin += size
        # `appended` completes a line that was cut off at the end of the current file.
        self._joiner, self._rest = joiner, rest
        yield from self._flushed()

    def _wanted(self, lines: list[bytes], place: int, joiner: LineJoiner) -> Iterator[OutputLine]:
        """The selected ones of the lines of the file that begin at `place`."""
        for text in lines:
            begin, place = place, place + len(text) + 1
            line = parse(text)
            if line is None or begin < self._first[line.stderr]:
                continue
            record = joiner.feed(line, begin)
            if record is not None and is_selected(record, self._options):
                yield self._with_cursor(record, place, joiner)

    def _flushed(self) -> Iterator[OutputLine]:
        for record in self._joiner.flush():
            if is_selected(record, self._options):
                yield self._with_cursor(record, self._place - len(self._rest), self._joiner)

    def _with_cursor(self, record: OutputLine, place: int, joiner: LineJoiner) -> OutputLine:
        return record._replace(cursor=self._cursor_at(place, joiner)) if self._options.follow else record

    def appended(self, flush: bool) -> list[OutputLine]:
        """The complete lines that were appended since the last call, up to a size limit.

        If there is nothing new and `flush` is set, it is what there is of a line whose end has not been written.
        """
        self._close_older()  # the history is over, and a file that rotation deletes must free its space
        place = self._place - len(self._rest)
        block = self._read()
        self.may_have_more = bool(block)
        if not block and flush:
            return list(self._flushed())
        *lines, self._rest = (self._rest + block).split(b"\n")
        return list(self._wanted(lines, place, self._joiner))

    def _read(self) -> bytes:
        """The next bytes. If the file is read to its end and there is a newer one, they come from that."""
        while True:
            if self._current < 0:
                self._current, self._offset = _open(self._path), 0
                if self._current < 0:
                    return b""
            rotated = not _is_at(self._path, self._current)
            block = os.pread(self._current, CONTAINER_LOG_READ_BYTES, self._offset)
            if block and not self._offset:
                self._add_file(self._current)
            self._offset += len(block)
            self._place += len(block)
            if block or not rotated:  # checked in this order, no line from before the rotation is missed
                return block
            ended, self._current, self._offset = self._current, _open_next(self._path, self._current), 0
            os.close(ended)


def _numbered(path: Path) -> list[Path]:
    """The numbered names of a log's files, the newest first."""
    return sorted(path.parent.glob(f"{path.name}.[0-9]*"), key=lambda each: int(each.suffix[1:]))


def _open_next(path: Path, ended: int) -> int:
    """Open the file that follows one, which may have been rotated too. Returns -1 for the current file."""
    with ExitStack() as opened:
        newer = -1
        for fd in map(_open, _numbered(path)):
            if fd < 0:
                continue
            opened.callback(os.close, fd)
            if os.path.sameopenfile(fd, ended):
                return os.dup(newer) if newer >= 0 else -1
            if os.fstat(fd).st_size:
                newer = fd
    return -1


def _skip(text: bytes, place: int, joiner: LineJoiner) -> None:
    """Pass over lines that nobody wants. Only the last one of each stream matters: it may be continued."""
    for stream in (b" stdout ", b" stderr "):
        end = len(text)
        while (found := text.rfind(stream, 0, end)) >= 0:
            end = text.rfind(b"\n", 0, found) + 1
            line = parse(text[end:].partition(b"\n")[0])
            if line is not None and line.stderr == (stream == b" stderr "):
                joiner.feed(line, place + end)
                break


def _collect_lines(records: Iterable[OutputLine], lines: deque[list[OutputLine]]) -> Iterator[OutputLine]:
    """Append each line to `lines`, as the list of its parts. Yields only the pauses."""
    unfinished: dict[bool, list[OutputLine]] = {}
    for record in records:
        if record is PAUSE:
            yield record
            continue
        line = unfinished.pop(record.stderr, None)
        if line is None:
            line = []
            lines.append(line)
        line.append(record)
        if record.partial:
            unfinished[record.stderr] = line


def _open(path: Path) -> int:
    try:
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return -1


def _is_at(path: Path, fd: int) -> bool:
    """Whether `path` still names the open file. If there is no file at the moment, that counts as yes."""
    try:
        here, there = os.stat(path), os.fstat(fd)
    except FileNotFoundError:
        return True
    return (here.st_dev, here.st_ino) == (there.st_dev, there.st_ino)
