"""How to connect to a host: `COVEY_HOST`, and the sockets that belong to it."""

import errno
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Self

from covey.errors import FailedPrecondition, InvalidArgument, PermissionDenied, Unavailable
from covey.io.linux import is_linux

if TYPE_CHECKING:
    from .remote_address import RemoteAddress

DEFAULT_HOST = "unix:///run/covey/covey.sock"
MANAGER_SOCKET = "manager.sock"
AGENT_SOCKET = "agent.sock"

_SCHEME = "unix://"
_NOBODY = (errno.ENOENT, errno.ECONNREFUSED, errno.ENOTDIR)


@dataclass(slots=True)
class Staleness:
    """Requests reads that may be outdated and work without a quorum, and returns how old their answers may be.

    `age_ms` is how long the manager has not known that it was up to date. -1: never since it started. None: it
    was up to date, or has not answered.
    """

    age_ms: int | None = None


@dataclass(frozen=True, slots=True)
class RemoteCaller:
    """A person on another machine: the serial number of the client certificate, and the address."""

    serial: str
    address: str


@dataclass(frozen=True, slots=True)
class Host:
    """One host, identified by the socket of coveyd. The sockets of manager and agent are in the same directory.

    With `stale`, reads may be outdated. `user` is recorded in the history of services; it is not verified. `remote` is
    the address of another machine, whose sockets are then used. The gateway sets `caller` when it calls for somebody.
    With `accepts_risk`, changes are made even if the cluster refuses them as risky.
    """

    daemon_socket: Path
    stale: Staleness | None = field(default=None, compare=False)
    user: str = field(default="", compare=False)
    remote: "RemoteAddress | None" = None
    caller: RemoteCaller | None = field(default=None, compare=False)
    accepts_risk: bool = field(default=False, compare=False)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read `unix:///absolute/path`, or the address of another machine. Raises InvalidArgument for anything else."""
        if text.startswith(("tcp:", "ssh:")):
            from .remote_address import RemoteAddress

            try:
                return cls(Path(DEFAULT_HOST.removeprefix(_SCHEME)), remote=RemoteAddress.parse(text))
            except InvalidArgument as error:
                raise InvalidArgument(f"COVEY_HOST: {error}") from error
        path = text.removeprefix(_SCHEME)
        if not text.startswith(_SCHEME) or not path.startswith("/"):
            raise InvalidArgument(
                f"COVEY_HOST: {text!r} is not the socket of a coveyd; write it like {DEFAULT_HOST}, or use "
                "tcp://HOST or ssh://HOST for another machine"
            )
        return cls(Path(path))

    @property
    def sockets(self) -> Mapping[str, Path]:
        """The socket of each process."""
        return {
            "manager": self.manager_socket,
            "coveyd": self.daemon_socket,
            "agent": self.agent_socket,
        }

    @property
    def manager_socket(self) -> Path:
        """The socket of the manager, if this host has one."""
        return self.daemon_socket.parent / MANAGER_SOCKET

    @property
    def agent_socket(self) -> Path:
        """The socket of the agent, if this host is a node."""
        return self.daemon_socket.parent / AGENT_SOCKET

    def check_daemon(self) -> None:
        """Raise Unavailable or PermissionDenied, with the remedy, unless coveyd accepts connections."""
        if not _listens(self.daemon_socket):
            if not is_linux():
                raise Unavailable(
                    "a node needs Linux, so this machine cannot be one; name a Linux host for the command to act on: "
                    "export COVEY_HOST=ssh://root@HOST"
                )
            raise Unavailable(
                f"coveyd is not running at {self.daemon_socket}; start it (systemctl start coveyd, or covey dev up), "
                "or name the host of your cluster: export COVEY_HOST=ssh://root@HOST"
            )

    def check_manager(self) -> None:
        """Raise an error with the remedy unless a manager accepts connections."""
        if _listens(self.manager_socket):
            return
        self.check_daemon()
        raise FailedPrecondition(
            f"this node is not a manager (nothing listens at {self.manager_socket}); run the command on a "
            "manager, or set COVEY_HOST to the socket of one; on a new host, `covey init` creates a cluster"
        )


def _listens(path: Path) -> bool:
    # The file remains after its process has ended, so only a connection shows it; grpc gives no clear reason.
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.connect(str(path))
    except PermissionError as error:
        raise PermissionDenied(f"only root can use {path}; run covey as root (sudo covey ...)") from error
    except OSError as error:
        if error.errno in _NOBODY:
            return False
        raise Unavailable(f"{path}: {error.strerror or error}") from error
    return True
