"""Runs commands in running containers, so that no process of a command outlives the call.

`runc exec` alone is not enough. If it is killed, the command keeps running; and if the command is killed, its
background processes keep running. So each command gets a cgroup of its own below the container's (`exec --cgroup`, runc
1.1 and crun 1), in one hierarchy: v2's if that is the only one, else that of the pids controller, which can forbid
forks. Whatever the command does (setsid, double forks, ignored signals), its processes cannot leave the cgroup, and all
of them are killed in the end.

If the agent is killed meanwhile, the next one finds the cgroup and cleans up. Once the cgroup is removed, an OCI
runtime that is still about to join it fails.

Detached commands have cgroups with another name, which are only removed once they are empty. Background processes that
shall go on are moved to the container's own cgroup.
"""

import asyncio
import os
import subprocess
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing, suppress
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

from agent.open_in_root import read_in_root
from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.command_spec import check_process, command_process, container_process
from agent.runtime.oci.host_info import HostInfo
from agent.runtime.oci.runtime_errors import (
    error_message,
    is_bad_directory,
    is_go_crash,
    is_missing_program,
    is_process_limit,
)
from agent.runtime.oci.secret_variables import with_values
from agent.runtime.runtime import Command, CommandNotStarted, DetachedCommand, ExecResult
from covey import limits
from covey.errors import InvalidArgument, Unavailable
from covey.io.waiting import cancel_and_wait, result_of

from .command_process import CommandProcess, command_files
from .command_streams import CommandOutput, CommandStreams
from .process_tree import kill_process_tree
from .programs import OciPrograms

EXEC_STARTS_AT_ONCE = 2  # each start takes about 30 ms of CPU time; starting containers has priority
EXEC_ERROR_BYTES_MAX = 64 * 1024  # of what an OCI runtime says when it cannot start a command

_PREFIX = "covey-exec-"
_DETACHED_PREFIX = "covey-detached-"
_LINGER_S = 0.1  # for the output of what a command has left in the background, before that is killed
_KILL_TRIES = 400
_KILL_PAUSE_S = 0.005
_RUNTIME_THREADS = 16  # the most that an OCI runtime has while it enters a container
_PASSWD_BYTES_MAX = 1024 * 1024
_CANNOT_RUN, _NOT_THERE = 126, 127  # exit codes, as shells and Docker have them


class Executor:
    """Runs commands in containers. `run_to_completion` runs a coroutine to its end, even if the caller is cancelled.

    `place` moves the OCI runtime of a detached command to where it outlives the agent. `entering` keeps a container
    from being frozen while a command starts.
    """

    PREFIX = _PREFIX

    def __init__(
        self,
        host: HostInfo,
        programs: OciPrograms,
        run_to_completion: Callable[[Coroutine[Any, Any, None]], Any],
        place: Callable[[int], None],
        entering: Callable[[str], AbstractAsyncContextManager[None]],
    ) -> None:
        self._host = host
        self._programs = programs
        self._run_to_completion = run_to_completion
        self._place = place
        self._entering = entering
        self._tree = cgroups.exec_hierarchy(host.trees)
        self._slots = asyncio.Semaphore(EXEC_STARTS_AT_ONCE)
        self._numbers = count(1)
        self._active: set[str] = set()
        self._detached: set[asyncio.Task[ExecResult]] = set()

    @property
    def tree(self) -> cgroups.CgroupHierarchy:
        """The hierarchy in which commands have cgroups of their own."""
        return self._tree

    def exec_cgroups(self, cgroup: str) -> tuple[str, frozenset[str]]:
        """The cgroup below which the commands of a container have theirs, and the cgroups that are in use now."""
        parent = cgroups.exec_parent(self._tree, cgroup)
        return parent, frozenset(path for path in self._active if path.startswith(f"{parent}/"))

    async def run(self, bundle: Bundle, cgroup: str, argv: Sequence[str], timeout_s: float) -> ExecResult:
        """Run `argv` in the container whose cgroup has the path `cgroup`.

        Raises `Unavailable` if the command could not be started, or cannot be killed; `FailedPrecondition` if this
        host's OCI runtime does not support this.
        """
        process = msgspec.json.encode(check_process(_own_process(bundle), argv))
        output = CommandOutput()
        kills = cgroups.oom_kills(self._host.trees, cgroup)
        try:
            async with self._attempt(bundle, cgroup) as (attempt, runtime):
                async with self._entering(bundle.id), self._slots:
                    with output.follow() as writing:
                        attempt.spawn(runtime, process, (subprocess.DEVNULL, writing, writing))
                    await attempt.wait_started()
                try:
                    async with asyncio.timeout(timeout_s):
                        code = await attempt.wait_ended()
                except TimeoutError:
                    return ExecResult(None, output.end, f"it took longer than {timeout_s:g} s")
                if not attempt.pid or (code != 0 and is_go_crash(output.beginning)):
                    why = _why_not_started(bundle.id, argv[0], output.beginning, self._host, cgroup)
                    return ExecResult(None, reason=str(why))
                return ExecResult(code, output.end, self._reason(cgroup, code, kills))
        finally:
            output.close()  # not earlier: a shell that cannot say that its child was killed does not wait for others

    @asynccontextmanager
    async def open(
        self, bundle: Bundle, cgroup: str, command: Command, container_pid: int
    ) -> AsyncIterator["RunningCommand"]:
        """Run a command with its streams, for as long as the block lasts. See `Runtime.open_command`."""
        process = await asyncio.to_thread(_process, bundle, command, container_pid)
        kills = cgroups.oom_kills(self._host.trees, cgroup)
        async with self._attempt(bundle, cgroup) as (attempt, runtime):
            terminal = command.terminal is not None
            console = attempt.console if terminal else None
            streams = CommandStreams(interactive=command.interactive, console=console)
            try:
                async with self._entering(bundle.id), self._slots:
                    attempt.spawn_direct(runtime, process, streams.given, terminal=terminal)
                    streams.close_given()
                    await attempt.wait_started()
                streams.receive_terminal()
                linger_s = limits.exec_background_output_s if command.keeps_background else _LINGER_S
                session = RunningCommand(
                    attempt, streams, linger_s, lambda code: self._reason(cgroup, code, kills)
                )
                if not attempt.pid:
                    text = await _beginning(session)
                    raise _why_not_started(bundle.id, command.args[0], text, self._host, cgroup)
                yield session
            finally:
                with closing(streams):
                    if command.keeps_background and attempt.pid:
                        attempt.keep_background()

    async def detach(
        self, bundle: Bundle, cgroup: str, command: Command, container_pid: int
    ) -> DetachedCommand:
        """Start a command that goes on without us. See `Runtime.detach_command`."""
        process = await asyncio.to_thread(
            _process, bundle, msgspec.structs.replace(command, terminal=None), container_pid
        )
        program, *options = await self._programs.runtime_for_exec()
        await self.sweep(bundle, cgroup)
        name = self._name(_DETACHED_PREFIX)
        attempt = CommandProcess(cgroups.exec_parent(self._tree, cgroup), name, self._tree, bundle)
        log = bundle.file(f"{name}.log")
        self._active.add(attempt.cgroup)
        started = False
        try:
            async with self._entering(bundle.id), self._slots:
                runtime = (program, "--log", str(log), *options)
                attempt.spawn(runtime, process, (subprocess.DEVNULL, subprocess.DEVNULL, subprocess.DEVNULL))
                self._place(attempt.runtime_pid)
                await attempt.wait_started()
            if not attempt.pid:
                text = log.read_text(errors="replace") if log.exists() else ""
                raise _why_not_started(bundle.id, command.args[0], text, self._host, cgroup)
            started = True
        except OSError as error:
            raise _cannot_run(bundle, error) from error
        finally:
            if not started:
                await result_of(self._run_to_completion(self._clear(attempt)))
            for file in (*command_files(bundle, name), log):
                file.unlink(missing_ok=True)
        end = asyncio.create_task(self._follow_detached(attempt))
        self._detached.add(end)
        end.add_done_callback(self._detached.discard)
        return DetachedCommand(attempt.pid, end)

    async def _follow_detached(self, attempt: CommandProcess) -> ExecResult:
        """Wait for the end of a detached command. What it left in the background goes on."""
        try:
            return ExecResult(await attempt.wait_exited())
        finally:
            attempt.let_go()
            self._active.discard(attempt.cgroup)
            cgroups.remove((self._tree,), attempt.cgroup)

    async def close(self) -> None:
        """Let go of the detached commands, which go on."""
        await cancel_and_wait(*self._detached)

    @asynccontextmanager
    async def _attempt(
        self, bundle: Bundle, cgroup: str
    ) -> AsyncIterator[tuple[CommandProcess, Sequence[str]]]:
        """Yield a command that can be spawned, and the OCI runtime for it. In the end, nothing of it is left."""
        runtime = await self._programs.runtime_for_exec()
        await self.sweep(bundle, cgroup)
        home = cgroups.exec_parent(self._tree, cgroup)
        attempt = CommandProcess(home, self._name(_PREFIX), self._tree, bundle)
        self._active.add(attempt.cgroup)
        try:
            yield attempt, runtime
        except OSError as error:
            raise _cannot_run(bundle, error) from error
        finally:
            await result_of(self._run_to_completion(self._clear(attempt)))

    def _name(self, prefix: str) -> str:
        return f"{prefix}{os.getpid()}-{next(self._numbers)}"

    def _reason(self, cgroup: str, code: int, kills: int) -> str:
        """Why a command failed, if the kernel did it. `kills` is how many processes it had killed before."""
        if code == 0 or cgroups.oom_kills(self._host.trees, cgroup) <= kills:
            return ""
        return (
            f"the kernel killed it, or some of its processes: {cgroups.oom_cause(self._host.trees, cgroup)}"
        )

    async def sweep(self, bundle: Bundle, cgroup: str) -> None:
        """Kill what is left of earlier commands. Raises `Unavailable` if that is not possible."""
        home = cgroups.exec_parent(self._tree, cgroup)
        for path in cgroups.children(self._tree, home, _PREFIX):
            if path not in self._active:
                await self._end(path, bundle)
        for path in cgroups.children(self._tree, home, _DETACHED_PREFIX):
            if path not in self._active:
                cgroups.remove((self._tree,), path)  # unless something still runs there
        for file in _leftovers(bundle):  # the previous agent may have been killed before it made the cgroup
            if f"{home}/{file.stem}" not in self._active:
                file.unlink(missing_ok=True)

    async def _clear(self, attempt: CommandProcess) -> None:
        try:
            await attempt.stop()
            await self._end(attempt.cgroup, attempt.bundle)
        finally:
            self._active.discard(attempt.cgroup)

    async def _end(self, cgroup: str, bundle: Bundle) -> None:
        """Kill what is in a command's cgroup until it stays empty. Then remove it and the command's files."""
        await kill_process_tree(self._tree, cgroup)
        cgroups.forbid_forks(self._tree, cgroup)
        for _ in range(_KILL_TRIES):
            if not cgroups.kill((self._tree,), cgroup) and not cgroups.remove((self._tree,), cgroup):
                for file in command_files(bundle, cgroup.rpartition("/")[2]):
                    file.unlink(missing_ok=True)
                return
            await asyncio.sleep(_KILL_PAUSE_S)
        pids = sorted(cgroups.processes((self._tree,), cgroup))
        raise Unavailable(
            f"processes {pids} of a command in a container cannot be killed (cgroup {cgroup}); check what they wait "
            "for, such as a disk or a network file system that does not answer"
        )


class RunningCommand:
    """Implements `CommandSession`. `explain` returns the reason for an exit code, if there is a special one.

    If other processes keep the streams open, the output ends `linger_s` after the command.
    """

    def __init__(
        self, process: CommandProcess, streams: CommandStreams, linger_s: float, explain: Callable[[int], str]
    ) -> None:
        self._process = process
        self._streams = streams
        self._linger_s = linger_s
        self._explain = explain

    @property
    def pid(self) -> int:
        """See `CommandSession.pid`."""
        return self._process.pid

    async def output(self) -> AsyncGenerator[tuple[bytes, bool], None]:
        """See `CommandSession.output`."""
        ending = asyncio.ensure_future(self._linger())
        try:
            async for each in self._streams.output(ending):
                yield each
        finally:
            await cancel_and_wait(ending)

    async def _linger(self) -> None:
        await self._process.wait_exited()
        await asyncio.sleep(self._linger_s)

    async def write(self, data: bytes) -> None:
        """See `CommandSession.write`."""
        await self._streams.write(data)

    def end_input(self) -> None:
        """See `CommandSession.end_input`."""
        self._streams.end_input()

    def resize(self, rows: int, columns: int) -> None:
        """See `CommandSession.resize`."""
        self._streams.resize(rows, columns)

    def signal(self, number: int) -> None:
        """See `CommandSession.signal`."""
        self._process.signal(number)

    async def wait(self) -> ExecResult:
        """See `CommandSession.wait`."""
        code = await self._process.wait_exited()
        return ExecResult(code, reason=self._explain(code))


def _process(bundle: Bundle, command: Command, container_pid: int) -> bytes:
    """The specification of a command. It reads the container's files, which may block: call it in a thread."""
    root = Path(f"/proc/{container_pid}/root")
    passwd, group = (read_in_root(root, f"/etc/{name}", _PASSWD_BYTES_MAX) for name in ("passwd", "group"))
    try:
        process = command_process(_own_process(bundle), command, passwd, group)
    except InvalidArgument as error:
        raise CommandNotStarted(_CANNOT_RUN, str(error)) from error
    return msgspec.json.encode(process)


def _own_process(bundle: Bundle) -> dict[str, Any]:
    """The specification of the container's own command. Raises `Unavailable` if its secrets are gone."""
    try:
        return with_values(bundle, container_process(bundle.config.read_bytes()))
    except OSError as error:
        raise _cannot_run(bundle, error) from error


def _leftovers(bundle: Bundle) -> list[Path]:
    """The files of all commands, old ones included."""
    return sorted(
        file for prefix in (_PREFIX, _DETACHED_PREFIX) for file in bundle.directory.glob(f"{prefix}*")
    )


async def _beginning(session: RunningCommand) -> str:
    """What the OCI runtime wrote before it failed."""
    text = b""
    with suppress(TimeoutError):
        async with asyncio.timeout(limits.container_create_timeout_s):
            async for data, _ in session.output():
                text += data
                if len(text) > EXEC_ERROR_BYTES_MAX:
                    break
    return text.decode(errors="replace")


def _cannot_run(bundle: Bundle, error: OSError) -> Unavailable:
    return Unavailable(f"container {bundle.id}: cannot run a command in it now: {error}")


def _why_not_started(
    container_id: str, program: str, output: str, host: HostInfo, cgroup: str
) -> CommandNotStarted:
    """Why the OCI runtime could not start the command. Raises `Unavailable` if the container is only paused."""
    lines = output.strip().splitlines() or ["the OCI runtime failed without an error message"]
    # The other lines may be a long crash dump.
    line = next((each for each in lines if "exec failed: " in each), lines[0])
    text = error_message(line)
    besides = text.replace(program, "")
    if "paused" in besides or "frozen" in besides:
        raise Unavailable(f"container {container_id} is paused: cannot run a command in it now")
    # The threads of the OCI runtime counted, too, and they are gone by now.
    spare = _RUNTIME_THREADS if is_process_limit(output) else 0
    limit = cgroups.pids_limit_reached(host.trees, cgroup, spare)
    if limit:
        reason = f"the container has reached its limit of {limit} processes: {text}"
        return CommandNotStarted(_CANNOT_RUN, reason)
    if is_bad_directory(text):
        return CommandNotStarted(_CANNOT_RUN, f"the working directory cannot be used: {text}")
    if is_missing_program(text):
        return CommandNotStarted(_NOT_THERE, f"there is no {program} in the container ({text})")
    return CommandNotStarted(_CANNOT_RUN, text)
