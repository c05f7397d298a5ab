"""Starts and signals the processes of a node, as the `Supervisor` decides."""

# shell: starts and signals the processes that the supervisor names

import asyncio
import logging
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import assert_never

from covey import limits
from covey.errors import Unavailable
from covey.io import host_key
from covey.io.clock import now_ms
from covey.io.process import wait_ended
from covey.statemachine import Tick

from .supervisor import (
    Child,
    ChildState,
    ConfigChanged,
    Effect,
    Event,
    KillProcess,
    ProcessEnded,
    ProcessStarted,
    StartProcess,
    Supervisor,
    TerminateProcess,
    WantedChanged,
)

log = logging.getLogger(__name__)

_WITH_HOST_KEY = ("agent", "manager")


class Processes:
    """The processes of a node. `commands` has the command line of each one by name.

    Each process has its own session, so that signals to coveyd's terminal do not reach it.
    """

    def __init__(
        self,
        commands: Mapping[str, Sequence[str]],
        environment: Mapping[str, str],
        host_key_fd: int | None = None,
    ) -> None:
        self._host_key_fd = host_key_fd
        self._commands = commands
        self._environment = dict(environment)
        self._machine = Supervisor(now_ms=now_ms())
        self._events: asyncio.Queue[Event] = asyncio.Queue()
        self._changed = asyncio.Event()
        self._closing = False
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self._watchers: set[asyncio.Task[None]] = set()

    def set_wanted(self, names: Sequence[str]) -> None:
        """Set which processes run from now on. All others are stopped."""
        if not self._closing:
            self._events.put_nowait(WantedChanged(frozenset(names)))

    @property
    def wanted(self) -> frozenset[str]:
        """The processes that should run."""
        return self._machine.wanted

    def restart_all(self) -> None:
        """Restart all processes, because their configuration has changed."""
        self._events.put_nowait(ConfigChanged())

    def reload_logs(self) -> None:
        """Have all processes read the settings of their logs again, without a restart."""
        for process in self._running.values():
            process.send_signal(signal.SIGHUP)

    def children(self) -> list[Child]:
        """Return the current state of all processes by name."""
        return [self._machine.children[name] for name in sorted(self._machine.children)]

    async def stop_all(self, leave: Sequence[str] = ()) -> None:
        """Stop all processes except those in `leave`, and wait for them. One that does not exit in time is killed.

        Raises `Unavailable` if a process hangs even then.
        """
        await self._until_only(frozenset(leave))

    async def _until_only(self, names: frozenset[str]) -> None:
        self._events.put_nowait(WantedChanged(names))
        try:
            async with asyncio.timeout(3 * limits.child_stop_ms / 1000):
                await self.wait_until(
                    lambda: self._machine.wanted == names and self._machine.all_stopped(names)
                )
        except TimeoutError:
            stuck = [f"{c.name} ({c.pid})" for c in self.children() if c.pid and c.name not in names]
            raise Unavailable(f"cannot kill {', '.join(stuck)}; reboot this host") from None

    async def wait_stopped(self, name: str) -> None:
        """Wait until a process that should not run has ended. Raises `Unavailable` if it hangs."""

        def gone() -> bool:
            child = self._machine.children.get(name)
            return name not in self._machine.wanted and (child is None or child.state is ChildState.ABSENT)

        try:
            async with asyncio.timeout(3 * limits.child_stop_ms / 1000):
                await self.wait_until(gone)
        except TimeoutError:
            raise Unavailable(f"cannot kill {name}; reboot this host") from None

    async def close(self, leave: Sequence[str] = ()) -> None:
        """Stop all processes for good, except those that stay when coveyd exits."""
        self._closing = True
        running = frozenset(child.name for child in self.children() if child.state is ChildState.RUNNING)
        try:
            await self._until_only(running.intersection(leave))
        except Unavailable as error:
            log.error("%s", error)

    async def wait_until(self, holds: Callable[[], bool]) -> None:
        """Wait until a condition is true. It is checked after every change of a process."""
        while not (self._events.empty() and holds()):
            self._changed.clear()
            await self._changed.wait()

    async def run(self) -> None:
        """Handle events until cancelled. The processes keep running then; see `stop_all`."""
        try:
            while True:
                event = await self._next()
                self._feed(Tick(now_ms()))
                if event is not None:
                    self._feed(event)
                self._changed.set()
        finally:
            for watcher in self._watchers:
                watcher.cancel()

    async def _next(self) -> Event | None:
        due_ms = self._machine.next_due_ms()
        try:
            async with asyncio.timeout(None if due_ms is None else max(0, due_ms - now_ms()) / 1000):
                return await self._events.get()
        except TimeoutError:
            return None

    def _feed(self, event: Event | Tick) -> None:
        for effect in self._machine.step(event):
            self._perform(effect)

    def _perform(self, effect: Effect) -> None:
        match effect:
            case StartProcess(name):
                self._start(name)
            case TerminateProcess(name, pid):
                log.info("stopping %s (%d)", name, pid)
                self._running[name].send_signal(signal.SIGTERM)
            case KillProcess(name, pid):
                log.warning("%s (%d) did not stop in time; killing it", name, pid)
                if self._running[name].poll() is None:
                    os.killpg(pid, signal.SIGKILL)
            case _:
                assert_never(effect)

    def _start(self, name: str) -> None:
        inherited = (self._host_key_fd,) if self._host_key_fd is not None and name in _WITH_HOST_KEY else ()
        # Blocked until the process can handle it (`covey.io.logs.start`): SIGHUP would end it.
        unblocked = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGHUP,))
        try:
            process = subprocess.Popen(
                self._commands[name],
                stdin=subprocess.DEVNULL,
                stdout=sys.stderr.fileno(),  # all processes write to coveyd's stderr
                stderr=sys.stderr.fileno(),
                env=self._environment | ({host_key.VARIABLE: str(inherited[0])} if inherited else {}),
                pass_fds=inherited,
                cwd="/",
                start_new_session=True,
            )
        except OSError as error:
            log.error("cannot start %s: %s", name, error)
            self._events.put_nowait(ProcessEnded(name, 0, f"cannot be started: {error.strerror}"))
            return
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, unblocked)
        log.info("started %s (%d)", name, process.pid)
        self._running[name] = process
        self._events.put_nowait(ProcessStarted(name, process.pid))
        watcher = asyncio.create_task(self._watch(name, process))
        self._watchers.add(watcher)
        watcher.add_done_callback(self._watchers.discard)

    async def _watch(self, name: str, process: "subprocess.Popen[bytes]") -> None:
        code = await wait_ended(process)
        how = exit_text(code)
        log.log(logging.WARNING if code else logging.INFO, "%s (%d) %s", name, process.pid, how)
        self._events.put_nowait(ProcessEnded(name, process.pid, how))


def exit_text(code: int) -> str:
    """Describe how a process ended."""
    if code >= 0:
        return f"exited with code {code}"
    return f"was killed by {signal.Signals(-code).name}"
