"""Starts, finds and stops the node's HAProxy.

It starts as root, opens its ports, and goes on as an unprivileged user in an empty root directory. It is a daemon, so it
outlives the agent, and systemd does not end it with coveyd (KillMode=process). It is found again by its command line,
which names the node's run directory.
"""

import asyncio
import os
import pwd
import re
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from agent.network.io.port_reservations import port_owner
from covey.errors import Unavailable
from covey.io import process
from covey.io.cleanup import clean_up
from covey.io.syscalls import pidfd_send_signal
from covey.model.nodes import conditions
from covey.model.objects import NodeCondition

from ..config import CONFIG_FILE, EMPTY_FILES, EMPTY_ROOT, SOCKET, USER
from ..script import SCRIPT, SCRIPT_FILE

PROGRAM = "haproxy"
PROXY_START_S = 30.0
PROXY_KILL_S = 5.0
PROXY_CLOSE_PORTS_S = 0.2  # for one that is stopping; without open requests it has ended by then
# Code from a file, in /proc/PID/maps. Shared memory and generated code are listed as deleted files, too.
_REPLACED = re.compile(r"(?m)^\S+ r-xp \S+ \S+ \d+ +(/(?!memfd:|dev/).*) \(deleted\)$")


class ProxyFault(Unavailable):
    """HAProxy cannot run. `condition` says why."""

    def __init__(self, kind: str, cause: str, remedy: str) -> None:
        super().__init__(f"{cause}; {remedy}")
        self.condition = NodeCondition(kind, cause, remedy)


class HaproxyProcess:
    """The HAProxy of one node, and earlier ones that still finish their requests."""

    def __init__(self, run: Path) -> None:
        self.socket = run / SOCKET
        self._directory = run / "proxy"
        self._arguments = _arguments("-D", self._directory)

    @property
    def was_started(self) -> bool:
        """Whether one may be running. This is cheaper than looking at all processes."""
        return self._directory.exists()

    async def start(self, configuration: str, ports: tuple[int, ...]) -> None:
        """Start an HAProxy without routes, and return once it listens. Raises `ProxyFault`."""
        program = process.find_program(PROGRAM)
        if program is None or not _has_user():
            raise ProxyFault(
                conditions.PROXY_MISSING,
                "HAProxy is not installed, so this node serves no routes",
                "install the package haproxy, or set no-routes in coveyd.toml",
            )
        for port in ports:
            if owner := await asyncio.to_thread(port_owner, "tcp", port):
                raise ProxyFault(
                    conditions.PROXY_PORT_TAKEN,
                    f"{owner.partition(' (pid')[0]} listens on port {port}, so this node serves no routes",
                    "stop it, choose other ports with `covey cluster update`, or set no-routes in coveyd.toml",
                )
        try:
            result = await _run(program, "-D", self._directory, configuration)
        except (OSError, Unavailable) as error:
            raise failed(f"HAProxy cannot be started: {error}") from error
        if result.code != 0:
            raise failed(f"HAProxy does not start: {_first_alert(result)}")

    async def check(self, configuration: str) -> str:
        """Return why the installed program cannot run a configuration; empty if it can. No port is opened."""
        program = process.find_program(PROGRAM)
        if program is None or not _has_user():
            return "HAProxy is not installed"
        try:
            result = await _run(program, "-c", self._directory / "check", configuration)
        except (OSError, Unavailable) as error:
            return str(error)
        return _first_alert(result) if result.code else ""

    def open(self, pid: int) -> int | None:
        """Return a pidfd, which the caller closes, if the process is an HAProxy of this node."""
        try:
            pidfd = process.open_pidfd(pid)
        except ProcessLookupError:
            return None
        with suppress(OSError):  # it has just ended
            words = os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).rstrip("\0").split("\0")
            if tuple(words[1:]) == self._arguments:
                return pidfd
        os.close(pidfd)
        return None

    def _open_all(self) -> Iterator[int]:
        for entry in Path("/proc").glob("[0-9]*") if self.was_started else ():
            if (pidfd := self.open(int(entry.name))) is not None:
                yield pidfd

    async def stop(self, *, at_once: bool) -> None:
        """Stop every HAProxy of this node. Unless `at_once`, they close their ports and finish their requests."""
        pidfds = await asyncio.to_thread(list, self._open_all())
        ended = False
        try:
            for pidfd in pidfds:
                with suppress(ProcessLookupError):
                    pidfd_send_signal(pidfd, signal.SIGKILL if at_once else signal.SIGUSR1)
            with suppress(TimeoutError):
                async with asyncio.timeout(PROXY_KILL_S if at_once else PROXY_CLOSE_PORTS_S):
                    for pidfd in pidfds:
                        await process.wait_readable(pidfd)
                    ended = True
        finally:
            for pidfd in pidfds:
                os.close(pidfd)
        if at_once and not ended:
            raise Unavailable(f"HAProxy has not exited {PROXY_KILL_S:g} s after SIGKILL")
        self.socket.unlink(missing_ok=True)
        if ended and self.was_started:
            clean_up(self._directory)


def replaced_files(pid: int) -> list[str]:
    """Return the program and libraries of a process that were replaced or deleted since it loaded them. It blocks."""
    try:
        maps = Path(f"/proc/{pid}/maps").read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return []
    return sorted(set(_REPLACED.findall(maps)))


def _arguments(mode: str, directory: Path) -> tuple[str, ...]:
    return mode, "-C", str(directory), "-f", CONFIG_FILE


async def _run(program: str, mode: str, directory: Path, configuration: str) -> process.ProcessResult:
    _write_files(directory, configuration)
    # Covey's variables mark the process as ours, also when everything else of the node is gone.
    environment = {name: value for name, value in os.environ.items() if name.startswith("COVEY")}
    return await process.run(
        (program, *_arguments(mode, directory)), timeout_s=PROXY_START_S, env=environment
    )


def _write_files(directory: Path, configuration: str) -> None:
    directory.mkdir(mode=0o700, exist_ok=True)
    (directory / EMPTY_ROOT).mkdir(mode=0o555, exist_ok=True)
    for name in EMPTY_FILES:
        (directory / name).write_text("")
    (directory / SCRIPT_FILE).write_text(SCRIPT)
    (directory / CONFIG_FILE).write_text(configuration)


def _first_alert(result: process.ProcessResult) -> str:
    """Return it without the process id, which would make each attempt a new condition."""
    alerts = (line.partition(" : ")[2] for line in result.reason.splitlines() if "[ALERT]" in line)
    return next(alerts, result.reason)


def failed(cause: str) -> ProxyFault:
    """Return the fault for an HAProxy that is installed, but does not work."""
    return ProxyFault(
        conditions.PROXY_FAILED, cause, "check that HAProxy is 2.6 or newer, and the node's load"
    )


def _has_user() -> bool:
    try:
        pwd.getpwnam(USER)
    except KeyError:
        return False
    return True
