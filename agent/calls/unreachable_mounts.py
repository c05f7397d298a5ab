"""Finds the mounts that a copy would miss. A stopped container lacks volumes with options or a subpath."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import PurePosixPath

from covey.io.rooted_paths import is_of_kernel, open_below
from covey.v1.containers_pb2 import ContainerMount


def unreachable_mount(
    root: int, mounts: Sequence[ContainerMount], path: str, *, follow_link: bool, recursive: bool
) -> ContainerMount | None:
    """Return a mount that is missing in the container's open `root`, and that holds `path`.

    With `recursive`, those below `path` count too.
    """
    if _is_running(root):
        return None
    for mount in mounts:
        if not os.path.exists(mount.source):
            wanted, target = _resolve(root, path, follow_link), _resolve(root, mount.target, True)
            if wanted.is_relative_to(target) or (recursive and target.is_relative_to(wanted)):
                return mount
    return None


def _is_running(root: int) -> bool:
    """Ask the open root, as the container may end at any time. Only its own mount namespace has /proc."""
    try:
        proc = open_below(root, "/proc", os.O_PATH)
    except OSError:
        return False
    try:
        return is_of_kernel(proc)
    finally:
        os.close(proc)


def _resolve(root: int, path: str, follow_link: bool) -> PurePosixPath:
    """Resolve the symbolic links in as much of a path as exists."""
    whole = PurePosixPath("/", path)
    for start in (whole, *whole.parents):
        follows = follow_link or start != whole or path.endswith(("/", "/."))
        with suppress(OSError):
            place = open_below(root, str(start), os.O_PATH | (0 if follows else os.O_NOFOLLOW))
            try:
                return os.readlink(f"/proc/self/fd/{place}") / whole.relative_to(start)
            finally:
                os.close(place)
    return whole
