"""Running other programs from an event loop, without a shell, a thread or a pipe to drain.

Output goes to memory files rather than pipes: a program that leaves a daemon behind (conmon does) would
hold a pipe open for ever, and a pipe nobody reads stops its writer. The end is seen through a pidfd
(pidfd_open(2)), so no SIGCHLD handler is needed and no other code's children are reaped. Python starts
programs with vfork, which does not copy the caller's page tables.
"""

import asyncio
import errno
import io
import os
import shutil
import subprocess
from collections.abc import Callable, Container, Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from msgspec import Struct

from covey import limits
from covey.errors import Unavailable
from covey.io.linux import is_linux
from covey.io.syscalls import memfd_create, pidfd_open

_LOOKS_PER_TIMEOUT = 30  # at a program's progress
_EXIT_PERIOD_S = 0.02  # between checks whether a child has ended, where there is no pidfd
_OOM_SCORE_MAX = "1000"
_PLACES = ":".join(
    (
        "/usr/local/sbin",
        "/usr/local/bin",
        "/usr/sbin",
        "/usr/bin",
        "/sbin",
        "/bin",
        "/usr/libexec/podman",
        "/usr/lib/podman",
    )
)


class ProcessResult(Struct, frozen=True, gc=False):
    """A program that ended: its code (negative: the signal that killed it) and what it wrote."""

    code: int
    stdout: bytes
    stderr: bytes

    @property
    def stderr_tail(self) -> str:
        """The last lines of its stderr, for an error message."""
        return self.stderr.decode(errors="replace").strip()[-limits.program_error_chars_max :]

    @property
    def reason(self) -> str:
        """Why it failed, for an error message. Never empty: on a full disk, or when killed, a program may say nothing."""
        ended = f"was killed by signal {-self.code}" if self.code < 0 else f"exited with code {self.code}"
        return self.stderr_tail or f"it {ended} without a message"


class ProcessTimeout(Unavailable):
    """A program took too long and was killed. `stderr` is what it had written until then."""

    def __init__(self, message: str, stderr: bytes) -> None:
        super().__init__(message)
        self.stderr = stderr


def find_program(name: str) -> str | None:
    """Return the absolute path of a program, which is searched in the usual directories, not in PATH.

    This is done each time, because packages are installed and programs move while we run. Without Linux, this is no
    node, and the user's PATH counts.
    """
    return shutil.which(name, path=_PLACES if is_linux() else None)


def require_program(name: str, package: str) -> str:
    """Like `find_program`, but raises `Unavailable` with the name of the Debian package if it is not installed."""
    path = find_program(name)
    if path is None:
        raise Unavailable(f"the program {name} is not installed on this node; install the package {package}")
    return path


async def wait_readable(*fds: int) -> None:
    """Wait until one of `fds` is readable. A pidfd becomes readable when its process ends."""
    loop = asyncio.get_running_loop()
    ready: asyncio.Future[None] = loop.create_future()

    def fire() -> None:
        if not ready.done():
            ready.set_result(None)

    for fd in fds:
        loop.add_reader(fd, fire)
    try:
        await ready
    finally:
        for fd in fds:
            loop.remove_reader(fd)


async def run(
    argv: Sequence[str],
    *,
    timeout_s: float,
    env: Mapping[str, str] | None = None,
    pass_fds: Sequence[int] = (),
    advances: Callable[[int, bytes], bool] | None = None,
    on_start: Callable[[int], None] = lambda _pid: None,
    stdin: bytes = b"",
    expendable: bool = False,
) -> ProcessResult:
    """Run the command `argv`, whose first word is an absolute path, and return its output.

    Raises `Unavailable` if it cannot be started, and `ProcessTimeout` if it takes longer than `timeout_s`. Then, and on
    cancellation, the process is killed. Only the last `limits.program_output_bytes_max` of each output are kept.

    `advances(pid, stderr)` is called in a thread now and then. Whenever it returns True, `timeout_s` begins anew.
    `expendable`: see `make_expendable`.
    """
    with io.FileIO(memfd_create("stdout")) as stdout, io.FileIO(memfd_create("stderr")) as stderr:
        out, err = stdout.fileno(), stderr.fileno()
        with _holding(stdin) as source:
            child = _spawn(argv, source, out, err, env, pass_fds)
        try:
            if expendable:
                make_expendable(child.pid)
            on_start(child.pid)
            code = await _wait_advancing(child, err, timeout_s, advances)
        except TimeoutError:
            message = f"{argv[0]} did not finish within {timeout_s:g} s and was killed"
            raise ProcessTimeout(message, _content(err)) from None
        finally:
            if child.returncode is None:
                child.kill()
                child.wait()
        return ProcessResult(code, _content(out), _content(err))


def make_expendable(pid: int) -> None:
    """Have the kernel kill a process before any task if memory runs out. It would inherit coveyd's protection."""
    with suppress(FileNotFoundError, ProcessLookupError, PermissionError):  # no Linux, or it has ended
        Path(f"/proc/{pid}/oom_score_adj").write_text(_OOM_SCORE_MAX)


async def _wait_advancing(
    child: "subprocess.Popen[bytes]",
    err: int,
    timeout_s: float,
    advances: Callable[[int, bytes], bool] | None,
) -> int:
    """Return a child's exit code. Raises `TimeoutError` if it neither ends nor advances for `timeout_s`."""
    looks = _LOOKS_PER_TIMEOUT if advances else 1
    idle = 0
    while idle < looks:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s / looks):
                return await wait_ended(child)
        advanced = advances is not None and await asyncio.to_thread(advances, child.pid, _content(err))
        idle = 0 if advanced else idle + 1
    raise TimeoutError


def open_pidfd(pid: int) -> int:
    """Open a pidfd, which the caller closes. Raises `ProcessLookupError` if no process has this id.

    The id may belong to a thread of another process by now. The kernel has other errors for this case: EINVAL, and
    ENOENT since Linux 6.15.
    """
    try:
        return pidfd_open(pid)
    except OSError as error:
        if error.errno in (errno.EINVAL, errno.ENOENT):
            raise ProcessLookupError(errno.ESRCH, f"process {pid} is a thread of another") from None
        raise


def parent_of(pid: int) -> int:
    """Return the pid of a process's parent (proc(5)); 0 if the process is gone."""
    with suppress(OSError):
        return int(stat_after_name(pid)[1])
    return 0


def is_runnable(pid: int) -> bool:
    """Tell whether a process is running, or waits only for a processor."""
    with suppress(OSError):
        return stat_after_name(pid)[0] == "R"
    return False


def stat_after_name(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat from the third, the state (proc(5)). Raises OSError if the process is gone."""
    return Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()


def sockets_of(pid: int) -> Iterator[tuple[str, int]]:
    """Return the sockets of a process: the kernel's name of each, such as `socket:[123]`, and its file descriptor.

    Raises OSError if there is no such process, or if reading it is not permitted.
    """
    for each in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):  # it has just been closed
            name = os.readlink(each)
            if name.startswith("socket:"):
                yield name, int(each.name)


def process_with_socket(sockets: Container[str]) -> int:
    """Return the id of a process that has one of these sockets open, or 0 if none is visible."""
    for pid in sorted(int(each.name) for each in Path("/proc").glob("[0-9]*")):
        with suppress(OSError):  # it has just ended
            if any(name in sockets for name, _ in sockets_of(pid)):
                return pid
    return 0


async def wait_ended(child: "subprocess.Popen[bytes]") -> int:
    """Wait until a child process ends, reap it and return its exit code."""
    if not is_linux():
        while child.poll() is None:  # noqa: ASYNC110  no event announces it
            await asyncio.sleep(_EXIT_PERIOD_S)
        return child.wait()
    try:
        pidfd = open_pidfd(child.pid)
    except ProcessLookupError:  # it has been reaped already
        return child.wait()
    try:
        await wait_readable(pidfd)
    finally:
        os.close(pidfd)
    return child.wait()


@contextmanager
def _holding(data: bytes) -> Generator[int]:
    """Give the standard input for a program that is to read `data`."""
    if not data:
        yield subprocess.DEVNULL
        return
    with open(memfd_create("stdin"), "w+b") as source:
        source.write(data)
        source.seek(0)
        yield source.fileno()


def _spawn(
    argv: Sequence[str],
    source: int,
    out: int,
    err: int,
    env: Mapping[str, str] | None,
    pass_fds: Sequence[int],
) -> "subprocess.Popen[bytes]":
    try:
        return subprocess.Popen(
            argv,
            stdin=source,
            stdout=out,
            stderr=err,
            env=env,
            pass_fds=pass_fds,
            start_new_session=True,
        )
    except OSError as error:
        raise Unavailable(f"cannot start {argv[0]} on this node: {error.strerror}") from error


def _content(fd: int) -> bytes:
    size = os.fstat(fd).st_size
    return os.pread(fd, limits.program_output_bytes_max, max(0, size - limits.program_output_bytes_max))
