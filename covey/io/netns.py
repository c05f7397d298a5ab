"""Network namespaces by path: make, open, enter for a moment, remove.

A namespace lives as long as something holds it: a process, a socket, an open file, or a bind mount of its
`nsfs` file onto a path. Covey binds each one to a path, so that it outlives every process of ours.

`setns(2)` and `unshare(2)` change the calling *thread*. Three rules follow. The main thread never enters,
because /proc/self/net of the whole process is that of this thread: another one does it meanwhile. The others
run a plain function inside and come back before they do anything else, so that no coroutine can ever be resumed
in a foreign namespace. And if coming back fails, the process ends: a thread in an unknown namespace would do
right things in the wrong place. Nothing here forks: the agent has threads, and gRPC does not survive a fork.

Costs: entering and returning 6 us, a socket inside 10 us, a new namespace 0.6 ms.
"""

import ctypes
import errno
import os
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from .user_namespaces import owned_network_namespace

R = TypeVar("R")

_CLONE_NEWNET = 0x40000000
_MS_BIND = 4096
_MNT_DETACH = 2
_NSFS_MAGIC = 0x6E736673
_OWN = "/proc/thread-self/ns/net"

_libc = ctypes.CDLL(None, use_errno=True)
_entering = ThreadPoolExecutor(max_workers=1, thread_name_prefix="netns")


def create(path: Path, *, user_namespace: bool = False) -> None:
    """Make a new, empty namespace and bind it to `path`. Raises FileExistsError if the path is taken.

    With `user_namespace`, a new one of those owns it.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    os.close(os.open(path, os.O_RDONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o444))
    try:
        if user_namespace:
            with owned_network_namespace() as source:
                _mount_at(source, path)
        else:
            _outside_main_thread(lambda: _unshare_onto(path))
    except BaseException:
        path.unlink(missing_ok=True)
        raise


def delete(path: Path) -> None:
    """Unbind the namespace and remove the path, if there is one. The kernel deletes a namespace after its last use."""
    while True:  # after a crash between two steps, a path can have several mounts
        if _libc.umount2(os.fsencode(path), _MNT_DETACH) != 0:
            number = ctypes.get_errno()
            if number in (errno.EINVAL, errno.ENOENT):
                break
            raise OSError(number, os.strerror(number), str(path))
    path.unlink(missing_ok=True)


@dataclass(frozen=True, slots=True)
class PinnedProcess:
    """A pid with its start time, which detects reuse of the pid. `start_ticks` is in clock ticks since boot (proc(5))."""

    pid: int
    start_ticks: int

    @contextmanager
    def namespace(self) -> Iterator[int]:
        """Open the process's network namespace. Raises OSError if the process has ended."""
        folder = os.open(f"/proc/{self.pid}", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:  # this directory belongs to one process, and is empty after its end
            if _start_ticks(folder) != self.start_ticks:
                raise OSError(errno.ESRCH, f"process {self.pid} has exited, and its pid was reused")
            fd = os.open("ns/net", os.O_RDONLY | os.O_CLOEXEC, dir_fd=folder)
        finally:
            os.close(folder)
        try:
            yield fd
        finally:
            os.close(fd)


def _start_ticks(folder: int) -> int:
    with open(os.open("stat", os.O_RDONLY | os.O_CLOEXEC, dir_fd=folder), "rb") as stat:
        return int(stat.read().rpartition(b")")[2].split()[19])


def bind(path: Path, process: PinnedProcess) -> None:
    """Bind the network namespace of a process to `path`, and replace what is there.

    Raises OSError if the process has ended, or if it is in the host's namespace. That one must never have such a
    path, because the namespaces at these paths are changed and removed.
    """
    with process.namespace() as fd:
        if os.path.samestat(os.fstat(fd), os.stat(_OWN)):
            words = f"process {process.pid} is in the host's own network namespace"
            raise OSError(errno.EPERM, words, str(path))
        delete(path)
        path.parent.mkdir(parents=True, exist_ok=True)
        os.close(os.open(path, os.O_RDONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o444))
        source = f"/proc/self/fd/{fd}"
        if _libc.mount(os.fsencode(source), os.fsencode(path), b"none", _MS_BIND, None) != 0:
            number = ctypes.get_errno()
            path.unlink(missing_ok=True)
            raise OSError(number, os.strerror(number), str(path))


def contains(path: Path, process: PinnedProcess) -> bool:
    """Return whether a process is in the namespace bound to `path`. Raises OSError if one of them does not exist."""
    with process.namespace() as fd:
        return os.path.samestat(os.stat(path), os.fstat(fd))


def exists(path: Path) -> bool:
    """Return whether a namespace is bound to `path`. After a reboot, only an empty file is left there."""
    try:
        return _filesystem(path) == _NSFS_MAGIC
    except FileNotFoundError:
        return False


def open_fd(path: Path) -> int:
    """Open the namespace at `path`, which keeps it alive. The caller closes the descriptor."""
    return os.open(path, os.O_RDONLY | os.O_CLOEXEC)


def call_inside(path: Path | None, function: Callable[[], R]) -> R:
    """Run `function` in the namespace at `path` (None: the process's own) and return its result.

    The caller waits for it, so it must be short. It must not start threads.
    """
    if path is None:
        return function()
    return _outside_main_thread(lambda: _call(path, function))


def socket_inside(path: Path | None, family: int, kind: int, protocol: int = 0) -> socket.socket:
    """Open a socket in the namespace at `path` (None: the process's own). It stays in this namespace."""
    return call_inside(path, lambda: socket.socket(family, kind | socket.SOCK_CLOEXEC, protocol))


def _outside_main_thread(function: Callable[[], R]) -> R:
    if threading.current_thread() is threading.main_thread():
        return _entering.submit(function).result()
    return function()


def _call(path: Path, function: Callable[[], R]) -> R:
    with _inside(lambda: _enter(path)):
        return function()


@contextmanager
def _inside(enter: Callable[[], None]) -> Iterator[None]:
    """Be in the namespace to which `enter` changes, and return from there at the end."""
    home = os.open(_OWN, os.O_RDONLY | os.O_CLOEXEC)
    try:
        enter()
        try:
            yield
        finally:
            _return_to(home)
    finally:
        os.close(home)


def _enter(path: Path) -> None:
    target = open_fd(path)
    try:
        _setns(target)
    finally:
        os.close(target)


def _return_to(home: int) -> None:
    try:
        _setns(home)
    except OSError as error:
        sys.stderr.write(f"covey: cannot leave a network namespace ({error}); ending the process\n")
        sys.stderr.flush()
        os._exit(70)  # EX_SOFTWARE; without cleanup, which would run in the wrong namespace


def _setns(descriptor: int) -> None:
    if _libc.setns(descriptor, _CLONE_NEWNET) != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"setns: {os.strerror(number)}")


def _unshare_onto(path: Path) -> None:
    with _inside(_unshare):
        _mount_at(_OWN, path)


def _mount_at(source: str, path: Path) -> None:
    if _libc.mount(os.fsencode(source), os.fsencode(path), b"none", _MS_BIND, None) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), str(path))


def _unshare() -> None:
    if _libc.unshare(_CLONE_NEWNET) != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"unshare of a network namespace: {os.strerror(number)}; covey needs root")


def _filesystem(path: Path) -> int:
    """Return the type of the filesystem that has `path`: the first field of statfs(2)."""
    buffer = ctypes.create_string_buffer(256)
    if _libc.statfs(os.fsencode(path), buffer) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), str(path))
    return int.from_bytes(buffer.raw[: ctypes.sizeof(ctypes.c_long)], sys.byteorder)
