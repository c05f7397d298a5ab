"""Connects to a socket of another machine through the system's ssh command, as `docker` does.

`ssh HOST covey system dial-stdio PROCESS` joins its input and output with the socket of the manager, coveyd or the agent.
gRPC can only connect to a socket, so there is one on this side, too, in a private directory, for one connection.
"""

import asyncio
import os
import signal
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import cancel_and_wait

from .remote_address import RemoteAddress

_TUNNEL_READ_BYTES = 64 * 1024

READY = b"covey: connected\n"
"""What `dial-stdio` writes first. Login scripts may have written something before."""

_REFUSED = 1  # the exit code of `covey` if it was refused something; ssh's own errors have 255

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def ssh_command(address: RemoteAddress, process: str) -> list[str]:
    """Return the command. Nothing of the address can be an option: see `RemoteAddress`, and the `--`."""
    options = ["-T", "-o", f"ConnectTimeout={limits.ssh_connect_timeout_s}"]
    options += ["-l", address.user] if address.user else []
    options += ["-p", str(address.port)] if address.port else []
    return ["ssh", *options, "--", address.name, "covey", "system", "dial-stdio", process]


@asynccontextmanager
async def open_tunnel(address: RemoteAddress, process: str) -> AsyncIterator[Path]:
    """Connect to a process on another machine, and yield the path of a socket for it.

    Raises `Unavailable` with the words of ssh, or `FailedPrecondition` with those of the `covey` over there.
    """
    try:
        ssh = await asyncio.create_subprocess_exec(
            *ssh_command(address, process), stdin=PIPE, stdout=PIPE, stderr=PIPE
        )
    except OSError as error:
        raise Unavailable(f"{address}: cannot run ssh: {error.strerror}; install an ssh client") from error
    assert ssh.stdin is not None
    assert ssh.stdout is not None
    words = bytearray()
    listening = asyncio.create_task(_keep_end(ssh, words))
    joined = list[asyncio.Task[None]]()
    try:
        await _wait_ready(address, ssh, listening, words)
        far = ssh.stdout, ssh.stdin

        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            server.close()
            joined.append(asyncio.create_task(join_streams((reader, writer), far)))

        with TemporaryDirectory(prefix="covey-ssh-") as directory:
            path = Path(directory) / "socket"
            server = await asyncio.start_unix_server(accept, path)
            try:
                yield path
            finally:
                server.close()
    finally:
        if ssh.returncode is None:
            with suppress(ProcessLookupError):
                os.kill(ssh.pid, signal.SIGTERM)  # `terminate` would take the exit code away from asyncio
        await asyncio.gather(cancel_and_wait(*joined), ssh.wait(), listening, return_exceptions=True)


async def _wait_ready(
    address: RemoteAddress, ssh: Process, listening: asyncio.Task[None], words: bytearray
) -> None:
    """Wait until the other side is connected. ssh may ask for a password meanwhile."""
    assert ssh.stdout is not None
    try:
        async with asyncio.timeout(limits.ssh_login_timeout_s):
            try:
                await ssh.stdout.readuntil(READY)
                return
            except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
                code = await ssh.wait()
    except TimeoutError:
        raise Unavailable(f"{address}: ssh did not connect within {limits.ssh_login_timeout_s:g} s") from None
    await listening
    message = words.decode(errors="replace").strip().removeprefix("Error: ")
    problem = f"{address}: {message or f'ssh ended with exit code {code}'}"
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
