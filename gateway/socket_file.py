"""The unix socket of the gateway, and who may open it."""

import grp
import os
import socket
from contextlib import suppress
from pathlib import Path

from covey.errors import FailedPrecondition
from covey.io.unix_socket import is_served

_GROUP = "docker"


def listen(path: Path, *, for_all: bool = False) -> socket.socket:
    """Bind the socket. Root may open it and, as with Docker, a group: `docker` if the host has one, else root's.

    Its directory is readable for all, so that a container can mount it. `for_all` is for a socket below a directory of
    root's alone: all users of such a container may open it. Raises `FailedPrecondition` if another program listens there.
    """
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    if path.exists() and not path.is_socket():
        raise FailedPrecondition(f"{path} is not a socket; remove it, or change docker-socket in coveyd.toml")
    if is_served(path):
        raise FailedPrecondition(
            f"another program, such as Docker, listens on {path}; change docker-socket in coveyd.toml"
        )
    path.unlink(missing_ok=True)
    made = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    before = os.umask(0o177)
    try:
        made.bind(str(path))
    finally:
        os.umask(before)
    with suppress(KeyError):
        os.chown(path, -1, grp.getgrnam(_GROUP).gr_gid)
    path.chmod(0o666 if for_all else 0o660)
    return made
