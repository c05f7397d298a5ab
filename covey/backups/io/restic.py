"""Runs restic (0.14 or newer) on one repository.

restic's errors are raised as `Unauthenticated` (wrong password), `NotFound` (no repository), `Conflict` (locked),
`Corrupt` (damage) or `Unavailable`. Version 0.14 has the same exit code for all of these, so they are told apart by the
text on its standard error.

That text is read after exit code 0 too. Versions up to 0.19 exit with 0 when they could not list a snapshot, and some
versions when they could not remove a snapshot.
"""

import asyncio
import json
import re
import signal
import socket
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager, closing, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec import Struct

from covey import limits
from covey.backups.destination import Repository
from covey.errors import Conflict, Corrupt, CoveyError, NotFound, Unauthenticated, Unavailable
from covey.io.host_mounts import HostMounts
from covey.io.linux import is_linux
from covey.io.piped_process import PipedProcess
from covey.io.process import ProcessTimeout, find_program, make_expendable, require_program, run
from covey.io.waiting import cancel_and_wait
from covey.model.backups import VOLUME_TREE

from . import confinement
from .confinement import ResticRoot
from .restic_settings import CredentialFiles, proxy_env, restic_env, storage_options

# The host name in all snapshots. `restic forget` groups snapshots by host. With a single name, a user who runs it
# directly gets one group for a series, whichever nodes the volume has been on.
HOST = "covey"
LINKS_SINCE = (0, 16, 1)
"""The first version that keeps the target of a symbolic link that is not UTF-8."""
_SPARSE_SINCE = (0, 15, 0)  # which also has `--no-scan`
_INCOMPLETE = 3  # the exit code of a backup that lacks some files
_WATCH_S = 1.0
_PROGRESS_BYTES, _PROGRESS_TICKS = (
    64 * 1024,
    30,
)  # more than an idle restic moves or computes until it has stalled
_UNLOCK_S = 3.0  # the time that restic gets after SIGINT to remove its lock
_IDS_PER_CALL = 1_000
_FULL = re.compile(r"no space left|quota|insufficient storage|storage ?full|minimum free", re.IGNORECASE)
_MISSING = re.compile(r"no such file or directory|does not exist", re.IGNORECASE)
_DAMAGE = re.compile(
    r"invalid data returned|ciphertext verification failed|is damaged:|not found in (repository|index)"
    r"|pack \w+: (does not exist|unexpected file size)|pack \w+ contains \d+ errors|Pack ID does not match"
    r"|not found in the repository index|could not be loaded; the repository could be damaged"
    r"|Unmarshal: |nonce is invalid|slice bounds out of range"
    r"|already contains (keys|snapshots)|Load\(<data/.*(no such file|does not exist)"
)
# If the server fails in the middle of a check, restic reports all files that it has not listed yet as missing. So
# output that matches this pattern never counts as damage.
_SERVER_TROUBLE = re.compile(
    r"connection (refused|reset|lost|closed)|timeout|timed out|no route to host|unreachable|no such host|broken pipe"
    r"|unexpected EOF|: EOF|ssh command exited|(HTTP|server) response|response (code|status)|List\(\w+\) returned error"
    r"|input/output error|stale (NFS )?file handle|permission denied|access denied|service unavailable|slow ?down",
    re.IGNORECASE,
)
_NOT_LISTED = re.compile(r"^(could not load snapshot|Ignoring ).*", re.MULTILINE)
_NOT_LOADED = re.compile(r"snapshot[ /]([0-9a-f]{8}).*")
_NOT_REMOVED = re.compile(r"^unable to remove .*", re.MULTILINE)
_SAVED = re.compile(rb"^snapshot ([0-9a-f]{8}) saved$", re.MULTILINE)
_OF_FILE = re.compile(r"^(?:error: |ignoring error for )(.*)", re.MULTILINE)
_VANISHED = re.compile(
    r"^(error: (?!.*/repository/).* /volume/.*: no such file or directory$|scan: .*)\n?", re.MULTILINE
)
# A key that S3 refuses. Newer versions try it for 15 minutes, and the words of older ones look like `_MISSING`.
_WRONG_KEY = re.compile(
    r"The (AWS )?(Access Key Id you provided does not|request signature we calc).*", re.IGNORECASE
)
_STDERR_BYTES_MAX = 1024 * 1024


class ResticSnapshot(Struct, frozen=True):
    """A snapshot, as `restic snapshots --json` has it."""

    id: str
    time: datetime
    tags: tuple[str, ...] | None = None
    paths: tuple[str, ...] | None = None

    @property
    def is_tree(self) -> bool:
        """Whether it has the files of a volume, and not a single file."""
        return self.paths == (f"/{VOLUME_TREE}",)

    @property
    def at_ns(self) -> int:
        """When it was begun."""
        return int(self.time.timestamp()) * 10**9

    @property
    def facts(self) -> dict[str, str]:
        """Its tags, each `KEY=VALUE` or only `KEY`."""
        return {key: value for key, _, value in (tag.partition("=") for tag in self.tags or ())}


class SnapshotList(NamedTuple):
    """The snapshots that can be read, the oldest first. If there are others, `damage` says what is wrong with them."""

    snapshots: list[ResticSnapshot]
    damage: str = ""


class _Printed(NamedTuple):
    output: bytes
    errors: str


class RepositoryKey(Struct, frozen=True):
    """A key of a repository. It is `current` if restic has opened the repository with it."""

    id: str
    current: bool = False


class _Summary(Struct):
    snapshot_id: str = ""


class _ExitError(Struct):
    message: str


class FilesError(Unavailable):
    """Files of this host could not be read or written. The message has only the reason."""


class _NoData(Unavailable):
    """restic refuses to read a part of an empty repository."""


class _LockedExclusively(Conflict):
    """Another restic has the exclusive lock. It may be deleting data, so its lock must not be removed by force."""


class Restic:
    """Runs restic on one repository.

    `timeout_s` limits each command, except those that save, read, check or remove data: they have limits of their own.
    """

    def __init__(self, repository: Repository, timeout_s: float = limits.backup_command_timeout_s) -> None:
        self._repository = repository
        self._timeout_s = timeout_s

    async def create(self) -> None:
        """Create the repository. It must not exist."""
        await self._run("init")

    async def snapshots(self) -> SnapshotList:
        """List all snapshots. It takes no lock, so it writes nothing and disturbs nobody."""
        text, errors = await self._readable_snapshots()
        damage = ""
        for line in (each[0] for each in _NOT_LISTED.finditer(errors)):
            if _DAMAGE.search(line):
                damage = f"a snapshot cannot be read ({self._reason(line)})"
            elif not _MISSING.search(line) or "snapshots:" in line:
                # Any other failure makes the list incomplete. Only a single missing snapshot file is ignored: that
                # snapshot has just been removed.
                raise self._unavailable(line)
        found = msgspec.json.decode(text, type=list[ResticSnapshot] | None) or ()
        return SnapshotList(sorted(found, key=lambda each: each.time), damage)

    async def _readable_snapshots(self) -> _Printed:
        """Run `snapshots`. If it fails at one snapshot, as versions after 0.19 may, ask for the others by their ids."""
        ids, skipped = list[str](), ""
        while True:
            try:
                text, errors = await self._run("snapshots", "--json", "--no-lock", *ids)
                return _Printed(text, skipped + errors)
            except (Corrupt, Unavailable) as error:
                bad = _NOT_LOADED.search(str(error))
                if (
                    bad is None
                    or bad[1] in skipped
                    or not (isinstance(error, Corrupt) or _MISSING.search(bad[0]))
                ):
                    raise
            skipped += f"could not load {bad[0].removesuffix(')')}\n"
            ids = ids or (await self._run("list", "snapshots", "--no-lock")).output.decode().split()
            if not (ids := [each for each in ids if not each.startswith(bad[1])]):
                return _Printed(b"[]", skipped)

    async def check(self, read_bytes: int = 0) -> None:
        """Check the structure of the repository, and read `read_bytes` of its data. Raises `Corrupt`.

        This takes no lock, so the caller must see to it that nobody writes meanwhile.
        """
        data = [f"--read-data-subset={read_bytes // 1024}K"] if read_bytes else []
        try:
            await self._run(
                "check", "--no-lock", "--quiet", *data, timeout_s=limits.backup_series_check_timeout_s
            )
        except _NoData:
            await self.check()

    async def save(self, name: str, data: AsyncIterator[bytes], at_ns: int, tags: Iterable[str] = ()) -> str:
        """Write a snapshot with one file, and return the beginning of its id. If `data` raises, restic is interrupted."""
        argv = [*_backup(at_ns), "--stdin", "--stdin-filename", name, "--force"]
        async with self._started([*argv, "--json", "--quiet", *(f"--tag={tag}" for tag in tags)]) as restic:
            with suppress(BrokenPipeError):  # restic has failed, and `_finish` raises its error
                async for piece in data:
                    async with self._time_limit(restic, limits.backup_stall_s):
                        await restic.write(piece)
            output, _ = await self._finish(restic, limits.backup_stall_s)
        with suppress(msgspec.DecodeError, IndexError):
            if id := msgspec.json.decode(output.splitlines()[-1], type=_Summary).snapshot_id:
                return id
        raise _no_snapshot()

    async def save_tree(
        self, directory: str, at_ns: int, without: Collection[str], staged: Mapping[str, str]
    ) -> tuple[str, list[str]]:
        """Write a snapshot of a directory, and return the beginning of its id, and warnings. See `ResticRoot`.

        Files that vanish meanwhile are left out. Any other that cannot be read raises `FilesError`.
        """
        argv = [*_backup(at_ns), *(f"--exclude={_pattern(path)}" for path in without), confinement.VOLUME]
        argv += ["--no-scan"] if await restic_version() >= _SPARSE_SINCE else []
        code, output, errors = await self._run_confined(argv, ResticRoot(directory, staged=staged))
        lasting = _VANISHED.sub("", errors)
        # Beyond the limit, there may be other errors than of files that have vanished.
        is_explained = lasting != errors and len(errors.encode()) < _STDERR_BYTES_MAX - 1024
        if code and (code != _INCOMPLETE or not is_explained or _OF_FILE.search(lasting)):
            raise self._tree_error(lasting or f"restic exited with code {code}")
        if (saved := _SAVED.search(output)) is None:
            raise _no_snapshot()
        notes = (line for line in errors.splitlines() if line.startswith(confinement.NOTE))
        return saved[1].decode(), [line.removeprefix(confinement.NOTE) for line in notes]

    async def has_tree(self, snapshot_id: str) -> bool:
        """Tell whether a snapshot was written by `save_tree`. Not if it cannot be found: `read` then says why."""
        found = (await self.snapshots()).snapshots
        return any(each.is_tree for each in found if each.id.startswith(snapshot_id))

    async def open_tree(self, snapshot_id: str) -> None:
        """Read the top folder of a tree, to see that the key, the index and the snapshot are there."""
        await self._run("ls", "--no-lock", snapshot_id, "/")

    async def restore_tree(self, snapshot_id: str, directory: str, only: Collection[str] = ()) -> None:
        """Make the files of a tree, or `only` some paths, in an empty directory. It gets the status of the top."""
        argv = ["restore", "--no-lock", "--quiet", "--target=/", snapshot_id]
        argv += [f"--include={each}" for each in map(_pattern, only)]
        argv += ["--sparse"] if await restic_version() >= _SPARSE_SINCE else []
        code, _, errors = await self._run_confined(argv, ResticRoot(directory, is_restore=True))
        if code or _OF_FILE.search(errors):
            raise self._tree_error(errors or f"restic exited with code {code}")

    async def _run_confined(self, argv: Sequence[str], root: ResticRoot) -> tuple[int, bytes, str]:
        """Run restic for as long as it makes progress. Returns its exit code, its output and its errors."""
        async with self._started(argv, root=root) as restic:
            code, output = await self._wait(restic, limits.backup_stall_s, while_working=True)
            errors = restic.errors(_STDERR_BYTES_MAX)
        if code == confinement.NOT_STARTED:
            raise FilesError(
                f"restic could not be given the files: {errors[: limits.backup_reason_chars_max]}"
            )
        return code, output, errors

    def _tree_error(self, stderr: str) -> CoveyError:
        """Return the error of a confined restic. One that names a system call and a path is of the host's files."""
        for line in (each[1] for each in _OF_FILE.finditer(stderr)):
            if found := re.search(rf"(?:^|: )[\w.]+ {confinement.VOLUME}(/.*)?: ([^:]*)$", line):
                remedy = "; free some space there" if _FULL.search(found[2]) else ""
                return FilesError(
                    f"{(found[1] or '/')[-limits.backup_reason_chars_max :]!r}: {found[2]}{remedy}"
                )
        return self._error(stderr)

    def read(self, snapshot_id: str, name: str) -> AsyncGenerator[bytes, None]:
        """Yield a file of a snapshot in pieces. If the file was incomplete, an error is raised after the last piece."""
        return self.output("dump", "--no-lock", snapshot_id, f"/{name}")

    async def output(self, *argv: str) -> AsyncGenerator[bytes, None]:
        """Yield what a command prints, in pieces. If it fails, its error is raised after the last piece."""
        async with self._started(argv) as restic:
            while True:
                async with self._time_limit(restic, limits.backup_stall_s):
                    piece = await restic.read()
                if not piece:
                    break
                yield piece
            await self._finish(restic, self._timeout_s)

    async def read_text(self, snapshot_id: str, name: str) -> str:
        """Return a small file of a snapshot."""
        async with aclosing(self.read(snapshot_id, name)) as pieces:
            return b"".join([piece async for piece in pieces]).decode()

    async def add_tags(self, snapshot_id: str, tags: Iterable[str]) -> None:
        """Tag a snapshot, which gives it another id."""
        await self._run_exclusive("tag", "--add", ",".join(tags), snapshot_id)

    async def forget(self, snapshot_ids: Sequence[str], *, prune: bool = True) -> None:
        """Remove snapshots. With `prune`, then delete the data that no snapshot needs, even if no ids are given."""
        for at in range(0, len(snapshot_ids), _IDS_PER_CALL):
            ids = snapshot_ids[at : at + _IDS_PER_CALL]
            await self._remove(
                "forget", *(["--prune"] if prune and ids[-1] == snapshot_ids[-1] else []), *ids
            )
        if prune and not snapshot_ids:
            await self._remove("prune")

    async def _remove(self, *argv: str) -> None:
        _, errors = await self._run_exclusive(*argv, timeout_s=limits.backup_prune_timeout_s)
        if refusal := _NOT_REMOVED.search(errors):
            raise self._unavailable(refusal[0])

    async def keys(self) -> list[RepositoryKey]:
        """List the keys."""
        text, _ = await self._run("key", "list", "--json")
        return msgspec.json.decode(text, type=list[RepositoryKey])

    async def add_key(self, password: str) -> None:
        """Let another password open the repository."""
        await self._run("key", "add", new_password=password)

    async def remove_key(self, key_id: str) -> None:
        """Remove a key other than the current one."""
        await self._run_exclusive("key", "remove", key_id)

    async def change_password(self, password: str) -> None:
        """Replace the current key."""
        await self._run_exclusive("key", "passwd", new_password=password)

    async def unlock(self) -> None:
        """Remove the locks of this host's dead processes, and all that were not renewed for 30 minutes."""
        await self._run("unlock")

    async def _run_exclusive(self, *argv: str, timeout_s: float = 0, new_password: str = "") -> _Printed:
        """Run a command that needs the exclusive lock, and remove the locks that are in its way.

        The first retry removes stale locks. The second removes all locks, but only if the lock in the way is a shared
        one: a node that was lost during a backup has left that. Raises `Conflict` if the repository stays locked.
        """
        unlocks = [("unlock",), ("unlock", "--remove-all")]
        while True:
            try:
                return await self._run(*argv, timeout_s=timeout_s, new_password=new_password)
            except Conflict as error:
                if not unlocks or (isinstance(error, _LockedExclusively) and "--remove-all" in unlocks[0]):
                    raise Conflict(str(error)) from None
                await self._run(*unlocks.pop(0))

    async def _run(self, *argv: str, timeout_s: float = 0, new_password: str = "") -> _Printed:
        async with self._started(argv, new_password) as restic:
            return await self._finish(restic, timeout_s or self._timeout_s)

    @asynccontextmanager
    async def _started(
        self, argv: Sequence[str], new_password: str = "", root: ResticRoot | None = None
    ) -> AsyncIterator[PipedProcess]:
        repository, env = self._repository, restic_env(self._repository)
        path = repository.address if repository.address.startswith("/") else ""
        if is_linux() and path:
            # On a bare mount point, a new repository would be begun, and the mount would hide it later.
            await asyncio.to_thread(HostMounts().require, path, wait_s=limits.volume_mount_timeout_s)
        with closing(CredentialFiles()) as files:
            program, options = (
                [_find_restic()],
                storage_options(repository, files, is_init=argv[0] == "init"),
            )
            if new_password:
                options += ["--new-password-file", files.add(new_password)]
            if root is None:
                options.append("--no-cache")
            else:
                # The cache ends with the process. Without one, each folder of the last backup would take a request.
                options.append(f"--cache-dir={confinement.CACHE}")
                plan = json.dumps(root._replace(program=program[0], repository=path, secrets=files.paths))
                program = [sys.executable, "-I", "-S", "-X", "utf8", confinement.__file__, files.add(plan)]
                env |= {"RESTIC_REPOSITORY": confinement.REPOSITORY} if path else {}
            # `--pdeathsig`: restic has the credentials and a lock, so it must not outlive this process. `nice`: tasks
            # and Raft need the processor more urgently.
            wrapper = (
                [require_program("setpriv", "util-linux"), "--pdeathsig", "INT", "nice"] if is_linux() else []
            )
            command = [*wrapper, *program, *argv, *options]
            restic = PipedProcess(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=env)
            try:
                make_expendable(restic.pid)
                yield restic
            finally:
                await restic.end(_UNLOCK_S, first=signal.SIGINT)

    async def _finish(self, restic: PipedProcess, timeout_s: float) -> _Printed:
        """End the input, and return the rest of the output. Raises restic's error."""
        code, output = await self._wait(restic, timeout_s)
        errors = restic.errors(_STDERR_BYTES_MAX)
        if code != 0:
            raise self._error(errors or f"restic exited with code {code}")
        return _Printed(output, errors)

    async def _wait(
        self, restic: PipedProcess, timeout_s: float, *, while_working: bool = False
    ) -> tuple[int, bytes]:
        """End the input, and return the exit code and the output. `while_working`, progress renews the timeout."""

        async def rest() -> tuple[int, bytes]:
            output = bytearray()
            while piece := await restic.read():
                output += piece
            return await restic.wait(), bytes(output)

        restic.end_input()
        ending, moved, ticks = asyncio.create_task(rest()), 0, 0
        try:
            async with self._time_limit(restic, timeout_s) as limit:
                while not (await asyncio.wait([ending], timeout=_WATCH_S))[0]:
                    if refusal := _WRONG_KEY.search(restic.errors()):
                        raise self._unavailable(refusal[0])
                    now = _work_done(restic.pid) if while_working else (0, 0)
                    if now[0] >= moved + _PROGRESS_BYTES or now[1] >= ticks + _PROGRESS_TICKS:
                        moved, ticks = now
                        limit.reschedule(asyncio.get_running_loop().time() + timeout_s)
            return ending.result()
        finally:
            await cancel_and_wait(ending)

    @asynccontextmanager
    async def _time_limit(self, restic: PipedProcess, timeout_s: float) -> AsyncIterator[asyncio.Timeout]:
        """Raise `Unavailable`, with what restic has written to standard error, if the block takes too long."""
        try:
            async with asyncio.timeout(timeout_s) as limit:
                yield limit
        except TimeoutError:
            raise self._unavailable(restic.errors() or f"no answer within {timeout_s:g} s") from None

    def _error(self, stderr: str) -> CoveyError:
        where, stderr = self._repository.shown, _as_text(stderr)
        if refusal := _WRONG_KEY.search(stderr):
            return self._unavailable(refusal[0])
        if "wrong password or no key found" in stderr:
            return Unauthenticated(
                f"the password is wrong for {where}; `covey backup password` sets the password of all series"
            )
        if "repository is already locked" in stderr:
            holder = re.search(r"by PID \d+ on (\S+)", stderr)
            return (_LockedExclusively if "locked exclusively" in stderr else Conflict)(
                f"{where} is locked by a restic process on {holder[1] if holder else 'another host'}; if that process "
                "has died, wait up to 30 minutes for the lock to expire, or run `restic unlock --remove-all`"
            )
        if "unable to open config file" in stderr and _MISSING.search(stderr):
            return NotFound(f"there is no repository at {where}; check that all hosts reach the same storage")
        if (damage := _DAMAGE.search(stderr)) and not _SERVER_TROUBLE.search(stderr.replace(where, "")):
            line = stderr[stderr.rfind("\n", 0, damage.start()) + 1 :].partition("\n")[0]
            return Corrupt(f"{where} is damaged ({self._reason(line)})")
        if "Cannot read from a repository having size 0" in stderr:
            return _NoData(f"{where} is empty")
        return self._unavailable(stderr)

    def _reason(self, stderr: str) -> str:
        return _most_useful_line(self._repository.redacted(stderr))

    def _unavailable(self, stderr: str) -> Unavailable:
        where, reason = self._repository.shown, self._reason(stderr)
        if _FULL.search(stderr):
            return Unavailable(
                f"there is no space left for {where} ({reason}); free some space there, or keep fewer backups"
            )
        proxy = ", and the proxy and NO_PROXY of coveyd" if proxy_env() and "http" in where else ""
        return Unavailable(
            f"restic cannot use {where} ({reason}); check the server, and the address and keys in the secret{proxy}"
        )


async def restic_version() -> tuple[int, ...]:
    """Ask for the version of this host's restic, which may have been replaced since the last call."""
    try:
        done = await run([_find_restic(), "version"], timeout_s=limits.backup_command_timeout_s)
    except ProcessTimeout as error:
        raise Unavailable(f"restic does not start: {error}") from None
    if (found := re.match(rb"restic (\d+)\.(\d+)\.(\d+)", done.stdout)) is None:
        raise Unavailable(
            f"restic does not tell its version ({done.stderr_tail}); install version 0.14 or newer"
        )
    return tuple(map(int, found.groups()))


def _backup(at_ns: int) -> list[str]:
    return [
        "backup",
        "--host",
        HOST,
        "--time",
        f"{datetime.fromtimestamp(at_ns // 10**9, UTC):%Y-%m-%d %H:%M:%S}",
    ]


def _no_snapshot() -> Unavailable:
    return Unavailable("restic did not report which snapshot it made; install version 0.14 or newer")


def _pattern(path: str) -> str:
    """Return the pattern that matches only this path of a volume."""
    return re.sub(r"[\\*?\[\]]", r"\\\g<0>", f"{confinement.VOLUME}/{path}")


def _work_done(pid: int) -> tuple[int, int]:
    """Return the bytes that a process has read and written, and its processor time in ticks; zeros if it has ended."""
    try:
        io, status = (Path(f"/proc/{pid}/{name}").read_text() for name in ("io", "stat"))
    except OSError:
        return 0, 0
    return sum(map(int, io.split()[1:4:2])), sum(map(int, status.rpartition(")")[2].split()[11:13]))


def _as_text(stderr: str) -> str:
    """Decode the errors that versions from 0.18 on print as JSON, if they were asked for JSON."""

    def text(line: re.Match[str]) -> str:
        with suppress(msgspec.DecodeError):
            return msgspec.json.decode(line[0], type=_ExitError).message
        return line[0]

    return re.sub(r"(?m)^\{.*\}$", text, stderr)


def _find_restic() -> str:
    # The error names the host, because this runs on nodes and on the leader.
    if (path := find_program("restic")) is None:
        raise Unavailable(
            f"restic is not installed on host {socket.gethostname()}; install the package restic there"
        )
    return path


def _most_useful_line(stderr: str) -> str:
    """Choose the line of restic's standard error that best explains a failure: ssh's first, else restic's `Fatal:`.

    The last line is of no use, as restic ends with hints and stack traces. If ssh has failed, its lines come before
    restic's own, and have the cause.
    """
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    # ssh draws a box of @ around its warnings. Skip the box's border; the first line inside says enough.
    of_ssh = [line for line in lines if line.startswith("subprocess ") and not line.endswith("@@")]
    useful = of_ssh or [line for line in lines if line.startswith("Fatal:")]
    return (useful or lines)[0].removeprefix("Fatal: ")[: limits.backup_reason_chars_max]
