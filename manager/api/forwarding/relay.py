"""Passes the streams of an agent that cannot reach the leader on to it, message by message. It decides nothing."""

# shell: holds a stream to the leader for each stream of an agent

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from contextlib import aclosing, asynccontextmanager
from typing import Any

from covey.wire.channel import Channel, connect_control
from covey.wire.metadata import Metadata, on_behalf_of
from covey.wire.method import Bidirectional, BoundMethod, Caller, ClientStream, ServerStream
from covey.wire.services import DispatcherService, LogBrokerService, NodeCallBrokerService
from covey.wire.tls import LoadIdentity

_RELAYED = (
    DispatcherService.session,
    LogBrokerService.publish_logs,
    NodeCallBrokerService.answer_call,
    NodeCallBrokerService.watch_call,
)


def relaying(
    bindings: Iterable[BoundMethod], leader: Callable[[], str], identity: LoadIdentity
) -> list[BoundMethod]:
    """Return bindings that relay if the caller asks for it. `leader` returns its address, if another manager leads."""
    return [_relaying(each, leader, identity) if each.method in _RELAYED else each for each in bindings]


def _relaying(binding: BoundMethod, leader: Callable[[], str], identity: LoadIdentity) -> BoundMethod:
    method = binding.method

    @asynccontextmanager
    async def connect(address: str, caller: Caller) -> AsyncGenerator[Channel, None]:
        # A connection for each stream, so that heartbeats never wait behind the data of others.
        async with connect_control(address, identity()) as channel:
            yield channel.with_metadata(Metadata(on_behalf_of(caller)))

    async def one_response(address: str, asked: Any, caller: Caller) -> Any:
        assert isinstance(method, ClientStream)
        async with connect(address, caller) as channel:
            return await channel.send(method, asked)

    async def responses(address: str, asked: Any, caller: Caller) -> AsyncIterator[Any]:
        assert isinstance(method, Bidirectional | ServerStream)
        async with connect(address, caller) as channel:
            call = (
                channel.stream(method, asked)
                if isinstance(method, ServerStream)
                else channel.exchange(method, asked)
            )
            async with aclosing(call):
                async for response in call:
                    yield response

    def serve(asked: Any, caller: Caller) -> Any:
        if not (caller.wants_relay and (address := leader())):
            return binding.handler(asked, caller)
        return (one_response if isinstance(method, ClientStream) else responses)(address, asked, caller)

    return BoundMethod(method, serve)
