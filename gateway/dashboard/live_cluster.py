"""The dashboard's connection to a manager, and what it knows of the cluster."""

# shell: follows a manager, and connects again when it is lost

import asyncio
import time
from contextlib import aclosing

from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ClusterStatus
from covey.errors import CoveyError, Unavailable
from covey.wire.metadata import stale_reads

from ..read_model import ReadModel, StateTables

_RETRY_FIRST_S = 0.25
_RETRY_MAX_S = 2.0


class LiveCluster:
    """Follows the manager of `host` while `run` runs.

    Unlike the gateway, it goes on showing what it knew when the manager is gone: `lost` then says why, and `heard_ns`
    since when. There is one connection for everything, because each one through ssh may ask for a password.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._model = ReadModel()
        self._client: ClusterClient | None = None
        self._retry_s = _RETRY_FIRST_S
        self.status = ClusterStatus()
        self.lost = ""
        self.heard_ns = 0
        self.loaded = asyncio.Event()
        """Set once all objects have come."""
        self.changed = asyncio.Event()
        """Set after each change and each status, and replaced by a new one."""

    @property
    def tables(self) -> StateTables:
        """The cluster's state. It changes whenever the caller waits."""
        return self._model.tables

    def client(self) -> ClusterClient:
        """Return the connection. Raises `Unavailable` while there is none."""
        if self._client is None:
            raise Unavailable(self.lost)
        return self._client

    async def run(self) -> None:
        """Follow until cancelled. Only the errors of the first connection are raised."""
        while True:
            try:
                async with connect(self._host) as client:
                    await self._follow(client)
            except CoveyError as error:
                if not self.loaded.is_set():
                    raise
                self._lose(error)
            await asyncio.sleep(self._retry_s)
            self._retry_s = min(self._retry_s * 2, _RETRY_MAX_S)

    async def _follow(self, client: ClusterClient) -> None:
        self.status = await client.status()
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._receive(client))
                group.create_task(self._ask_status(client))
        except* CoveyError as errors:
            first = errors.exceptions[0]
        else:
            return
        self._lose(first)  # at once: closing the connection may take a while
        raise first  # not in `except*`, where Python before 3.11.4 would put it into a group again

    async def _receive(self, client: ClusterClient) -> None:
        """Begin with all objects each time: the host may be in another cluster by now.

        The read may be stale, so that the dashboard also starts without a quorum. Pages then say so.
        """
        model, stale = ReadModel(), ClusterClient(client.channel.with_metadata(stale_reads()))
        async with aclosing(stale.watch_changes(objects=True)) as changes:
            async for change in changes:
                model.apply(change)
                if change.complete:
                    self._model, self._client, self.lost = model, client, ""
                    self._retry_s, self.heard_ns = _RETRY_FIRST_S, time.time_ns()
                    self.loaded.set()
                if change.version is not None:
                    self._wake()
        raise Unavailable("the manager has ended its change feed")

    async def _ask_status(self, client: ClusterClient) -> None:
        """The feed has no word for a lost quorum, and a manager that hangs does not end it."""
        while True:
            await asyncio.sleep(limits.dashboard_status_interval_s)
            self.status = await client.status()
            if self._client is not None:
                self.heard_ns = time.time_ns()
            self._wake()

    def _lose(self, error: BaseException) -> None:
        self._client, self.lost = None, str(error)
        self._wake()

    def _wake(self) -> None:
        changed, self.changed = self.changed, asyncio.Event()
        changed.set()
