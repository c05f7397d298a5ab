"""The connections to the processes of this host that requests share: making one costs more than most calls."""

# shell: opens and closes channels

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from covey.client.cluster import ClusterClient, metadata_of
from covey.client.host import Host
from covey.client.manager_connection import wait_for_manager
from covey.wire.channel import Channel, connect_unix

GATEWAY_CONNECTION_IDLE_MS = 120_000  # longer than clients pause between polls; then its keepalives end


class KeptChannel:
    """Lends one channel to a `process` of this host for as long as it is connected. Must be closed.

    A channel that is not connected is never lent again, as it may be pausing between attempts while the process is
    back. Calls that still use it go on: a process that stops answers those that it has begun.
    """

    def __init__(self, process: str) -> None:
        self._process = process
        self._kept: Channel | None = None
        self._users = Counter[Channel]()

    @property
    def is_connected(self) -> bool:
        """Whether the process is at the other end now."""
        return self._kept is not None and self._kept.is_connected

    @asynccontextmanager
    async def lend(self, host: Host, prepare: Callable[[], Awaitable[None]]) -> AsyncIterator[Channel]:
        """Yield the channel. Before a new one is made, `prepare` waits for the process, or says why there is none."""
        channel = self._kept
        if channel is None or not channel.is_connected:
            await prepare()
            channel = connect_unix(host.sockets[self._process], idle_ms=GATEWAY_CONNECTION_IDLE_MS)
        before, self._kept = self._kept, channel
        self._users[channel] += 1
        try:
            await self._close_if_unused(before)
            yield channel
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


class KeptConnection(KeptChannel):
    """The connection to the manager."""

    def __init__(self) -> None:
        super().__init__("manager")

    @asynccontextmanager
    async def connect(self, host: Host) -> AsyncIterator[ClusterClient]:
        """Like `covey.client.connect`. `host` is this host, with the caller for whom the manager is asked."""
        async with self.lend(host, lambda: wait_for_manager(host)) as channel:
            yield ClusterClient(channel.with_metadata(metadata_of(host)))


class HostConnections:
    """The connections to all processes of this host. The one to the `manager` is closed by whoever has made it."""

    def __init__(self, manager: KeptConnection) -> None:
        self.manager = manager
        self.agent = KeptChannel("agent")
        self.daemon = KeptChannel("coveyd")

    async def close(self) -> None:
        """End the connections to the agent and to coveyd."""
        await self.agent.close()
        await self.daemon.close()
