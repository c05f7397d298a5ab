"""Opens a connection to a process of a host: by its socket, or through ssh."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from covey.errors import FailedPrecondition
from covey.wire.channel import connect_unix

from .host import Host

if TYPE_CHECKING:
    from covey.wire.channel import Channel


@asynccontextmanager
async def open_socket(host: Host, process: str) -> AsyncIterator["Channel"]:
    """Connect to the socket of the `manager`, `coveyd` or the `agent` of a host."""
    if host.remote is None:
        async with connect_unix(host.sockets[process]) as channel:
            yield channel
    elif host.remote.is_tcp:
        raise FailedPrecondition(
            f"this works only on the host itself: {host.remote} reaches the manager, not {process}; use "
            f"COVEY_HOST={host.remote.by_ssh}, or run the command there"
        )
    else:
        from .ssh_tunnel import open_tunnel  # here, because commands on the host itself need none

        async with open_tunnel(host.remote, process) as path, connect_unix(path, str(host.remote)) as channel:
            yield channel
