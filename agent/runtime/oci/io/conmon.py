"""Starts conmon, the small C program that is the parent of each container and outlives the agent.

The protocol (conmon 2.1, as podman and CRI-O use it): conmon waits for one byte on the pipe `_OCI_STARTPIPE`, so that
its cgroup can be set first. Then it forks into the background, runs `RUNTIME create`, and writes one JSON line to
`_OCI_SYNCPIPE`: `{"data": PID}` or `{"data": -1, "message": ...}`. It writes the log, `oom` and the exit code to files.
A line `2 0 0` in the fifo `ctl` makes it begin a new log file, and `1 ROWS COLUMNS` resize the terminal.
"""

import asyncio
import io
import os
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from msgspec import Struct

from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.host_info import process_start
from agent.runtime.oci.interpreter import require_interpreter
from agent.runtime.oci.runtime_errors import (
    ENDED_BEFORE_START,
    early_cause,
    error_message,
    is_about_program,
    is_missing_program,
)
from agent.runtime.runtime import CommandNotStarted, Container
from covey import limits
from covey.errors import CoveyError, InvalidArgument, Unavailable
from covey.io.files import try_writing
from covey.io.process import wait_ended, wait_readable
from covey.model.one_offs import NO_COMMAND, NOT_EXECUTABLE

from .log_rotation import keep_current

_REOPEN_LOG = b"2 0 0\n"
_SYNC_BYTES_MAX = 64 * 1024


class _Answer(Struct):
    """conmon's line on the sync pipe. Older versions write `pid` instead of `data`."""

    data: int = -1
    pid: int = -1
    message: str = ""


def conmon_argv(
    conmon: str,
    runtime: Sequence[str],
    bundle: Bundle,
    record: ContainerRecord,
    *,
    by_systemd: bool,
    tty: bool = False,
    open_stdin: bool = False,
    stdin_once: bool = False,
) -> Sequence[str]:
    """The command line of conmon for one container. `runtime` is the OCI runtime with its options.

    With `tty`, conmon holds the terminal of the container's command, and logs what is written there. The other
    two are as in `ContainerSpec`.
    """
    here = str(bundle.directory)
    argv = [conmon, "--api-version", "1", "-c", bundle.id, "-u", bundle.id, "-n", bundle.id]
    argv += ["-r", runtime[0], "-b", here, "-p", str(bundle.pid), "-P", str(bundle.conmon_pid)]
    argv += ["--exit-dir", str(bundle.exit_dir), "--full-attach", "--no-sync-log"]
    argv += ["-l", f"k8s-file:{bundle.log}" if record.log_files else "none"]
    if record.log_files and record.log_bytes_max:
        # A limit for the time when no agent is running. The count does not restart with a new file: see log_rotation.py.
        argv += ["--log-size-max", str(limits.container_log_overrun * record.log_bytes_max)]
    if by_systemd:
        argv.append("-s")
    if tty:
        argv.append("-t")
    if open_stdin:
        argv += ["--stdin"] if stdin_once and not tty else ["--stdin", "--leave-stdin-open"]
    for argument in runtime[1:]:
        argv += ["--runtime-arg", argument]
    return argv


async def launch(argv: Sequence[str], directory: Path, place: Callable[[int], None]) -> int:
    """Run conmon in the container's `directory`. Returns the container's pid on the host once it is created.

    `place(pid)` is called in a thread while conmon still waits, to move it into a cgroup: that takes milliseconds, in
    which the kernel only waits. If the OCI runtime fails, raises the error that `explain` makes of its message.
    """
    container_id = directory.name
    start_read, start_write = os.pipe()
    sync_read = sync_write = -1
    try:
        sync_read, sync_write = os.pipe()
        child = _spawn(argv, directory, start_read, sync_write)
        os.close(start_read)
        os.close(sync_write)
        start_read = sync_write = -1
        try:
            await asyncio.to_thread(place, child.pid)
            os.write(start_write, b"\0")
            async with asyncio.timeout(limits.container_create_timeout_s):
                await wait_ended(child)  # it ends at once: conmon continues in the background
                line = await _line(sync_read)
        except TimeoutError:
            raise Unavailable(
                f"container {container_id} could not be created within {limits.container_create_timeout_s:g} s; "
                "check the node's load"
            ) from None
        finally:
            if child.returncode is None:
                child.kill()
                child.wait()
    finally:
        for fd in (start_read, start_write, sync_read, sync_write):
            if fd >= 0:
                os.close(fd)
    return _pid(line, container_id)


def reopen_log(control: str) -> bool:
    """Tell conmon to begin a new log file. Returns False if conmon is not running."""
    return _tell(control, _REOPEN_LOG)


def resize_terminal(control: str, rows: int, columns: int) -> None:
    """Tell conmon the size of the container's terminal."""
    _tell(control, b"1 %d %d\n" % (rows, columns))


def _tell(control: str, line: bytes) -> bool:
    try:
        fd = os.open(control, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:  # ENXIO: nobody reads the fifo; ENOENT: conmon never started
        return False
    try:
        os.write(fd, line)
    finally:
        os.close(fd)
    return True


def explain(container_id: str, output: str) -> CoveyError:
    """The error that the OCI runtime's output means: `InvalidArgument` for an error of the user, else `Unavailable`."""
    text = error_message(output.strip().rpartition("\n")[2])
    lowered = text.lower()
    above_the_hosts_limit = "rlimit" in lowered and "operation not permitted" in lowered
    if above_the_hosts_limit or any(phrase in lowered for phrase in _OF_THE_HOST):
        return Unavailable(f"container {container_id}: the node cannot create it: {text}")
    if any(phrase in lowered for phrase in _OF_THE_USER):
        message = f"container {container_id} cannot be created: {text}"
        if is_about_program(text):
            return CommandNotStarted(NO_COMMAND if is_missing_program(text) else NOT_EXECUTABLE, message)
        return InvalidArgument(message)
    if cause := early_cause(output):
        text += f" ({cause})"
    return Unavailable(f"container {container_id}: the OCI runtime failed: {text or 'no error message'}")


def not_created(directory: Path, error: CoveyError | OSError) -> CoveyError:
    """The error for a container that could not be created. On a full disk, conmon ends without a word."""
    reason = str(error) or repr(error)
    if (of_disk := try_writing(directory, limits.disk_free_bytes_min)) is not None:
        reason = f"the node's disk cannot be written: {of_disk.strerror} ({reason})"
    elif isinstance(error, CoveyError):
        return error
    return Unavailable(f"container {directory.name} cannot be created: {reason}")


_OF_THE_HOST = (
    "no space left",
    "disk quota exceeded",
    "cannot allocate memory",
    "too many open files",
    "resource temporarily unavailable",
)
_OF_THE_USER = (
    "executable file not found",
    "exec:",
    "open executable",
    "is not a regular file",
    "is not executable",
    "error during container init",
    "no such file or directory",
    "permission denied",
    "not a directory",
    "chdir",
    "sysctl",
    "invalid argument",
    "memory limit too low",
    "rlimit",
)


def _spawn(argv: Sequence[str], directory: Path, start: int, sync: int) -> "subprocess.Popen[bytes]":
    environment = {
        "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
        "_OCI_STARTPIPE": str(start),
        "_OCI_SYNCPIPE": str(sync),
    }
    try:
        return subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=environment,
            cwd=directory,  # it writes the file `oom` to its working directory
            pass_fds=(start, sync),
            start_new_session=True,
        )
    except OSError as error:
        raise Unavailable(f"{argv[0]} cannot be started on this node: {error.strerror}") from error


async def _line(fd: int) -> bytes:
    """Read up to a newline or the end of the pipe."""
    os.set_blocking(fd, False)
    data = b""
    while b"\n" not in data and len(data) < _SYNC_BYTES_MAX:
        await wait_readable(fd)
        more = os.read(fd, _SYNC_BYTES_MAX)
        if not more:
            break
        data += more
    return data.partition(b"\n")[0]


def _pid(line: bytes, container_id: str) -> int:
    try:
        answer = msgspec.json.decode(line, type=_Answer)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise Unavailable(
            f"container {container_id}: conmon exited without a valid answer ({line!r})"
        ) from None
    pid = max(answer.pid, answer.data)
    if pid <= 0:
        raise explain(container_id, answer.message)
    return pid


def record_created(
    bundle: Bundle, record: ContainerRecord, container: Container, pid: int
) -> ContainerRecord:
    """Record the processes of a new container. It blocks: call it in a thread."""
    require_interpreter(Path(f"/proc/{pid}/root"), container)
    if container.spec.userns_mode:
        _open_up_pipes(pid)
    conmon_pid = bundle.read_pid(bundle.conmon_pid)
    record = msgspec.structs.replace(
        record,
        phase=RecordedPhase.CREATED,
        pid=pid,
        pid_start=process_start(pid),
        conmon_pid=conmon_pid,
        conmon_start=process_start(conmon_pid),
    )
    bundle.write_record(record)
    keep_current(bundle, record)
    return record


def _open_up_pipes(pid: int) -> None:
    """Let a container open its streams as /dev/stdout. In a user namespace, the OCI runtime cannot change their owner."""
    for stream in (Path(f"/proc/{pid}/fd/{number}") for number in range(3)):
        if stream.is_fifo():
            stream.chmod(0o666)


async def start_by_fifo(fifo: Path, pidfd: int) -> str:
    """Have a container run its command; returns why it did not, or nothing.

    The container's first process waits until somebody opens the fifo, writes one byte to it, and goes on. Without the
    fifo, the container counts as started. `pidfd` is that of this process; -1 if it has ended.
    `runc start` does the same, but takes 6 to 8 ms of processor time.
    """
    if pidfd < 0:
        return ENDED_BEFORE_START
    process = os.dup(pidfd)
    try:
        with io.FileIO(os.open(fifo, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)) as reader:
            os.unlink(fifo)
            async with asyncio.timeout(limits.container_create_timeout_s):
                await wait_readable(reader.fileno(), process)
            # Its process may also have ended after its start.
            return "" if os.read(reader.fileno(), 1) else ENDED_BEFORE_START
    except TimeoutError:
        timeout = f"{limits.container_create_timeout_s:g} s"
        raise Unavailable(
            f"container {fifo.parent.name} did not start within {timeout}; check the node's load"
        ) from None
    finally:
        os.close(process)
