"""Waits until a database image has finished its first start, before a user's command loads a dump there.

On an empty volume, the official entry points run a temporary server, stop it, and then become the real one. The temporary
server passes the usual health checks, but listens only on a Unix socket or on loopback. All of this is read from the
node's /proc, so the image needs no programs for it.
"""

# shell: reads /proc in a thread, until a deadline

import asyncio
import os
import posixpath
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from ipaddress import IPv6Address, ip_address
from pathlib import Path

from agent.runtime.oci.spec import INIT_TARGET
from covey import limits
from covey.derived.database_servers import database_server
from covey.derived.server_programs import database_of_program
from covey.errors import FailedPrecondition
from covey.io.process import stat_after_name
from covey.io.waiting import Poll

from .node_parts import NodeParts

_POLL_S = 0.5
_TCP_LISTEN, _UNIX_LISTEN = "0A", "00010000"
_WAL_WRITER = re.compile(r"postgres: .*wal ?writer")


async def wait_for_server(node: NodeParts, task_id: str, args: Sequence[str]) -> bool:
    """Wait until the server of a task with this command line is ready, if it has one. Returns False after a timeout."""
    revision = node.tasks.revision_of(node.tasks.records[task_id])
    if not (_names_server(args) or (revision is not None and database_server(revision.spec))):
        return True
    poll, was_ready = Poll(_POLL_S, limits.backup_database_ready_s), False
    while True:
        try:
            pids = await node.runtime.processes(task_id)
        except FailedPrecondition:
            raise FailedPrecondition(
                "the task has ended before its server was ready; see `covey service logs`"
            ) from None
        is_ready = await asyncio.to_thread(_is_ready, pids, args[0])
        if is_ready and was_ready:  # a server opens its sockets one after the other
            return True
        was_ready = is_ready
        if not await poll.again():
            return False


def _names_server(args: Iterable[str]) -> bool:
    return any(database_of_program(posixpath.basename(word)) for each in args for word in each.split())


def _is_ready(pids: Collection[int], entry_point: str) -> bool:
    commands = _commands(pids)
    if not (main := next((each for each in commands if each[:1] != [INIT_TARGET]), None)):
        return False  # it is between two programs
    is_script = posixpath.basename(entry_point) in map(posixpath.basename, main[1:])
    if not (is_script or _names_server(main)):
        return True  # such as a client that dumps another service
    # PostgreSQL listens before it accepts logins, and starts this process once it does.
    is_postgres = any(database_of_program(posixpath.basename(c[0])) == "PostgreSQL" for c in commands if c)
    if is_postgres and not any(_WAL_WRITER.match(each[0]) for each in commands if each):
        return False
    reaches_out = list(_listeners(pids))
    return bool(reaches_out) if _names_server(main[:1]) else any(reaches_out)


def _commands(pids: Collection[int]) -> list[list[str]]:
    """Return the command lines of processes, the oldest first."""
    found = list[tuple[int, int, list[str]]]()
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError):
            began = int(stat_after_name(pid)[19])
            words = os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")
            found.append((began, pid, [each for each in words if each]))
    return [words for _, _, words in sorted(found)]


def _listeners(pids: Collection[int]) -> Iterator[bool]:
    """Yield for each listening socket of these processes whether other hosts can connect to it."""
    own, rows = set[str](), dict[str, list[list[str]]]()
    for pid in pids:
        with suppress(FileNotFoundError, ProcessLookupError), os.scandir(f"/proc/{pid}/fd") as files:
            for file in files:
                with suppress(FileNotFoundError):
                    own.add(os.readlink(file))
        for table in {"tcp", "tcp6", "unix"} - set(rows):
            with suppress(FileNotFoundError, ProcessLookupError):
                lines = Path(f"/proc/{pid}/net/{table}").read_text(errors="replace").splitlines()[1:]
                rows[table] = [each.split() for each in lines]
    for row in rows.get("unix", ()):
        if len(row) > 6 and row[3] == _UNIX_LISTEN and f"socket:[{row[6]}]" in own:
            yield False
    for row in (*rows.get("tcp", ()), *rows.get("tcp6", ())):
        if row[3] == _TCP_LISTEN and f"socket:[{row[9]}]" in own:
            yield not _is_loopback(row[1].partition(":")[0])


def _is_loopback(digits: str) -> bool:
    """The kernel prints an address as 32-bit words in the host's byte order."""
    words = (int(digits[at : at + 8], 16).to_bytes(4, sys.byteorder) for at in range(0, len(digits), 8))
    address = ip_address(b"".join(words))
    return ((address.ipv4_mapped if isinstance(address, IPv6Address) else None) or address).is_loopback
