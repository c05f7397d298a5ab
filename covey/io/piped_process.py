"""A program to which data is written, or from which it is read, by an event loop and without a thread."""

import fcntl
import os
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import suppress

from covey import limits
from covey.io.standard_streams import wait_ready

from .linux import is_linux
from .process import wait_ended, wait_readable
from .syscalls import memfd_create
from .waiting import within

PIECE_BYTES = 256 * 1024  # in one read; with 64 KiB, the backup of a volume takes more than twice as long


class PipedProcess:
    """Starts a program; `stdin` and `stdout` are `PIPE` or `DEVNULL`. Callers bound the waits, and must call `end`."""

    def __init__(
        self, argv: Sequence[str], *, stdin: int, stdout: int, env: Mapping[str, str] | None = None
    ) -> None:
        self._errors = _unnamed_file()
        try:
            self._child = subprocess.Popen(
                argv, stdin=stdin, stdout=stdout, stderr=self._errors, env=env, start_new_session=True
            )
        except OSError:
            os.close(self._errors)
            raise
        self._pipes = [pipe for pipe in (self._child.stdin, self._child.stdout) if pipe is not None]
        for pipe in self._pipes:
            os.set_blocking(pipe.fileno(), False)
            if is_linux():
                with suppress(PermissionError):  # a user other than root has a quota for pipes
                    fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, PIECE_BYTES)

    @property
    def pid(self) -> int:
        """The id of its process."""
        return self._child.pid

    async def read(self) -> bytes:
        """Return what it writes next; nothing at the end."""
        assert self._child.stdout is not None, "it has a pipe for that"
        await wait_readable(self._child.stdout.fileno())
        return os.read(self._child.stdout.fileno(), PIECE_BYTES)

    async def write(self, data: bytes) -> None:
        """Pass data to it. Raises BrokenPipeError if it reads no more."""
        assert self._child.stdin is not None, "it has a pipe for that"
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[os.write(self._child.stdin.fileno(), rest) :]
            except BlockingIOError:
                await wait_ready(self._child.stdin.fileno(), writing=True)

    def end_input(self) -> None:
        """Tell it that it has all the data."""
        if self._child.stdin is not None:
            self._child.stdin.close()

    def kill(self) -> None:
        """Kill it, if it still runs."""
        self._child.kill()

    async def wait(self) -> int:
        """Wait until it ends, and return its exit code."""
        return await wait_ended(self._child)

    def errors(self, most: int = limits.program_error_chars_max) -> str:
        """Return the beginning of what it has written to stderr."""
        return os.pread(self._errors, most, 0).decode(errors="replace").strip()

    async def end(self, grace_s: float, first: int = signal.SIGKILL) -> None:
        """If it still runs, send the signal `first`, and kill it after `grace_s`. One stuck in I/O is left behind.

        Its input stays open until then, so that it does not take what it has for the whole.
        """
        try:
            if self._child.poll() is None:
                self._child.send_signal(first)
                await within(grace_s, self.wait())
        finally:
            self._child.kill()
            for pipe in self._pipes:
                pipe.close()
            os.close(self._errors)
        if self._child.returncode is None and first != signal.SIGKILL:
            await within(grace_s, self.wait())


def _unnamed_file() -> int:
    if is_linux():
        return memfd_create("stderr")  # which also works on a full disk
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())
