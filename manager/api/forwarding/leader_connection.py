"""Finds the leader, waits for one if there is none, and keeps a channel to it."""

# shell: waits for a leader and for its answers

import asyncio
import time
from collections import Counter
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from covey.errors import Interrupted, NotLeader
from covey.identity import NodeIdentity
from covey.io.waiting import cancel_and_wait, within
from covey.wire.channel import Channel, connect_control
from covey.wire.metadata import Metadata, on_behalf_of
from covey.wire.method import Caller
from manager.store.log.log import LeaderStatus
from manager.store.store import Store

from .wait_deadline import WaitDeadline

FORWARD_SILENCE_MS = 300  # nothing is sent to a leader that has been silent for longer: it may be dead
FORWARD_ANSWER_MS = 500  # how long to wait for a leader's response once another manager leads
RECONNECT_S = 60.0  # grpc leaves a connection closed once it was lost, or unused for long
FORWARD_PAUSE_MS = 50  # before a request is sent again to a leader that did not accept it

R = TypeVar("R")
OpenChannel = Callable[[str, NodeIdentity], Channel]


class LeaderConnection:
    """The leader, for managers that pass calls on to it.

    `is_serving` returns whether this manager leads and runs all of the leader's parts. `silent_ms` returns for how long
    nothing was heard from the leader. If the leader has lost power, nobody can tell whether it carried out a call, so
    none is sent to a leader that has been silent for too long.

    Must be closed: it keeps the channel of the latest call. One to an earlier leader, or with an earlier certificate,
    lasts only as long as its calls.
    """

    def __init__(
        self,
        store: Store,
        is_serving: Callable[[], bool],
        identity: Callable[[], NodeIdentity],
        silent_ms: Callable[[], int] = lambda: 0,
        open_channel: OpenChannel = connect_control,
    ) -> None:
        self._store = store
        self._is_serving = is_serving
        self._silent_ms = silent_ms
        self._identity = identity
        self._open_channel = open_channel
        self._latest: Channel | None = None
        self._certificate_pem = b""  # of that channel
        self._calls = Counter[Channel]()  # in progress, for each open channel

    async def stay_connected(self) -> None:
        """Connect to each leader before anybody asks, until cancelled. That saves the first call three round trips."""
        while True:
            status = self._store.leader_status
            if status.address and not status.leads:
                channel = self._channel_to(status.address)
                self._calls.setdefault(channel, 0)
                channel.connect()
                await self._close_unused()
            await within(RECONNECT_S, self._store.leader_status_after(status))

    def kept_to(self, address: str) -> Channel | None:
        """Return the connection to a manager if that leads, and it is open. The next leader ends it."""
        channel = self._latest
        if channel is None or not address == channel.address == self._store.leader_status.address:
            return None
        return (
            channel
            if channel.is_connected and self._certificate_pem == self._identity().certificate_pem
            else None
        )

    @asynccontextmanager
    async def channel(self, caller: Caller, deadline: WaitDeadline) -> AsyncGenerator[Channel | None, None]:
        """Wait for a leader. Yields a channel to it, or None if it is this manager.

        Raises `Unavailable` when the deadline has passed, and `NotLeader` for a call that was already passed on.
        """
        address = await self._find_address(caller, deadline)
        if address is None:
            yield None
            return
        channel = self._channel_to(address)
        self._calls[channel] += 1
        try:
            yield channel.with_metadata(Metadata(on_behalf_of(caller)))
        finally:
            self._calls[channel] -= 1
            await self._close_unused()

    async def _find_address(self, caller: Caller, deadline: WaitDeadline) -> str | None:
        while True:
            status = self._store.leader_status
            if status.leads and self._is_serving():
                return None
            if caller.via and not status.leads:
                raise NotLeader(
                    "this manager is not the leader; "
                    f"{f'node {status.leader} is' if status.leader else 'nobody is'}"
                )
            silent = self._silent_ms() > FORWARD_SILENCE_MS
            if status.address and not status.leads and not silent:
                return status.address
            if status.problem:
                deadline.reason = (
                    f"the cluster has no leader at the moment, so nothing can be changed: {status.problem}"
                )
            wait_s = deadline.left_s(time.monotonic())
            if status.leads or silent:
                # Nothing tells when this manager starts to serve, or when the leader is heard again: look again soon.
                wait_s = min(wait_s, FORWARD_PAUSE_MS / 1000)
            await within(wait_s, self._store.leader_status_after(status))

    async def wait_for_answer(self, call: Awaitable[R]) -> R:
        """Wait for the leader's answer. Once another manager leads, wait only a moment longer: the old one may be down.

        Raises `Interrupted` if no answer came.
        """
        leader, answer = self._store.leader_status, asyncio.ensure_future(call)
        replaced = asyncio.ensure_future(self._replaced(leader))
        try:
            await asyncio.wait({answer, replaced}, return_when=asyncio.FIRST_COMPLETED)
            if not answer.done():
                await asyncio.wait({answer}, timeout=FORWARD_ANSWER_MS / 1000)
            if not answer.done():
                raise Interrupted(
                    f"{leader.address}: it did not answer, and another manager is now the leader"
                )
            return answer.result()
        finally:
            await cancel_and_wait(answer, replaced)

    async def _replaced(self, old: LeaderStatus) -> None:
        """Wait until another manager leads."""
        status = old
        while not status.leader or status.term == old.term:
            status = await self._store.leader_status_after(status)

    def _channel_to(self, address: str) -> Channel:
        identity, channel = self._identity(), self._latest  # the certificate may have been renewed
        if channel is None or (channel.address, self._certificate_pem) != (address, identity.certificate_pem):
            channel = self._open_channel(address, identity)
            self._latest, self._certificate_pem = channel, identity.certificate_pem
        return channel

    async def _close_unused(self) -> None:
        for channel in [
            each for each, calls in self._calls.items() if not calls and each is not self._latest
        ]:
            del self._calls[channel]
            await channel.close()

    async def close(self) -> None:
        """Close the channels."""
        for channel in list(self._calls):
            await channel.close()
