"""Starts and stops the process that forwards a dev cluster's ports to localhost."""

import socket
import sys
from pathlib import Path

from covey.errors import Unavailable

from .. import members
from ..paths import LOCALHOST, ClusterPaths

_ready_timeout_s = 60.0


def start_forwarding(paths: ClusterPaths) -> None:
    """Start the process, unless it runs, and wait until it answers."""
    if not members.is_running(paths, LOCALHOST):
        stop_forwarding(paths)
        program = [sys.executable, "-P", "-m", "devcluster.localhost", paths.name]
        members.start(paths, LOCALHOST, program, Path("/proc/self/ns/net"))
    try:
        members.wait_until(
            lambda: _listens(paths.localhost_socket),
            "the forwarding to localhost",
            _ready_timeout_s,
            lambda: members.is_running(paths, LOCALHOST),
        )
    except Unavailable as error:
        raise Unavailable(f"{error}\n{members.log_tail(paths, LOCALHOST)}") from error


def _listens(path: Path) -> bool:
    """The file of a socket is there a moment before it takes connections."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
        return connection.connect_ex(str(path)) == 0


def stop_forwarding(paths: ClusterPaths) -> None:
    """End the process, if there is one. That closes its ports."""
    members.power_off(paths, LOCALHOST)
    paths.localhost_socket.unlink(missing_ok=True)
