"""Inspects a container: which database servers it runs, and which of their files are in its writable mounts.

Of those mounts it reads only the names in the top directories.
"""

import asyncio
import errno
import os
import posixpath
import re
import stat
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, suppress
from itertools import islice
from pathlib import Path
from threading import Thread
from typing import NamedTuple

from agent.runtime.runtime import ContainerFacts
from agent.tasks.events import InspectVolumes, ServerFiles, VolumesInspected
from agent.tasks.server_commands import servers_of
from agent.tasks.server_files import is_within, overlap, same_database
from covey import limits
from covey.derived.server_programs import data_directory, database_of_program
from covey.io.rooted_paths import open_below
from covey.model.database_files import database_with
from covey.model.objects import MountInspection
from covey.model.volumes import is_shared

from .file_identity import ContainerMounts

_DIRECTORIES_MAX = 200
_ENTRIES_MAX = 5_000  # of one directory; the search also ends once it has seen as many in all
_SCRIPTS_MAX = 16
_SCRIPT_BYTES_MAX = 65_536
_SHELL_SCRIPT = re.compile(rb"#![^\n]*[/ ](a|ba|da)?sh\b|(?!#!)[^\0]*\Z")
_CHANGED = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)  # the container has just changed the directory


async def inspect_container(
    files: AbstractContextManager[int], inspect: InspectVolumes, facts: ContainerFacts, pids: Collection[int]
) -> VolumesInspected:
    """Inspect the container whose root directory `files` opens, and whose processes are `pids`.

    A file server may hang, so this uses a thread that neither blocks the shared pool nor delays the agent's exit.
    """
    result = Future[VolumesInspected]()
    result.set_running_or_notify_cancel()

    def scan() -> None:
        try:
            with files as root:
                found = _Inspection(root, inspect, facts).run(pids)
            result.set_result(found)
        except Exception as error:  # noqa: BLE001  raised again in the caller
            result.set_exception(error)

    Thread(target=scan, name="database-scan", daemon=True).start()
    return await asyncio.wrap_future(result)


class _ServerProcess(NamedTuple):
    title: str
    args: Sequence[str]
    directory: str


class _Inspection:
    def __init__(self, root: int, inspect: InspectVolumes, facts: ContainerFacts) -> None:
        self._root, self._inspect, self._facts = root, inspect, facts
        self._mounts = ContainerMounts(root, inspect.pid)
        self._folders = [each for each in inspect.use.targets if not _is_file(root, each)]
        self._locations = {each: self._locations_of(each) for each in self._folders}
        self._found = dict[str, str]()  # the databases, by their directories in the container
        self._unreadable = list[str]()
        self._scripts = dict[str, str]()

    def run(self, pids: Collection[int]) -> VolumesInspected:
        use, targets = self._inspect.use, list[str]()
        for folder in self._folders:
            self._search(folder)
        processes = list(_server_processes(pids))
        commands = dict(servers_of(self._facts.args, self._read_script))
        commands |= {each.title: each.args for each in reversed(processes)}
        servers = [self._server(title, args, processes) for title, args in commands.items()]
        served = [each for each in servers if each.has_files]
        if use.is_exclusive:
            servers.append(ServerFiles("", self._own_locations(), is_declared=True))
        elif use.is_declared and not any(each.is_declared for each in servers):
            servers.append(self._server(use.database, self._facts.args, ()))
        held = [location for each in served for location in each.locations]
        for folder, locations in self._locations.items():
            if overlap(locations, held) or any(is_within(each, folder) for each in self._found):
                targets.append(folder)
        inspection = MountInspection(
            database_targets=tuple(targets),
            unreadable_targets=tuple(
                f for f in self._folders if any(is_within(d, f) for d in self._unreadable)
            ),
            runs_server=bool(served),
            file_targets=tuple(each for each in use.targets if each not in self._folders),
            shared_targets=tuple(each for each in self._folders if is_shared(self._mounts.file_system(each))),
        )
        return VolumesInspected(
            self._inspect.task_id,
            served[0].title if served else next(iter(self._found.values()), ""),
            inspection=inspection,
            locations=tuple(location for each in self._locations.values() for location in each),
            servers=tuple(each for each in servers if each.locations),
        )

    def _server(self, title: str, args: Sequence[str], processes: Sequence[_ServerProcess]) -> ServerFiles:
        """Find the files of a server. Most servers work in their data directory; else its command or variables tell."""
        use, area = self._inspect.use, self._own_locations()
        if directory := data_directory(title, args, self._facts.env):
            location = self._mounts.location(directory)
            if any(is_within(location, outer) for each in self._locations.values() for outer in each):
                area = (location,)
                self._search(directory)
        found = {d: self._mounts.location(d) for d, name in self._found.items() if same_database(name, title)}
        working = {self._mounts.location(each.directory) for each in processes if each.title == title}
        files = [each for each in found.values() if each in working]
        files = files or [each for each in found.values() if any(is_within(each, outer) for outer in area)]
        is_expected = same_database(use.database, title)
        if not files and is_expected and overlap(area, [self._mounts.location(d) for d in self._unreadable]):
            files = list(area)
        return ServerFiles(
            title,
            tuple(dict.fromkeys(files)) or area,
            has_files=bool(files),
            is_declared=use.is_declared and is_expected,
            is_running=any(each.title == title for each in processes),
        )

    def _own_locations(self) -> tuple[str, ...]:
        """Return where a server's files may be, as far as the task's spec tells."""
        targets = [each for each in self._inspect.use.database_targets if each in self._locations]
        return tuple(location for each in targets or self._folders for location in self._locations[each])

    def _locations_of(self, target: str) -> list[str]:
        return self._mounts.locations(target, [each.target for each in self._facts.mounts])

    def _search(self, top: str) -> None:
        found, unreadable = find_databases(self._root, top)
        self._found |= found
        self._unreadable += unreadable

    def _read_script(self, name: str) -> str:
        if name not in self._scripts and sum(map(bool, self._scripts.values())) < _SCRIPTS_MAX:
            path = next((each[5:] for each in self._facts.env if each.startswith("PATH=")), "")
            folders = [self._facts.cwd] if "/" in name else [*path.split(":"), self._facts.cwd]
            heads = (_head(self._root, posixpath.join(each, name)) for each in folders)
            head = next(filter(None, heads), b"")
            self._scripts[name] = head.decode(errors="replace") if _SHELL_SCRIPT.match(head) else ""
        return self._scripts.get(name, "")


def find_databases(root: int, top: str) -> tuple[dict[str, str], list[str]]:
    """Return the databases at or below a directory by their directories, and the directories that cannot be read."""
    queue, seen = deque([(top.rstrip("/"), 0)]), 0
    found, unreadable = dict[str, str](), list[str]()
    for _ in range(_DIRECTORIES_MAX):
        if not queue or seen >= _ENTRIES_MAX:
            break
        directory, depth = queue.popleft()
        try:
            entries = _entries(root, directory)
        except PermissionError:  # its file server keeps root out
            unreadable.append(directory)
            continue
        seen += len(entries)
        if title := database_with(entries):
            found[directory] = title
        elif depth < limits.database_scan_depth:
            queue.extend((path, depth + 1) for path in sorted(entries) if entries[path])
    return found, unreadable


def _entries(root: int, directory: str) -> dict[str, bool]:
    """Map the paths in a directory to whether they are directories."""
    try:
        fd = open_below(root, directory, os.O_RDONLY | os.O_DIRECTORY)
    except OSError as error:
        if error.errno in _CHANGED:
            return {}
        raise
    try:
        with os.scandir(fd) as entries:
            first = islice(entries, _ENTRIES_MAX)
            return {f"{directory}/{each.name}": each.is_dir(follow_symlinks=False) for each in first}
    finally:
        os.close(fd)


def _is_file(root: int, target: str) -> bool:
    """Tell whether a mount is something other than a directory, such as a socket."""
    try:
        os.close(open_below(root, target, os.O_PATH | os.O_DIRECTORY))
    except (FileNotFoundError, NotADirectoryError, PermissionError) as error:
        return isinstance(error, NotADirectoryError)
    return False


def _head(root: int, path: str) -> bytes:
    """Read the beginning of a regular file; nothing if there is none. Opening a device or a pipe could block."""
    with suppress(OSError):
        fd = open_below(root, path, os.O_PATH)
        try:
            if stat.S_ISREG(os.fstat(fd).st_mode):
                with open(f"/proc/self/fd/{fd}", "rb") as file:
                    return file.read(_SCRIPT_BYTES_MAX)
        finally:
            os.close(fd)
    return b""


def _server_processes(pids: Collection[int]) -> Iterator[_ServerProcess]:
    for pid in sorted(pids):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has just ended
            process = Path(f"/proc/{pid}")
            if title := database_of_program(os.fsdecode((process / "comm").read_bytes()).strip()):
                args = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
                yield _ServerProcess(title, args, os.readlink(process / "cwd"))
