"""Runs restic (0.14 or newer) on one repository.

Its errors become `Unauthenticated` (the password), `NotFound` (no repository), `Conflict` (locked) or `Unavailable`.
Version 0.14 has one exit code for them all, so they are told apart by restic's words.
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

import msgspec
from msgspec import Struct

from covey import limits
from covey.backups.destination import Repository, sftp_server
from covey.errors import Conflict, CoveyError, NotFound, Unauthenticated, Unavailable
from covey.io.piped_process import PipedProcess
from covey.io.process import find_program, require_program
from covey.io.syscalls import memfd_create

HOST = "covey"  # of all snapshots, so that plain `restic forget` sees one group, wherever the volume has been
_UNLOCK_S = 3.0  # for a restic that is interrupted to remove its lock
_IDS_PER_CALL = 1_000
_FULL = re.compile(r"no space left|quota|insufficient storage|storage ?full|minimum free", re.IGNORECASE)
_MISSING = re.compile(r"no such file or directory|does not exist", re.IGNORECASE)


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

    async def snapshots(self) -> list[ResticSnapshot]:
        """List all snapshots, the oldest first. It takes no lock, so it writes nothing and disturbs nobody."""
        text = await self._run("snapshots", "--json", "--no-lock")
        return sorted(
            msgspec.json.decode(text, type=list[ResticSnapshot] | None) or (), key=lambda each: each.time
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
            output = await self._finish(restic, limits.backup_stall_s)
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

    async def forget(self, snapshot_ids: Sequence[str]) -> None:
        """Remove snapshots, and then the data that no other needs."""
        while len(snapshot_ids) > _IDS_PER_CALL:
            await self._run_alone("forget", *snapshot_ids[:_IDS_PER_CALL])
            snapshot_ids = snapshot_ids[_IDS_PER_CALL:]
        argv = ("forget", "--prune", *snapshot_ids) if snapshot_ids else ("prune",)
        await self._run_alone(*argv, timeout_s=limits.backup_prune_timeout_s)

    async def keys(self) -> list[RepositoryKey]:
        """List the keys."""
        return msgspec.json.decode(await self._run("key", "list", "--json"), type=list[RepositoryKey])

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

    async def _run_alone(self, *argv: str, timeout_s: float = 0, new_password: str = "") -> None:
        """Run what needs the exclusive lock. A shared one is removed: a node that was lost in a backup has left it."""
        for unlock in (("unlock",), ("unlock", "--remove-all"), ()):
            try:
                await self._run(*argv, timeout_s=timeout_s, new_password=new_password)
            except Conflict as error:
                if not unlock or (isinstance(error, _LockedExclusively) and "--remove-all" in unlock):
                    raise Conflict(str(error)) from None
                await self._run(*unlock)
            else:
                return

    async def _run(self, *argv: str, timeout_s: float = 0, new_password: str = "") -> bytes:
        async with self._started(argv, new_password) as restic:
            return await self._finish(restic, timeout_s or self._timeout_s)

    @asynccontextmanager
    async def _started(self, argv: Sequence[str], new_password: str = "") -> AsyncIterator[PipedProcess]:
        repository = self._repository
        with ExitStack() as files:
            options = ["--no-cache", *_storage_options(repository, files)]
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

    async def _finish(self, restic: PipedProcess, timeout_s: float) -> bytes:
        """End the input, and return the rest of the output. Raises restic's error."""
        restic.end_input()
        output = bytearray()
        async with self._answering(restic, timeout_s):
            while piece := await restic.read():
                output += piece
            code = await restic.wait()
        if code != 0:
            raise self._error(restic.errors() or f"restic ended with code {code}")
        return bytes(output)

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
        return self._unavailable(said)

    def _unavailable(self, said: str) -> Unavailable:
        where, reason = self._repository.shown, _reason(self._repository.redacted(said))
        if _FULL.search(said):
            return Unavailable(
                f"there is no space left for {where} ({reason}); make room there, or keep fewer backups"
            )
        return Unavailable(
            f"restic cannot use {where} ({reason}); check the server, and the address and keys in the secret"
        )


def _find_restic() -> str:
    if (path := find_program("restic")) is None:  # it may be a node that lacks it, or the leader
        raise Unavailable(
            f"restic is not installed on host {socket.gethostname()}; install the package restic there"
        )
    return path


def _reason(said: str) -> str:
    """Choose the line that says most. restic ends with hints and stack traces, and ssh speaks before it."""
    lines = [line.strip() for line in said.splitlines() if line.strip()]
    # ssh frames its warnings with @, and the first line in the frame says enough.
    of_ssh = [line for line in lines if line.startswith("subprocess ") and not line.endswith("@@")]
    telling = of_ssh or [line for line in lines if line.startswith("Fatal:")]
    return (telling or lines)[0].removeprefix("Fatal: ")[: limits.backup_reason_chars_max]


def _env(repository: Repository) -> Mapping[str, str]:
    own = {"RESTIC_REPOSITORY": repository.address, "RESTIC_PASSWORD": repository.password}
    return {**repository.env, **own, "PATH": "/usr/local/bin:/usr/bin:/bin", "TZ": "UTC"}


def _storage_options(repository: Repository, files: ExitStack) -> list[str]:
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
    return ["--option", f"sftp.command={shlex.join([*ssh, host, '-s', 'sftp'])}"]


def _in_memory(text: str, files: ExitStack) -> str:
    """Return the path of a file that only root can read. It leads to this process, since ssh closes what it inherits."""
    fd = memfd_create("restic")
    files.callback(os.close, fd)
    os.fchmod(fd, 0o600)
    os.write(fd, text.encode())
    return f"/proc/{os.readlink('/proc/self')}/fd/{fd}"
