"""Writes the lines of logs to stdout and stderr."""

from typing import BinaryIO

from covey.client.views import LogLine


class LogWriter:
    """Writes lines, and joins those that come in parts.

    A line whose end is missing is ended when another source writes to the same file. `same_file` tells whether stdout
    and stderr go to one.
    """

    def __init__(self, stdout: BinaryIO, stderr: BinaryIO, same_file: bool) -> None:
        self._files = (stdout, stderr)
        self._same_file = same_file
        self._unfinished: dict[bool, tuple[str, bool]] = {}

    def write(self, line: LogLine, begin: bytes) -> None:
        """Write `line`, which gets `begin` in front unless it continues the last one.

        The output of containers is not always text, so the bytes are written unchanged.
        """
        file, source = line.stderr and not self._same_file, (line.task_id, line.stderr)
        if self._unfinished.get(file) == source:
            del self._unfinished[file]
            begin = b""
        elif file in self._unfinished:
            self._end(file)
        if line.partial:
            self._unfinished[file] = source
        output = self._files[line.stderr]
        output.write(begin + line.data + (b"" if line.partial else b"\n"))
        output.flush()

    def end_lines(self) -> None:
        """End the lines whose end is missing."""
        for file in tuple(self._unfinished):
            self._end(file)

    def _end(self, file: bool) -> None:
        output = self._files[self._unfinished.pop(file)[1]]
        output.write(b"\n")
        output.flush()
