"""The part of a container's log that was not sent yet. Its files are kept open, so deleting them loses nothing."""

import os
from collections import deque
from dataclasses import dataclass
from pathlib import Path

from agent.logs.cursors import FILE_HEAD_BYTES, LogCursors
from agent.logs.lines import LineJoiner, OutputLine, parse
from covey import limits

LOG_FORWARD_READ_BYTES = 16 * 1024  # what the event loop handles at once


@dataclass(slots=True)
class OpenLogFile:
    """A file of the log. It was read up to `offset`. `head` tells it from a later one with the same inode."""

    fd: int
    inode: int
    head: bytes
    offset: int = 0
    has_place: bool = False

    @property
    def unread_bytes(self) -> int:
        """How much follows the offset."""
        return max(0, os.fstat(self.fd).st_size - self.offset)

    def is_emptied(self) -> bool:
        """Whether rotation has used it again, as it does on a full disk."""
        return os.pread(self.fd, len(self.head), 0) != self.head

    def count_and_close(self) -> int:
        """Return the number of lines that were not read. It blocks: call it in a thread."""
        try:
            offsets = range(self.offset, self.offset + self.unread_bytes, 1 << 20)
            return sum(os.pread(self.fd, 1 << 20, offset).count(b"\n") for offset in offsets)
        finally:
            os.close(self.fd)


class Backlog:
    """Reads a log from where `save` has left it. `refresh` must be called more often than the log is rotated.

    `gaps` counts the files that were gone before they could be read or counted.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._cursor_path = path.with_name("forwarded")
        self._files = deque[OpenLogFile]()
        self._seen = deque[tuple[int, bytes]](maxlen=2 * limits.container_log_files_max)
        self._cursors = LogCursors()
        self._joiner = LineJoiner()
        self._rest = b""
        self._begin = 0  # the place of the first of the files
        self._first = (0, 0)  # the places before which stdout and stderr were sent by an earlier agent
        self._is_new = True
        self.gaps = 0

    @property
    def unread_bytes(self) -> int:
        """How much of the files is left."""
        return sum(file.unread_bytes for file in self._files)

    def refresh(self) -> None:
        """Open the files that are new. Raises OSError."""
        for file in [each for each in self._files if each.is_emptied()]:
            self._forget(file)
            os.close(file.fd)
            self.gaps += 1
        for file in reversed(self._open_new()):
            self._files.append(file)
            self._seen.append((file.inode, file.head))
        if self._is_new and self._files:
            self._resume()
            self._is_new = False

    def _open_new(self) -> list[OpenLogFile]:
        """Open the files after the last known one, the newest first. Empty ones are left for later."""
        found, last = list[OpenLogFile](), self._files[-1].inode if self._files else None
        try:
            for number in range(limits.container_log_files_max + 1):
                path = f"{self._path}.{number}" if number else str(self._path)
                try:
                    inode = os.stat(path).st_ino
                    if inode == last:
                        break
                    if all(inode != each.inode for each in found):
                        found += _open(path)
                except FileNotFoundError:
                    if number != 1:  # the current file may not have its second name yet
                        break
                if found and (found[-1].inode, found[-1].head) in self._seen:
                    os.close(found.pop().fd)
                    if found:
                        self.gaps += 1  # conmon replaces files faster than they get second names
                    break
        except OSError:
            for file in found:
                os.close(file.fd)
            raise
        return found

    def _resume(self) -> None:
        """Skip what an earlier agent has sent."""
        try:
            cursor = self._cursor_path.read_bytes()
        except FileNotFoundError:
            return
        cursors, place, sizes = LogCursors(), 0, [file.unread_bytes for file in self._files]
        for file, size in zip(self._files, sizes, strict=True):
            cursors.add_file(place, file.inode, file.head)
            place += size
        stdout, stderr = cursors.decode(cursor)
        if stdout is None and stderr is None:
            self.gaps += 1
        self._first = (stdout or 0, stderr or 0)
        skipped = min(self._first)
        for file, size in zip(self._files, sizes, strict=True):
            file.offset = min(size, skipped)
            skipped -= file.offset

    def take_deleted(self) -> list[OpenLogFile]:
        """Give up the files that rotation has deleted, but for the newest: a sender that keeps up is reading that."""
        deleted = [file for file in self._files if not os.fstat(file.fd).st_nlink][:-1]
        for file in deleted:
            self._forget(file)
        return deleted

    def take_all(self) -> list[OpenLogFile]:
        """Give up all files."""
        files, self._files = list(self._files), deque()
        return files

    def _forget(self, file: OpenLogFile) -> None:
        if file is self._files[0]:
            self._begin += file.offset
            self._rest, self._joiner = b"", LineJoiner()
        self._first = (0, 0)  # the places after it have changed
        self._files.remove(file)

    def read(self) -> list[OutputLine] | None:
        """Return the next lines, which may be none; None at the end of the files."""
        while self._files:
            file = self._files[0]
            block = os.pread(file.fd, LOG_FORWARD_READ_BYTES, file.offset)
            if not file.has_place:
                self._cursors.add_file(self._begin, file.inode, file.head)
                file.has_place = True
            if block:
                place = self._begin + file.offset - len(self._rest)
                file.offset += len(block)
                *lines, self._rest = (self._rest + block).split(b"\n")
                return self._joined(lines, place)
            if len(self._files) == 1:
                break
            self._begin += file.offset
            self._rest = b""  # cut off by a full disk
            os.close(self._files.popleft().fd)
        return None

    def _joined(self, lines: list[bytes], place: int) -> list[OutputLine]:
        found = list[OutputLine]()
        for text in lines:
            begin, place = place, place + len(text) + 1
            line = parse(text)
            if line and begin >= self._first[line.stderr] and (whole := self._joiner.feed(line, begin)):
                found.append(whole)
        return found

    def flush(self) -> list[OutputLine]:
        """Return the lines without an end, of a container that writes no more."""
        return [line._replace(partial=False) for line in self._joiner.flush()]

    def cursor(self) -> bytes:
        """Return where the log goes on after the lines that were returned."""
        place = self._begin + (self._files[0].offset if self._files else 0) - len(self._rest)
        stdout, stderr = (
            max(self._first[stream], self._joiner.returned_up_to(stream, place)) for stream in (False, True)
        )
        return self._cursors.encode(stdout, stderr)

    def save(self, cursor: bytes) -> None:
        """Keep a cursor for the next agent. One write of a fixed size, which a kill cannot tear. Raises OSError."""
        fd = os.open(self._cursor_path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            os.pwrite(fd, cursor, 0)
        finally:
            os.close(fd)


def _open(path: str) -> list[OpenLogFile]:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    found = list[OpenLogFile]()
    try:
        if len(head := os.pread(fd, FILE_HEAD_BYTES, 0)) == FILE_HEAD_BYTES:
            found.append(OpenLogFile(fd, os.fstat(fd).st_ino, head))
    finally:
        if not found:
            os.close(fd)
    return found
