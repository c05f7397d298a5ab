"""The dashboard's connection to a manager, and what it knows of the cluster."""

# shell: follows a manager, and connects again when it is lost

import asyncio
import time
from contextlib import aclosing

from covey import limits
from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.views import ClusterStatus
from covey.errors import CoveyError, PermissionDenied, Unauthenticated, Unavailable
from covey.io.waiting import Broadcast, cancel_and_wait
from covey.statemachine.backoff import Backoff
from covey.wire.metadata import stale_reads

from ..read_model import ReadModel, StateTables

_RETRY_FIRST_S = 0.25
_RETRY_MAX_S = 2.0


class LiveCluster:
    """Follows the manager of `host` while `run` runs.

    Unlike the gateway, it goes on showing what it knew when the manager is gone: `lost` then says why, and `heard_ns`
    since when. But if it is `refused`, as after a revocation, it forgets all.

    There is one connection for everything, because each one through ssh may ask for a password.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._model = ReadModel()
        self._client: ClusterClient | None = None
        self._backoff_s = Backoff(_RETRY_FIRST_S, _RETRY_MAX_S)
        self.status = ClusterStatus()
        self.lost = ""
        self.refused = False
        self.heard_ns = 0
        self.loaded = asyncio.Event()
        """Set once all objects have come."""
        self.changed = Broadcast()
        """After each change and each status."""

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
        async with aclosing(follow_changes(lambda: self._host, self._watch, self._retry)) as changes:
            async for change in changes:
                if change.version is not None:
                    self.changed.notify()

    async def _watch(self, client: ClusterClient, _: object) -> Changes:
        self.status = await client.status(problems=True)
        return self._receive(client)

    async def _retry(self, error: CoveyError | None) -> bool:
        if error is not None:
            if not self.loaded.is_set():
                raise error
            self._lose(error)
        await asyncio.sleep(self._backoff_s.take())
        return True

    async def _receive(self, client: ClusterClient) -> Changes:
        """Apply and yield changes, beginning with all objects each time: the host may be in another cluster by now.

        The read may be stale, so that the dashboard also starts without a quorum. Pages then say so.
        """
        model, stale = ReadModel(), ClusterClient(client.channel.with_metadata(stale_reads()))
        async with aclosing(stale.watch_changes(objects=True)) as changes:
            asking, coming = asyncio.create_task(self._ask_status(client)), None
            try:
                while True:
                    coming = asyncio.ensure_future(anext(changes, None))
                    await asyncio.wait([coming, asking], return_when=asyncio.FIRST_COMPLETED)
                    if asking.done():
                        asking.result()  # raises its error
                    if (change := coming.result()) is None:
                        raise Unavailable("the manager has closed its change feed")
                    model.apply(change)
                    if change.complete:
                        self._model, self._client, self.lost, self.refused = model, client, "", False
                        self._backoff_s.reset()
                        self.heard_ns = time.time_ns()
                        self.loaded.set()
                    yield change
            except CoveyError as error:
                self._lose(error)  # at once: closing the connection may take a while
                raise
            finally:
                await cancel_and_wait(asking, coming)

    async def _ask_status(self, client: ClusterClient) -> None:
        """The feed has no word for a lost quorum, and a manager that hangs does not end it."""
        while True:
            await asyncio.sleep(limits.dashboard_status_interval_s)
            self.status = await client.status(problems=True)
            if self._client is not None:
                self.heard_ns = time.time_ns()
            self.changed.notify()

    def _lose(self, error: BaseException) -> None:
        self._client = None
        if isinstance(error, Unauthenticated | PermissionDenied):
            self._model, self.status, self.refused, self.lost = ReadModel(), ClusterStatus(), True, str(error)
        elif not self.refused:
            self.lost = str(error)
        self.changed.notify()
