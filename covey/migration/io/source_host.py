"""Reads the files of a host of the swarm, as root, with its `find` and GNU `tar`. That needs no running dockerd."""

import asyncio
import hashlib
import re
import subprocess
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import NamedTuple

from covey.client.remote_address import RemoteAddress
from covey.errors import FailedPrecondition
from covey.io.piped_process import PipedProcess

from ..exported import SwarmNode, SwarmVolume
from ..shell_commands import over_ssh

_SILENCE_TIMEOUT_S = 600.0
_END_GRACE_S = 2.0
_AS_ROOT = ("sh", "-c", '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"', "sh")
_MOUNTS = ("sh", "-c", 'cat /proc/[0-9]*/mountinfo 2>/dev/null | grep -F -e "$1"; [ $? -le 1 ]', "sh")
_WRITTEN_SINCE = (
    'cd "$1/volumes" || exit; since=$2; shift 2; for name; do [ -d "./$name" ] || continue; '
    'find "./$name" -newerct "$since" -printf "%H\\n" -quit || exit; done'
)
# Entries as `covey.archives` packs them, so that their digest is that of the copy. ACLs are extended attributes.
_PACK = (
    *("tar", "--create", "--file=-", "--format=posix", "--sort=name", "--numeric-owner", "--sparse"),
    *(
        "--xattrs",
        "--xattrs-include=*",
        "--xattrs-exclude=security.selinux",
        "--xattrs-exclude=trusted.overlay.*",
    ),
)
_TAR_SAW_CHANGES = 1


class FolderSurvey(NamedTuple):
    """What a folder has. Its `fingerprint` changes with any write, as it has the times of change, which none can set."""

    fingerprint: str
    files: int
    size_bytes: int


class SourceHost:
    """A node of the swarm: this machine if its address is a socket, else by ssh. Raises `FailedPrecondition`."""

    def __init__(self, node: SwarmNode) -> None:
        self.node = node

    async def survey(self, volume: SwarmVolume) -> FolderSurvey:
        """List the files of a volume, without reading them."""
        total = files = size = 0
        rest = b""
        command = ["find", f"{volume.path}/", "-printf", r"%y %s %T@ %C@ %P\0"]
        async with aclosing(self._output(command)) as pieces:
            async for piece in pieces:
                *entries, rest = (rest + piece).split(b"\0")
                for entry in entries:
                    total ^= int.from_bytes(hashlib.sha256(entry).digest())  # in any order
                    if entry.startswith(b"f "):
                        files, size = files + 1, size + int(entry.split()[1])
        return FolderSurvey(f"{total:064x}", files, size)

    def archive(self, volume: SwarmVolume, *, may_change: bool) -> AsyncGenerator[bytes, None]:
        """Yield the files of a volume. It raises after the last piece if the archive lacks anything."""
        return self._output([*_PACK, "--directory", volume.path, "."], _TAR_SAW_CHANGES if may_change else 0)

    async def has_writer(self, volume: SwarmVolume) -> bool:
        """Tell whether a container has a volume mounted for writing, be it of a service or not."""
        mounts = (
            line.split() for line in (await self._text([*_MOUNTS, f"/{volume.name}/_data"])).splitlines()
        )
        return any(f"/{volume.name}/_data/" in f"{each[3]}/" and each[5].startswith("rw") for each in mounts)

    async def written_since_export(self, names: Sequence[str]) -> list[str]:
        """Name those of some volumes that were made or written here after the export."""
        command = ["sh", "-c", _WRITTEN_SINCE, "sh", self.node.data_root, self.node.read_at, *names]
        return [each.removeprefix("./") for each in (await self._text(command)).splitlines()]

    async def runs_containers(self) -> bool:
        """Tell whether any container of Docker runs. They outlive a dockerd that was killed."""
        if not self.node.data_root:
            raise FailedPrecondition(f"the export has not read node {self.node.name}")
        mounted = re.findall("[0-9a-f]{64}", await self._text([*_MOUNTS, "/containers/"]))
        return not set(mounted).isdisjoint(
            (await self._text(["ls", f"{self.node.data_root}/containers"])).split()
        )

    async def _text(self, command: Sequence[str]) -> str:
        async with aclosing(self._output(command)) as pieces:
            return b"".join([each async for each in pieces]).decode(errors="replace")

    async def _output(self, command: Sequence[str], tolerated: int = 0) -> AsyncGenerator[bytes, None]:
        argv, address = [*_AS_ROOT, *command], self.node.address
        if address.startswith("ssh://"):
            argv = over_ssh(RemoteAddress.parse(address), argv)
        elif not address.startswith("unix://"):
            raise self._unreadable("it is neither this machine, nor has it an address for ssh")
        try:
            process = PipedProcess(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        except OSError as error:
            raise self._unreadable(f"cannot run {argv[0]}: {error.strerror}") from error
        try:
            while True:
                async with asyncio.timeout(_SILENCE_TIMEOUT_S):
                    if not (piece := await process.read()):
                        code = await process.wait()
                        break
                yield piece
            if code not in (0, tolerated):
                raise self._unreadable(process.errors() or f"{command[0]} ended with exit code {code}")
        except TimeoutError:
            raise self._unreadable(f"no answer for {_SILENCE_TIMEOUT_S:g} s") from None
        finally:
            await process.end(_END_GRACE_S)

    def _unreadable(self, why: str) -> FailedPrecondition:
        name = self.node.name
        return FailedPrecondition(
            f"the files of the swarm's node {name} cannot be read: {' '.join(why.split())}; that needs root, or sudo "
            f"without a password, there or by a key for ssh (--node {name}=ssh://USER@HOST)"
        )
