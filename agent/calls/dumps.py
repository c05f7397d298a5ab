"""Makes and loads dumps in a task: by a command of its service, or by the script of a database that Covey knows.

While a slot awaits a dump, the agent closes the task's own network namespace and suspends its health checks, so that no
client writes rows which the dump then drops. Rules on the node would miss macvlan traffic. A separate container for the
load would need its own placement, secrets and clean-up, and could not load into a running server.
"""

# shell: runs commands in containers

import asyncio
import logging
import os
import posixpath
import re
import shlex
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from importlib import resources
from itertools import groupby
from pathlib import PurePosixPath
from uuid import uuid4

from agent.runtime.runtime import Command, CommandNotStarted, CommandSession, ContainerFacts
from covey import limits
from covey.backups.databases import (
    DATABASES,
    DUMP_EDGE_BYTES,
    DatabaseKind,
    ScriptExit,
    database_of,
    database_paths,
)
from covey.backups.dump_readers import DumpPart, DumpReader
from covey.backups.postgres_passwords import is_password_of
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.model.backups import command_argv
from covey.v1.backups_pb2 import LoadBackup, LoadedDump, SaveBackup, SavedBackup
from covey.v1.exec_pb2 import Exec

from .exec_operations import command_in, known_task_id
from .first_start import wait_for_server
from .node_parts import NodeParts
from .received_call import ReceivedCall

log = logging.getLogger(__name__)

_CLEAN_TIMEOUT_S = 20  # to remove what a killed script has left; if that fails, the next script removes it
_LINE_BYTES_MAX = 4096  # of a line of standard error; the rest is not looked at
_ERROR = re.compile(r"(psql:\S* ?)?(ERROR|FATAL|PANIC|[Ee]rror|(Parse|Runtime) error)\b")
_WARNING, _COVERS, _LOGIN = "covey-warning: ", "covey-covers: ", "covey-login: "
_LINES_KEPT = 50  # of the errors and of the warnings of a script
_PSQL_STOPPED = (2, 3)  # its exit codes after a lost connection, and after an error with ON_ERROR_STOP
_FILES = resources.files("covey.backups") / "scripts"
_SCRIPTS = {  # read on import, as an upgrade replaces the files under a running agent
    each.script: "".join((_FILES / name).read_text() for name in ("common.sh", each.script)) + '"$action"\n'
    for each in DATABASES.values()
}


async def make_dump(node: NodeParts, call: ReceivedCall, found: SavedBackup) -> AsyncGenerator[bytes, None]:
    """Yield the dump that a `SaveBackup` asks for. If the dump is not whole, an error is raised after the last piece.

    Its warnings and paths are added to `found`.
    """
    request, task_id = call.request.save_backup, known_task_id(node, call)
    if request.database:
        pieces = _dump_database(node, task_id, request, found)
    else:
        pieces = _dump_by_command(node, task_id, request.command)
    async with aclosing(pieces):
        async for piece in pieces:
            yield piece
    facts = await _facts(node, task_id)
    found.ephemeral_paths.extend(await asyncio.to_thread(_ephemeral_paths, facts, task_id, request.database))


async def _facts(node: NodeParts, task_id: str) -> ContainerFacts:
    if (facts := (await node.runtime.describe([task_id])).get(task_id)) is None:
        raise FailedPrecondition(f"the container of task {task_id} is gone; try again")
    return facts


def _ephemeral_paths(facts: ContainerFacts, task_id: str, setting: str) -> list[str]:
    """List where a database has files that end with its task. Without a `setting`, any anonymous volume may have them."""
    anonymous = {
        each.target
        for each in facts.mounts
        if f"/{task_id}/volumes/" in each.source and os.path.isdir(each.source) and os.listdir(each.source)
    }
    if not setting:
        return sorted(anonymous)
    env = {name: value for name, _, value in (each.partition("=") for each in facts.env)}
    found, defaults = set[str](), database_paths(setting, {})
    for path in database_paths(setting, env):
        around = (each.target for each in facts.mounts if PurePosixPath(path).is_relative_to(each.target))
        mount = max(around, key=len, default="")
        if mount in anonymous or not (mount or path in defaults):  # a default path may be unused
            found.add(mount or path)
    return sorted(found)


async def load_dump(node: NodeParts, call: ReceivedCall, dump: AsyncGenerator[bytes, None]) -> LoadedDump:
    """Load a dump as a `LoadBackup` asks, and close it."""
    async with aclosing(dump):
        request, task_id = call.request.load_backup, known_task_id(node, call)
        if request.database:
            return await _load_database(node, task_id, request, dump)
        return await _load_by_command(node, task_id, request.command, dump)


class _Stderr:
    """Collects what a command writes to standard error, to quote it in a message.

    It keeps the end of the text, and counts the errors. For a `database` it skips the harmless lines, and also keeps the
    first `errors` and the script's `warnings`, `covered` paths and `login`.
    """

    def __init__(self, database: DatabaseKind | None = None) -> None:
        self._database = database
        self._open_line = self._tail = b""
        self.errors, self.warnings, self.covered = list[str](), list[str](), list[str]()
        self.error_count, self.is_fatal, self.login = 0, False, ""

    def add(self, data: bytes) -> None:
        if self._database is None:
            self._keep(data)
        *lines, rest = (self._open_line + data).split(b"\n")
        self._open_line = rest[:_LINE_BYTES_MAX]
        for line in lines:
            text = line[:_LINE_BYTES_MAX].decode(errors="replace")
            if self._database is None:
                if _ERROR.match(text):
                    self.error_count += 1
                continue
            if self._database.is_harmless(text):
                continue
            if text.startswith(_LOGIN):  # it has a password, so no message may quote it
                self.login = text.removeprefix(_LOGIN) if len(line) < _LINE_BYTES_MAX else ""
                continue
            if text.startswith(_COVERS):
                self.covered = [*self.covered, text.removeprefix(_COVERS)][:_LINES_KEPT]
                continue
            if text.startswith(_WARNING):
                self.warnings = [*self.warnings, text.removeprefix(_WARNING)][:_LINES_KEPT]
                continue
            self._keep(line + b"\n")
            if _ERROR.match(text):
                self.errors = [*self.errors, text[: limits.backup_reason_chars_max]][:_LINES_KEPT]
                self.error_count += 1
                self.is_fatal |= bool(self._database.fatal and re.match(self._database.fatal, text))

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
        errors = " ".join(self.errors)[: limits.backup_reason_chars_max]
        text = " ".join((errors or self._tail.decode(errors="replace")).split())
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
    check = f"try it with `covey exec`, and fix --backup-command{stderr.quoted}"
    if code != 0:
        raise FailedPrecondition(f"the backup command exited with code {code}; {check}")
    if is_empty:
        raise FailedPrecondition(
            f"the backup command printed nothing, but must write the dump to standard output; {check}"
        )


async def _load_by_command(
    node: NodeParts, task_id: str, command: str, dump: AsyncIterator[bytes]
) -> LoadedDump:
    stderr, late = _Stderr(), ""
    if not await wait_for_server(node, task_id, (await _facts(node, task_id)).args):
        late = f", and no database server had begun to listen in {limits.backup_database_ready_s} s"
    wanted = command_in(node, task_id, Exec(argv=command_argv(command), interactive=True))
    async with node.runtime.open_command(task_id, wanted) as session:
        code, ended_early = await _feed(session, dump, stderr)
    if ended_early:
        raise FailedPrecondition(f"the command exited early, with code {code}{late}{stderr.quoted}")
    if code != 0:
        raise FailedPrecondition(f"the command exited with code {code}{late}{stderr.quoted}")
    if stderr.error_count or late:
        errors = ", but printed errors" if stderr.error_count else ""
        check = "the dump may be loaded only in part, so check the data"
        return LoadedDump(warnings=[f"the command exited with code 0{errors}{late}; {check}{stderr.quoted}"])
    return LoadedDump(notes=[f"the command has loaded the dump{stderr.quoted}"] if stderr.quoted else [])


async def _dump_database(
    node: NodeParts, task_id: str, request: SaveBackup, found: SavedBackup
) -> AsyncGenerator[bytes, None]:
    database, _ = database_of(setting := request.database)
    stderr, edges = _Stderr(database), _Edges()
    async with _script(node, task_id, setting, "dump", is_chosen=request.is_chosen) as session:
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
    found.warnings.extend(stderr.warnings)
    found.covered_paths.extend(stderr.covered)


class _Parts:
    """Reads a dump part by part. `current` is the part of the next piece; None at the end."""

    def __init__(self, reader: DumpReader, dump: AsyncIterator[bytes]) -> None:
        self._reader, self._dump = reader, dump
        self._ready = list[tuple[DumpPart, bytes]]()

    async def current(self) -> DumpPart | None:
        while not self._ready:
            if (piece := await anext(self._dump, None)) is None:
                return None
            by_part = groupby(self._reader.feed(piece), lambda each: each[0])
            self._ready = [(part, b"".join(data for _, data in some)) for part, some in by_part]
        return self._ready[0][0]

    async def rest_of(self, part: DumpPart) -> AsyncGenerator[bytes, None]:
        while await self.current() is part:
            yield self._ready.pop(0)[1]


async def _load_database(
    node: NodeParts, task_id: str, request: LoadBackup, dump: AsyncIterator[bytes]
) -> LoadedDump:
    database, _ = database_of(request.database)
    loaded, reader = LoadedDump(), database.reader()
    async with aclosing(verified_dump(database, dump)) as pieces:
        parts = _Parts(reader, pieces)
        # This checks the beginning before a script starts, so that a dump of the wrong kind changes nothing.
        while part := await parts.current():
            try:
                async with aclosing(parts.rest_of(part)) as rest:
                    loaded.MergeFrom(
                        await _load_part(node, task_id, request, part, rest, loaded.failure_count)
                    )
            except FailedPrecondition as error:
                raise FailedPrecondition("\n".join([str(error), *loaded.failures])) from None
            del loaded.failures[_LINES_KEPT:]
    loaded.notes.extend(reader.notes)
    return loaded


async def _load_part(
    node: NodeParts,
    task_id: str,
    request: LoadBackup,
    part: DumpPart,
    pieces: AsyncIterator[bytes],
    failed: int,
) -> LoadedDump:
    """Load a part of a dump. The result's `failure_count` includes those that have `failed` before."""
    database, _ = database_of(setting := request.database)
    stderr = _Stderr(database)
    async with _script(node, task_id, setting, "load", part.database, request) as session:
        code, ended_early = await _feed(session, pieces, stderr)
        is_skipped = bool(part.database) and code in _PSQL_STOPPED
        if (code != 0 or ended_early or stderr.is_fatal) and not is_skipped:
            otherwise = f"{database.title} has not loaded the whole dump; `covey service logs` may show why"
            raise FailedPrecondition((_exit_text(setting, code) or otherwise) + stderr.quoted)
    failures = list(map(part.located, stderr.errors))
    if is_skipped:
        failures.append(
            f"{failures.pop() if failures else part.database}; the rest of this database was skipped"
        )
        async for _ in pieces:
            pass
    said = (
        [f"{database.title} printed warnings during the load{stderr.quoted}"]
        if stderr.quoted and not failures
        else []
    )
    if stderr.login:
        said += await asyncio.to_thread(_login_warnings, stderr.login, _service_of(node, task_id))
    count = failed + max(stderr.error_count, len(failures))
    return LoadedDump(warnings=[*stderr.warnings, *said], failures=failures, failure_count=count)


def _login_warnings(login: str, service: str) -> list[str]:
    """Warn if PostgreSQL would refuse the service's password. `scripts/postgres.sh` prints the `login`."""
    user, password, stored = map(bytes.fromhex, login.split(":"))
    if is_password_of(user, password, stored):
        return []
    name = user.decode(errors="replace")
    return [
        f"the password in POSTGRES_PASSWORD does not log in as {name}, who has the password from the dump now, so "
        f"applications that use it fail; to set it again: covey exec -it {service} psql -U {shlex.quote(name)} "
        "-d postgres -c '\\password'"
    ]


def _service_of(node: NodeParts, task_id: str) -> str:
    record = node.tasks.records.get(task_id)
    revision = record and node.tasks.revision_of(record)
    return revision.spec.name if revision else task_id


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
            f"the backup is not a complete dump of {database.title}; choose another one from `covey backup ls`"
        )
    if pending:
        yield pending


@asynccontextmanager
async def _script(
    node: NodeParts,
    task_id: str,
    setting: str,
    action: str,
    part: str = "",
    load: LoadBackup | None = None,
    *,
    is_chosen: bool = False,
) -> AsyncIterator[CommandSession]:
    """Run a database's script during the block. If the block raises, remove what the script has left in the task."""
    database, path = database_of(setting)
    facts = await _facts(node, task_id)
    env = [
        *database.variables(facts.args),
        f"COVEY_SERVICE={_service_of(node, task_id)}",
        "COVEY_MOUNTS=" + "\n".join(posixpath.normpath(each.target) for each in facts.mounts),
        "COVEY_RESTORED=" + "\n".join(map(posixpath.normpath, load.restored_paths if load else ())),
        "COVEY_KEEP_PASSWORDS=" + ("1" if load and load.keep_passwords else ""),
        "COVEY_CHOSEN=" + ("1" if is_chosen else ""),
    ]
    run = f"covey-{uuid4().hex}"

    def command(action: str, ready_s: int = limits.backup_database_ready_s, name: str = "covey") -> Command:
        argv = ("/bin/sh", "-c", _SCRIPTS[database.script], name, action, str(ready_s), part or path)
        wanted = Exec(argv=argv, env=[*env, f"COVEY_RUN={run}"], interactive=action == "load")
        return command_in(node, task_id, wanted)

    try:
        async with node.runtime.open_command(task_id, command(action, name=run)) as session:
            if database.needs_guard and action == "dump":
                await node.runtime.detach_command(task_id, command("guard"))
            yield session
    except CommandNotStarted as error:
        raise FailedPrecondition(
            f"--backup-database needs /bin/sh and the programs of {database.title} in the image; add them, or leave "
            f"it out and save the volume while the service is stopped\n{error}"
        ) from error
    except BaseException:
        if action in database.needs_clean_after and task_id in node.tasks.records:
            await _clean(node.runtime.open_command(task_id, command("clean", _CLEAN_TIMEOUT_S)), task_id)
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
        ScriptExit.NO_PASSWORD_FILE: "the file that a _FILE variable names cannot be read; fix its path or its mode",
        ScriptExit.NO_DIRECTORY: "no temporary directory can be made beside the data or in /tmp; let the task's user "
        "write to one of them",
    }
    failures.update(database.failures.items())
    return failures.get(code, "").format(path)


async def _feed(
    session: CommandSession, dump: AsyncIterator[bytes], stderr: _Stderr
) -> tuple[int | None, bool]:
    """Write `dump` to a command's input.

    Returns the exit code, and whether the command ended before all of the dump was written.
    """
    running = asyncio.create_task(_run_to_end(session, stderr))
    try:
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
