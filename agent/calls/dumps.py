"""Makes and loads dumps in a task: by a command of its service, or by the script of a database that Covey knows."""

# shell: runs commands in containers

import asyncio
import logging
import re
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from importlib import resources

from agent.runtime.runtime import CommandNotStarted, CommandSession
from covey import limits
from covey.backups.databases import DATABASES, DUMP_EDGE_BYTES, DatabaseKind, ScriptExit, database_of
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.model.backups import command_argv
from covey.v1.backups_pb2 import LoadedDump
from covey.v1.exec_pb2 import Exec

from .exec_operations import command_in, known_task_id
from .node_parts import NodeParts
from .received_call import ReceivedCall

log = logging.getLogger(__name__)

_CLEAN_TIMEOUT_S = 20  # to remove what a killed script has left; if that fails, the next script removes it
_LINE_BYTES_MAX = 4096  # of a line of standard error; the rest is not looked at
_ERROR = re.compile(r"(psql:\S* ?)?(ERROR|FATAL|PANIC|[Ee]rror|(Parse|Runtime) error)\b")
_FILES = resources.files("covey.backups") / "scripts"
_SCRIPTS = {  # read on import, as an upgrade replaces the files under a running agent
    each.script: "".join((_FILES / name).read_text() for name in ("common.sh", each.script)) + '"$action"\n'
    for each in DATABASES.values()
}


async def make_dump(node: NodeParts, call: ReceivedCall) -> AsyncGenerator[bytes, None]:
    """Yield the dump that a `SaveBackup` asks for. If the dump is not whole, an error is raised after the last piece."""
    request, task_id = call.request.save_backup, known_task_id(node, call)
    if request.database:
        pieces = _dump_database(node, task_id, request.database)
    else:
        pieces = _dump_by_command(node, task_id, request.command)
    async with aclosing(pieces):
        async for piece in pieces:
            yield piece


async def load_dump(node: NodeParts, call: ReceivedCall, dump: AsyncGenerator[bytes, None]) -> LoadedDump:
    """Load a dump as a `LoadBackup` asks, and close it."""
    async with aclosing(dump):
        request, task_id = call.request.load_backup, known_task_id(node, call)
        if request.database:
            return LoadedDump(warnings=await _load_database(node, task_id, request.database, dump))
        return LoadedDump(warnings=await _load_by_command(node, task_id, request.command, dump))


class _Stderr:
    """Collects what a command writes to standard error, to quote it in a message.

    It keeps the end of the text. For a `database` it skips the harmless lines, and also keeps the first error lines, in
    `errors`.
    """

    def __init__(self, database: DatabaseKind | None = None) -> None:
        self._database = database
        self._open_line = self._tail = b""
        self.errors = ""

    def add(self, data: bytes) -> None:
        if self._database is None:
            self._keep(data)
            return
        *lines, rest = (self._open_line + data).split(b"\n")
        self._open_line = rest[:_LINE_BYTES_MAX]
        for line in lines:
            text = line[:_LINE_BYTES_MAX].decode(errors="replace")
            if self._database.is_harmless(text):
                continue
            self._keep(line + b"\n")
            if _ERROR.match(text):
                self.errors = f"{self.errors}{text}\n"[: limits.backup_reason_chars_max]

    def end(self) -> None:
        """Process the last line, if it has no newline."""
        if self._open_line:
            self.add(b"\n")

    def _keep(self, data: bytes) -> None:
        self._tail = (self._tail + data)[-limits.backup_reason_chars_max :]

    @property
    def quoted(self) -> str:
        """The error lines, or else the end of the text, to be appended to a message; empty if there is nothing.

        It begins a new line. Notifications have only the first line of a message, and this text may contain the user's
        data.
        """
        text = " ".join((self.errors or self._tail.decode(errors="replace")).split())
        return f"\nit said: {text}" if text else ""


class _Edges:
    """The beginning, the end and the length of a dump."""

    def __init__(self) -> None:
        self.head = self.tail = b""
        self.size_bytes = 0

    def add(self, piece: bytes) -> None:
        self.head += piece[: DUMP_EDGE_BYTES - len(self.head)]
        self.tail = (self.tail + piece[-DUMP_EDGE_BYTES:])[-DUMP_EDGE_BYTES:]
        self.size_bytes += len(piece)


async def _dump_by_command(node: NodeParts, task_id: str, command: str) -> AsyncGenerator[bytes, None]:
    stderr, is_empty = _Stderr(), True
    wanted = command_in(node, task_id, Exec(argv=command_argv(command)))
    async with node.runtime.open_command(task_id, wanted) as session:
        async with aclosing(_output(session, stderr)) as pieces:
            async for piece in pieces:
                is_empty = is_empty and not piece
                yield piece
        code = (await session.wait()).code
    check = f"try it with `covey exec`, and mend --backup-command{stderr.quoted}"
    if code != 0:
        raise FailedPrecondition(f"the backup command ended with code {code}; {check}")
    if is_empty:
        raise FailedPrecondition(
            f"the backup command printed nothing, but must write the dump to standard output; {check}"
        )


async def _load_by_command(
    node: NodeParts, task_id: str, command: str, dump: AsyncIterator[bytes]
) -> list[str]:
    stderr = _Stderr()
    wanted = command_in(node, task_id, Exec(argv=command_argv(command), interactive=True))
    async with node.runtime.open_command(task_id, wanted) as session:
        code, ended_early = await _feed(session, dump, stderr)
    if ended_early:
        raise FailedPrecondition(f"the command ended early, with code {code}{stderr.quoted}")
    if code != 0:
        raise FailedPrecondition(f"the command ended with code {code}{stderr.quoted}")
    return [f"the command has succeeded{stderr.quoted}"] if stderr.quoted else []


async def _dump_database(node: NodeParts, task_id: str, setting: str) -> AsyncGenerator[bytes, None]:
    database, _ = database_of(setting)
    stderr, edges = _Stderr(database), _Edges()
    async with _script(node, task_id, setting, "dump") as session:
        async with aclosing(_output(session, stderr)) as pieces:
            async for piece in pieces:
                edges.add(piece)
                yield piece
        code = (await session.wait()).code
        remedy = "see `covey service logs`, and try again with `covey backup run`"
        if code != 0:
            otherwise = f"the dump of {database.title} failed with code {code}; {remedy}"
            raise FailedPrecondition((_exit_text(setting, code) or otherwise) + stderr.quoted)
    if not database.is_whole(edges.head, edges.tail, edges.size_bytes):
        raise FailedPrecondition(f"the dump of {database.title} is not complete; {remedy}{stderr.quoted}")


async def _load_database(
    node: NodeParts, task_id: str, setting: str, dump: AsyncIterator[bytes]
) -> list[str]:
    database, _ = database_of(setting)
    stderr = _Stderr(database)
    async with aclosing(verified_dump(database, dump)) as pieces:
        # Check the beginning before the script starts, so that a dump of the wrong kind changes nothing.
        first = await anext(pieces)
        async with _script(node, task_id, setting, "load") as session:
            code, ended_early = await _feed(session, pieces, stderr, first)
            if code != 0 or ended_early or stderr.errors:
                otherwise = (
                    f"{database.title} has not loaded the whole dump; mend the cause, which `covey service logs` "
                    "may show, and restore again"
                )
                raise FailedPrecondition((_exit_text(setting, code) or otherwise) + stderr.quoted)
    return [f"{database.title} has loaded the dump{stderr.quoted}"] if stderr.quoted else []


async def verified_dump(database: DatabaseKind, dump: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Yield the pieces of a dump, but none before its beginning has been checked.

    Raises `FailedPrecondition` if the beginning is wrong, or at the end if the dump is not whole.
    """
    edges, pending = _Edges(), b""
    async for piece in dump:
        edges.add(piece)
        pending += piece
        if edges.size_bytes >= DUMP_EDGE_BYTES:
            if not database.is_beginning(edges.head):
                break
            yield pending
            pending = b""
    if not database.is_whole(edges.head, edges.tail, edges.size_bytes):
        raise FailedPrecondition(
            f"the backup is no whole dump of {database.title}; choose another one from `covey backup ls`"
        )
    if pending:
        yield pending


@asynccontextmanager
async def _script(node: NodeParts, task_id: str, setting: str, action: str) -> AsyncIterator[CommandSession]:
    """Run a database's script during the block. If the block raises, remove what the script has left in the task."""
    database, path = database_of(setting)
    facts = (await node.runtime.describe([task_id])).get(task_id)
    env = database.variables(facts.args) if facts else []

    def open_script(action: str, ready_s: int) -> AbstractAsyncContextManager[CommandSession]:
        argv = ("/bin/sh", "-c", _SCRIPTS[database.script], "covey", action, str(ready_s), path)
        wanted = Exec(argv=argv, env=env, interactive=action == "load")
        return node.runtime.open_command(task_id, command_in(node, task_id, wanted))

    try:
        async with open_script(action, limits.backup_database_ready_s) as session:
            yield session
    except CommandNotStarted as error:
        raise FailedPrecondition(
            f"--backup-database needs /bin/sh and the programs of {database.title} in the image; add them, or leave "
            f"it out and save the volume while the service is stopped\n{error}"
        ) from error
    except BaseException:
        if action in database.needs_clean_after and task_id in node.tasks.records:
            await _clean(open_script("clean", _CLEAN_TIMEOUT_S), task_id)
        raise


async def _clean(script: AbstractAsyncContextManager[CommandSession], task_id: str) -> None:
    try:
        async with asyncio.timeout(_CLEAN_TIMEOUT_S), script as session:
            await _run_to_end(session, _Stderr())
    except (CoveyError, TimeoutError) as error:
        log.warning("the temporary files of a dump may be left in task %s: %r", task_id, error)


def _exit_text(setting: str, code: int | None) -> str:
    """Explain the exit code of a script. Empty for other codes, such as that of a program which the script ran."""
    database, path = database_of(setting)
    failures: dict[int | None, str] = {
        ScriptExit.NOT_READY: f"{database.title} has not become ready in {limits.backup_database_ready_s} s; see "
        "`covey service logs`, and check that it runs in this task",
        ScriptExit.NO_PASSWORD_FILE: "the file that a _FILE variable names cannot be read; mend its path or its mode",
        ScriptExit.NO_DIRECTORY: "no temporary directory can be made beside the data or in /tmp; let the task's user "
        "write to one of them",
    }
    failures.update(database.failures.items())
    return failures.get(code, "").format(path)


async def _feed(
    session: CommandSession, dump: AsyncIterator[bytes], stderr: _Stderr, first: bytes = b""
) -> tuple[int | None, bool]:
    """Write `first` and then `dump` to a command's input.

    Returns the exit code, and whether the command ended before all of the dump was written.
    """
    running = asyncio.create_task(_run_to_end(session, stderr))
    try:
        if first:
            await session.write(first)
        # If `dump` raises, the command is killed with its input still open, so it cannot take a part for the whole dump.
        async for piece in dump:
            if running.done():
                return running.result(), True
            await session.write(piece)
        session.end_input()
        return await running, False
    finally:
        await cancel_and_wait(running)


async def _run_to_end(session: CommandSession, stderr: _Stderr) -> int | None:
    async for _ in _output(session, stderr):
        pass
    return (await session.wait()).code


async def _output(session: CommandSession, stderr: _Stderr) -> AsyncGenerator[bytes, None]:
    """Yield the standard output of a command, and pass its standard error to `messages`."""
    async for data, is_error in session.output():
        if is_error:
            stderr.add(data)
        else:
            yield data
    stderr.end()
