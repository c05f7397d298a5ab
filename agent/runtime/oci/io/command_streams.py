"""The streams of a command in a container: pipes, or a terminal.

Nothing is read before somebody wants it, so a command whose output nobody reads waits, and takes no memory here.
"""

import asyncio
import errno
import fcntl
import os
import socket
import struct
import termios
from collections.abc import AsyncGenerator, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey import limits
from covey.io.process import wait_readable
from covey.io.waiting import cancel_and_wait

_SIZE_MAX = 0xFFFF
_PIPE_BYTES_MAX = 1024 * 1024  # to which a process can enlarge a pipe (pipe(7))
_BULK_BYTES = 32 * 1024  # half of a new pipe; one through which so much passes at once is enlarged
_NAME_BYTES_MAX = 4096  # of the name that comes with a terminal

_READ_BYTES = 64 * 1024
_OVERFLOW_PAUSE_S = 0.01  # a command that writes more than is kept is slowed down


def _pipe() -> tuple[int, int]:
    """A pipe that any holder can open as /dev/stdout: in a user namespace, the OCI runtime cannot change its owner."""
    ends = os.pipe2(os.O_CLOEXEC)
    os.fchmod(ends[0], 0o666)
    return ends


class CommandOutput:
    """Keeps the beginning and the end of what comes through a pipe. Long output is read slowly."""

    def __init__(self) -> None:
        self._kept = self._end = b""
        self._fd = -1
        self._pausing: asyncio.TimerHandle | None = None

    @contextmanager
    def follow(self) -> Iterator[int]:
        """Yield the end to write to, which is closed after the block. Read from the other end, until `close`."""
        self._fd, writing = _pipe()
        os.set_blocking(self._fd, False)
        asyncio.get_running_loop().add_reader(self._fd, self._read)
        try:
            yield writing
        finally:
            os.close(writing)

    @property
    def end(self) -> str:
        """The end of the output so far."""
        for _ in range(_PIPE_BYTES_MAX // _READ_BYTES):
            if self._fd < 0 or not self._take():
                break
        return self._end.decode(errors="replace")

    @property
    def beginning(self) -> str:
        """The beginning of the output."""
        while self._fd >= 0 and len(self._kept) < limits.exec_output_bytes_max and self._take():
            pass
        return self._kept.decode(errors="replace")

    def close(self) -> None:
        """Close the pipe."""
        if self._fd >= 0:
            asyncio.get_running_loop().remove_reader(self._fd)
            os.close(self._fd)
            self._fd = -1
        if self._pausing is not None:
            self._pausing.cancel()

    def _read(self) -> None:
        loop = asyncio.get_running_loop()
        if not self._take():
            loop.remove_reader(self._fd)
        elif len(self._kept) >= limits.exec_output_bytes_max:
            loop.remove_reader(self._fd)
            self._pausing = loop.call_later(_OVERFLOW_PAUSE_S, loop.add_reader, self._fd, self._read)

    def _take(self) -> bool:
        """Read once. Returns False if there is nothing now, or nothing more will come."""
        try:
            data = os.read(self._fd, _READ_BYTES)
        except BlockingIOError:
            return False
        self._kept += data[: limits.exec_output_bytes_max - len(self._kept)]
        self._end = (self._end + data)[-limits.exec_output_bytes_max :]
        return bool(data)


class CommandStreams:
    """Our ends of the streams. `given` are the ends of the command: stdin, stdout and stderr.

    A terminal belongs to the container, so the OCI runtime makes it, and sends its other end to the socket `console`.
    Then only the runtime's own errors come through the pipes.
    """

    def __init__(self, *, interactive: bool, console: Path | None) -> None:
        self._interactive = interactive
        self._listener = _listen(console) if console else None
        self._terminal = -1
        ends = list[int]()
        try:
            for _ in range(3):
                ends += _pipe()
        except OSError:
            for fd in ends:
                os.close(fd)
            if self._listener is not None:
                self._listener.close()
            raise
        stdin, self._inlet, out, stdout, err, stderr = ends
        self._outlets = {out: False, err: console is None}
        self.given = (stdin, stdout, stderr)
        for fd in (self._inlet, *self._outlets):
            os.set_blocking(fd, False)
        if console or not interactive:
            self.end_input()

    def close_given(self) -> None:
        """Close the command's ends once it has them."""
        for fd in self.given:
            os.close(fd)
        self.given = (-1, -1, -1)

    def receive_terminal(self) -> None:
        """Take the terminal, if there is one. The OCI runtime has sent it before it reports the command's pid."""
        if self._listener is None:
            return
        with suppress(BlockingIOError), self._listener.accept()[0] as connection:  # it may have failed before
            connection.setblocking(False)
            for self._terminal in socket.recv_fds(connection, _NAME_BYTES_MAX, 1)[1]:
                os.set_inheritable(self._terminal, False)
                os.set_blocking(self._terminal, False)
                # Copies, because the command is hung up once all are closed.
                self._outlets[os.dup(self._terminal)] = False
                self._inlet = os.dup(self._terminal) if self._interactive else -1

    async def output(self, over: "asyncio.Future[None]") -> AsyncGenerator[tuple[bytes, bool], None]:
        """Yield what is written, and whether it is stderr. The two take turns.

        Others may keep the streams open for ever. Once `over` is done, only what they can hold at that time is read.
        """
        left = 2 * _PIPE_BYTES_MAX
        while self._outlets and left > 0:
            idle, last = True, over.done()
            for fd, stderr in list(self._outlets.items()):
                data = _read(fd)
                idle = idle and data is None
                if data:
                    left -= len(data) if last else 0
                    yield data, stderr
                elif data is not None:
                    del self._outlets[fd]
                    os.close(fd)
            if idle and last:
                return
            if idle:
                await _any_readable(self._outlets, over)

    async def write(self, data: bytes) -> None:
        """Write all of `data`. What nobody can read any more is dropped."""
        left = memoryview(data)
        if self._inlet >= 0:
            _enlarge_for(self._inlet, data)
        while left and self._inlet >= 0:
            try:
                left = left[os.write(self._inlet, left) :]
            except BlockingIOError:
                await _writable(self._inlet)
            except OSError:  # the other end is closed
                self.end_input()

    def end_input(self) -> None:
        """Close the command's stdin. Its terminal stays open, as others read it."""
        if self._inlet >= 0:
            os.close(self._inlet)
            self._inlet = -1

    def resize(self, rows: int, columns: int) -> None:
        """Change the size of the terminal, if there is one. The kernel tells the command."""
        if self._terminal >= 0:
            size = struct.pack("HHHH", min(rows, _SIZE_MAX), min(columns, _SIZE_MAX), 0, 0)
            fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, size)

    def close(self) -> None:
        """Close everything."""
        self.end_input()
        for fd in (self._terminal, *self._outlets, *self.given):
            if fd >= 0:
                os.close(fd)
        self._terminal, self.given = -1, (-1, -1, -1)
        self._outlets.clear()
        if self._listener is not None:
            self._listener.close()


def _listen(path: Path) -> socket.socket:
    """Listen at `path`, which may be longer than the 108 bytes of a socket's address (unix(7))."""
    directory = os.open(path.parent, os.O_PATH | os.O_CLOEXEC)
    try:
        listener = socket.create_server(f"/proc/self/fd/{directory}/{path.name}", family=socket.AF_UNIX)
    finally:
        os.close(directory)
    listener.setblocking(False)
    return listener


def _read(fd: int) -> bytes | None:
    """Read what there is. Returns None if there is nothing now, and no bytes at the end."""
    try:
        data = os.read(fd, limits.archive_message_bytes)
    except BlockingIOError:
        return None
    except OSError as error:
        if error.errno == errno.EIO:  # the other end of a terminal is closed
            return b""
        raise
    _enlarge_for(fd, data)
    return data


def _enlarge_for(fd: int, data: bytes) -> None:
    """Let a pipe that carries much hold a whole message, or each 64 KiB would need one of their own.

    Others stay small, as all pipes of root share one allowance, also those in containers (pipe-user-pages-soft, pipe(7)).
    """
    if len(data) >= _BULK_BYTES:
        with suppress(OSError):  # it is a terminal, or the host allows no more
            if fcntl.fcntl(fd, fcntl.F_GETPIPE_SZ) < limits.archive_message_bytes:
                fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, limits.archive_message_bytes)


async def _any_readable(fds: Iterable[int], over: "asyncio.Future[None]") -> None:
    waiting = [asyncio.ensure_future(wait_readable(fd)) for fd in fds]
    try:
        await asyncio.wait([*waiting, over], return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel_and_wait(*waiting)


async def _writable(fd: int) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_writer(fd, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_writer(fd)
