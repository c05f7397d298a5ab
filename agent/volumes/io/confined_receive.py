"""Runs `btrfs receive` where it reaches only its parent.

    python -I -S confined_receive.py BTRFS FOLDER VIEW [PARENT PLACE]

`btrfs receive` looks up parents and the sources of clones by their UUIDs in the whole file system. It opens them by
their paths within the subvolume of the folder `-m`, from a descriptor of that folder which `--chroot` does not confine
(`cmds/receive.c` in btrfs-progs). So that folder is VIEW, which lies inside the new root FOLDER: `..` and links end at
the root. VIEW is read-only, and has nothing but the snapshot PARENT, at PLACE. No device can be opened either, or a
stream could make one for the disk.

The mounts end with the process. This imports nothing but the standard library, and so starts fast.

Before Linux 5.18, a clone cannot cross mounts. There, a difference that has one fails, and a whole copy follows.
"""

import ctypes
import os
import sys

NOT_STARTED = 125
"""The exit code if the stream was not read. `btrfs` has only 0 and 1."""

_NEW_MOUNT_NAMESPACE = 0x20000
_READ_ONLY, _NO_SUID, _NO_DEVICES, _NO_EXEC = 1, 1 << 1, 1 << 2, 1 << 3
_REMOUNT, _BIND, _RECURSIVE, _SLAVE = 1 << 5, 1 << 12, 1 << 14, 1 << 19
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result: int, path: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), path)


def _mount(source: str, target: str, flags: int) -> None:
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), None, ctypes.c_ulong(flags), None), target)


def _bind(source: str, target: str, flags: int) -> None:
    _mount(source, target, _BIND)
    _mount(source, target, _REMOUNT | _BIND | _NO_SUID | _NO_DEVICES | _NO_EXEC | flags)


def main(btrfs: str, folder: str, view: str, parent: str = "", place: str = "") -> int:
    """Become `btrfs receive`. It returns only if that fails."""
    try:
        os.makedirs(place or view)
        _check(_libc.unshare(_NEW_MOUNT_NAMESPACE), "/")
        _mount("none", "/", _RECURSIVE | _SLAVE)  # what the host unmounts is not kept here
        _bind(folder, folder, 0)
        _bind(view, view, _READ_ONLY)
        if parent:
            _bind(parent, place, _READ_ONLY)
        os.execv(btrfs, [btrfs, "--quiet", "receive", "--chroot", "-m", view, folder])  # noqa: S606
    except OSError as error:
        sys.stderr.write(str(error))
        return NOT_STARTED


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
