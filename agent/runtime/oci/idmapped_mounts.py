"""Gives a container in a user namespace its files with the owners that they have on disk.

The OCI runtime mounts them from inside the namespace, where the node's directories are closed to it. So they wait in a
*staging directory*, a tmpfs that only the namespace's root can enter. It is unmounted once the container is created.
All of this blocks: call it in a thread.

Idmapped mounts by the OCI runtime need runc 1.2, and do not cover the root. A `chown` takes long, can be interrupted,
and would change backups and the files of other services.
"""

import ctypes
import errno
import os
import stat
import struct
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from agent.mounts import mount, mount_overlay, unmount
from covey import limits
from covey.errors import InvalidArgument
from covey.io.user_namespaces import (
    FIRST_ID,
    STAGED_ROOT,
    STAGING,
    creating_as,
    owner_of,
    remove_staging_directory,
    staging_directory,
)

from .bundle import Bundle
from .spec import INIT_TARGET, BoundMount

_OPEN_TREE, _MOVE_MOUNT, _MOUNT_SETATTR = 428, 429, 442  # the same on all architectures
_AT_FDCWD, _AT_EMPTY_PATH, _AT_RECURSIVE = -100, 0x1000, 0x8000
_OPEN_TREE_CLONE, _MOVE_FROM_FD = 1, 4
_ATTR_READ_ONLY, _ATTR_IDMAP = 1, 0x100000
_MS_BIND, _MS_PRIVATE = 0x1000, 0x40000
_FLAGS = {"ro": os.ST_RDONLY, "nosuid": os.ST_NOSUID, "nodev": os.ST_NODEV, "noexec": os.ST_NOEXEC}
_libc = ctypes.CDLL(None, use_errno=True)


class StagedMounts:
    """The staging directory of one container, whose user namespace owns the network namespace `netns`.

    `with_ids`: the OCI runtime must be told how that namespace maps users and groups.
    """

    def __init__(self, bundle: Bundle, netns: str, *, with_ids: bool) -> None:
        self._bundle, self._netns, self._directory = bundle, netns, staging_directory(bundle.directory)
        self._with_ids, self._count = with_ids, 0

    def stage(
        self, spec: Mapping[str, Any], layers: Sequence[str], files: Bundle, memory: Path, *, durable: bool
    ) -> dict[str, Any]:
        """Mount the container's root anew and stage its mounts. Returns the specification for the OCI runtime.

        It writes to the layer in `files`. What is below `memory` has shifted owners already.
        """
        self._make_directory()
        with owner_of(self._netns) as userns:
            (path := self._directory / "userns").touch()
            mount(f"/proc/self/fd/{userns}", path, "", flags=_MS_BIND)
            root = self._mount_root(layers, files, userns, durable=durable)
            mounts = [self._bind(each, memory, userns) for each in spec["mounts"]]
        ids = [{"containerID": 0, "hostID": FIRST_ID, "size": limits.user_namespace_ids}]
        namespaces = [{"type": "user", "path": str(path)}, *spec["linux"]["namespaces"]]
        linux = {**spec["linux"], "namespaces": namespaces}
        if self._with_ids:
            linux |= {"uidMappings": ids, "gidMappings": ids}
        return {**spec, "root": {**spec["root"], "path": root}, "mounts": mounts, "linux": linux}

    def _make_directory(self) -> None:
        remove_staged(self._bundle)
        STAGING.mkdir(exist_ok=True)
        STAGING.chmod(0o711)
        self._directory.mkdir(mode=0o700)
        (self._directory / STAGED_ROOT).mkdir()  # for each command, runc enters the path that the root had
        mount("covey-userns", self._directory, "tmpfs", f"mode=0500,uid={FIRST_ID},gid={FIRST_ID}")
        mount("", self._directory, "", flags=_MS_PRIVATE)

    def _mount_root(self, layers: Sequence[str], files: Bundle, userns: int, *, durable: bool) -> str:
        """An overlay cannot be idmapped, but its layers can. It makes its own files as the user that has mounted it."""
        what = "the node's state directory"
        lower = [self._clone(each, userns, what) for each in layers]
        own = Bundle(Path(self._clone(str(files.directory), userns, what)))
        unmount(self._bundle.rootfs)
        with creating_as(FIRST_ID):
            links = self._directory / "layers"
            mount_overlay(lower, links, own.upper, own.work, self._bundle.rootfs, durable=durable)
        (root := self._directory / STAGED_ROOT).mkdir()
        mount(self._clone(str(self._bundle.rootfs)), root, "", flags=_MS_BIND)
        return str(root)

    def _bind(self, bound: BoundMount, memory: Path, userns: int) -> BoundMount:
        """The OCI runtime must be told all flags of the staged mount: crun would clear them, and runc may not."""
        if bound.type != "bind":
            return bound
        is_mapped = not (Path(bound.source).is_relative_to(memory) or bound.destination == INIT_TARGET)
        source = self._clone(
            bound.source,
            userns if is_mapped else None,
            f"the mount at {bound.destination}",
            recursive="rbind" in bound.options,
            read_only="ro" in bound.options,
        )
        flags = os.statvfs(source).f_flag
        kept = (name for name, flag in _FLAGS.items() if flags & flag)
        return replace(bound, source=source, options=("rbind", "rprivate", *kept))

    def _clone(
        self,
        source: str,
        userns: int | None = None,
        what: str = "",
        *,
        recursive: bool = False,
        read_only: bool = False,
    ) -> str:
        """Mount `source` in the staging directory, and return where. It is private, so unmounting it reaches no other."""
        depth = _AT_RECURSIVE if recursive else 0
        tree = _call(
            source, _OPEN_TREE, _AT_FDCWD, os.fsencode(source), _OPEN_TREE_CLONE | os.O_CLOEXEC | depth
        )
        try:
            flags = (0 if userns is None else _ATTR_IDMAP) | (_ATTR_READ_ONLY if read_only else 0)
            attributes = struct.pack("4Q", flags, 0, _MS_PRIVATE, userns or 0)
            try:
                _call(source, _MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH | depth, attributes, len(attributes))
            except OSError as error:
                if userns is None or error.errno not in (errno.EINVAL, errno.EPERM):
                    raise
                raise _not_idmapped(tree, attributes, f"{what} ({source})") from None
            self._count += 1
            target = self._directory / str(self._count)
            (target.mkdir if stat.S_ISDIR(os.fstat(tree).st_mode) else target.touch)()
            _call(source, _MOVE_MOUNT, tree, b"", _AT_FDCWD, os.fsencode(target), _MOVE_FROM_FD)
        finally:
            os.close(tree)
        return str(target)


def _not_idmapped(tree: int, attributes: bytes, what: str) -> InvalidArgument:
    """Say which file system has refused the attributes: if the top of the tree takes them, it is one below."""
    try:
        _call(what, _MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH, attributes, len(attributes))
    except OSError:
        culprit, remedy = "the file system of", "use ext4, XFS or Btrfs there"
    else:
        culprit, remedy = "a file system below", "leave those out with bind-recursive=disabled"
    return InvalidArgument(
        f"--userns private needs idmapped mounts, which {culprit} {what} lacks on this node; {remedy}, "
        "or use --userns host"
    )


def unmount_staged(bundle: Bundle) -> None:
    """Unmount what was staged for a container. Once it is created, it has copies of these mounts."""
    unmount(staging_directory(bundle.directory))


def remove_staged(bundle: Bundle) -> None:
    """Remove a container's staging directory, if it has one."""
    unmount_staged(bundle)
    remove_staging_directory(bundle.directory)


def _call(path: str, number: int, *arguments: int | bytes) -> int:
    words = (ctypes.c_long(each) if isinstance(each, int) else each for each in (number, *arguments))
    result = int(_libc.syscall(*words))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
    return result
