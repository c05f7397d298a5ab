"""Opens the root directory of a container, as the container sees it: with its volumes, secrets and other mounts.

Threads can be in mount namespaces of their own, and what they open stays good elsewhere. While a container exists, its
namespace has all there is. After its end, only its layers, its volumes and bound directories are left. They are put
together again in a new namespace. Either way a helper thread does it, and the caller stays in the host's namespace.
"""

import ctypes
import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import wraps
from pathlib import Path
from typing import ParamSpec

import msgspec

from agent.mounts import BIND_RECURSIVE, link_layers, mount, mount_layers, mount_overlay, unmount
from agent.runtime.oci.bundle import Bundle
from covey.errors import FailedPrecondition, Unavailable
from covey.io.host_mounts import HostMounts
from covey.io.rooted_paths import open_below

from .container_facts import StoredSpecification, read_specification

_CLONE_FS, _CLONE_NEWNS = 0x200, 0x20000
_REMOUNT_READ_ONLY = 0x1021  # MS_BIND, MS_REMOUNT and MS_RDONLY
_SLAVE_RECURSIVE = 0x84000  # mount(2): unmounting on the host still counts here
_libc = ctypes.CDLL(None, use_errno=True)
_P = ParamSpec("_P")


def _by_helper_thread(opening: Callable[_P, Iterator[int]]) -> Callable[_P, AbstractContextManager[int]]:
    """Like `contextmanager`, but the function runs in a thread that ends with the block, and so may change its namespace.

    A thread that has left the host's mounts misses all later ones, and so does every program that it starts.
    """

    @contextmanager
    @wraps(opening)
    def opened(*args: _P.args, **kwargs: _P.kwargs) -> Iterator[int]:
        inner = ExitStack()
        with ThreadPoolExecutor(1, "container root") as thread:
            try:
                yield thread.submit(inner.enter_context, contextmanager(opening)(*args, **kwargs)).result()
            finally:
                thread.submit(inner.close).result()

    return opened


@_by_helper_thread
def files_of_running(pid: int) -> Iterator[int]:
    """Open the root directory of a container whose first process is `pid`.

    /proc/PID/root would do, but for programs that have changed their root.
    """
    try:
        with open(f"/proc/{pid}/ns/mnt", "rb", buffering=0) as namespace:
            _check(_libc.unshare(_CLONE_FS))
            _check(_libc.setns(namespace.fileno(), _CLONE_NEWNS))
        root = os.open("/", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise Unavailable(
            f"the container's files cannot be reached ({error}); it may just have exited"
        ) from error
    try:
        yield root
    finally:
        os.close(root)


@_by_helper_thread
def files_of_ended(bundle: Bundle) -> Iterator[int]:
    """Open the root directory of an ended container."""
    try:
        layers = msgspec.json.decode(bundle.lower.read_bytes(), type=list[str])
    except FileNotFoundError:
        raise FailedPrecondition(
            f"container {bundle.id} has exited, and an older release of Covey made it, which "
            "did not record its layers; copy from a running task"
        ) from None
    _require_disks(spec := read_specification(bundle))
    try:
        _leave_host_mounts()
        mount_layers([str(bundle.upper), *layers], bundle.layers, bundle.rootfs)
        root = os.open(bundle.rootfs, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise Unavailable(
            f"the files of exited container {bundle.id} cannot be read: {error}; its image may have been removed"
        ) from error
    try:
        _mount_sources(spec, root)
        yield root
    finally:
        os.close(root)


@_by_helper_thread
def files_of_kept(
    files: Bundle, layers: Sequence[str], spec: StoredSpecification, *, writable: bool
) -> Iterator[int]:
    """Open the root directory of a one-off task that has no container now."""
    _require_disks(spec)
    # What only this thread needs is in a tmpfs, so several can read at once.
    own = Bundle(files.rootfs)
    try:
        _leave_host_mounts()
        own.directory.mkdir(mode=0o700, exist_ok=True)
        mount("tmpfs", own.directory, "tmpfs")
        for folder in (own.rootfs, own.exit_dir):
            folder.mkdir()
        layers = layers or (str(own.exit_dir),)
        if writable and not spec.root.readonly:
            mount_overlay(layers, own.layers, files.upper, files.work, own.rootfs, durable=True)
        else:
            link_layers(layers, own.layers)
            mount_layers([str(files.upper), *layers], own.layers, own.rootfs)
        root = os.open(own.rootfs, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise Unavailable(
            f"the files of container {files.id} cannot be opened: {error}; start it first"
        ) from error
    try:
        _mount_sources(spec, root)
        yield root
    finally:
        os.close(root)
        unmount(own.rootfs)


def _require_disks(spec: StoredSpecification) -> None:
    """Raise `NotMounted` if files would be copied from or to a bare mount point."""
    host = HostMounts()
    for each in spec.mounts:
        if each.type == "bind":
            host.require(each.source)


def _leave_host_mounts() -> None:
    _check(_libc.unshare(_CLONE_NEWNS))
    mount("none", Path("/"), "", flags=_SLAVE_RECURSIVE)


def _mount_sources(spec: StoredSpecification, root: int) -> None:
    """Mount the volumes and directories that the container had, as far as they are still there.

    The places of the others become read-only: the next start would hide what is written there.
    """
    for each in spec.mounts:
        is_there = each.type == "bind" and os.path.exists(each.source)
        with suppress(FileNotFoundError, NotADirectoryError):  # it lies in one of those others
            _mount_below(root, each.destination, each.source if is_there else "", BIND_RECURSIVE)
            if not is_there or "ro" in each.options:
                _mount_below(root, each.destination, "", _REMOUNT_READ_ONLY)


def _mount_below(root: int, path: str, source: str, flags: int) -> None:
    """Mount `source` at a path of the container; without one, the path itself."""
    target = open_below(root, path, os.O_PATH)
    try:
        place = f"/proc/self/fd/{target}"
        mount(source or place, Path(place), "", flags=flags)
    finally:
        os.close(target)


def _check(result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
