"""Images of a disk in use, which have what a power loss would leave: nothing that its file system has only cached.

The disk is a file on a Btrfs, where a reflink copies it as of one moment. So nothing has to be frozen.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.faults.small_disk import run


@contextmanager
def place_for_disks(place: Path, size: str) -> Iterator[Path]:
    """Mount an empty Btrfs. Its file has no name, so it ends with the mount."""
    file = place.with_suffix(".btrfs")
    place.mkdir()
    try:
        run("truncate", "-s", size, file)
        run("mkfs.btrfs", "-q", file)
        run("mount", "-o", "loop", file, place)
    finally:
        file.unlink()
    try:
        yield place
    finally:
        run("umount", "--lazy", place)


def take_image(disk: Path, name: str) -> Path:
    """Copy a disk in a `place_for_disks` to a file beside it."""
    run("cp", "--reflink=always", disk, disk.with_name(name))
    return disk.with_name(name)
