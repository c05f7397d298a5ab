"""Runs coveyd with fake child processes in its own directories, for tests."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Self, TypeVar

from google.protobuf.message import Message

from covey.errors import CoveyError, Unavailable
from covey.io import netns
from covey.io.syscalls import pidfd_send_signal
from covey.v1 import node_pb2
from covey.wire.channel import connect_unix
from covey.wire.method import Unary
from covey.wire.services import NodeDaemonService
from node import orphans
from tests.support.processes import preloaded
from tests.support.waiting import wait_until

HERE = Path(__file__).parent
TIMEOUT_S = 30.0
ADDRESS = "10.77.0.1"

Response = TypeVar("Response", bound=Message)


class Host:
    """A host with its own coveyd. Leaving the context ends coveyd and all processes that it started."""

    def __init__(self, *, own_network: bool = True, launcher: tuple[str, ...] = ()) -> None:
        self.home = Path(tempfile.mkdtemp(prefix=f"cvt{os.getpid()}-"))
        self.state, self.run = self.home / "state", self.home / "run"
        self.daemon: preloaded.Process | None = None
        self._launcher = launcher
        self._network = self.home / "network" if own_network else None  # so that a manager's ports are free
        if self._network:
            netns.create(self._network)
            self.shell(f"ip link set lo up; ip address add {ADDRESS}/32 dev lo")

    def shell(self, script: str) -> None:
        """Run commands in the host's own network."""
        assert self._network is not None
        subprocess.run(
            ["nsenter", f"--net={self._network}", "sh", "-ec", script], check=True, timeout=TIMEOUT_S
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        if (lock := self.run / "coveyd.lock").exists():
            with lock.open() as handle:
                mark = orphans.node_mark(handle.fileno())
                for pidfd in orphans.find(mark, self.commands()).values():  # some ignore SIGTERM
                    with suppress(ProcessLookupError):
                        pidfd_send_signal(pidfd, signal.SIGKILL)
                    os.close(pidfd)
                orphans.end_orphans(mark, self.commands())
        if self._network:
            netns.delete(self._network)
        shutil.rmtree(self.home)

    def commands(self) -> list[list[str]]:
        config = ["--config", str(self.run / "node.json")]
        plain = [
            [sys.executable, str(HERE / "fake_child.py"), name, *config]
            for name in ("agent", "dns", "manager")
        ]
        return [*plain, [*plain[0], "--stop-tasks"]]

    def start(self, *limits: str, kill_at: int = 0, wait: bool = True) -> None:
        script, arguments = HERE / "coveyd_with_fake_children.py", [str(self.state), str(self.run), *limits]
        variables = {"KILL_AT": str(kill_at)}
        self.daemon = preloaded.start(
            script, arguments, self.home / "log", self._network, variables, self._launcher
        )
        if wait:
            self.until(lambda: self.call(NodeDaemonService.info, node_pb2.InfoRequest()) is not None)

    def kill(self) -> None:
        """Kill coveyd with SIGKILL. Its child processes keep running."""
        self.end(signal.SIGKILL)

    def end(self, number: int = signal.SIGTERM) -> int | None:
        if self.daemon is None:
            return None
        code = preloaded.end(self.daemon, number)
        self.daemon = None
        return code

    def died(self) -> bool:
        return self.daemon is None or self.daemon.poll() is not None

    def ask(self, method: Unary[Any, Response], request: Any) -> Response:
        async def main() -> Response:
            async with connect_unix(self.run / "covey.sock") as channel:
                return await channel.call(method, request, TIMEOUT_S)

        return asyncio.run(main())

    def call(self, method: Unary[Any, Response], request: Any) -> Response | None:
        """Like `ask`, but return None while coveyd does not respond."""
        try:
            return self.ask(method, request)
        except Unavailable:
            return None

    def info(self) -> node_pb2.InfoResponse:
        return self.ask(NodeDaemonService.info, node_pb2.InfoRequest())

    def init(self) -> node_pb2.InitResponse:
        return self.ask(NodeDaemonService.init, node_pb2.InitRequest(advertise_address=ADDRESS))

    def attempt(self, method: Unary[Any, Response], request: Any) -> CoveyError | None:
        try:
            self.ask(method, request)
        except CoveyError as error:
            return error
        return None

    def until(self, holds: Callable[[], bool]) -> None:
        """Wait for a condition, and fail at once if coveyd has ended."""

        def check() -> bool:
            assert not self.died(), self.log()
            return holds()

        wait_until("the condition", check, details=self.log)

    def process(self, name: str) -> node_pb2.ProcessInfo:
        return next((p for p in self.info().processes if p.name == name), node_pb2.ProcessInfo(name=name))

    def running(self) -> set[str]:
        """Return the processes that coveyd runs, once each of them handles its signals.

        coveyd reports a process as soon as it is forked. A SIGTERM at that moment would end it without a note.
        """

        def started() -> list[set[str]]:
            running = [process for process in self.info().processes if process.running]
            ready = all(self._has_started(process) for process in running)
            return [{process.name for process in running}] if ready else []

        return wait_until("the processes to start", started, details=self.log)[0]

    def _has_started(self, process: node_pb2.ProcessInfo) -> bool:
        lines = self._lines(process.name)
        return any(line.startswith("start ") and line.endswith(f" {process.pid}") for line in lines)

    def _lines(self, name: str) -> list[str]:
        path = self.run / f"{name}.log"
        return path.read_text().splitlines() if path.exists() else []

    def notes(self, name: str) -> list[str]:
        """Return the log of a fake child process, without process ids."""
        return [line.rpartition(" ")[0] for line in self._lines(name)]

    def does(self, name: str, what: str) -> None:
        (self.run / f"{name}.does").write_text(what)

    def log(self) -> str:
        return (self.home / "log").read_text()
