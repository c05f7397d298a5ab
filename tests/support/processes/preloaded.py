"""Starts a Python script of the tests without importing its modules each time, which takes most of a short test's time.

A fork server imports them once. Each process has its own arguments, variables, network namespace and standard streams,
and can be killed like any other. When the test run ends, so do the server and all that it forked.
"""

import atexit
import gc
import json
import os
import runpy
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import IO

from covey.io import netns

ROOT = Path(__file__).parents[3]
_BYTES_MAX = 1 << 16
_START_TIMEOUT_S = 120.0


class Forked:
    """The part of `subprocess.Popen` that the tests use."""

    def __init__(self, script: Path, request: object, log: IO[bytes]) -> None:
        self._status, status = socket.socketpair(type=socket.SOCK_SEQPACKET)
        (stdin, to_stdin), (from_stdout, stdout) = os.pipe(), os.pipe()
        self.stdin, self.stdout = os.fdopen(to_stdin, "wb"), os.fdopen(from_stdout, "rb")
        descriptors = [status.detach(), stdin, stdout]
        socket.send_fds(_server(script), [json.dumps(request).encode()], [*descriptors, log.fileno()])
        for each in descriptors:
            os.close(each)
        self._status.settimeout(_START_TIMEOUT_S)
        self.pid = int(self._status.recv(_BYTES_MAX))
        self.returncode: int | None = None

    def poll(self, timeout_s: float = 0) -> int | None:
        if self.returncode is None and select.select([self._status], [], [], timeout_s)[0]:
            with self._status:
                self.returncode = int(self._status.recv(_BYTES_MAX))
        return self.returncode

    def wait(self, timeout_s: float) -> int:
        code = self.poll(timeout_s)
        assert code is not None, f"process {self.pid} did not end within {timeout_s} s"
        return code

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)


Process = Forked | subprocess.Popen[bytes]


def start(
    script: Path,
    arguments: Sequence[str],
    log: Path,
    network: Path | None = None,
    variables: Mapping[str, str] = {},
    launcher: Sequence[str] = (),
) -> Process:
    """Start a script with pipes for stdin and stdout. Behind a `launcher` command it gets an interpreter of its own."""
    variables = {**os.environ, "PYTHONPATH": str(ROOT), **variables}
    with log.open("ab") as errors:
        if not launcher:
            return Forked(script, [arguments, variables, str(network or "")], errors)
        enter = ["nsenter", f"--net={network}"] if network else []
        argv = [*enter, *launcher, sys.executable, script, *arguments]
        return subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=variables
        )


def end(process: Process, number: int = signal.SIGKILL) -> int:
    """Send a signal (0: none), wait for the end and close the pipes; return the exit code."""
    process.send_signal(number)
    code = process.wait(60)
    assert process.stdin
    assert process.stdout
    with suppress(BrokenPipeError):  # it was written to as it died
        process.stdin.close()
    process.stdout.close()
    return code


@cache
def _server(script: Path) -> socket.socket:
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        argv = [sys.executable, "-m", __name__, script]
        server = subprocess.Popen(argv, stdin=theirs, cwd=ROOT, process_group=0)
    atexit.register(server.wait, 60)
    atexit.register(ours.close)
    return ours


def _serve(script: str) -> None:
    """Import what the script imports, and run it once for each request on stdin."""
    runpy.run_path(script)
    gc.freeze()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # no zombies
    with socket.socket(fileno=os.dup(0)) as requests:
        while True:
            request, descriptors, _, _ = socket.recv_fds(requests, _BYTES_MAX, 4)
            if not request:
                os.killpg(0, signal.SIGKILL)
            if os.fork() == 0:
                break
            for each in descriptors:
                os.close(each)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    _fork_and_report(*descriptors)
    arguments, variables, network = json.loads(request)
    sys.argv = [script, *arguments]
    os.environ.clear()
    os.environ.update(variables)
    if network:
        netns._enter(Path(network))
    runpy.run_path(script, run_name="__main__")


def _fork_and_report(status: int, *streams: int) -> None:
    """Return in a child that has these standard streams. The parent writes its pid and then its exit code, and ends."""
    if pid := os.fork():
        for each in streams:
            os.close(each)
        os.write(status, b"%d" % pid)
        os.write(status, b"%d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        os._exit(0)
    for number, each in enumerate(streams):
        os.dup2(each, number)
    for each in (status, *streams):
        os.close(each)


if __name__ == "__main__":
    _serve(sys.argv[1])
