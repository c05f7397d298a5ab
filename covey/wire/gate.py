"""How calls reach handlers. Every caller is authenticated and authorized here, before any handler runs.

It is also the one place that counts the calls of viewers, and that has `audit_lines` written.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, aclosing, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import grpc
import grpc.aio

from covey import limits
from covey.errors import Refused
from covey.io.waiting import cancel_and_wait
from covey.supported_releases import check_command

from .audit_lines import AuditLine, NameOf
from .authentication import peer_host, request_metadata
from .authorization import authorize
from .metadata import read_level
from .method import (
    CERTIFIED_PEOPLE,
    NODES,
    RESTRICTED,
    Bidirectional,
    BoundMethod,
    Caller,
    ClientStream,
    Method,
    Role,
    ServedBy,
    ServerStream,
    Unary,
)
from .receiving import received
from .status import error_metadata, to_status
from .viewer_responses import for_viewer
from .viewer_shares import ViewerShares

_CANCELLED_WITHIN_S = 10.0  # after a write has failed

log = logging.getLogger(__name__)

Identify = Callable[[Any, Method[Any, Any]], Caller]


class Gate:
    """What the ports and sockets of one process share. `name_of` names the objects in audit lines."""

    def __init__(self, name_of: NameOf = lambda _id: "") -> None:
        self.name_of = name_of
        self.calls = ViewerShares(limits.manager_calls_max, "at this manager")
        self.streams = ViewerShares(
            limits.viewer_streams_total, "that follow logs or changes at this manager"
        )


@dataclass(frozen=True, slots=True)
class _Call:
    """A call that was admitted."""

    method: Method[Any, Any]
    caller: Caller
    line: AuditLine
    context: Any

    def requests(self, requests: AsyncIterable[Any]) -> AsyncIterable[Any]:
        """Pass on a stream of requests. Those of a viewer or pipeline are authorized one by one."""
        requests = received(self.method, requests)
        return requests if self.caller.role in NODES else self._checked(requests)

    async def _checked(self, requests: AsyncIterable[Any]) -> AsyncIterator[Any]:
        is_first = True
        async for request in requests:
            if self.caller.role in RESTRICTED:
                with _refusal_logged(self.context):
                    authorize(self.caller, self.method, request)
            if is_first:
                self.line.asked(request)
                is_first = False
            yield request

    def shown(self, response: Any) -> Any:
        """Return what the caller gets of a response."""
        self.line.answered(response)
        return for_viewer(response) if self.caller.role in RESTRICTED else response


def make_handler(binding: BoundMethod, identify: Identify, gate: Gate) -> Any:
    """Return grpc's handler for a method."""
    method = binding.method
    wrap, make = {
        Unary: (_with_one_response, grpc.unary_unary_rpc_method_handler),
        ServerStream: (_with_responses, grpc.unary_stream_rpc_method_handler),
        ClientStream: (_with_one_response, grpc.stream_unary_rpc_method_handler),
        Bidirectional: (_with_responses, grpc.stream_stream_rpc_method_handler),
    }[type(method)]
    return make(wrap(binding, identify, gate), method.request.FromString, method.response.SerializeToString)


@contextmanager
def _admitted(
    method: Method[Any, Any], identify: Identify, gate: Gate, context: Any, asked: Any
) -> Iterator[tuple[_Call, Any]]:
    """Admit a call for the time of the block. `asked` is its request or their stream; yield it as the handler gets it."""
    has_one_request = isinstance(method, Unary | ServerStream)
    with ExitStack() as stack:
        with _refusal_logged(context):
            caller = identify(context, method)
            authorize(caller, method, asked if has_one_request else None)
            if caller.role not in NODES and caller.role is not Role.ANYONE:  # hosts are refused by name
                # Commands up to 0.8.0 tell their level only in the requests that change a service.
                check_command(getattr(asked, "feature_level", 0) or read_level(request_metadata(context)))
        if caller.role in RESTRICTED:
            shares = gate.streams if isinstance(method, ServerStream) else gate.calls
            stack.enter_context(shares.take(caller.serial))
        log.debug("%s calls %s", caller, method.name)
        call = _Call(method, caller, stack.enter_context(AuditLine(method, caller, gate.name_of)), context)
        if has_one_request:
            call.line.asked(asked)
        yield call, asked if has_one_request else call.requests(asked)
        if caller.response_metadata:
            context.set_trailing_metadata(tuple(caller.response_metadata.items()))


@contextmanager
def _refusal_logged(context: Any) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        log.warning("refused a call from %s: %s", peer_host(context.peer()) or "this host", error)
        raise


async def _while_valid(
    responses: AsyncGenerator[Any, None], check: Callable[[], object]
) -> AsyncGenerator[Any, None]:
    """Pass on a stream to a person. It ends when the client certificate is revoked, even if nothing else happens."""
    upcoming = asyncio.ensure_future(anext(responses, None))
    try:
        while True:
            await asyncio.wait([upcoming], timeout=limits.operator_check_s)
            check()
            if upcoming.done():
                if (response := upcoming.result()) is None:
                    return
                yield response
                upcoming = asyncio.ensure_future(anext(responses, None))
    finally:
        await cancel_and_wait(upcoming)


async def _fail(method: Method[Any, Any], context: Any, error: Exception) -> None:
    code, message = to_status(error, f"a call of {method.name}")
    await context.abort(code, message, error_metadata(error))


def _with_one_response(binding: BoundMethod, identify: Identify, gate: Gate) -> Any:
    method = binding.method

    async def run(asked: Any, context: Any) -> Any:
        try:
            with _admitted(method, identify, gate, context, asked) as (call, given):
                response = await binding.handler(given, call.caller)
                if call.caller.role in CERTIFIED_PEOPLE and method.served_by is ServedBy.UP_TO_DATE:
                    identify(context, method)  # this manager may only now know of a revocation
                return call.shown(response)
        except Exception as error:  # noqa: BLE001  the one place where everything becomes a status
            await _fail(method, context, error)

    return run


def _with_responses(binding: BoundMethod, identify: Identify, gate: Gate) -> Any:
    method = binding.method

    async def answer(asked: Any, context: Any) -> AsyncGenerator[Any, None]:
        try:
            with _admitted(method, identify, gate, context, asked) as (call, given):
                async with AsyncExitStack() as stack:
                    responses = await stack.enter_async_context(aclosing(binding.handler(given, call.caller)))
                    if call.caller.role in CERTIFIED_PEOPLE:
                        responses = _while_valid(responses, partial(identify, context, method))
                        stack.push_async_callback(responses.aclose)  # first, as it may be reading the other
                    async for response in responses:
                        yield call.shown(response)
        except Exception as error:  # noqa: BLE001
            await _fail(method, context, error)

    async def run(asked: Any, context: Any) -> None:
        """Write the responses. Given the generator itself, grpc would leave it to the garbage collector to close it."""
        async with aclosing(answer(asked, context)) as responses:
            async for response in responses:
                try:
                    await context.write(response)
                except grpc.aio.InternalError:
                    # The caller has gone, and grpc cancels this in a moment. Before that, it would log the error as a
                    # bug, and its cancellation would interrupt the handler's cleanup.
                    await asyncio.sleep(_CANCELLED_WITHIN_S)
                    raise

    return run
