"""Reads the log files of a container: first the history, then what is appended. It blocks: use it in a thread."""

import os
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path

from agent.session.messages import LogSelection

from .lines import LineJoiner, OutputLine, is_selected, parse

CONTAINER_LOG_READ_BYTES = 64 * 1024


class LogFiles:
    """One container's log. `history` has the lines up to the moment when this object was made, `appended` those after it.

    Files are kept open, so that a rotation in between neither hides nor repeats a line.
    """

    def __init__(self, path: Path, options: LogSelection) -> None:
        self._path = path
        self._options = options
        self._joiner = LineJoiner()
        self._rest = b""
        self._current = _open(path)
        self._end = os.fstat(self._current).st_size if self._current >= 0 else 0
        self._offset = self._end
        numbers = sorted(
            (int(each.suffix[1:]) for each in path.parent.glob(f"{path.name}.[0-9]*")), reverse=True
        )
        self._older = [fd for number in numbers if (fd := _open_older(path, number)) >= 0]
        if self._current >= 0:
            self._older = [fd for fd in self._older if not _same(fd, self._current)]

    def close(self) -> None:
        """Close the files."""
        for fd in [*self._older, self._current]:
            if fd >= 0:
                os.close(fd)
        self._older, self._current = [], -1

    def history(self) -> Iterator[OutputLine]:
        """The selected lines that were there when this object was made, oldest first."""
        ranges = [(fd, os.fstat(fd).st_size) for fd in self._older]
        if self._current >= 0:
            ranges.append((self._current, self._end))
        tail = self._options.tail
        if tail is None or tail < 0:
            yield from self._records(ranges, 0)
        elif tail > 0:
            yield from self._tail(ranges, tail)

    def _tail(self, ranges: list[tuple[int, int]], tail: int) -> Iterator[OutputLine]:
        """The last `tail` lines. Reads more and more of the end until there are enough."""
        total = sum(size for _, size in ranges)
        window = CONTAINER_LOG_READ_BYTES
        while True:
            skipped = max(0, total - window)
            # One more than needed: the first may be half a line.
            newest = deque(_lines(self._records(ranges, skipped)), maxlen=min(tail, sys.maxsize - 1) + 1)
            if skipped == 0 or len(newest) > tail:
                yield from chain.from_iterable(list(newest)[-tail:])
                return
            window *= 4

    def _records(self, ranges: list[tuple[int, int]], skip: int) -> Iterator[OutputLine]:
        joiner, rest, cut = LineJoiner(), b"", skip > 0
        for fd, size in ranges:
            offset = min(skip, size)
            skip -= offset
            while offset < size:
                block = os.pread(fd, min(CONTAINER_LOG_READ_BYTES, size - offset), offset)
                if not block:
                    break
                offset += len(block)
                *lines, rest = (rest + block).split(b"\n")
                if cut and lines:
                    del lines[0]
                    cut = False
                yield from self._wanted(lines, joiner)
        yield from self._selected(joiner.flush())
        # `appended` completes a line that was cut off at the end of the current file.
        self._joiner, self._rest = joiner, rest

    def _wanted(self, lines: list[bytes], joiner: LineJoiner) -> Iterator[OutputLine]:
        parsed = filter(None, map(parse, lines))
        return self._selected(record for line in parsed if (record := joiner.feed(line)) is not None)

    def _selected(self, records: Iterable[OutputLine]) -> Iterator[OutputLine]:
        return (record for record in records if is_selected(record, self._options))

    def appended(self, flush: bool) -> list[OutputLine]:
        """The complete lines that were appended since the last call, up to a size limit.

        If there is nothing new and `flush` is set, it is what there is of a line whose end has not been written.
        """
        block = self._read()
        if not block and flush:
            return list(self._selected(self._joiner.flush()))
        *lines, self._rest = (self._rest + block).split(b"\n")
        return list(self._wanted(lines, self._joiner))

    def _read(self) -> bytes:
        """The next bytes. If the file is read to its end and there is a newer one, they come from that."""
        while True:
            if self._current < 0:
                self._current, self._offset = _open(self._path), 0
                if self._current < 0:
                    return b""
            rotated = not _is_at(self._path, self._current)
            block = os.pread(self._current, CONTAINER_LOG_READ_BYTES, self._offset)
            self._offset += len(block)
            if block or not rotated:  # checked in this order, no line from before the rotation is missed
                return block
            os.close(self._current)
            self._current = -1


def _lines(records: Iterable[OutputLine]) -> Iterator[list[OutputLine]]:
    """Each line as the list of its parts. A list grows after it was returned."""
    unfinished: dict[bool, list[OutputLine]] = {}
    for record in records:
        line = unfinished.pop(record.stderr, None)
        if line is None:
            line = []
            yield line
        line.append(record)
        if record.partial:
            unfinished[record.stderr] = line


def _open(path: Path) -> int:
    try:
        return os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return -1


def _open_older(path: Path, number: int) -> int:
    return _open(path.with_name(f"{path.name}.{number}"))


def _same(one: int, other: int) -> bool:
    return os.path.sameopenfile(one, other)


def _is_at(path: Path, fd: int) -> bool:
    """Whether `path` still names the open file. If there is no file at the moment, that counts as yes."""
    try:
        here, there = os.stat(path), os.fstat(fd)
    except FileNotFoundError:
        return True
    return (here.st_dev, here.st_ino) == (there.st_dev, there.st_ino)
