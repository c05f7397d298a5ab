"""Runs restic in a root of its own: `python -I -S -X utf8 confinement.py PLAN ARGUMENT...`.

restic walks a tree by paths, while tasks may replace its folders by links. So its root has only the host's programs
and libraries, what they need to reach a server, a local repository, and the volume. No link in the volume is followed
(from Linux 5.10 on), and no device there can be opened. The rest of the root is in memory, and ends with the process.

PLAN is a file with a `ResticRoot` in JSON. This imports little, and so starts fast.
"""

import ctypes
import errno
import json
import os
import re
import stat
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

VOLUME, REPOSITORY, CACHE = "/volume", "/repository", "/cache"
"""Where restic finds them."""

NOT_STARTED = 125
"""The exit code if the root could not be made. The reason is on stderr."""

NOTE = "covey: "
"""Begins a line on stderr that is a warning for the user."""

_PROGRAMS = ("/usr", "/bin", "/lib", "/lib64", "/etc/ld.so.cache")
_NAMES = ("/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf", "/etc/host.conf", "/etc/gai.conf")
_NAME_SERVICES = ("/run/systemd/resolve", "/run/avahi-daemon")
_AUTHORITIES = (
    *("/etc/ssl/certs", "/etc/ssl/cert.pem", "/etc/ssl/ca-bundle.pem", "/etc/ca-certificates"),
    *("/etc/pki/tls/certs", "/etc/pki/ca-trust", "/var/lib/ca-certificates"),
)
_ROOT = "/sys"  # on which the new root is put together: every host has it, and nothing is needed from there
_LIVE = "/live"  # where the volume is, until the folders with staged files are made
_NEW_MOUNT_NAMESPACE, _DETACH = 0x20000, 2
_READ_ONLY, _NO_SUID, _NO_DEVICES, _NO_EXEC, _NO_LINKS = 1, 1 << 1, 1 << 2, 1 << 3, 1 << 8
_REMOUNT, _BIND, _RECURSIVE, _PRIVATE = 1 << 5, 1 << 12, 1 << 14, 1 << 18
_DATA = _NO_SUID | _NO_DEVICES | _NO_EXEC
_libc = ctypes.CDLL(None, use_errno=True)


class ResticRoot(NamedTuple):
    """What restic gets to see. It may write either to the repository or, for a restore, to the `directory`.

    `staged` maps paths below the directory to the files or folders that stand in for them. `repository` is empty unless
    that is a directory of this host. `secrets` are files that are copied, and keep their paths.
    """

    directory: str
    is_restore: bool = False
    staged: Mapping[str, str] = {}
    program: str = ""
    repository: str = ""
    secrets: Sequence[str] = ()


def _check(result: int, path: str) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), path)


def _mount(source: str, target: str, flags: int, kind: bytes | None = None) -> None:
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), kind, ctypes.c_ulong(flags), None), target)


@contextmanager
def _opened(path: str, flags: int = 0, above: int | None = None) -> Iterator[int]:
    fd = os.open(path, os.O_PATH | flags, dir_fd=above)
    try:
        yield fd
    finally:
        os.close(fd)


def _attach(source: int, target: str) -> None:
    """Mount what a descriptor is open for. It keeps the flags of its mount."""
    if stat.S_ISDIR(os.fstat(source).st_mode):
        os.mkdir(target)
    else:
        os.mknod(target)
    _mount(f"/proc/self/fd/{source}", target, _BIND | _RECURSIVE)


def _restrict(target: str, flags: int) -> None:
    """Set the flags of a mount, and of all below it. One that is read-only stays so."""
    with open("/proc/self/mountinfo", "rb") as file:
        mounts = [line.split(b" ")[4:6] for line in file]
    for place, options in mounts:
        path = os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda found: bytes([int(found[1], 8)]), place))
        if f"{path}/".startswith(f"{target}/") and os.path.lexists(path):
            _mount("none", path, _REMOUNT | _BIND | flags | (_READ_ONLY if options.startswith(b"ro") else 0))


def _share(source: str, place: str, flags: int) -> None:
    """Show something of the host at a place of the new root, if the host has it."""
    if os.path.exists(source):
        os.makedirs(os.path.dirname(_ROOT + place), exist_ok=True)
        with _opened(source) as fd:
            _attach(fd, _ROOT + place)
        _restrict(_ROOT + place, flags)


def _write(place: str, data: bytes) -> None:
    os.makedirs(os.path.dirname(_ROOT + place), exist_ok=True)
    with open(os.open(_ROOT + place, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(data)


def _merge(live: int, staged: Mapping[str, str], target: str) -> None:
    """Make a folder like `live`, with a mount for each of its entries and of the `staged` ones.

    Mounts on the files of `live` itself would not do: they vanish when a task deletes or replaces the file.
    """
    os.mkdir(target)
    source, below = f"/proc/self/fd/{live}", dict[str, dict[str, str]]()
    for path, copy in staged.items():
        name, _, rest = path.partition("/")
        below.setdefault(name, {})[rest] = copy
    for name in set(os.listdir(source)) - set(below):
        try:
            with _opened(name, os.O_NOFOLLOW, live) as fd:
                _attach(fd, f"{target}/{name}")
        except FileNotFoundError:  # a task has just deleted it
            with suppress(FileNotFoundError):
                (os.rmdir if os.path.isdir(f"{target}/{name}") else os.unlink)(f"{target}/{name}")
    for name, inner in below.items():
        if "" in inner:
            with _opened(inner[""], os.O_NOFOLLOW) as fd:
                _attach(fd, f"{target}/{name}")
        else:
            with _opened(name, os.O_NOFOLLOW | os.O_DIRECTORY, live) as fd:
                _merge(fd, inner, f"{target}/{name}")
    _copy_status(source, target)


def _copy_status(source: str, target: str) -> None:
    status = os.stat(source)
    os.chown(target, status.st_uid, status.st_gid)
    os.chmod(target, stat.S_IMODE(status.st_mode))
    try:
        names = os.listxattr(source)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        names = []
    for name in names:
        try:
            os.setxattr(target, name, os.getxattr(source, name))
        except OSError as error:  # before Linux 6.6, a tmpfs takes no attributes of users
            folder = target.removeprefix(_ROOT + VOLUME) or "/"
            sys.stderr.write(f"{NOTE}attribute {name!a} of {folder!a} is not saved: {error.strerror}\n")
    os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


def _share_volume(root: ResticRoot) -> None:
    target, flags = _ROOT + (_LIVE if root.staged else VOLUME), _DATA | _NO_LINKS
    if root.is_restore:  # the stage of a mounted volume is within the reach of containers
        stage, name = os.path.split(root.directory)
        with (
            _opened(stage, os.O_NOFOLLOW) as above,
            _opened(name, os.O_NOFOLLOW | os.O_DIRECTORY, above) as fd,
        ):
            _attach(fd, target)
    else:
        with _opened(root.directory, os.O_DIRECTORY) as fd:
            _attach(fd, target)
    _restrict(target, flags if root.is_restore else flags | _READ_ONLY)
    if root.staged:
        with _opened(target) as live:
            _merge(live, root.staged, _ROOT + VOLUME)
        for path in root.staged:
            _mount("none", f"{_ROOT}{VOLUME}/{path}", _REMOUNT | _BIND | flags | _READ_ONLY)
        _check(_libc.umount2(os.fsencode(target), _DETACH), target)


def _enter(root: ResticRoot) -> None:
    _check(_libc.unshare(_NEW_MOUNT_NAMESPACE), "/")
    _mount("none", "/", _RECURSIVE | _PRIVATE)
    _mount("restic", _ROOT, _DATA, b"tmpfs")
    for path in (*_PROGRAMS, *_NAMES, *_NAME_SERVICES, *_AUTHORITIES):
        _share(path, path, _READ_ONLY | _NO_SUID | _NO_DEVICES)
    for path in ("/dev/null", "/dev/urandom"):
        _share(path, path, _NO_SUID)
    _share(root.program, "/restic", _READ_ONLY | _NO_SUID)
    _share(root.repository, REPOSITORY, _DATA | (_READ_ONLY if root.is_restore else 0))
    os.mkdir(os.path.join(_ROOT, "tmp"))
    _write("/etc/passwd", b"root:x:0:0::/:/bin/sh\n")  # ssh insists on knowing its user
    for path in root.secrets:
        with open(path, "rb") as file:
            _write(path, file.read())
    _share_volume(root)
    os.chdir(_ROOT)
    _check(_libc.pivot_root(b".", b"."), _ROOT)
    _check(_libc.umount2(b".", _DETACH), "/")
    os.chdir("/")


def main(plan: str, *arguments: str) -> int:
    """Become restic. It returns only if that fails."""
    try:
        with open(plan, "rb") as file:
            _enter(ResticRoot(*json.load(file)))
        os.execv("/restic", ["restic", *arguments])  # noqa: S606
    except OSError as error:
        reason = f"{str(error.filename).removeprefix(_ROOT)!a}: {error.strerror}"
        if error.errno == errno.ENOSPC:
            reason = "a database has more files beside it than the sysctl fs.mount-max allows; raise that"
        sys.stderr.write(reason)
        return NOT_STARTED


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
