"""Runs restic (0.14 or newer) on one repository.

Its errors become `Unauthenticated` (the password), `NotFound` (no repository), `Conflict` (locked), `Corrupt`
(damage) or `Unavailable`. Version 0.14 has one exit code for them all, so they are told apart by restic's words.
All versions exit with 0 when they could not list a snapshot, and some when they could not remove one.
"""

import asyncio
import os
import re
import shlex
import signal
import socket
import subprocess
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping, Sequence
from contextlib import ExitStack, aclosing, asynccontextmanager, suppress
from datetime import UTC, datetime
from typing import NamedTuple

import msgspec
from msgspec import Struct

from covey import limits
from covey.backups.destination import Repository, sftp_server
from covey.errors import Conflict, Corrupt, CoveyError, NotFound, Unauthenticated, Unavailable
from covey.io.piped_process import PipedProcess
from covey.io.process import find_program, require_program
from covey.io.syscalls import memfd_create

HOST = "covey"  # of all snapshots, so that plain `restic forget` sees one group, wherever the volume has been
_UNLOCK_S = 3.0  # for a restic that is interrupted to remove its lock
_IDS_PER_CALL = 1_000
_FULL = re.compile(r"no space left|quota|insufficient storage|storage ?full|minimum free", re.IGNORECASE)
_MISSING = re.compile(r"no such file or directory|does not exist", re.IGNORECASE)
_DAMAGE = re.compile(
    r"invalid data returned|ciphertext verification failed|is damaged:|not found in (repository|index)"
    r"|pack \w+: (does not exist|unexpected file size)|pack \w+ contains \d+ errors|Pack ID does not match"
    r"|Unmarshal: |nonce is invalid|slice bounds out of range"
    r"|already contains (keys|snapshots)|Load\(<data/.*(no such file|does not exist)"
)
# A server that fails in the middle of a check makes restic miss all the files that it has not listed yet.
_SERVER_TROUBLE = re.compile(
    r"connection (refused|reset|lost|closed)|timeout|timed out|no route to host|unreachable|no such host|broken pipe"
    r"|unexpected EOF|: EOF|ssh command exited|(HTTP|server) response|response (code|status)|List\(\w+\) returned error"
    r"|input/output error|stale (NFS )?file handle|permission denied|access denied|service unavailable|slow ?down",
    re.IGNORECASE,
)
_NOT_LISTED = re.compile(r"^(could not load snapshot|Ignoring ).*", re.MULTILINE)
_NOT_REMOVED = re.compile(r"^unable to remove .*", re.MULTILINE)
_SAID_BYTES_MAX = 1024 * 1024
_PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy")


class ResticSnapshot(Struct, frozen=True):
    """A snapshot, as `restic snapshots --json` has it."""

    id: str
    time: datetime
    tags: tuple[str, ...] | None = None

    @property
    def at_ns(self) -> int:
        """When it was begun."""
        return int(self.time.timestamp()) * 10**9

    @property
    def facts(self) -> dict[str, str]:
        """Its tags, each `KEY=VALUE` or only `KEY`."""
        return {key: value for key, _, value in (tag.partition("=") for tag in self.tags or ())}


class SnapshotList(NamedTuple):
    """The snapshots that can be read, the oldest first, and what is wrong with any others."""

    snapshots: list[ResticSnapshot]
    damage: str = ""


class _Printed(NamedTuple):
    output: bytes
    errors: str


class RepositoryKey(Struct, frozen=True):
    """A key of a repository. The `current` one has opened it."""

    id: str
    current: bool = False


class _Summary(Struct):
    snapshot_id: str = ""


class _LockedExclusively(Conflict):
    """Somebody may be deleting data."""


class Restic:
    """One repository. A command that is not about the data may take `timeout_s`."""

    def __init__(self, repository: Repository, timeout_s: float = limits.backup_command_timeout_s) -> None:
        self._repository = repository
        self._timeout_s = timeout_s

    async def create(self) -> None:
        """Create the repository. It must not exist."""
        await self._run("init")

    async def snapshots(self) -> SnapshotList:
        """List all snapshots. It takes no lock, so it writes nothing and disturbs nobody."""
        text, errors = await self._run("snapshots", "--json", "--no-lock")
        damage = ""
        for line in (each[0] for each in _NOT_LISTED.finditer(errors)):
            if _DAMAGE.search(line):
                damage = f"a snapshot cannot be read ({self._reason(line)})"
            elif (
                not _MISSING.search(line) or "snapshots:" in line
            ):  # one that has just been removed is no loss
                raise self._unavailable(line)
        found = msgspec.json.decode(text, type=list[ResticSnapshot] | None) or ()
        return SnapshotList(sorted(found, key=lambda each: each.time), damage)

    async def check(self, read_bytes: int = 0) -> None:
        """Check the structure, and read some data. Raises `Corrupt`. It takes no lock: nobody may write meanwhile."""
        data = [f"--read-data-subset={read_bytes // 1024}K"] if read_bytes else []
        await self._run(
            "check", "--no-lock", "--quiet", *data, timeout_s=limits.backup_series_check_timeout_s
        )

    async def save(self, name: str, data: AsyncIterator[bytes], at_ns: int, tags: Iterable[str] = ()) -> str:
        """Write a snapshot with one file, and return the beginning of its id. If `data` raises, restic is interrupted."""
        at = datetime.fromtimestamp(at_ns // 10**9, UTC).strftime("%Y-%m-%d %H:%M:%S")
        argv = ["backup", "--stdin", "--stdin-filename", name, "--host", HOST, "--time", at, "--force"]
        async with self._started([*argv, "--json", "--quiet", *(f"--tag={tag}" for tag in tags)]) as restic:
            with suppress(BrokenPipeError):  # it has failed, and `_finish` says why
                async for piece in data:
                    async with self._answering(restic, limits.backup_stall_s):
                        await restic.write(piece)
            output, _ = await self._finish(restic, limits.backup_stall_s)
        with suppress(msgspec.DecodeError, IndexError):
            if id := msgspec.json.decode(output.splitlines()[-1], type=_Summary).snapshot_id:
                return id
        raise Unavailable("restic has not said which snapshot it made; install version 0.14 or newer")

    async def read(self, snapshot_id: str, name: str) -> AsyncGenerator[bytes, None]:
        """Yield a file of a snapshot. The last piece is followed by an error unless it has come whole."""
        async with self._started(["dump", "--no-lock", snapshot_id, f"/{name}"]) as restic:
            while True:
                async with self._answering(restic, limits.backup_stall_s):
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
        await self._run_alone("tag", "--add", ",".join(tags), snapshot_id)

    async def forget(self, snapshot_ids: Sequence[str], *, prune: bool = True) -> None:
        """Remove snapshots, and then, with `prune`, the data that no other needs."""
        for at in range(0, len(snapshot_ids), _IDS_PER_CALL):
            ids = snapshot_ids[at : at + _IDS_PER_CALL]
            await self._remove(
                "forget", *(["--prune"] if prune and ids[-1] == snapshot_ids[-1] else []), *ids
            )
        if prune and not snapshot_ids:
            await self._remove("prune")

    async def _remove(self, *argv: str) -> None:
        _, errors = await self._run_alone(*argv, timeout_s=limits.backup_prune_timeout_s)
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
        await self._run_alone("key", "remove", key_id)

    async def change_password(self, password: str) -> None:
        """Replace the current key."""
        await self._run_alone("key", "passwd", new_password=password)

    async def unlock(self) -> None:
        """Remove the locks of this host's dead processes, and all that were not renewed for 30 minutes."""
        await self._run("unlock")

    async def _run_alone(self, *argv: str, timeout_s: float = 0, new_password: str = "") -> _Printed:
        """Run what needs the exclusive lock. A shared one is removed: a node that was lost in a backup has left it."""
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
    async def _started(self, argv: Sequence[str], new_password: str = "") -> AsyncIterator[PipedProcess]:
        repository = self._repository
        with ExitStack() as files:
            options = ["--no-cache", *_storage_options(repository, files, is_init=argv[0] == "init")]
            if new_password:
                options += ["--new-password-file", _in_memory(new_password, files)]
            # It must not outlive us, with the keys and a lock. And tasks and Raft need the processor more.
            wrapper = [require_program("setpriv", "util-linux"), "--pdeathsig", "INT", "nice"]
            command = [*wrapper, _find_restic(), *argv, *options]
            restic = PipedProcess(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=_env(repository)
            )
            try:
                yield restic
            finally:
                await restic.end(_UNLOCK_S, first=signal.SIGINT)

    async def _finish(self, restic: PipedProcess, timeout_s: float) -> _Printed:
        """End the input, and return the rest of the output. Raises restic's error."""
        restic.end_input()
        output = bytearray()
        async with self._answering(restic, timeout_s):
            while piece := await restic.read():
                output += piece
            code = await restic.wait()
        errors = restic.errors(_SAID_BYTES_MAX)
        if code != 0:
            raise self._error(errors or f"restic ended with code {code}")
        return _Printed(bytes(output), errors)

    @asynccontextmanager
    async def _answering(self, restic: PipedProcess, timeout_s: float) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(timeout_s):
                yield
        except TimeoutError:
            raise self._unavailable(restic.errors() or f"no answer within {timeout_s:g} s") from None

    def _error(self, said: str) -> CoveyError:
        where = self._repository.shown
        if "wrong password or no key found" in said:
            return Unauthenticated(
                f"the password does not open {where}; `covey backup password` sets that of all series"
            )
        if "repository is already locked" in said:
            holder = re.search(r"by PID \d+ on (\S+)", said)
            return (_LockedExclusively if "locked exclusively" in said else Conflict)(
                f"{where} is locked by a restic on {holder[1] if holder else 'another host'}; if that has died, its lock "
                "ends within 30 minutes, or by `restic unlock --remove-all`"
            )
        if "unable to open config file" in said and _MISSING.search(said):
            return NotFound(f"there is no repository at {where}; check that all hosts reach the same storage")
        if (damage := _DAMAGE.search(said)) and not _SERVER_TROUBLE.search(said.replace(where, "")):
            line = said[said.rfind("\n", 0, damage.start()) + 1 :].partition("\n")[0]
            return Corrupt(f"{where} is damaged ({self._reason(line)})")
        return self._unavailable(said)

    def _reason(self, said: str) -> str:
        return _telling_line(self._repository.redacted(said))

    def _unavailable(self, said: str) -> Unavailable:
        where, reason = self._repository.shown, self._reason(said)
        if _FULL.search(said):
            return Unavailable(
                f"there is no space left for {where} ({reason}); make room there, or keep fewer backups"
            )
        proxy = ", and the proxy and NO_PROXY of coveyd" if _proxy_env() and "http" in where else ""
        return Unavailable(
            f"restic cannot use {where} ({reason}); check the server, and the address and keys in the secret{proxy}"
        )


def _find_restic() -> str:
    if (path := find_program("restic")) is None:  # it may be a node that lacks it, or the leader
        raise Unavailable(
            f"restic is not installed on host {socket.gethostname()}; install the package restic there"
        )
    return path


def _telling_line(said: str) -> str:
    """Choose the line that says most. restic ends with hints and stack traces, and ssh speaks before it."""
    lines = [line.strip() for line in said.splitlines() if line.strip()]
    # ssh frames its warnings with @, and the first line in the frame says enough.
    of_ssh = [line for line in lines if line.startswith("subprocess ") and not line.endswith("@@")]
    telling = of_ssh or [line for line in lines if line.startswith("Fatal:")]
    return (telling or lines)[0].removeprefix("Fatal: ")[: limits.backup_reason_chars_max]


def _env(repository: Repository) -> Mapping[str, str]:
    own = {"RESTIC_REPOSITORY": repository.address, "RESTIC_PASSWORD": repository.password}
    return {**_proxy_env(), **repository.env, **own, "PATH": "/usr/local/bin:/usr/bin:/bin", "TZ": "UTC"}


def _proxy_env() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if name.lower() in _PROXY_VARIABLES}


def _storage_options(repository: Repository, files: ExitStack, *, is_init: bool) -> list[str]:
    if (server := sftp_server(repository.address)) is None:
        return ["--cacert", _in_memory(repository.ca_pem, files)] if repository.ca_pem else []
    user, host, port = server
    settings = {
        "IdentityFile": _in_memory(repository.ssh_key, files),
        "UserKnownHostsFile": _in_memory(repository.known_hosts, files),
        "GlobalKnownHostsFile": os.devnull,
        "StrictHostKeyChecking": "yes",
        "UpdateHostKeys": "no",
        "IdentitiesOnly": "yes",
        "BatchMode": "yes",
        "ConnectTimeout": "15",
        "ServerAliveInterval": "30",
    }
    ssh = [require_program("ssh", "openssh-client"), "-F", os.devnull, "-p", port, "-l", user]
    ssh += [f"-o{name}={value}" for name, value in settings.items()]
    if (
        is_init
    ):  # some servers send no exit status, and restic 0.14 creates nothing unless ssh has ended with 0
        ssh = ["/bin/sh", "-c", "$0 $@ || :", *ssh]  # restic takes no double quotes, and no word has a space
    return ["--option", f"sftp.command={shlex.join([*ssh, host, '-s', 'sftp'])}"]


def _in_memory(text: str, files: ExitStack) -> str:
    """Return the path of a file that only root can read. It leads to this process, since ssh closes what it inherits."""
    fd = memfd_create("restic")
    files.callback(os.close, fd)
    os.fchmod(fd, 0o600)
    os.write(fd, text.encode())
    return f"/proc/{os.readlink('/proc/self')}/fd/{fd}"
