"""Runs commands in containers for people, follows the output of containers, and lists their processes."""

# shell: passes on what commands and their callers send

import asyncio
import re
from collections.abc import AsyncGenerator, Collection, Sequence
from contextlib import aclosing, suppress
from pathlib import Path

from agent.logs.log_files import LogFiles
from agent.logs.log_reader import CONTAINER_LOG_FOLLOW_MS
from agent.runtime.runtime import Command, CommandNotStarted, CommandSession, ExecResult
from agent.session.messages import LogSelection
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.io.call_errors import shielded, unless_failed
from covey.io.input_queue import InputQueue
from covey.io.process import require_program, run
from covey.v1.exec_pb2 import Exec, ExecStarted, Exited, Process, ProcessList
from covey.v1.node_calls_pb2 import NodeCallResponse

from .node_parts import NodeParts
from .received_call import Operations, ReceivedCall

EXEC_INPUT_WAITING_BYTES = 1024 * 1024  # of input that a command has not read; signals overtake them

_DEFAULT = ("-ef",)
_KILLED = 137  # the exit code after SIGKILL


class ExecOperations:
    """What calls can do inside the containers of tasks."""

    def __init__(self, node: NodeParts) -> None:
        self._node = node

    def operations(self) -> Operations:
        """List the operations."""
        return {
            "exec": self.exec,
            "attach": self.attach,
            "attach_streams": self.attach_streams,
            "list_processes": self.list_processes,
        }

    async def exec(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Run a command. It ends with the call, unless it is detached.

        Its events name only the program: viewers read them, and arguments can have secrets.
        """
        events, program = self._node.events, "".join(call.request.exec.argv[:1])
        runs = False
        try:
            async with aclosing(self._exec(call)) as responses:
                async for response in responses:
                    if not runs:
                        events.tell(call.task_id, f"exec_create: {program}")
                        events.tell(call.task_id, f"exec_start: {program}")
                    runs = not response.HasField("exited")
                    if not runs:
                        events.tell(call.task_id, "exec_die", exitCode=str(response.exited.code))
                    yield response
        finally:
            if runs and not call.request.exec.detached:
                events.tell(call.task_id, "exec_die", exitCode=str(_KILLED))

    async def _exec(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        wanted, runtime = call.request.exec, self._node.runtime
        command = command_in(self._node, self._task_id(call), wanted)
        try:
            if wanted.detached:
                started = await runtime.detach_command(call.task_id, command)
                yield NodeCallResponse(exec_started=ExecStarted(pid=started.pid))
                yield NodeCallResponse(exited=_exited(await shielded("a detached command", started.end)))
                return
            async with (
                runtime.open_command(call.task_id, command) as session,
                aclosing(_converse(session, call)) as responses,
            ):
                while not (response := await anext(responses)).HasField("exited"):
                    yield response
            yield response  # once nothing of the command is left
        except CommandNotStarted as error:
            yield NodeCallResponse(exited=Exited(code=error.code, reason=str(error)))

    async def attach(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Follow what a container writes from now on."""
        task_id = self._task_id(call)
        path = self._node.runtime.log_path(task_id)
        if not await asyncio.to_thread(path.exists):
            raise FailedPrecondition(
                f"the output of task {task_id} is not kept, so it cannot be followed; give its service another log driver"
            )
        ending = asyncio.create_task(self._node.runtime.wait(task_id))
        files = LogFiles(path, LogSelection(follow=True, tail=0))
        try:
            idle = False
            while True:
                over = ending.done()
                lines = files.appended(flush=idle or over)  # 64 KiB at most
                for line in lines:
                    data = line.data if line.partial else line.data + b"\n"
                    yield NodeCallResponse(error_data=data) if line.stderr else NodeCallResponse(data=data)
                idle = not lines
                if idle and over:
                    break
                if idle:
                    await asyncio.wait([ending], timeout=CONTAINER_LOG_FOLLOW_MS / 1000)
            ended = ending.result()
            yield NodeCallResponse(exited=Exited(code=ended.code, reason=ended.reason))
        finally:
            files.close()
            ending.cancel()

    async def attach_streams(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """Connect a call to the streams of a one-off task's container."""
        task_id, wanted, tasks = self._task_id(call), call.request.attach_streams, self._node.tasks
        revision = tasks.revision_of(tasks.records[task_id])
        if revision is None or revision.spec.one_off is None:  # a slow caller would hold up a service
            raise FailedPrecondition(
                f"task {task_id} is not a single container; use `covey attach` or `covey exec`"
            )
        container = revision.spec.task.container
        if wanted.stdin and not container.open_stdin:
            raise FailedPrecondition(f"{revision.spec.name} has no open stdin; run it with -i for that")
        async with self._node.runtime.attach(task_id) as session:
            if container.tty and wanted.HasField("terminal"):
                session.resize(wanted.terminal.rows, wanted.terminal.columns)
            async with aclosing(_converse(session, call, stdin=wanted.stdin)) as responses:
                async for response in responses:
                    yield response

    async def list_processes(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        """List the processes in a container."""
        pids = await self._node.runtime.processes(self._task_id(call))
        options = tuple(call.request.list_processes.ps_options)
        yield NodeCallResponse(processes=await list_processes(options, pids))

    def _task_id(self, call: ReceivedCall) -> str:
        return known_task_id(self._node, call)


def known_task_id(node: NodeParts, call: ReceivedCall) -> str:
    """Return the task of a call. Raises `NotFound` unless this node has it."""
    if call.task_id not in node.tasks.records:
        raise NotFound(
            f"there is no task {call.task_id!r} on this node; `covey service ps` shows where tasks run"
        )
    return call.task_id


def command_in(node: NodeParts, task_id: str, wanted: Exec) -> Command:
    """Describe a command for a task. It has the groups that the service gives to every user of the container."""
    size, revision = wanted.terminal, node.tasks.revision_of(node.tasks.records[task_id])
    return Command(
        args=tuple(wanted.argv),
        env=tuple(wanted.env),
        user=wanted.user,
        groups=revision.spec.task.container.groups if revision is not None else (),
        cwd=wanted.workdir,
        terminal=(size.rows, size.columns) if wanted.HasField("terminal") else None,
        interactive=wanted.interactive,
        keeps_background=wanted.keeps_background,
    )


def _exited(ended: ExecResult) -> Exited:
    return Exited(code=ended.code, reason=ended.reason)


async def _converse(
    session: CommandSession, call: ReceivedCall, *, stdin: bool = True
) -> AsyncGenerator[NodeCallResponse, None]:
    """Pass on a call's input; yield that the command is there, then its output, and last how it ended."""
    yield NodeCallResponse(exec_started=ExecStarted(pid=session.pid))
    feeding = asyncio.create_task(_feed(session, call, stdin=stdin))
    try:
        output = session.output()
        while piece := await unless_failed([feeding], anext(output, None)):
            data, stderr = piece
            yield NodeCallResponse(error_data=data) if stderr else NodeCallResponse(data=data)
        ended = await unless_failed([feeding], session.wait())
    finally:
        feeding.cancel()
        await asyncio.wait([feeding])
    yield NodeCallResponse(exited=_exited(ended))


async def _feed(session: CommandSession, call: ReceivedCall, *, stdin: bool) -> None:
    """Pass on input. Signals and sizes overtake a limited amount of data that the command has not read yet."""
    waiting = InputQueue[None](EXEC_INPUT_WAITING_BYTES)
    writing = asyncio.create_task(_write(session, waiting))
    try:
        while (request := await unless_failed([writing], anext(call.requests, None))) is not None:
            match request.WhichOneof("kind"):
                case "data" if stdin:
                    await unless_failed([writing], waiting.put(request.data))
                case "end_of_input" if stdin:
                    await unless_failed([writing], waiting.put(None))
                case "resize":
                    session.resize(request.resize.rows, request.resize.columns)
                case "signal":
                    session.signal(request.signal)
                case _:
                    pass  # input that nobody has asked for, or something of a newer release
        await writing
    finally:
        writing.cancel()
        await asyncio.wait([writing])


async def _write(session: CommandSession, waiting: InputQueue[None]) -> None:
    while (data := await waiting.get()) is not None:
        await session.write(data)
    session.end_input()


async def list_processes(options: Sequence[str], pids: Collection[int]) -> ProcessList:
    """Return what the host's `ps` says about processes, so images need none. Raises `InvalidArgument` for bad options."""
    argv = [require_program("ps", "procps"), *(options or _DEFAULT)]
    done = await run(argv, timeout_s=limits.ps_timeout_s, env={"LC_ALL": "C.UTF-8", "COLUMNS": "10000"})
    if done.code != 0:
        why = (done.stderr_tail or "no error message").splitlines()[0]
        raise InvalidArgument(f"ps {' '.join(options)}: {why}")
    return select(done.stdout.decode(errors="replace"), pids)


def select(table: str, pids: Collection[int]) -> ProcessList:
    """Return the lines about `pids` from the output of `ps`. Only the last column may have spaces."""
    head, *lines = table.splitlines() or [""]
    titles = head.split()
    if "PID" not in titles:
        raise InvalidArgument("these ps options omit the PID column, which is required; add -o pid")
    found = ProcessList(titles=titles)
    for line in lines:
        columns = line.split(None, len(titles) - 1)
        number = columns[titles.index("PID")] if len(columns) > titles.index("PID") else ""
        if number.isdecimal() and int(number) in pids:
            cells = (
                _uncut(title, cell.rstrip(), number) for title, cell in zip(titles, columns, strict=False)
            )
            found.processes.append(Process(columns=cells))
    return found


def _uncut(title: str, cell: str, pid: str) -> str:
    """`ps` cuts the long ids of a user namespace to `1879048+`, so that all its users would look the same."""
    if title in ("UID", "USER") and re.fullmatch(r"\d+\+", cell):
        with suppress(OSError):  # the process has ended
            if user := re.search(
                rb"^Uid:\s+\d+\s+(\d+)", Path(f"/proc/{pid}/status").read_bytes(), re.MULTILINE
            ):
                return user[1].decode()
    return cell
