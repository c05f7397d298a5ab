"""Mounts a volume with options, or unmounts it, in a process of its own: `python -I -S mount_volume.py FD`.

A file server that does not answer blocks mount(2), and umount(2) while data is not written. A thread could not be killed
then, nor left behind. The request is read from a file descriptor, because options may hold passwords. This imports
nothing but the standard library, and so starts fast.

`type`, `device` and `o` mean what they mean to Docker's `local` driver: words of mount(8) become flags, everything else
is for the file system. The kernel resolves no names, so this does, in `addr=` and in the host of a CIFS share.
"""

import ctypes
import json
import os
import re
import socket
import sys
from collections.abc import Callable
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import unquote

_MNT_DETACH = 2
_READ_ONLY, _REMOUNT, _BIND, _RECURSIVE = 1, 1 << 5, 1 << 12, 1 << 14
_UNBINDABLE, _PRIVATE, _SLAVE, _SHARED = 1 << 17, 1 << 18, 1 << 19, 1 << 20
_PROPAGATION = _UNBINDABLE | _PRIVATE | _SLAVE | _SHARED
_SET = {
    "ro": _READ_ONLY,
    "nosuid": 1 << 1,
    "nodev": 1 << 2,
    "noexec": 1 << 3,
    "sync": 1 << 4,
    "remount": _REMOUNT,
    "mand": 1 << 6,
    "dirsync": 1 << 7,
    "noatime": 1 << 10,
    "nodiratime": 1 << 11,
    "bind": _BIND,
    "rbind": _BIND | _RECURSIVE,
    "unbindable": _UNBINDABLE,
    "runbindable": _UNBINDABLE | _RECURSIVE,
    "private": _PRIVATE,
    "rprivate": _PRIVATE | _RECURSIVE,
    "slave": _SLAVE,
    "rslave": _SLAVE | _RECURSIVE,
    "shared": _SHARED,
    "rshared": _SHARED | _RECURSIVE,
    "relatime": 1 << 21,
    "strictatime": 1 << 24,
}
_CLEARED = {
    "defaults": 0,
    "rw": _READ_ONLY,
    "suid": _SET["nosuid"],
    "dev": _SET["nodev"],
    "exec": _SET["noexec"],
    "async": _SET["sync"],
    "nomand": _SET["mand"],
    "atime": _SET["noatime"],
    "diratime": _SET["nodiratime"],
    "norelatime": _SET["relatime"],
    "nostrictatime": _SET["strictatime"],
}
"""The words of mount(8) with their flags (linux/mount.h)."""
_ADDRESS = re.compile(r"(?:^|,)addr=([^,]+)")
_SHARE_HOST = re.compile(r"(?://|\\\\)([^/\\]+)")
NAMED_BY_HOST = ("nfs", "nfs4", "cifs", "smb3")


class MountCall(NamedTuple):
    """The arguments of mount(2), but for the target."""

    source: str
    kind: str
    flags: int
    data: str


def mount_calls(options: dict[str, str], resolve: Callable[[str], str]) -> list[MountCall]:
    """The calls that mount a volume with `options`. Only the first one creates a mount."""
    device, kind, text = options["device"], options["type"], options.get("o", "")
    if kind in NAMED_BY_HOST:
        if address := _ADDRESS.search(text):
            text = text[: address.start(1)] + resolve(address[1]) + text[address.end(1) :]
        elif host := _SHARE_HOST.match(device):
            found, share = resolve(host[1]), device[host.end(1) :]
            named = found != host[1].strip("[]")  # only then does Docker read it as a URL
            device = device[: host.start(1)] + found + (unquote(share) if named else share)
    flags, data = 0, []
    for word in text.split(","):  # empty ones, too: two commas in a password of CIFS stand for one
        if word in _SET:
            flags |= _SET[word]
        elif word in _CLEARED:
            flags &= ~_CLEARED[word]
        else:
            data.append(word)
    calls = [MountCall(device, kind, flags & ~_PROPAGATION, ",".join(data))]
    if flags & _PROPAGATION:
        calls.append(MountCall("", "", flags & (_PROPAGATION | _RECURSIVE), ""))
    if flags & _BIND and flags & _READ_ONLY:  # the first call ignores all flags of a bind mount but its own
        calls.append(MountCall("", "", flags & ~_PROPAGATION | _REMOUNT, ""))
    return calls


def resolve(host: str) -> str:
    """The address of a host, an IPv4 one if it has any. Raises OSError if it has none."""
    try:
        return str(ip_address(host.strip("[]")))
    except ValueError:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return str(min(found, key=lambda each: each[0] != socket.AF_INET)[4][0])


def main(fd: int) -> int:
    """Do what the request in `fd` says: target and options.

    Without options, only see whether the file server of the mount answers; with None, unmount it. If something fails,
    returns 1 and writes errno and text as JSON.
    """
    with open(fd, "rb") as file:
        file.seek(0)
        target, options = json.load(file)
    libc = ctypes.CDLL(None, use_errno=True)
    if options is None:
        return int(libc.umount2(os.fsencode(target), _MNT_DETACH) != 0)
    try:
        for call in mount_calls(options, resolve) if options else ():
            texts = [os.fsencode(text) for text in (call.source, target, call.kind)]
            if libc.mount(*texts, ctypes.c_ulong(call.flags), os.fsencode(call.data)) != 0:
                number = ctypes.get_errno()
                raise OSError(number, os.strerror(number))
        os.statvfs(target)
    except OSError as error:
        # The numbers of getaddrinfo's errors are no errnos.
        reason = 0 if isinstance(error, socket.gaierror) else error.errno or 0
        sys.stdout.write(json.dumps([reason, error.strerror or str(error)]))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))
