"""Mounts volumes that have options (NFS, CIFS, tmpfs, bind) while containers use them.

Containers whose volumes have the same name and options share one mount, `RUN/volumes/DIGEST/data`. Files in `users`
beside it name the containers, so that the next agent knows them, too. With its last container a mount goes. Like the
mounts, these files do not outlive a reboot.

Nothing here deletes files in a mount: directories are only removed when they are empty.
"""

import asyncio
import errno
import hashlib
import json
import os
import subprocess
import sys
import threading
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from weakref import WeakValueDictionary

from agent.mounts import BIND_RECURSIVE, is_mounted, mount
from agent.open_in_root import directory_in_root
from agent.volumes.node_volumes import VolumeUser
from covey import limits
from covey.errors import InvalidArgument
from covey.io.call_errors import uncancelled
from covey.io.process import ProcessTimeout, run
from covey.io.syscalls import memfd_create
from covey.model.specs import Mount
from covey.model.volumes import mounted_type

from . import mount_volume

_UNREACHABLE = (
    errno.ECONNREFUSED,
    errno.EHOSTUNREACH,
    errno.ENETUNREACH,
    errno.EHOSTDOWN,
    errno.ETIMEDOUT,
)


class VolumeMounts:
    """The mounts of one node, below `directory`. Safe to use from several threads."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._lock = threading.Lock()
        self._unmounting: list[subprocess.Popen[bytes]] = []
        self._turns: WeakValueDictionary[Path, asyncio.Lock] = WeakValueDictionary()

    def data(self, container_id: str, number: int, volume: Mount) -> Path:
        """Where the volume of the container's mount `number` is mounted."""
        # An anonymous volume is the container's own.
        return self._data([volume.source or f"{container_id}/{number}", volume.volume_options])

    def _data(self, key: object) -> Path:
        digest = hashlib.sha256(json.dumps(key, sort_keys=True).encode()).hexdigest()
        return self._directory / digest[:32] / "data"

    async def mount(self, container: VolumeUser) -> None:
        """Mount the volumes of `container` that have options. Raises `InvalidArgument` with the kernel's reason."""
        try:
            for number, volume in enumerate(container.mounts):
                if volume.volume_options:
                    data = self.data(container.id, number, volume)
                    await uncancelled(asyncio.to_thread(self._use, data, container.id))
                    async with self._turns.setdefault(data, asyncio.Lock()):
                        await _mount(volume, data, {} if is_mounted(data) else volume.volume_options)
        except BaseException:
            await asyncio.to_thread(self.release, container.id)
            raise

    def mount_subpath(self, container_id: str, number: int, volume: Path, subpath: str) -> Path:
        """Mount a directory of a volume for one container; returns where.

        The OCI runtime gets no path within the volume: another container could replace it by a link to the host's files.
        """
        with directory_in_root(volume, subpath) as source:
            if source is None:
                raise InvalidArgument(
                    f"volume-subpath {subpath!r} is not a directory of the volume on this node; create it there first"
                )
            data = self._data([container_id, number, subpath])
            self._use(data, container_id)
            mount(str(source), data, "", flags=BIND_RECURSIVE)
        return data

    def _use(self, data: Path, container_id: str) -> None:
        with self._lock:
            users = data.with_name("users")
            users.mkdir(parents=True, exist_ok=True)
            with suppress(FileExistsError):  # `exist_ok` would ask a file server that may not answer
                data.mkdir()
            (users / container_id).touch()

    def release_others(self, containers: Collection[str]) -> None:
        """Unmount what only containers other than these use: an agent was killed before it had created them."""
        for container_id in {user.name for user in self._directory.glob("*/users/*")} - set(containers):
            self.release(container_id)

    def release(self, container_id: str) -> None:
        """Unmount what no other container uses. Does nothing if the container has no such volumes."""
        unused = []
        with self._lock:
            for user in self._directory.glob(f"*/users/{container_id}"):
                user.unlink()
                with suppress(OSError):  # not empty: others use it
                    user.parent.rmdir()
                    # Whoever uses this volume next mounts it anew, and does not wait for this.
                    place = user.parent.parent
                    unused.append(place.rename(place.with_name(f"{place.name}-{container_id}")))
        for place in unused:
            self._unmount(place / "data")
            with suppress(OSError):  # still mounted
                (place / "data").rmdir()
                place.rmdir()

    def _unmount(self, target: Path) -> None:
        """Unmount a volume, if it is mounted. The process may be left to wait for a server that does not answer."""
        self._unmounting = [child for child in self._unmounting if child.poll() is None]
        if not is_mounted(target):
            return
        with _request(target, None) as argv:
            child = subprocess.Popen(argv, pass_fds=(int(argv[-1]),), start_new_session=True)
        try:
            child.wait(limits.volume_unmount_timeout_s)
        except subprocess.TimeoutExpired:
            self._unmounting.append(child)


@contextmanager
def _request(target: Path, options: Mapping[str, str] | None) -> Iterator[Sequence[str]]:
    """Yield the command line of `mount_volume`. Its last word is the file descriptor of the request."""
    request = memfd_create("volume")
    try:
        os.write(request, json.dumps([str(target), options]).encode())
        yield [sys.executable, "-I", "-S", mount_volume.__file__, str(request)]
    finally:
        os.close(request)


async def _mount(volume: Mount, target: Path, options: Mapping[str, str]) -> None:
    """Mount a volume with `options`, or without them only check that its server still answers."""
    try:
        with _request(target, options) as argv:
            done = await run(argv, timeout_s=limits.volume_mount_timeout_s, pass_fds=(int(argv[-1]),))
    except ProcessTimeout:
        number, reason = errno.ETIMEDOUT, f"no answer within {limits.volume_mount_timeout_s:g} s"
    else:
        if done.code == 0:
            return
        number, reason = json.loads(done.stdout) if done.stdout else (0, done.reason)
    kind, device = volume.volume_options["type"], volume.volume_options["device"]
    raise InvalidArgument(
        f"volume {volume.source or volume.target} ({kind} {device}) cannot be mounted: {reason}; "
        f"{usual_cause(volume.volume_options, number)}"
    )


def usual_cause(options: Mapping[str, str], number: int) -> str:
    """What to check when mount(2) has failed with errno `number`; 0 if a name could not be resolved."""
    kind, words = mounted_type(options), options.get("o", "")
    remote = kind in mount_volume.NAMED_BY_HOST
    match number:
        case 0:
            return "check the server's name, and the name servers of the node"
        case errno.ENODEV if kind in ("none", "bind"):
            return "add bind to the option o"
        case errno.ENODEV:
            return (
                f"the node's kernel has no file system {kind}; check the type, or try modprobe {kind} there"
            )
        case errno.ENOENT | errno.ENOTDIR if not remote:
            return "create the device on the node, or constrain the service to nodes that have it"
        case errno.ENOENT:
            return "check that the server shares this path"
        case errno.EACCES | errno.EPERM if kind in ("cifs", "smb3"):
            return "check username and password in the option o"
        case errno.EACCES | errno.EPERM if remote:
            return "check that the server exports this path to the node"
        case errno.EINVAL if kind in ("nfs", "nfs4") and "addr=" not in words:
            return "add addr=SERVER to the option o"
        case errno.EPROTONOSUPPORT | errno.EOPNOTSUPP if remote:
            return "the server may have another version of the protocol; set vers= in the option o"
        case _ if number in _UNREACHABLE:
            return "check that the server runs, and that the node reaches it"
        case _:
            return "check the option o; the kernel's log on the node may say more"
