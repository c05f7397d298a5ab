"""One command in a container: its cgroup, and the process of the OCI runtime that runs it."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.host_info import process_start
from covey import limits
from covey.errors import Unavailable
from covey.io.process import open_pidfd, wait_ended, wait_readable
from covey.io.syscalls import memfd_create
from covey.statemachine.backoff import Backoff

from . import command_reaper
from .process_tree import kill_process_tree

_BEGIN_POLL_S = 0.004
_END_POLL_S = 0.1  # how soon other processes that keep the output open are killed after the command's end
_NOTICE_S = 0.2  # for the OCI runtime, to wait for a command that was killed
_END_POLL_S_MAX = 2.0  # in between, for output that nobody reads
_MOVE_TRIES = 10  # processes may fork while they are moved


class CommandProcess:
    """A command and the process of the OCI runtime that runs it. `name` is that of its cgroup, in `home`."""

    def __init__(self, home: str, name: str, tree: cgroups.CgroupHierarchy, bundle: Bundle) -> None:
        self.cgroup = f"{home}/{name}"
        self.bundle = bundle
        self.pid = 0
        self._home = home
        self._name = name
        self._pid_file, self.console = command_files(bundle, name)
        self._process: BinaryIO | None = None
        self._tree = tree
        self._start = 0
        self._child: subprocess.Popen[bytes] | None = None

    @property
    def runtime_pid(self) -> int:
        """The pid of the OCI runtime's process."""
        assert self._child is not None, "spawned before"
        return self._child.pid

    def spawn(self, runtime: Sequence[str], process: bytes, streams: tuple[int, int, int]) -> None:
        """Make the cgroup, and start the OCI runtime with the specification `process`. `streams` stay open here."""
        self._spawn([*runtime, "exec"], process, streams)

    def spawn_direct(
        self, runtime: Sequence[str], process: bytes, streams: tuple[int, int, int], *, terminal: bool
    ) -> None:
        """Like `spawn`, but the command itself gets `streams`, or a terminal whose other end is sent to `console`."""
        reaper = [sys.executable, "-I", "-S", command_reaper.__file__, str(self._pid_file)]
        console = ("--console-socket", self.console.name) if terminal else ()
        self._spawn([*reaper, *runtime, "exec", "--detach", *console], process, streams)

    def _spawn(self, argv: Sequence[str], process: bytes, streams: tuple[int, int, int]) -> None:
        # In memory, as the environment may have secrets. The runtime opens it by our pid: nobody inherits it.
        self._process = os.fdopen(memfd_create("process"), "wb")
        self._process.write(process)
        self._process.flush()
        path = f"/proc/{os.getpid()}/fd/{self._process.fileno()}"
        cgroups.make(self._tree, self.cgroup)
        place = self._name if self._tree.v2 else f"{self._tree.controllers[0]}:{self._name}"
        options = ["--cgroup", place, "--pid-file", str(self._pid_file), "--process", path]
        stdin, stdout, stderr = streams
        self._child = subprocess.Popen(
            [*argv, *options, self.bundle.id],
            cwd=self.bundle.directory,  # the whole path of `console` may be too long for a socket
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            start_new_session=True,
        )

    async def wait_started(self) -> None:
        """Wait until the command runs, or the OCI runtime has failed."""
        assert self._child is not None, "spawned before"
        exiting = asyncio.ensure_future(wait_ended(self._child))
        try:
            async with asyncio.timeout(limits.container_create_timeout_s):
                while not self._read_pid() and not exiting.done():
                    await asyncio.wait([exiting], timeout=_BEGIN_POLL_S)
        except TimeoutError:
            raise Unavailable(
                f"a command in a container could not be started within {limits.container_create_timeout_s:g} s; "
                "check the node's load"
            ) from None
        finally:
            exiting.cancel()
            await asyncio.wait([exiting])
        self._close_process()
        self._read_pid()

    def _close_process(self) -> None:
        """Close the specification. The OCI runtime must be done with it, or it could open another file of ours."""
        if self._process is not None:
            self._process.close()

    def _read_pid(self) -> bool:
        """Read the command's pid, if the OCI runtime has written it."""
        with suppress(FileNotFoundError, ValueError):
            self.pid = int(self._pid_file.read_text())
            self._start = process_start(self.pid)
        return self.pid > 0

    async def wait_ended(self) -> int:
        """Wait for the command's end; returns its exit code.

        The OCI runtime also waits for other processes that keep the command's output open, so they are killed once the
        command has ended.
        """
        assert self._child is not None, "spawned before"
        exiting = asyncio.ensure_future(self.wait_exited())
        gone = asyncio.ensure_future(self._wait_gone())
        backoff_s = Backoff(_END_POLL_S, _END_POLL_S_MAX)
        try:
            await asyncio.wait([exiting, gone], return_when=asyncio.FIRST_COMPLETED)
            while not exiting.done():
                await asyncio.wait([exiting], timeout=backoff_s.take())
                if not exiting.done():
                    await kill_process_tree(self._tree, self.cgroup)
                    cgroups.forbid_forks(self._tree, self.cgroup)
                    # runc 1.3.0 to 1.3.5 and 1.4.0 to 1.4.1 can miss this signal, and then wait for ever.
                    self._child.send_signal(signal.SIGCHLD)
            return exiting.result()
        finally:
            exiting.cancel()
            gone.cancel()
            await asyncio.wait([exiting, gone])

    async def wait_exited(self) -> int:
        """Wait for the command's end as the OCI runtime sees it; returns its exit code."""
        assert self._child is not None, "spawned before"
        code = self._child.returncode  # its pid may be that of another process by now
        return await wait_ended(self._child) if code is None else code

    async def _wait_gone(self) -> None:
        """Wait until the command itself has ended. If it never began, the OCI runtime ends soon."""
        if not self.pid:
            await asyncio.Event().wait()
        with suppress(ProcessLookupError):
            pidfd = open_pidfd(self.pid)
            try:
                if self._is_running():
                    await wait_readable(pidfd)
            finally:
                os.close(pidfd)

    def signal(self, number: int) -> None:
        """Send a signal to the command's process group. Does nothing if the command has ended."""
        if group := self._group():
            with suppress(ProcessLookupError):
                os.killpg(group, number)

    def _is_running(self) -> bool:
        return bool(self._start) and process_start(self.pid) == self._start

    def _group(self) -> int:
        """The command's process group, which it need not lead: with crun 1.8 it does not. 0 if it has ended."""
        return _group_of(self.pid) if self._is_running() else 0

    def keep_background(self) -> None:
        """Move what the command has started into the container's own cgroup, so that it does not end with the command.

        If the command still runs, its process group stays: that is its foreground.
        """
        foreground = self._group()
        for _ in range(_MOVE_TRIES):
            pids = [
                pid for pid in cgroups.processes((self._tree,), self.cgroup) if _group_of(pid) != foreground
            ]
            if not pids:
                return
            cgroups.move(self._tree, cgroups.for_processes(self._tree, self._home), pids)

    def let_go(self) -> None:
        """Forget the OCI runtime's process, which may go on."""
        if self._child is not None and self._child.returncode is None:
            self._child.returncode = 0  # or Python would warn

    async def stop(self) -> None:
        """End the command and the OCI runtime's process. A command that it was about to start ends with it.

        The runtime gets a moment to notice the command's end. Else the command would stay as a zombie until the host's
        first process waits for it, and the container could not end before that.
        """
        try:
            await kill_process_tree(self._tree, self.cgroup)
            await self._stop_runtime()
        finally:
            self._close_process()

    async def _stop_runtime(self) -> None:
        if self._child is None or self._child.returncode is not None:
            return
        ending = asyncio.ensure_future(wait_ended(self._child))
        if self.pid:
            await asyncio.wait([ending], timeout=_NOTICE_S)
        if not ending.done():
            os.killpg(self._child.pid, signal.SIGKILL)  # the reaper's runtime, too
        await ending


def command_files(bundle: Bundle, name: str) -> tuple[Path, Path]:
    """The files of a command while it runs: its pid, and the socket for its terminal."""
    return bundle.file(f"{name}.pid"), bundle.file(f"{name}.sock")


def _group_of(pid: int) -> int:
    """The process group of a process; 0 if it has ended."""
    try:
        return os.getpgid(pid)
    except ProcessLookupError:
        return 0
