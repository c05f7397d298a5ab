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
from covey.v1.exec_pb2 import Exec

from .exec_operations import command_in, known_task_id
from .node_parts import NodeParts
from .received_call import ReceivedCall

log = logging.getLogger(__name__)

_CLEAN_TIMEOUT_S = 20  # to remove what a killed script has left; else the next one does that
_LINE_BYTES_MAX = 4096  # of a line of standard error; the rest is not looked at
_ERROR = re.compile(r"(psql:\S* ?)?(ERROR|FATAL|PANIC|[Ee]rror|(Parse|Runtime) error)\b")
_FILES = resources.files("covey.backups") / "scripts"
_SCRIPTS = {  # read at once, as an upgrade replaces the files under a running agent
    each.script: "".join((_FILES / name).read_text() for name in ("common.sh", each.script)) + '"$action"\n'
    for each in DATABASES.values()
}


async def make_dump(node: NodeParts, call: ReceivedCall) -> AsyncGenerator[bytes, None]:
    """Yield the dump that a `SaveBackup` asks for, and then raise an error unless it is whole."""
    request, task_id = call.request.save_backup, known_task_id(node, call)
    if request.database:
        pieces = _dump_database(node, task_id, request.database)
    else:
        pieces = _dump_by_command(node, task_id, request.command)
    async with aclosing(pieces):
        async for piece in pieces:
            yield piece


async def load_dump(node: NodeParts, call: ReceivedCall, dump: AsyncGenerator[bytes, None]) -> list[str]:
    """Load a dump as a `LoadBackup` asks, and close it. Returns warnings."""
    async with aclosing(dump):
        request, task_id = call.request.load_backup, known_task_id(node, call)
        if request.database:
            return await _load_database(node, task_id, request.database, dump)
        return await _load_by_command(node, task_id, request.command, dump)


class _Messages:
    """What a command writes to standard error: its end, and for a database the first errors, without harmless ones."""

    def __init__(self, database: DatabaseKind | None = None) -> None:
        self._database = database
        self._line = self._end = b""
        self.errors = ""

    def add(self, data: bytes) -> None:
        if self._database is None:
            self._keep(data)
            return
        *lines, rest = (self._line + data).split(b"\n")
        self._line = rest[:_LINE_BYTES_MAX]
        for line in lines:
            text = line[:_LINE_BYTES_MAX].decode(errors="replace")
            if self._database.is_harmless(text):
                continue
            self._keep(line + b"\n")
            if _ERROR.match(text):
                self.errors = f"{self.errors}{text}\n"[: limits.backup_reason_chars_max]

    def end(self) -> None:
        if self._line:
            self.add(b"\n")

    def _keep(self, data: bytes) -> None:
        self._end = (self._end + data)[-limits.backup_reason_chars_max :]

    @property
    def said(self) -> str:
        """Quote the command. That stands on a line of its own, which is left out of notifications: it may hold data."""
        text = " ".join((self.errors or self._end.decode(errors="replace")).split())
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
    messages, is_empty = _Messages(), True
    wanted = command_in(node, task_id, Exec(argv=command_argv(command)))
    async with node.runtime.open_command(task_id, wanted) as session:
        async with aclosing(_output(session, messages)) as pieces:
            async for piece in pieces:
                is_empty = is_empty and not piece
                yield piece
        code = (await session.wait()).code
    check = f"try it with `covey exec`, and mend --backup-command{messages.said}"
    if code != 0:
        raise FailedPrecondition(f"the backup command ended with code {code}; {check}")
    if is_empty:
        raise FailedPrecondition(
            f"the backup command printed nothing, but must write the dump to standard output; {check}"
        )


async def _load_by_command(
    node: NodeParts, task_id: str, command: str, dump: AsyncIterator[bytes]
) -> list[str]:
    messages = _Messages()
    wanted = command_in(node, task_id, Exec(argv=command_argv(command), interactive=True))
    async with node.runtime.open_command(task_id, wanted) as session:
        code, is_early = await _feed(session, dump, messages)
    if is_early:
        raise FailedPrecondition(f"the command ended early, with code {code}{messages.said}")
    if code != 0:
        raise FailedPrecondition(f"the command ended with code {code}{messages.said}")
    return [f"the command has succeeded{messages.said}"] if messages.said else []


async def _dump_database(node: NodeParts, task_id: str, setting: str) -> AsyncGenerator[bytes, None]:
    database, _ = database_of(setting)
    messages, edges = _Messages(database), _Edges()
    async with _script(node, task_id, setting, "dump") as session:
        async with aclosing(_output(session, messages)) as pieces:
            async for piece in pieces:
                edges.add(piece)
                yield piece
        code = (await session.wait()).code
        remedy = "see `covey service logs`, and try again with `covey backup run`"
        if code != 0:
            otherwise = f"the dump of {database.title} failed with code {code}; {remedy}"
            raise FailedPrecondition((_failure(setting, code) or otherwise) + messages.said)
    if not database.is_whole(edges.head, edges.tail, edges.size_bytes):
        raise FailedPrecondition(f"the dump of {database.title} is not complete; {remedy}{messages.said}")


async def _load_database(
    node: NodeParts, task_id: str, setting: str, dump: AsyncIterator[bytes]
) -> list[str]:
    database, _ = database_of(setting)
    messages = _Messages(database)
    async with aclosing(_checked(database, dump)) as pieces:
        first = await anext(pieces)  # nothing is changed for what is no such dump
        async with _script(node, task_id, setting, "load") as session:
            code, is_early = await _feed(session, pieces, messages, first)
            if code != 0 or is_early or messages.errors:
                otherwise = (
                    f"{database.title} has not loaded the whole dump; mend the cause, which `covey service logs` "
                    "may show, and restore again"
                )
                raise FailedPrecondition((_failure(setting, code) or otherwise) + messages.said)
    return [f"{database.title} has loaded the dump{messages.said}"] if messages.said else []


async def _checked(database: DatabaseKind, dump: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """Pass on a dump once its beginning is right. Raises an error in place of its end unless it is whole."""
    edges, held = _Edges(), b""
    async for piece in dump:
        edges.add(piece)
        held += piece
        if edges.size_bytes >= DUMP_EDGE_BYTES:
            if not database.is_beginning(edges.head):
                break
            yield held
            held = b""
    if not database.is_whole(edges.head, edges.tail, edges.size_bytes):
        raise FailedPrecondition(
            f"the backup is no whole dump of {database.title}; choose another one from `covey backup ls`"
        )
    if held:
        yield held


@asynccontextmanager
async def _script(node: NodeParts, task_id: str, setting: str, action: str) -> AsyncIterator[CommandSession]:
    """Run a database's script for the time of the block. If that fails, remove what the script has left."""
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
        if action in database.untidy and task_id in node.tasks.records:
            await _clean(open_script("clean", _CLEAN_TIMEOUT_S), task_id)
        raise


async def _clean(script: AbstractAsyncContextManager[CommandSession], task_id: str) -> None:
    try:
        async with asyncio.timeout(_CLEAN_TIMEOUT_S), script as session:
            await _run_to_end(session, _Messages())
    except (CoveyError, TimeoutError) as error:
        log.warning("the temporary files of a dump may be left in task %s: %r", task_id, error)


def _failure(setting: str, code: int | None) -> str:
    """Explain an exit code of a script; empty if it is that of one of its programs."""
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
    session: CommandSession, dump: AsyncIterator[bytes], messages: _Messages, first: bytes = b""
) -> tuple[int | None, bool]:
    """Write a dump to a command. Returns its exit code, and whether it has ended before the dump."""
    listening = asyncio.create_task(_run_to_end(session, messages))
    try:
        if first:
            await session.write(first)
        async for piece in dump:  # if this raises, the command is killed with its input still open
            if listening.done():
                return listening.result(), True
            await session.write(piece)
        session.end_input()
        return await listening, False
    finally:
        await cancel_and_wait(listening)


async def _run_to_end(session: CommandSession, messages: _Messages) -> int | None:
    async for _ in _output(session, messages):
        pass
    return (await session.wait()).code


async def _output(session: CommandSession, messages: _Messages) -> AsyncGenerator[bytes, None]:
    """Yield the standard output of a command, and pass its standard error to `messages`."""
    async for data, is_error in session.output():
        if is_error:
            messages.add(data)
        else:
            yield data
    messages.end()
