"""Wraps the handlers of RPCs, so that any manager can serve them."""

# shell: wraps handlers, which all wait

import asyncio
import time
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import aclosing
from typing import Any

from covey.errors import Bug, Interrupted, NotLeader, Unavailable, Unreachable
from covey.version_gate import NotUpgradedError
from covey.wire.metadata import AGE_MS, INDEX
from covey.wire.method import BoundMethod, Caller, ClientStream, ServedBy, ServerStream, Unary
from manager.store.lookup import find_cluster
from manager.store.store import Store

from .leader_connection import FORWARD_PAUSE_MS, LeaderConnection
from .wait_deadline import WaitDeadline

LimitRate = Callable[[Caller], None]
"""Raises `ResourceExhausted` if the caller asks too often."""

CheckRequest = Callable[[Any], Awaitable[None]]
"""Refuses a request that an older leader would not understand, or only in part."""


async def _accept(request: Any) -> None:
    """Accept every request."""


class Forwarding:
    """Wraps a manager's handlers. `age_ms` returns how long ago this manager last knew that it was up to date.

    `check` sees each request before it is passed on. `on_read` is called whenever somebody reads what is up to date.
    """

    def __init__(
        self,
        store: Store,
        leader: LeaderConnection,
        age_ms: Callable[[], int],
        check: CheckRequest = _accept,
        on_read: Callable[[], None] = lambda: None,
        extra_wait_s: Callable[[], float] = float,
    ) -> None:
        self._store = store
        self._leader = leader
        self._age_ms = age_ms
        self._check = check
        self._on_read = on_read
        self._extra_wait_s = extra_wait_s

    def wrap(self, bindings: Iterable[BoundMethod], limit_rate: LimitRate | None = None) -> list[BoundMethod]:
        """Return bindings that run where their methods' `served` says.

        `limit_rate` is checked before a call is passed on; this manager's own handlers check it themselves.
        """
        return [self._wrap(binding, limit_rate) for binding in bindings]

    def _wrap(self, binding: BoundMethod, limit_rate: LimitRate | None) -> BoundMethod:
        method, handler = binding.method, binding.handler
        wrapper: Callable[[BoundMethod, LimitRate | None], Any]
        match method.served_by, method:
            case ServedBy.ANY, _:
                return binding
            case ServedBy.UP_TO_DATE, Unary():
                return BoundMethod(method, self._read(handler))
            case ServedBy.UP_TO_DATE, ServerStream():
                return BoundMethod(method, self._read_stream(handler))
            case ServedBy.LEADER, Unary():
                wrapper = self._unary
            case ServedBy.LEADER, ServerStream():
                wrapper = self._server_stream
            case ServedBy.LEADER, ClientStream():
                wrapper = self._client_stream
            case _:
                raise Bug(f"{method.path} cannot be forwarded, and is served by {method.served_by.value}")
        return BoundMethod(method, wrapper(binding, limit_rate))

    # --- reading ---

    def _read(self, handler: Callable[[Any, Caller], Awaitable[Any]]) -> Any:
        async def read(request: Any, caller: Caller) -> Any:
            await self._catch_up(caller)
            return await handler(request, caller)

        return read

    def _read_stream(self, handler: Callable[[Any, Caller], AsyncIterator[Any]]) -> Any:
        async def read(request: Any, caller: Caller) -> AsyncIterator[Any]:
            await self._catch_up(caller)
            async with aclosing(handler(request, caller)) as responses:  # type: ignore[type-var]
                async for response in responses:
                    yield response

        return read

    async def _catch_up(self, caller: Caller) -> None:
        """Wait until this manager knows all that was acknowledged, unless the caller accepts stale answers."""
        self._on_read()
        if not caller.stale:
            await self._store.barrier()
            if find_cluster(self._store) is None:
                # A leader serves once it has written the content of its new cluster.
                async with self._leader.channel(caller, self._deadline()):
                    pass
        if find_cluster(self._store) is None:
            raise Unavailable(
                "this manager has not received the cluster's state yet; ask another one, or try again in a moment"
            )
        if caller.stale:
            caller.response_metadata[AGE_MS] = str(self._age_ms())
            caller.response_metadata[INDEX] = str(self._store.index)

    # --- what the leader does ---

    def _deadline(self) -> WaitDeadline:
        return WaitDeadline(time.monotonic(), extra_s=self._extra_wait_s)

    def _unary(self, binding: BoundMethod, limit_rate: LimitRate | None) -> Any:
        method, handler = binding.method, binding.handler
        assert isinstance(method, Unary)

        async def run(request: Any, caller: Caller) -> Any:
            deadline, check_rate = self._deadline(), limit_rate
            while True:
                async with self._leader.channel(caller, deadline) as channel:
                    try:
                        if channel is None:
                            return await handler(request, caller)
                        if check_rate is not None:
                            check_rate(caller)
                            check_rate = None
                        await self._check(request)
                        return await self._leader.wait_for_answer(channel.call(method, request))
                    except NotUpgradedError:
                        await self._check(request)  # it asks the managers, so its names are current
                        raise
                    except (NotLeader, Unreachable) as error:
                        await _wait_for_next_leader(deadline, caller, error)
                    except Interrupted as error:
                        raise _outcome_unknown(error) from error

        return run

    def _server_stream(self, binding: BoundMethod, limit_rate: LimitRate | None) -> Any:
        method, handler = binding.method, binding.handler
        assert isinstance(method, ServerStream)

        async def run(request: Any, caller: Caller) -> AsyncIterator[Any]:
            deadline, begun, check_rate = self._deadline(), False, limit_rate
            while True:
                async with self._leader.channel(caller, deadline) as channel:
                    if channel is not None and check_rate is not None:
                        check_rate(caller)
                        check_rate = None
                    source = handler(request, caller) if channel is None else channel.stream(method, request)
                    try:
                        async with aclosing(source) as responses:
                            async for response in responses:
                                begun = True
                                yield response
                        return
                    except (NotLeader, Unreachable) as error:
                        if begun:
                            raise
                        await _wait_for_next_leader(deadline, caller, error)

        return run

    def _client_stream(self, binding: BoundMethod, limit_rate: LimitRate | None) -> Any:
        method, handler = binding.method, binding.handler
        assert isinstance(method, ClientStream)

        async def run(requests: AsyncIterable[Any], caller: Caller) -> Any:
            # The stream cannot be read twice, so the call is passed on only once.
            async with self._leader.channel(caller, self._deadline()) as channel:
                if channel is None:
                    return await handler(requests, caller)
                if limit_rate is not None:
                    limit_rate(caller)
                try:
                    return await channel.send(method, requests)
                except Interrupted as error:
                    raise _outcome_unknown(error) from error

        return run


async def _wait_for_next_leader(deadline: WaitDeadline, caller: Caller, error: Unavailable) -> None:
    """Wait a moment for another leader, if there is time. The call was certainly not carried out."""
    if caller.via:
        raise error
    deadline.reason = str(error)
    await asyncio.sleep(min(FORWARD_PAUSE_MS / 1000, deadline.left_s(time.monotonic())))


def _outcome_unknown(error: Interrupted) -> Unavailable:
    return Unavailable(
        f"the leader failed during this request ({error}), which may or may not have been carried out; check before you "
        "repeat it"
    )
