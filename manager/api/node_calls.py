"""Passes calls of people on to the agents of nodes (`proto/covey/v1/node_calls.proto`).

The manager that was called holds the call. It asks the leader to tell the agent, which then dials this manager. From then
on the leader has no part in it, so an election ends no call.
"""

# shell: passes on what callers and agents send

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random
from typing import TypeVar

from google.protobuf.message import DecodeError

from covey import errors, limits
from covey.errors import (
    CoveyError,
    InvalidArgument,
    NotFound,
    PeerFault,
    ResourceExhausted,
    Unavailable,
)
from covey.ids import new_id
from covey.io.waiting import cancel_and_wait
from covey.model.images.reference import parse
from covey.model.objects import Node, Task
from covey.model.states import NodeState
from covey.supported_releases import UPGRADE_HOST, is_refused
from covey.v1 import specs_pb2
from covey.v1.dispatcher_pb2 import ManagerMessage
from covey.v1.images_pb2 import PullImage, PushImage
from covey.v1.incoming_call_pb2 import IncomingCall
from covey.v1.node_calls_pb2 import (
    CallEnd,
    NodeCallRequest,
    NodeCallResponse,
    RequestAnswerRequest,
    RequestAnswerResponse,
    WatchCallRequest,
    WatchCallResponse,
)
from covey.wire.codec import to_message
from covey.wire.method import RESTRICTED, BoundMethod, Caller, Role, bind
from covey.wire.services import NodeCallBrokerService, NodeCallsService
from covey.wire.standby_calls import refuse_standby_call
from manager.api.forwarding import Forwarding
from manager.api.registries.logins import find_login
from manager.dispatcher.agent_session import SendToNode
from manager.images.catalog import image_meant_by
from manager.store.lookup import find_node, name_of_node
from manager.store.store import Store
from manager.volumes.upgrade import require_migrated, require_upgraded_node

NODE_CALL_FIRST_S = 10.0  # for the first message of a connection that was made
NODE_CALL_CHECK_S = 1.0  # how soon a silent call ends after its node went down

log = logging.getLogger(__name__)

T = TypeVar("T")
AskLeader = Callable[[RequestAnswerRequest, Caller], Awaitable[RequestAnswerResponse]]


@dataclass(slots=True)
class _HeldCall:
    """A call in progress: its node, its requests, and the agent's responses once it has dialled. `over` ends both."""

    node_id: str
    requests: AsyncIterator[NodeCallRequest]
    answered: asyncio.Future[AsyncIterator[NodeCallResponse]]
    over: asyncio.Event = field(default_factory=asyncio.Event)
    pulled_digest: str = ""  # of the cluster's image that the node may read for this call


class NodeCallServer:
    """Serves `covey.v1.NodeCalls` to people and `covey.v1.NodeCallBroker` to managers and agents.

    `own_address` returns where agents reach this manager.
    """

    def __init__(
        self,
        store: Store,
        node_id: str,
        own_address: Callable[[], str],
        send_to_node: SendToNode,
        forwarding: Forwarding,
        rng: Random,
    ) -> None:
        self._store = store
        self._node_id = node_id
        self._own_address = own_address
        self._send_to_node = send_to_node
        self._rng = rng
        self._held: dict[str, _HeldCall] = {}
        request_answer = bind(NodeCallBrokerService.request_answer, self.request_answer)
        self._ask_leader: AskLeader = forwarding.wrap([request_answer])[0].handler

    def people_bindings(self) -> list[BoundMethod]:
        """List the methods that people call."""
        return [bind(NodeCallsService.call_node, self.call_node)]

    def node_bindings(self) -> list[BoundMethod]:
        """List the methods that managers and agents call."""
        return [
            bind(NodeCallBrokerService.request_answer, self.request_answer),
            bind(NodeCallBrokerService.answer_call, self.answer_call),
            bind(NodeCallBrokerService.watch_call, self.watch_call),
        ]

    # --- people ---

    async def call_node(
        self, requests: AsyncIterable[NodeCallRequest], caller: Caller, *, is_own: bool = False
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Have a node answer a call, and pass on requests and responses until it ends. `is_own`: this manager calls."""
        if len(self._held) >= limits.manager_calls_max:
            raise ResourceExhausted(
                f"this manager is handling {len(self._held)} calls to nodes, which is the limit; try another manager"
            )
        source = aiter(requests)
        first = await _within(anext(source, None), NODE_CALL_FIRST_S)
        if first is None or first.WhichOneof("kind") is None:
            raise InvalidArgument("the call does not say what to do; the caller may run a newer release")
        if not is_own:
            refuse_standby_call(first)
        await self._store.barrier()
        self._address(first)
        if not is_own and first.WhichOneof("kind") in ("restore_volume", "revert_volume", "restore_trash"):
            require_migrated(self._store, "a restore")  # or else the managers would miss the new generation
            require_upgraded_node(self._store, first.node_id, "a restore")
        if first.HasField("pull_image"):
            self._prepare_pull(first.pull_image, first.node_id)
        if first.HasField("push_image"):
            self._add_login(first.push_image)
        first.caller = str(caller)
        first.viewer = caller.serial if caller.role in RESTRICTED else ""
        answered = asyncio.get_running_loop().create_future()
        call = _HeldCall(first.node_id, _with_first(first, source), answered)
        if first.pull_image.from_cluster:
            call.pulled_digest = parse(first.pull_image.reference).digest
        call_id = new_id(self._rng)
        self._held[call_id] = call
        try:
            responses = await self._find_agent(call_id, call)
            while not (response := await self._next_response(call, responses)).HasField("end"):
                yield response
            _check_end(response.end)
        finally:
            del self._held[call_id]
            call.over.set()

    def _address(self, request: NodeCallRequest) -> None:
        """Set the ids of the node and the task that are meant."""
        if request.task_id:
            task = self._find_task(request.task_id)
            request.task_id, request.node_id = task.id, task.node_id
        elif request.node_id:
            request.node_id = find_node(self._store, request.node_id).id
        else:
            raise InvalidArgument("the call names neither a node nor a task")

    def _prepare_pull(self, pull: PullImage, node_id: str) -> None:
        """Pin the name of an image that the cluster keeps, so that the node gets that one."""
        image = image_meant_by(self._store, pull.reference)
        pull.from_cluster = image is not None
        if image is None:
            self._add_login(pull)
            return
        pull.reference = f"{pull.reference.partition('@')[0]}@{image.id}"

    def _add_login(self, pull: PullImage | PushImage) -> None:
        """Give an agent the cluster's login for an image that somebody pulls or pushes without one."""
        auth = None if pull.HasField("auth") else find_login(self._store, parse(pull.reference).registry)
        if auth is not None:
            pull.auth.CopyFrom(to_message(auth, specs_pb2.RegistryAuth))

    def _find_task(self, text: str) -> Task:
        task = self._store.get(Task, text)
        found = [task] if task is not None else [t for t in self._store.all(Task) if t.id.startswith(text)]
        if not found:
            raise NotFound(f"there is no task {text!r}; `covey service ps SERVICE` lists those of a service")
        if len(found) > 1:
            raise InvalidArgument(f"task {text!r} is ambiguous; use the full id")
        if not found[0].node_id:
            raise NotFound(
                f"task {found[0].id} has no node yet; `covey service why {found[0].service_id}` shows what it waits for"
            )
        return found[0]

    async def _find_agent(self, call_id: str, call: _HeldCall) -> AsyncIterator[NodeCallResponse]:
        """Have the agent dial this manager; return its responses.

        It is asked until it does. A request is lost with the session that it was sent on, a dial with its connection, and
        for a moment after an election the agent has no session at all.
        """
        incoming = IncomingCall(call_id=call_id, manager=self._own_address())
        refusal: Unavailable | None = None
        for _ in range(limits.node_call_attempts):  # no deadline, which a stall of this process would use up
            self._check_node(call.node_id)
            refusal = await self._ask_agent(RequestAnswerRequest(node_id=call.node_id, call=incoming))
            await asyncio.wait([call.answered], timeout=limits.node_call_answer_s)
            if call.answered.done():
                return call.answered.result()
            log.info("%s has not answered call %s yet", self._name(call.node_id), call_id)
        self._check_node(call.node_id)
        raise refusal or Unavailable(
            f"{self._name(call.node_id)} did not answer within "
            f"{limits.node_call_attempts * limits.node_call_answer_s:g} s; check its load and that it reaches "
            f"{incoming.manager}, and upgrade it if it runs an older release"
        )

    async def _ask_agent(self, request: RequestAnswerRequest) -> Unavailable | None:
        """Ask a node's agent to dial. Return why it could not be asked, if that may pass."""
        try:
            await self._ask_leader(request, Caller(Role.MANAGER, self._node_id))
        except Unavailable as refusal:
            node = self._store.get(Node, request.node_id)
            if node is None or node.status.state is not NodeState.READY:
                raise
            return refusal
        return None

    async def _next_response(
        self, call: _HeldCall, responses: AsyncIterator[NodeCallResponse]
    ) -> NodeCallResponse:
        """Wait for the next response of an agent, for as long as its node lives."""
        upcoming = asyncio.ensure_future(anext(responses, None))
        try:
            while not upcoming.done():
                await asyncio.wait([upcoming], timeout=NODE_CALL_CHECK_S)
                if not upcoming.done():
                    self._check_node(call.node_id)
            with suppress(CoveyError):
                if (response := upcoming.result()) is not None:
                    return response
        except DecodeError as error:
            raise Unavailable(
                f"{self._name(call.node_id)} has sent an answer that cannot be read ({error}); see its agent's log"
            ) from error
        finally:
            upcoming.cancel()
        self._check_node(call.node_id)
        raise Unavailable(
            f"the agent of {self._name(call.node_id)} exited during the request; run the command again"
        )

    def _check_node(self, node_id: str) -> None:
        """Raise an error if a node cannot answer."""
        node = self._store.get(Node, node_id)
        if node is None:
            raise NotFound(f"node {node_id} was removed from the cluster")
        if node.status.state is NodeState.DOWN:
            raise Unavailable(f"{self._name(node_id)} is down; `covey node ls` shows when it is back")

    def _name(self, node_id: str) -> str:
        return f"node {name_of_node(self._store, node_id)}"

    # --- managers and agents ---

    def call_for_manager(self, request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        """Make a call without input for this manager itself."""

        async def requests() -> AsyncIterator[NodeCallRequest]:
            yield request

        return self.call_with_input(requests())

    def call_with_input(
        self, requests: AsyncIterable[NodeCallRequest]
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Make a call for this manager itself."""
        return self.call_node(requests, Caller(Role.MANAGER, self._node_id), is_own=True)

    def is_pulling(self, node_id: str, digest: str) -> bool:
        """Tell whether this manager holds a call that has a node pull the cluster's image with this digest."""
        return any((call.node_id, call.pulled_digest) == (node_id, digest) for call in self._held.values())

    async def request_answer(self, request: RequestAnswerRequest, caller: Caller) -> RequestAnswerResponse:
        """Tell an agent to dial the manager that holds a call. For the leader."""
        if not self._send_to_node(request.node_id, ManagerMessage(incoming_call=request.call)):
            node = self._store.get(Node, request.node_id)
            is_old = node is not None and is_refused(node)
            remedy = UPGRADE_HOST if is_old else "check that coveyd runs there and can reach the managers"
            raise Unavailable(f"{self._name(request.node_id)} is not connected; {remedy}")
        return RequestAnswerResponse()

    async def answer_call(
        self, responses: AsyncIterable[NodeCallResponse], caller: Caller
    ) -> AsyncGenerator[NodeCallRequest, None]:
        """Take an agent's responses to the call that its first response names; yield the call's requests."""
        source = aiter(responses)
        first = await _within(anext(source, None), NODE_CALL_FIRST_S)
        call = self._held.get(first.call_id) if first is not None else None
        if call is None or call.answered.done():
            raise NotFound("the client has disconnected, or already has a response")
        if call.node_id != caller.node_id:
            raise PeerFault(f"{caller} answers a call to another node")
        call.answered.set_result(source)
        over = asyncio.ensure_future(call.over.wait())
        upcoming = asyncio.ensure_future(anext(call.requests, None))
        try:
            while True:
                await asyncio.wait([upcoming, over], return_when=asyncio.FIRST_COMPLETED)
                if over.done():
                    return
                if (request := upcoming.result()) is None:
                    await over  # the caller sends nothing more, and reads on
                    return
                yield request
                upcoming = asyncio.ensure_future(anext(call.requests, None))
        finally:
            await cancel_and_wait(upcoming, over)

    async def watch_call(
        self, request: WatchCallRequest, caller: Caller
    ) -> AsyncGenerator[WatchCallResponse, None]:
        """Respond once a call is over."""
        if (call := self._held.get(request.call_id)) is not None:
            if call.node_id != caller.node_id:
                raise PeerFault(f"{caller} watches a call to another node")
            await call.over.wait()
        yield WatchCallResponse()


async def _with_first(
    first: NodeCallRequest, others: AsyncIterator[NodeCallRequest]
) -> AsyncIterator[NodeCallRequest]:
    yield first
    async for each in others:
        yield each


async def _within(coming: Awaitable[T], most_s: float) -> T:
    try:
        async with asyncio.timeout(most_s):
            return await coming
    except TimeoutError:
        raise Unavailable(f"no data received within {most_s:g} s") from None


def _check_end(end: CallEnd) -> None:
    """Raise the error with which an agent has ended a call, if any. Its text may be stored, so it is cut."""
    if end.error:
        kind, text = getattr(errors, end.error, None), end.message[: limits.status_message_chars_max]
        if isinstance(kind, type) and issubclass(kind, CoveyError):
            raise kind(text)
        raise Unavailable(text)
