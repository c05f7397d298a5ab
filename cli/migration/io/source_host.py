"""Reads the files of a host of the swarm, as root, with its `find` and GNU `tar`. That needs no running dockerd.

Only `unpack_beside` and `replace_files` write, for the way back.
"""

import asyncio
import hashlib
import re
import subprocess
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Iterable, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import NamedTuple

from covey.archives.listing import FolderListing
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import log_in
from covey.errors import FailedPrecondition
from covey.io.piped_process import PipedProcess

from ..exported import SwarmNode, SwarmVolume
from ..shell_commands import over_ssh

_SILENCE_TIMEOUT_S = 600.0
_END_GRACE_S = 2.0
_AS_ROOT = ("sh", "-c", '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"', "sh")
# Prints the mounts of all processes that contain the text $1. That grep finds none (exit code 1) is no error.
_MOUNTS = ("sh", "-c", 'cat /proc/[0-9]*/mountinfo 2>/dev/null | grep -F -e "$1"; [ $? -le 1 ]', "sh")
# $1 is Docker's data root, $2 a time, and the rest are volumes. Prints those in which anything has changed since.
_WRITTEN_SINCE = (
    'cd "$1/volumes" || exit; since=$2; shift 2; for name; do [ -d "./$name" ] || continue; '
    'find "./$name" -ignore_readdir_race -newerct "$since" -printf "%H\\n" -quit || exit; done'
)
# Packs the same entries as `covey.archives`, so that the archive's digest equals that of the copy in the cluster. ACLs
# are included, as they are extended attributes.
_PACK = (
    *("tar", "--create", "--file=-", "--format=posix", "--sort=name", "--numeric-owner", "--sparse"),
    *(
        "--xattrs",
        "--xattrs-include=*",
        "--xattrs-exclude=security.selinux",
        "--xattrs-exclude=trusted.overlay.*",
    ),
)
_TAR_SAW_CHANGES = 1  # tar's exit code if a file changed while it was read
# Prints type, size, mtime, ctime and name of each entry under $1, and for a link also its target; nothing if $1 does not
# exist.
_SURVEY = (
    r'[ -e "$1" ] || exit 0; exec find -H "$1" -ignore_readdir_race -printf "%y %s %T@ %C@ %P\0" '
    r'-type l -printf ">%P/%l\0"'
)
_REFUSED = 79  # the exit code of the scripts below if they have said what is wrong
# The start of the three scripts below. $1 is the volume's `_data` folder, and $data is that path with links resolved,
# since people move a volume to another disk by a link. Only Docker's `volumes` folder must exist: a prune may have
# removed the volume's own folder, and Docker accepts one that is created again.
_TARGET = f"""set -e
[ -d "${{1%/*/*}}" ] || {{ echo "there is no ${{1%/*/*}}" >&2; exit {_REFUSED}; }}
data=$(readlink -m "$1")
if mountpoint -q "$data"; then
    echo "$1 is a mount point, which cannot be replaced; fill it from \\`covey volume backup\\`" >&2
    exit {_REFUSED}
fi
"""
_RETURNED = _TARGET + '[ ! -e "$data" ] || [ ! -e "$1.returned" ] || sed s/^/digest=/ "$1.returned"'
_UNPACK = f"""{_TARGET}
rm -rf "$data.new"
mkdir -p "$data.new"
tar --extract --file=- --preserve-permissions --numeric-owner --xattrs --xattrs-include="*" --directory "$data.new" ||
    {{ rm -rf "$data.new"; exit 1; }}
"""
# Puts the unpacked files in place of the old ones. If it is killed, the copy back can be repeated: the file
# `.returned`, whose digest ($2) says that all is done, is written last.
_SWAP = f"""{_TARGET}
sync --file-system "$data.new"
if [ -e "$data" ]; then
    aside=$(mktemp -d "$data.before-$(date +%Y%m%d-%H%M%S)-XXX")
    mv -T "$data" "$aside"
    echo "aside=$aside"
fi
mv -T "$data.new" "$data"
echo "$2" >"$1.returned"
sync --file-system "$data" "$1.returned"
"""
# Prints those of the given node ids that the Covey node on this host has in its state file.
_NODE_IDS = 'for id; do ! grep -qsF -e "$id" /run/covey/node.json || echo "id=$id"; done'


class FolderSurvey(NamedTuple):
    """A summary of the files in a folder.

    `fingerprint` changes with any write, as it covers the files' ctimes, which no program can set. `listing` is the
    digest of a `FolderListing`, which is the same for a copy of the folder.
    """

    fingerprint: str
    files: int
    size_bytes: int
    listing: str = ""


class MissingFolderError(FailedPrecondition):
    """A host of the swarm has nothing at a path."""


class SourceHost:
    """A host of the swarm. Its methods raise `FailedPrecondition` if a command fails there.

    Commands run on this machine if the node's address is a Unix socket, and otherwise by ssh.
    """

    def __init__(self, node: SwarmNode) -> None:
        self.node = node
        self._login_problem: str | None = None

    async def survey(self, path: str) -> FolderSurvey:
        """List the files of a folder, without reading them. Raises `MissingFolderError` if there is none."""
        total = files = size = 0
        rest, listing = b"", FolderListing()
        async with aclosing(self._output(["sh", "-c", _SURVEY, "sh", path])) as pieces:
            async for piece in pieces:
                *entries, rest = (rest + piece).split(b"\0")
                for entry in entries:
                    if entry.startswith(b">"):  # not part of the fingerprint, which release 0.4.0 has stored
                        listing.add_link(entry[1:])
                        continue
                    # XOR, so that the order of the entries does not matter.
                    total ^= int.from_bytes(hashlib.sha256(entry).digest())
                    if entry.startswith(b"f "):
                        _, length, modified, _, name = entry.split(b" ", 4)
                        files, size = files + 1, size + int(length)
                        listing.add(name, int(length), int(modified.partition(b".")[0]))
        if not total:
            raise MissingFolderError(
                f"the swarm's node {self.node.name} has no {path} any more; export again"
            )
        return FolderSurvey(f"{total:064x}", files, size, listing.hexdigest())

    def archive(self, volume: SwarmVolume, *, may_change: bool) -> AsyncGenerator[bytes, None]:
        """Yield a tar archive of a volume. It raises an error after the last piece if the archive lacks anything.

        With `may_change`, it is no error if files change while they are read.
        """
        return self._output([*_PACK, "--directory", volume.path, "."], _TAR_SAW_CHANGES if may_change else 0)

    async def check_tar(self) -> None:
        """Raise an error unless tar is GNU tar 1.28 or later. `archive` would show that only after the stop."""
        await self._text([*_PACK, "--files-from=/dev/null"])

    async def is_mounted(self, volume: SwarmVolume, *, for_writing: bool) -> bool:
        """Tell whether any container, of a service or not, mounts a volume; with `for_writing`, mounts it writable."""
        mounts = (
            line.split() for line in (await self._text([*_MOUNTS, f"/{volume.name}/_data"])).splitlines()
        )
        # In a line of mountinfo, index 3 is the mounted folder within its file system, and index 5 has the options.
        own = [each for each in mounts if f"/{volume.name}/_data/" in f"{each[3]}/"]
        return any(each[5].startswith("rw") or not for_writing for each in own)

    async def returned_digest(self, volume: SwarmVolume) -> str:
        """Return the digest that `replace_files` was last given for a volume; nothing if it was never copied back.

        Raises an error if `replace_files` would refuse the volume's path.
        """
        return _value("digest", await self._text(["sh", "-c", _RETURNED, "sh", volume.path]))

    async def own_node(self, ids: Iterable[str]) -> str:
        """Return the one of these node ids of the cluster that runs on this host; nothing if none does.

        Host names cannot tell that: a new machine may have got the name of an old one.
        """
        return _value("id", await self._text(["sh", "-c", _NODE_IDS, "sh", *ids]))

    async def unpack_beside(self, volume: SwarmVolume, archive: AsyncIterable[bytes]) -> str:
        """Write an archive to a new folder beside a volume's, and return tar's warnings. The volume stays as it is."""
        async with self._running(
            ["sh", "-c", _UNPACK, "sh", volume.path], subprocess.PIPE, subprocess.DEVNULL
        ) as tar:
            try:
                async for piece in archive:
                    async with asyncio.timeout(_SILENCE_TIMEOUT_S):
                        await tar.write(piece)
            except BrokenPipeError:
                pass  # tar has ended; its exit code says whether it got the whole archive
            tar.end_input()
            async with asyncio.timeout(_SILENCE_TIMEOUT_S):
                if code := await tar.wait():
                    raise FailedPrecondition(
                        f"tar on {self.node.name} has failed: {tar.errors() or code}; {volume.path} was not changed"
                    )
            return tar.errors()

    async def replace_files(self, volume: SwarmVolume, digest: str) -> str:
        """Give a volume the files of `unpack_beside`, and return where its old ones are."""
        return _value("aside", await self._text(["sh", "-c", _SWAP, "sh", volume.path, digest]))

    async def written_since_export(self, names: Sequence[str]) -> list[str]:
        """Name those of some volumes that were made or written here after the export."""
        command = ["sh", "-c", _WRITTEN_SINCE, "sh", self.node.data_root, self.node.read_at, *names]
        return [each.removeprefix("./") for each in (await self._text(command)).splitlines()]

    async def runs_containers(self) -> bool:
        """Tell whether any container of Docker runs. This looks at mounts, as containers outlive a killed dockerd."""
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
        async with self._running(command, subprocess.DEVNULL, subprocess.PIPE) as process:
            while True:
                async with asyncio.timeout(_SILENCE_TIMEOUT_S):
                    if not (piece := await process.read()):
                        code = await process.wait()
                        break
                yield piece
            if code == _REFUSED:
                raise FailedPrecondition(f"on {self.node.name}: {process.errors()}")
            if code not in (0, tolerated):
                raise self._unreadable(process.errors() or f"{command[0]} exited with code {code}")

    @asynccontextmanager
    async def _running(self, command: Sequence[str], stdin: int, stdout: int) -> AsyncIterator[PipedProcess]:
        argv, address = [*_AS_ROOT, *command], self.node.address
        if address.startswith("ssh://"):
            argv = over_ssh(RemoteAddress.parse(address), argv)
            # Log in once, before the first command: a `PipedProcess` has no terminal to ask for a password.
            if self._login_problem is None:
                self._login_problem = await log_in(RemoteAddress.parse(address))
            if self._login_problem:
                raise self._unreadable(self._login_problem)
        elif not address.startswith("unix://"):
            raise self._unreadable("it is not this machine, and has no ssh address")
        try:
            process = PipedProcess(argv, stdin=stdin, stdout=stdout)
        except OSError as error:
            raise self._unreadable(f"cannot run {argv[0]}: {error.strerror}") from error
        try:
            yield process
        except TimeoutError:
            raise self._unreadable(f"no answer for {_SILENCE_TIMEOUT_S:g} s") from None
        finally:
            await process.end(_END_GRACE_S)

    def _unreadable(self, why: str) -> FailedPrecondition:
        name = self.node.name
        return FailedPrecondition(
            f"the files of the swarm's node {name} cannot be read: {' '.join(why.split())}; that needs root, or sudo "
            f"without a password, there or by ssh (--node {name}=ssh://USER@HOST)"
        )


def _value(name: str, output: str) -> str:
    """Find the line `NAME=VALUE`, among what a login script may have printed."""
    return next((line.partition("=")[2] for line in output.splitlines() if line.startswith(f"{name}=")), "")
