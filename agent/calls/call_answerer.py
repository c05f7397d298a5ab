"""Answers calls that managers hold for people: dials the manager, and runs the operation for it."""

# shell: calls managers

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import aclosing

from agent.session.manager_streams import Spawn
from agent.session.messages import IncomingCall
from covey import limits
from covey.errors import Corrupt, CoveyError, Interrupted, ResourceExhausted, Unreachable
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait, within
from covey.v1.node_calls_pb2 import CallEnd, NodeCallRequest, NodeCallResponse, WatchCallRequest
from covey.wire.channel import Channel
from covey.wire.services import NodeCallBrokerService
from covey.wire.status import from_status, to_status

from .call_server import CallServer

CALL_STALL_S = (
    1.0  # if an operation takes no input for so long, the manager is asked to say when the call ends
)

log = logging.getLogger(__name__)


class CallAnswerer:
    """Answers each call on a connection of its own, so that a slow one delays nobody else."""

    def __init__(self, connect: Callable[[str], Channel], spawn: Spawn, server: CallServer) -> None:
        self._connect = connect
        self._spawn = spawn
        self._server = server

    def answer(self, call: IncomingCall) -> None:
        """Begin to answer a call."""
        self._spawn(self._answer(call), f"call {call.call_id}")

    async def _answer(self, call: IncomingCall) -> None:
        received = _Requests()
        responses = self._responses(call, received)
        try:
            async with (
                self._connect(call.manager) as channel,
                aclosing(channel.exchange(NodeCallBrokerService.answer_call, responses)) as requests,
            ):
                # Until the manager has the end: leaving before would cut that off.
                async for request in requests:
                    if not await within(CALL_STALL_S, received.put(request)):
                        await _unless_over(channel, call, received.put(request))
        except Exception as error:  # noqa: BLE001  the connection is closed, so the manager fails the call
            if call_errors.is_unexpected(error):
                call_errors.report(f"call {call.call_id}", error)
            else:
                log.info("call %s ended early: %s", call.call_id, error)

    async def _responses(
        self, call: IncomingCall, received: "_Requests"
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Yield the responses of the operation, and how it ended."""
        yield NodeCallResponse(call_id=call.call_id)
        end = CallEnd()
        try:
            async with aclosing(self._server.answer(received.read())) as responses:
                async for response in responses:
                    _check_size(response)
                    yield response
        except Corrupt as error:  # no status stands for it, and the leader acts on damaged backups
            end = CallEnd(error=Corrupt.__name__, message=str(error))
        except Exception as error:  # noqa: BLE001  it becomes a status, as in `covey.wire.server`
            known = from_status(*to_status(error, f"call {call.call_id}"), call.manager, raised="1")
            end = CallEnd(error=type(known).__name__, message=str(known))
        finally:
            received.close()
        yield NodeCallResponse(end=end)


def _check_size(response: NodeCallResponse) -> None:
    """A larger message would break the call, and the manager would take the agent for gone."""
    if (size := response.ByteSize()) > limits.request_bytes_max:
        raise ResourceExhausted(
            f"the answer of this node has {size} bytes, and the maximum is {limits.request_bytes_max}; "
            "inspect objects by name, and remove those with very long labels one at a time"
        )


async def _unless_over(channel: Channel, call: IncomingCall, step: Awaitable[None]) -> None:
    """Wait for a step while the call's stream is not read, so that its end cannot be seen there.

    Raises `Unavailable` if the caller or the manager has gone.
    """
    stepping, watching = asyncio.ensure_future(step), asyncio.ensure_future(_watch(channel, call))
    try:
        await asyncio.wait([stepping, watching], return_when=asyncio.FIRST_COMPLETED)
        if not stepping.done():
            watching.result()
        await stepping
    finally:
        await cancel_and_wait(stepping, watching)


async def _watch(channel: Channel, call: IncomingCall) -> None:
    """Raise `Unavailable` once a call is over. Returns if the manager refuses to tell."""
    ends = channel.stream(NodeCallBrokerService.watch_call, WatchCallRequest(call_id=call.call_id))
    try:
        async with aclosing(ends):
            async for _ in ends:
                raise Interrupted("the client has disconnected")
    except (Interrupted, Unreachable):
        raise
    except CoveyError as error:
        log.debug("call %s cannot be watched: %s", call.call_id, error)


class _Requests:
    """Requests between the connection and the operation. Few of them wait, so that a slow operation slows the sender."""

    def __init__(self) -> None:
        self._waiting: asyncio.Queue[NodeCallRequest] = asyncio.Queue(limits.node_call_requests_waiting)
        self._closed = False

    async def put(self, request: NodeCallRequest) -> None:
        """Add a request once there is room. If nobody reads any more, drop it."""
        if not self._closed:
            await self._waiting.put(request)

    async def read(self) -> AsyncIterator[NodeCallRequest]:
        """Yield the requests as they come."""
        while not self._closed:
            yield await self._waiting.get()

    def close(self) -> None:
        """Drop what waits, and what comes."""
        self._closed = True
        while not self._waiting.empty():
            self._waiting.get_nowait()
