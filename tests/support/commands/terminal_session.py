"""A program in a real terminal, as a person uses it."""

import fcntl
import os
import pty
import select
import signal
import struct
import subprocess
import termios
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from tests.support.waiting import TIMEOUT_S, wait_until


class TerminalSession:
    """`screen` is all that the program has written."""

    def __init__(self, argv: Sequence[str], environment: Mapping[str, str], rows: int, columns: int) -> None:
        self._fd, self._inner = pty.openpty()
        self.resize(rows, columns)
        self._settings = termios.tcgetattr(self._inner)
        self.screen = ""
        self.process = subprocess.Popen(
            argv,
            stdin=self._inner,
            stdout=self._inner,
            stderr=self._inner,
            env={**os.environ, **environment},
            start_new_session=True,
        )

    def type(self, text: str) -> None:
        """Type, without Enter."""
        os.write(self._fd, text.encode())

    def resize(self, rows: int, columns: int) -> None:
        """Change the size of the window. The kernel tells only programs whose terminal this is, so this does, too."""
        fcntl.ioctl(self._fd, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
        if hasattr(self, "process"):
            self.process.send_signal(signal.SIGWINCH)

    def expect(self, text: str) -> str:
        """Wait until the program has written this since the last time, and return what came before."""

        def written() -> bool:
            if select.select([self._fd], [], [], 0)[0]:
                self.screen += os.read(self._fd, 65536).decode(errors="replace")
            return text in self.screen

        wait_until(repr(text), written, TIMEOUT_S, lambda: repr(self.screen))
        before, _, self.screen = self.screen.partition(text)
        return before

    def end(self) -> int:
        """Wait for the program's end; returns its exit code. The terminal is as it was before."""
        code = self.process.wait(TIMEOUT_S)
        assert termios.tcgetattr(self._inner) == self._settings
        return code

    def close(self) -> None:
        """End the program, and close the terminal."""
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait(TIMEOUT_S)
        os.close(self._fd)
        os.close(self._inner)


@contextmanager
def in_terminal(
    argv: Sequence[str], environment: Mapping[str, str], rows: int = 30, columns: int = 100
) -> Iterator[TerminalSession]:
    """Run a program in a terminal."""
    session = TerminalSession(argv, environment, rows, columns)
    try:
        yield session
    finally:
        session.close()
