"""A node's Btrfs for its volumes, in a file: what standby copies need."""

import os
import subprocess
from pathlib import Path

from covey.errors import Unavailable
from covey.io.process import require_program

from . import mounts
from .paths import ClusterPaths

_timeout_s = 120.0


def attach(paths: ClusterPaths, node: str, size: int) -> None:
    """Mount the node's Btrfs, unless it is mounted. The first time, make it with `size` bytes."""
    file, point = paths.volume_disk(node), paths.volumes(node)
    if point in mounts.mounted_under(point):
        return
    if not file.exists():
        _make(file, size)
    point.mkdir(mode=0o700, exist_ok=True)
    # The loop device ends with the mount. If something still holds the last one, `mount` takes that again.
    _run(require_program("mount", "mount"), "-t", "btrfs", "-o", "loop,noatime,nodiscard", file, point)
    point.chmod(0o700)


def _make(file: Path, size: int) -> None:
    mkfs, fresh = require_program("mkfs.btrfs", "btrfs-progs"), file.with_suffix(".new")
    try:
        with fresh.open("wb") as handle:
            handle.truncate(size)
            _run(mkfs, "--quiet", fresh)
            os.posix_fallocate(handle.fileno(), 0, size)  # after mkfs, which punches holes
    except OSError as error:
        fresh.unlink(missing_ok=True)
        raise Unavailable(f"cannot make {file}: {error.strerror}; choose a smaller --btrfs") from error
    fresh.replace(file)


def _run(program: str, *arguments: str | Path) -> None:
    try:
        done = subprocess.run(
            [program, *arguments], capture_output=True, text=True, timeout=_timeout_s, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise Unavailable(f"{program}: timed out after {_timeout_s:g} s") from error
    if done.returncode != 0:
        raise Unavailable(f"{program} failed; --btrfs needs Btrfs and loop devices: {done.stderr.strip()}")
