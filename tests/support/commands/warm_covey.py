"""Runs `covey` without importing it each time, which takes most of the time of a command.

A process imports all that commands need, and forks for each of them. The command then has its own process, arguments,
environment and output, as if somebody had typed it.
"""

import atexit
import gc
import json
import os
import pkgutil
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path

import cli
import covey
from covey import limits

STABLE_MS = "COVEY_TEST_STABLE_MS"  # a variable that shortens `limits.converge_stable_ms` for a command
DATA_WAIT_S = "COVEY_TEST_DATA_WAIT_S"  # likewise for `limits.converge_data_wait_s`
OUTPUT_WAIT_S = "COVEY_TEST_OUTPUT_WAIT_S"  # sets `limits.failure_output_wait_s`
_BYTES_MAX = 1 << 20


def run(
    arguments: Sequence[str], variables: Mapping[str, str], timeout_s: float, folder: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Run `covey` in a folder, or where this process is. Raises `TimeoutExpired`, as `subprocess.run` does."""
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection,
        tempfile.TemporaryFile("w+") as output,
        tempfile.TemporaryFile("w+") as errors,
    ):
        connection.connect(_server())
        request = json.dumps(
            {"arguments": list(arguments), "variables": dict(variables), "cwd": str(folder or Path.cwd())}
        )
        socket.send_fds(connection, [request.encode()], [output.fileno(), errors.fileno()])
        pid = int(connection.recv(_BYTES_MAX))
        connection.settimeout(timeout_s)
        try:
            code = int(connection.recv(_BYTES_MAX) or 1)
        except TimeoutError:
            os.kill(pid, signal.SIGKILL)
            raise subprocess.TimeoutExpired(["covey", *arguments], timeout_s) from None
        output.seek(0)
        errors.seek(0)
        return subprocess.CompletedProcess(["covey", *arguments], code, output.read(), errors.read())


@cache
def _server() -> str:
    """Start the process that forks, and return its address. It ends with this one."""
    folder = tempfile.TemporaryDirectory(prefix="covey-")
    address = f"{folder.name}/socket"
    process = subprocess.Popen(
        [sys.executable, "-m", __name__, address], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )

    def end() -> None:
        process.kill()
        process.wait()
        folder.cleanup()

    atexit.register(end)
    assert process.stdout is not None
    assert process.stdout.readline() == b"ready\n"
    return address


def _serve(address: str) -> None:
    """Fork for each connection."""
    for module in (
        *pkgutil.walk_packages(covey.__path__, "covey."),
        *pkgutil.walk_packages(cli.__path__, "cli."),
    ):
        if not module.name.endswith("__main__"):
            import_module(module.name)
    gc.freeze()  # or a collection in a command would copy all pages of this process
    signal.signal(signal.SIGCHLD, _reap)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listening:
        listening.bind(address)
        listening.listen(16)
        print("ready", flush=True)
        while True:
            connection, _ = listening.accept()
            if os.fork() == 0:
                listening.close()
                os._exit(_command(connection))
            connection.close()


def _reap(*_: object) -> None:
    """Wait for commands that have ended. With SIG_IGN, their CPU time would be counted nowhere."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _command(connection: socket.socket) -> int:
    """Run one command in this process, and send its exit code."""
    from cli.app import main

    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    connection.send(str(os.getpid()).encode())
    data, descriptors, _, _ = socket.recv_fds(connection, _BYTES_MAX, 2)
    request = json.loads(data)
    for number, descriptor in enumerate((os.open(os.devnull, os.O_RDONLY), *descriptors)):
        os.dup2(descriptor, number)
    os.environ.clear()
    os.environ.update(request["variables"])
    if stable_ms := os.environ.get(STABLE_MS):
        limits.converge_stable_ms = int(stable_ms)
    if data_wait_s := os.environ.get(DATA_WAIT_S):
        limits.converge_data_wait_s = float(data_wait_s)
    if output_wait_s := os.environ.get(OUTPUT_WAIT_S):
        limits.failure_output_wait_s = float(output_wait_s)
    os.chdir(request["cwd"])
    sys.argv = ["covey", *request["arguments"]]
    code = 0
    try:
        main()
    except SystemExit as ending:
        code = ending.code if isinstance(ending.code, int) else int(ending.code is not None)
    except BaseException:  # noqa: BLE001  what the interpreter does at the end of a program
        traceback.print_exc()
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    connection.send(str(code).encode())
    return code


if __name__ == "__main__":
    _serve(sys.argv[1])
