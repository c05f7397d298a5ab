"""The connection to the manager on this host that requests share: making one costs more than most calls."""

# shell: opens and closes channels

from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from covey.client.cluster import ClusterClient, metadata_of
from covey.client.host import Host
from covey.client.manager_connection import wait_for_manager
from covey.wire.channel import Channel, connect_unix

GATEWAY_CONNECTION_IDLE_MS = 5_000  # it ends before the first keepalive would wake both processes


class KeptConnection:
    """Lends one channel for as long as it is connected. Must be closed.

    A channel that is not connected is never lent again, as it may be pausing between attempts while the manager is
    back. Calls that still use it go on: a manager that stops answers those that it has begun.
    """

    def __init__(self) -> None:
        self._kept: Channel | None = None
        self._users = Counter[Channel]()

    @property
    def is_connected(self) -> bool:
        """Whether a manager is at the other end now."""
        return self._kept is not None and self._kept.is_connected

    @asynccontextmanager
    async def connect(self, host: Host) -> AsyncIterator[ClusterClient]:
        """Like `covey.client.connect`. `host` is this host, with the caller for whom the manager is asked."""
        channel = self._kept
        if channel is None or not channel.is_connected:
            await wait_for_manager(host)
            channel = connect_unix(host.manager_socket, idle_ms=GATEWAY_CONNECTION_IDLE_MS)
        before, self._kept = self._kept, channel
        self._users[channel] += 1
        try:
            await self._close_if_unused(before)
            yield ClusterClient(channel.with_metadata(metadata_of(host)))
        finally:
            self._users -= Counter([channel])
            if channel is self._kept and not channel.is_connected:
                self._kept = None
            await self._close_if_unused(channel)

    async def close(self) -> None:
        """End the connection once its calls have ended."""
        before, self._kept = self._kept, None
        await self._close_if_unused(before)

    async def _close_if_unused(self, channel: Channel | None) -> None:
        if channel is not None and channel is not self._kept and channel not in self._users:
            await channel.close()
