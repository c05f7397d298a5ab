"""Imitates macOS, by taking away what only Linux has. Run as a script, this is the `covey` command on such a machine."""

import errno
import fcntl
import os
import re
import select
import selectors
import signal
import socket
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from covey.io import rooted_paths, syscalls
from covey.io.linux import is_linux

COMMAND = (sys.executable, "-P", __file__)
MACHINE = "IMITATED_MACHINE"
"""A variable with the processor that `uname` names, such as arm64."""

_ONLY_LINUX = {
    os: r"O_(PATH|TMPFILE|DIRECT|NOATIME|LARGEFILE|RSYNC)|.*xattr|(XATTR|MFD|EFD|SPLICE|CLONE|RWF|POSIX_FADV)_.*|"
    r"memfd_create|pidfd_open|P_PIDFD|eventfd.*|splice|copy_file_range|posix_f.*|pipe2|fdatasync|sched_.etaffinity|"
    r"getrandom|.etres.id|setns|unshare|waitid",
    socket: r"AF_(NETLINK|PACKET|ALG)|SOCK_(CLOEXEC|NONBLOCK)|SO_(PEERCRED|PASSCRED|MARK|BINDTODEVICE|PRIORITY|DOMAIN)|"
    r"TCP_(KEEPIDLE|USER_TIMEOUT|CORK|QUICKACK|INFO)|SCM_CREDENTIALS|MSG_(MORE|CMSG_CLOEXEC)|NETLINK_.*",
    fcntl: r"F_(.ETPIPE_SZ|.*SEAL.*|.ETLEASE|NOTIFY)|FICLONE.*",
    signal: r"SIG(RTM..|PWR|STKFLT|POLL|CLD)|pidfd_send_signal|sigwaitinfo|sigtimedwait",
    select: r"e?poll|E?POLL.*",
}


class _LikeKqueue(selectors.SelectSelector):
    """Refuses devices, as kqueue does most. It would wait for ever at the end of a file, so that is an error here."""

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        mode = os.fstat(fileobj if isinstance(fileobj, int) else fileobj.fileno()).st_mode
        assert not stat.S_ISREG(mode), "kqueue never reports the end of a file"
        if stat.S_ISCHR(mode):
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        return super().register(fileobj, events, data)


@contextmanager
def without_linux() -> Iterator[None]:
    """Imitate it in this process. Only `COMMAND` also lacks /proc and /sys."""
    real, unlink = os.uname(), os.unlink
    imitated = os.uname_result(("Darwin", *real[1:4], os.environ.get(MACHINE, real.machine)))

    def unlink_by_posix(path: Any, *, dir_fd: int | None = None) -> None:
        try:
            unlink(path, dir_fd=dir_fd)
        except IsADirectoryError:
            raise OSError(errno.EPERM, os.strerror(errno.EPERM)) from None

    with pytest.MonkeyPatch.context() as patch:
        for module, pattern in _ONLY_LINUX.items():
            for name in filter(re.compile(pattern).fullmatch, dir(module)):
                patch.delattr(module, name)
        patch.setattr(os, "uname", lambda: imitated)
        patch.setattr(os, "unlink", unlink_by_posix)
        patch.setattr(selectors, "DefaultSelector", _LikeKqueue)
        for module in (rooted_paths, syscalls):
            patch.setattr(module, "_libc", None)
        # What the standard library has found out when it was imported.
        patch.setattr("platform._uname_cache", None)
        patch.setattr("os.process_cpu_count", os.cpu_count, raising=False)
        patch.setattr("tempfile._O_TMPFILE_WORKS", False)
        patch.setattr("shutil._copyxattr", lambda *_, **__: None)
        patch.setattr("shutil._USE_CP_COPY_FILE_RANGE", False, raising=False)
        patch.setattr("subprocess._PopenSelector", selectors.SelectSelector)
        is_linux.cache_clear()
        try:
            yield
        finally:
            is_linux.cache_clear()


def _refuse_paths_of_linux(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open" or event.startswith(("os.", "socket.")):
        for path in (os.fsdecode(each) for each in arguments if isinstance(each, str | bytes | os.PathLike)):
            if re.match(r"/(proc|sys)(/|$)|\0", path):  # the last is an abstract socket
                raise OSError(errno.ENOENT, os.strerror(errno.ENOENT), path)


if __name__ == "__main__":
    sys.addaudithook(_refuse_paths_of_linux)
    with without_linux():
        from cli.__main__ import main

        main()
