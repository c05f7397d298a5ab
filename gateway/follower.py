"""Keeps the read model up to date, and waits until it is before a request is answered."""

# shell: follows the manager on this host

import asyncio
import logging
from collections.abc import Awaitable
from contextlib import aclosing
from typing import Any, TypeVar

from msgspec.structs import replace

from covey import limits
from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient
from covey.client.host import Host, Staleness
from covey.client.retry import retry_unavailable
from covey.client.views import ClusterStatus
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.unix_socket import is_served
from covey.io.waiting import Broadcast, cancel_and_wait, result_of, within
from covey.model.objects import ClusterVersion, StoredFile
from covey.model.states import FileKind
from covey.v1.control_pb2 import GetClusterRequest
from covey.wire.services import ControlService

from .kept_connection import KeptConnection
from .read_model import ReadModel, StateTables

GATEWAY_MANAGERS_S = 1.0  # how old the status of each manager may be; the leader is asked for it
GATEWAY_MANAGER_CHECK_S = 0.5  # how often the gateway looks whether this host has become a manager
GATEWAY_SHARE_S = 0.05  # how long reads gather behind a call to the managers; less than a far round trip
GATEWAY_SLOW_CHANGE_S = 0.25  # until it checks that the managers answer at all

T = TypeVar("T")
log = logging.getLogger(__name__)

_RETRY_MS = 100  # after the feed has ended


class Follower:
    """Follows the manager on `host` while `run` runs, whenever there is one.

    Reads are as fresh as those of `covey`: before a request is answered, the manager confirms with the others that it
    knows every change that was acknowledged, and the read model catches up with it. All requests that wait at the same
    time share one such call.
    """

    def __init__(self, host: Host, manager: KeptConnection) -> None:
        self._host = host
        self._manager = manager
        self._model = ReadModel()
        self._changed = Broadcast()
        self._manager_seen = Broadcast()  # by a request
        self._problem = ""  # that was logged last
        self._status = ClusterStatus()  # of the managers, as the leader knew it
        self._status_until_s = 0.0  # when to ask the leader again
        self._own = ("", ClusterStatus())  # a position of the manager, and its own status there or later
        self._asking: asyncio.Task[ClusterStatus] | None = None
        self._next: asyncio.Task[ClusterStatus] | None = None

    async def run(self) -> None:
        """Follow until cancelled. If the manager is gone for a while, resume where it was."""
        async with aclosing(follow_changes(lambda: self._host, self._watch, self._retry)) as changes:
            async for change in changes:
                self._model.apply(change)
                self._changed.notify()
                self._problem = ""

    async def _watch(self, cluster: ClusterClient, _: ClusterVersion | None) -> Changes:
        if (await cluster.cluster()).id not in self._model.tables.cluster:
            self._model = ReadModel()  # this host may have been in another cluster before
        self._model.begin_stream()
        return cluster.watch_changes(self._model.version, objects=True)

    async def _retry(self, error: CoveyError | None) -> bool:
        if isinstance(error, FailedPrecondition):
            self._model = ReadModel()  # a host without a manager keeps nothing of the cluster
            await self._until_manager()
            return True
        if error is not None and str(error) != self._problem:
            self._problem = str(error)
            log.warning("cannot follow the manager on this host: %s", error)
        await asyncio.sleep(_RETRY_MS / 1000)
        return True

    async def _until_manager(self) -> None:
        """Wait until this host becomes a manager. The first request after `init` does not wait for the next check."""
        while True:
            await within(GATEWAY_MANAGER_CHECK_S, self._manager_seen.wait())
            if self._host.manager_socket.exists():
                return

    @property
    def tables(self) -> StateTables:
        """The cluster's state as far as it is known now. It may be outdated."""
        return self._model.tables

    async def read(self) -> tuple[StateTables, ClusterStatus]:
        """Return the cluster's state, with all changes acknowledged before this call. Raises `Unavailable`.

        The tables change with the next one, so use them before you wait for anything.
        """
        if self._next is None:
            self._next = asyncio.create_task(self._confirm(self._asking))
            self._next.add_done_callback(lambda done: done.cancelled() or done.exception())
        status = await result_of(self._next)
        return self._model.tables, status

    async def unless_silent(self, change: Awaitable[T]) -> T:
        """Wait for a change that no `read` came before. Raises `Unavailable` if it takes long, and a `read` fails."""
        answer = asyncio.ensure_future(change)
        running: list[asyncio.Future[Any]] = [answer]
        try:
            await asyncio.wait(running, timeout=GATEWAY_SLOW_CHANGE_S)
            if not answer.done():
                running.append(check := asyncio.ensure_future(self.read()))
                await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                if not answer.done() and (error := check.exception()) is not None:
                    raise Unavailable(
                        f"{error}; it is not known whether the change was made, so check before trying again"
                    ) from error
            return await answer
        finally:
            await cancel_and_wait(*running)

    async def config_data(self, config: StoredFile) -> bytes:
        """Return the data of the newest version of a config, as fresh as the last `read`. The read model lacks it."""
        async with self._manager.connect(Host(self._host.daemon_socket, stale=Staleness())) as cluster:
            return (await cluster.get_file(FileKind.CONFIG, config.id))[1]

    async def _confirm(self, earlier: "asyncio.Task[ClusterStatus] | None") -> ClusterStatus:
        """Wait a moment for the earlier call, whose answer may be too old for these callers, then ask again."""
        if earlier is not None:
            await asyncio.wait([earlier], timeout=GATEWAY_SHARE_S)
        self._asking, self._next = self._next, None
        was_connected = self._manager.is_connected
        try:
            return await self._ask()
        except Unavailable:
            if not was_connected or is_served(self._host.manager_socket):
                raise
        # The manager had just died. This time `connect` knows that, and waits for the next one.
        return await self._ask()

    async def _ask(self) -> ClusterStatus:
        try:
            # `connect` has its own bound, which is longer while coveyd starts the manager.
            async with (
                self._manager.connect(self._host) as cluster,
                asyncio.timeout(limits.gateway_read_timeout_s),
            ):
                self._manager_seen.notify()
                return await self._catch_up(cluster)
        except FailedPrecondition as error:  # there is no manager here at the moment
            raise Unavailable(str(error)) from error
        except TimeoutError:
            raise Unavailable(
                "the managers do not answer; most of them may be down, or cut off from this one: see covey cluster status"
            ) from None

    async def _catch_up(self, cluster: ClusterClient) -> ClusterStatus:
        """Wait until the read model has all that was acknowledged, and return the status of the managers.

        Only the leader knows how all of them are. It is asked now and then, and meanwhile, which costs no round trip.
        """
        is_outdated = asyncio.get_running_loop().time() >= self._status_until_s
        asking = [asyncio.create_task(self._ask_leader(cluster))] if is_outdated else []
        try:
            cluster_id, own = await self._confirmed(cluster)
            await asyncio.gather(*asking)
        finally:
            await cancel_and_wait(*asking)
        if _roles(self._status) != _roles(own):  # as after an election, for which the read has waited
            await self._ask_leader(cluster)
        await self._reached(cluster_id, ClusterVersion(own.epoch, own.applied_index))
        # The managers have just confirmed that they have a quorum, which the one on this host may not know yet.
        return replace(self._status, applied_index=own.applied_index, epoch=own.epoch, has_quorum=True)

    async def _confirmed(self, cluster: ClusterClient) -> tuple[str, ClusterStatus]:
        """Return the cluster's id and the manager's own status, once it knows all that was acknowledged."""
        request = GetClusterRequest(brief=True)
        found = await retry_unavailable(lambda: cluster.channel.call(ControlService.get_cluster, request))
        position, own = self._own
        if not position or position != found.position:
            own = await retry_unavailable(lambda: cluster.status(local=True))
            self._own = found.position, own
        return found.cluster.id, own

    async def _ask_leader(self, cluster: ClusterClient) -> None:
        self._status = await retry_unavailable(cluster.status)
        self._status_until_s = asyncio.get_running_loop().time() + GATEWAY_MANAGERS_S

    async def _reached(self, cluster_id: str, version: ClusterVersion) -> None:
        while cluster_id not in self._model.tables.cluster or self._model.tables.version < version:
            await self._changed.wait()


def _roles(status: ClusterStatus) -> set[tuple[str, bool]]:
    return {(each.node_id, each.leader) for each in status.managers}
