"""Calls the cluster while its managers reboot: the one that the user has named, or else one of the logins."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from typing import TypeVar

from cli.app import print_notes
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import Poll

from .reboot_rules import ClusterState

T = TypeVar("T")

_RETRY_S = 1.0
_FIRST_CONNECTION_S = 60.0  # the only manager may be rebooting, but the address may as well be wrong


class AnyManager:
    """Keeps a connection to the first of `hosts` that is a manager with a quorum. `host` is the last one that was."""

    def __init__(self, hosts: Sequence[Host], timeout_s: float) -> None:
        self._hosts, self._timeout_s = hosts, timeout_s
        self._connection = AsyncExitStack()
        self._cluster: ClusterClient | None = None
        self._has_connected = False
        self.host = hosts[0]

    async def aclose(self) -> None:
        """End the connection. The next call makes a new one."""
        self._cluster = None
        await self._connection.aclose()

    async def call(self, act: Callable[[ClusterClient], Awaitable[T]]) -> T:
        """Do something that can be repeated. Raises `Unavailable` if no manager answers in time."""
        timeout_s = self._timeout_s if self._has_connected else min(self._timeout_s, _FIRST_CONNECTION_S)
        poll, is_told = Poll(_RETRY_S, timeout_s), False
        while True:
            try:
                return await act(self._cluster or await self._connect())
            except Unavailable as error:
                was_connected = self._cluster is not None
                await self.aclose()
                if not (is_told or was_connected):
                    is_told = True
                    print_notes([f"waiting for a manager: {error}"])
                if not await poll.again():
                    raise Unavailable(f"{error}; once a manager answers, run this command again") from error

    async def look(self) -> ClusterState:
        """Read the nodes, managers, services and tasks."""

        async def read(cluster: ClusterClient) -> ClusterState:
            nodes, status = await cluster.nodes(), await cluster.status()
            return ClusterState(nodes, status, await cluster.services(), await cluster.tasks())

        return await self.call(read)

    async def _connect(self) -> ClusterClient:
        errors = list[Exception]()
        for host in self._hosts:
            try:
                async with asyncio.timeout(limits.ssh_login_timeout_s):
                    cluster = await self._connection.enter_async_context(connect(host))
                    await cluster.cluster()
            except (Unavailable, FailedPrecondition, TimeoutError) as error:  # it may be locked, or a worker
                errors.append(error)
                await self.aclose()
            else:
                if not self._has_connected and host != self._hosts[0]:
                    print_notes([f"calling the manager on {host.remote} instead: {errors[0]}"])
                self.host, self._cluster, self._has_connected = host, cluster, True
                return cluster
        if not self._has_connected and all(isinstance(each, FailedPrecondition) for each in errors):
            raise errors[0]
        raise Unavailable(str(errors[0]) or "the manager does not answer")
