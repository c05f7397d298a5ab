"""Connects to a socket of another machine through the system's ssh command, as `docker` does.

`ssh HOST covey system dial-stdio PROCESS` joins its input and output with the socket of the manager, coveyd or the agent.
gRPC can only connect to a socket, so there is one on this side, too, in a private directory, for one connection.

The sockets are root's. If that is why another user was refused, a second login runs the same command through sudo. This
side decides so, because the `covey` over there may be older.
"""

import asyncio
import os
import shlex
import shutil
import signal
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from tempfile import gettempdirb

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.cleanup import temporary_directory
from covey.io.waiting import cancel_and_wait, within

from .host import DEFAULT_HOST
from .remote_address import RemoteAddress
from .ssh_logins import SSH_FAILED, note_failed_login, pause_after_failed_login, sharing_options

_TUNNEL_READ_BYTES = 64 * 1024
_SOCKET_PARENT_BYTES_MAX = 70  # the whole path of a socket has at most 104 bytes on macOS, and 108 on Linux
_SSH_END_TIMEOUT_S = 5.0  # a ProxyCommand can outlive ssh, and keep its pipes open

# An alias may be meant for interactive logins, of which one may be open.
_NOT_INTERACTIVE = ("RemoteCommand=none", "ExitOnForwardFailure=no")
# ssh shares our terminal, for its prompts. Ctrl-C must not end it: commands need the tunnel to pass that on.
_IGNORING_KEYS = ("/bin/sh", "-c", 'trap "" INT QUIT; exec "$@"', "sh")

READY = b"covey: connected\n"
"""What `dial-stdio` writes first. Login scripts may have written something before."""

_REFUSED = 1  # the exit code of `covey` if it was refused something

SUDO_REMEDY = "log in as root, or let this user run sudo without a password (NOPASSWD in sudoers)"

_TRYING_SUDO = b"covey: trying sudo\n"
_THROUGH_SUDO = f"""
socket=${{COVEY_HOST:-{DEFAULT_HOST}}}
socket=${{socket#unix://}}
{{ [ -d "${{socket%/*}}" ] && [ ! -x "${{socket%/*}}" ]; }} || {{ [ -e "$socket" ] && [ ! -w "$socket" ]; }} || exit 1
echo {_TRYING_SUDO.decode().strip()}
sudo -n covey ${{COVEY_HOST:+-H "$COVEY_HOST"}} system dial-stdio "$0" && exit
code=$?
sudo -n true 2>/dev/null && exit $code
echo "only root can use $socket; {SUDO_REMEDY}" >&2
exit 1
"""

_needed_sudo = set[RemoteAddress]()  # so that a command with many connections is refused only once
_batch_options = set[str]()

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class _SudoNotTriedError(Exception):
    """The socket does not refuse the user, so sudo would not help."""


def never_prompt() -> None:
    """Make each later ssh of this process fail where it would ask. Without a terminal, it would try empty passwords."""
    _batch_options.add("BatchMode=yes")


def ssh_to(
    address: RemoteAddress, *remote: str, options: Sequence[str] = (), shared: bool = True
) -> list[str]:
    """Return the ssh command that has a host's shell run `remote`.

    Nothing of the address can be an option: see `RemoteAddress`, and the `--`. One that is printed is not `shared`.
    """
    flags = ["-T"]
    for option in (
        f"ConnectTimeout={limits.ssh_connect_timeout_s}",
        *options,
        *_batch_options,
        *(_NOT_INTERACTIVE + sharing_options() if shared else ()),
    ):
        flags += ["-o", option]
    flags += ["-l", address.user] if address.user else []
    flags += ["-p", str(address.port)] if address.port else []
    return ["ssh", *flags, "--", address.name, *remote]


def ssh_command(address: RemoteAddress, process: str) -> list[str]:
    """Return the command that connects to a process."""
    return ssh_to(address, "covey", "system", "dial-stdio", process)


async def log_in(address: RemoteAddress) -> str:
    """Make the connection that later commands share, while ssh can ask on the terminal. Returns why that has failed."""
    try:
        ssh = await asyncio.create_subprocess_exec(
            *ssh_to(address, "true"), stdin=DEVNULL, stdout=DEVNULL, stderr=PIPE
        )
    except OSError as error:
        return f"cannot run ssh: {error.strerror}"
    words = bytearray()
    listening = asyncio.create_task(_keep_end(ssh, words))
    try:
        if not await within(limits.ssh_login_timeout_s, asyncio.gather(listening, ssh.wait())):
            return f"ssh did not connect within {limits.ssh_login_timeout_s:g} s"
    finally:
        await end_ssh(ssh, signal.SIGTERM, listening)
    return (
        (words.decode(errors="replace").strip() or "ssh has failed") if ssh.returncode == SSH_FAILED else ""
    )


@asynccontextmanager
async def open_tunnel(address: RemoteAddress, process: str) -> AsyncIterator[Path]:
    """Connect to a process on another machine, and yield the path of a socket for it.

    Raises `Unavailable` with the words of ssh, or `FailedPrecondition` with those of the `covey` over there.
    """
    async with AsyncExitStack() as stack:
        yield await _connect(stack, address, process)


async def _connect(stack: AsyncExitStack, address: RemoteAddress, process: str) -> Path:
    if address in _needed_sudo:
        with suppress(_SudoNotTriedError):
            return await stack.enter_async_context(_tunnel(address, process, sudo=True))
    try:
        return await stack.enter_async_context(_tunnel(address, process, sudo=False))
    except FailedPrecondition:
        if address.user != "root":
            with suppress(_SudoNotTriedError):
                path = await stack.enter_async_context(_tunnel(address, process, sudo=True))
                _needed_sudo.add(address)
                return path
        raise


@asynccontextmanager
async def _tunnel(address: RemoteAddress, process: str, *, sudo: bool) -> AsyncIterator[Path]:
    await pause_after_failed_login(address)
    through_sudo = ssh_to(address, shlex.join(["sh", "-c", _THROUGH_SUDO, process]))
    if not shutil.which("ssh"):
        raise Unavailable(f"{address}: cannot run ssh: it is not in PATH; install an ssh client")
    command = through_sudo if sudo else ssh_command(address, process)
    ssh = await asyncio.create_subprocess_exec(
        *_IGNORING_KEYS, *command, stdin=PIPE, stdout=PIPE, stderr=PIPE
    )
    assert ssh.stdin is not None
    assert ssh.stdout is not None
    words = bytearray()
    listening = asyncio.create_task(_keep_end(ssh, words))
    joined = list[asyncio.Task[None]]()
    try:
        await _wait_ready(address, ssh, listening, words, sudo)
        far = ssh.stdout, ssh.stdin

        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            server.close()
            joined.append(asyncio.create_task(join_streams((reader, writer), far)))

        fits = len(gettempdirb()) <= _SOCKET_PARENT_BYTES_MAX
        with temporary_directory(prefix="covey-ssh-", parent=None if fits else "/tmp") as directory:  # noqa: S108
            path = directory / "socket"
            server = await asyncio.start_unix_server(accept, path)
            try:
                yield path
            finally:
                server.close()
    finally:
        ssh.stdin.close()
        await end_ssh(ssh, signal.SIGTERM, listening, *joined)


async def end_ssh(ssh: Process, number: signal.Signals, *readers: asyncio.Task[None]) -> None:
    """End ssh and its readers, and discard the rest of its output: asyncio closes a pipe only at its end."""
    if ssh.returncode is None:
        with suppress(ProcessLookupError):
            os.kill(ssh.pid, number)  # `send_signal` would take the exit code away from asyncio
    await cancel_and_wait(*readers)
    rest = (pipe.read() for pipe in (ssh.stdout, ssh.stderr) if pipe)
    await within(_SSH_END_TIMEOUT_S, asyncio.gather(*rest, ssh.wait()))


async def _wait_ready(
    address: RemoteAddress, ssh: Process, listening: asyncio.Task[None], words: bytearray, sudo: bool
) -> None:
    """Wait until the other side is connected. ssh may ask for a password meanwhile."""
    assert ssh.stdout is not None
    try:
        async with asyncio.timeout(limits.ssh_login_timeout_s):
            try:
                await ssh.stdout.readuntil(READY)
                return
            except (asyncio.IncompleteReadError, asyncio.LimitOverrunError) as error:
                code = await ssh.wait()
                printed = error.partial if isinstance(error, asyncio.IncompleteReadError) else b""
    except TimeoutError:
        raise Unavailable(f"{address}: ssh did not connect within {limits.ssh_login_timeout_s:g} s") from None
    if code == SSH_FAILED:
        note_failed_login(address)
    if sudo and _TRYING_SUDO not in printed:
        raise _SudoNotTriedError
    await listening
    message = words.decode(errors="replace").strip().removeprefix("Error: ")
    problem = f"{address}: {message or f'ssh exited with code {code}'}"
    raise (FailedPrecondition if code == _REFUSED else Unavailable)(problem)


async def _keep_end(ssh: Process, words: bytearray) -> None:
    """Read the error output, so that ssh never waits, and keep its end."""
    assert ssh.stderr is not None
    while piece := await ssh.stderr.read(_TUNNEL_READ_BYTES):
        words += piece
        del words[: -limits.program_error_chars_max]


async def join_streams(one: Stream, other: Stream) -> None:
    """Copy both ways until one side ends, then close both."""
    tasks = [asyncio.create_task(_copy(one[0], other[1])), asyncio.create_task(_copy(other[0], one[1]))]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel_and_wait(*tasks)
        for _, writer in (one, other):
            writer.close()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(ConnectionError):
        while piece := await reader.read(_TUNNEL_READ_BYTES):
            writer.write(piece)
            await writer.drain()
