"""The gRPC streams to managers: opens them, and translates between structs and protobuf messages."""

# shell: reads and writes the gRPC streams

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import aclosing
from pathlib import Path

import msgspec
from google.protobuf.message import Message

from covey import limits
from covey.errors import CoveyError, PeerFault
from covey.io import call_errors
from covey.io.clock import now_ms
from covey.model.assignments import Assignments, KeptVolumes, NamedVolumes, ProxyCertificates, VolumeReport
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import NodeDescription
from covey.v1.dispatcher_pb2 import AgentMessage, CheckInRequest, ManagerMessage
from covey.v1.node_pb2 import FollowMembershipRequest
from covey.wire.channel import Channel, connect_unix
from covey.wire.codec import from_message, to_message
from covey.wire.metadata import relayed_to_leader
from covey.wire.services import DispatcherService, NodeDaemonService

from .events import LeaderReached, MessageReceived, StreamClosed, StreamOpened
from .messages import (
    Alive,
    AuditAnswer,
    AuditQuestion,
    CloneRefused,
    Heartbeat,
    IncomingCall,
    IncomingMessage,
    LogSubscription,
    NodeMembership,
    OutgoingMessage,
    Pace,
    Piece,
    Redirect,
    Register,
    SessionStarted,
    StatusAcknowledged,
    StatusReport,
    TablesApplied,
    Withdrawn,
)

log = logging.getLogger(__name__)

OUTGOING_KINDS: dict[type[OutgoingMessage], str] = {
    Register: "register",
    Heartbeat: "heartbeat",
    StatusReport: "status_report",
    TablesApplied: "tables_applied",
    NodeDescription: "description",
    AuditAnswer: "audit_answer",
    VolumeReport: "volume_report",
}
INCOMING_KINDS: dict[str, type[IncomingMessage]] = {
    "session_started": SessionStarted,
    "pace": Pace,
    "piece": Piece,
    "status_acknowledged": StatusAcknowledged,
    "assignments": Assignments,
    "table": NetworkTable,
    "table_delta": NetworkTableDelta,
    "log_subscription": LogSubscription,
    "redirect": Redirect,
    "clone_refused": CloneRefused,
    "alive": Alive,
    "membership": NodeMembership,
    "withdrawn": Withdrawn,
    "audit_question": AuditQuestion,
    "incoming_call": IncomingCall,
    "named_volumes": NamedVolumes,
    "kept_volumes": KeptVolumes,
    "proxy_certificates": ProxyCertificates,
}
_OUTGOING_TYPES = {name: type(getattr(AgentMessage(), name)) for name in OUTGOING_KINDS.values()}


async def send_membership(socket: Path, membership: NodeMembership) -> None:
    """Tell this host's coveyd the node's role and managers. Raises its error, or `Unavailable` if it does not answer."""
    request = to_message(membership, FollowMembershipRequest)
    async with connect_unix(socket) as channel:
        await channel.call(NodeDaemonService.follow_membership, request, limits.membership_timeout_s)


Spawn = Callable[[Coroutine[None, None, None], str], asyncio.Task[None]]
Post = Callable[[StreamOpened | StreamClosed | MessageReceived | LeaderReached], None]


def encode(message: OutgoingMessage) -> AgentMessage:
    """Wrap a message to a manager."""
    name = OUTGOING_KINDS[type(message)]
    parts: dict[str, Message] = {name: to_message(message, _OUTGOING_TYPES[name])}
    return AgentMessage(**parts)  # type: ignore[arg-type]


def unpack(message: ManagerMessage) -> list[ManagerMessage]:
    """Return the messages in a batch, or else the message itself."""
    if message.HasField("batch"):
        return [ManagerMessage.FromString(each) for each in message.batch.messages]
    return [message]


def join_pieces(message: ManagerMessage, begun: bytearray) -> ManagerMessage:
    """Return the large message that this piece completes, or else `message`. `begun` keeps the pieces so far."""
    if not message.HasField("piece"):
        return message
    begun += message.piece.data
    if len(begun) > limits.message_bytes_max:
        raise PeerFault(f"the manager sends a message of more than {limits.message_bytes_max} bytes")
    if message.piece.last:
        message = ManagerMessage.FromString(bytes(begun))
        begun.clear()
    return message


def decode(message: ManagerMessage) -> IncomingMessage | None:
    """Unwrap a message from a manager; None if this version does not know its kind."""
    name = message.WhichOneof("kind")
    if name not in INCOMING_KINDS:
        return None
    struct: msgspec.Struct = from_message(getattr(message, name), INCOMING_KINDS[name])
    return struct  # type: ignore[return-value]


class ManagerStreams:
    """The agent's streams to managers, by number. Usually there is one, and perhaps the previous one, which is closing.

    `connect` opens a channel to the manager at an address. `spawn` runs a stream, and cancels it when the agent ends.
    """

    def __init__(self, connect: Callable[[str], Channel], spawn: Spawn, post: Post) -> None:
        self._connect = connect
        self._spawn = spawn
        self._post = post
        self._outgoing: dict[int, asyncio.Queue[OutgoingMessage]] = {}
        self._running: dict[int, asyncio.Task[None]] = {}
        self._check_ins: dict[Channel, str] = {}  # in progress, with their addresses

    def open(self, number: int, address: str, relayed: bool) -> None:
        """Open stream `number`; StreamOpened or StreamClosed follows."""
        self._outgoing[number] = asyncio.Queue()
        task = self._spawn(self._run(number, address, relayed), f"session {number}")
        self._running[number] = task
        task.add_done_callback(lambda _: self._forget(number))

    def send(self, number: int, message: OutgoingMessage) -> None:
        """Send a message on the stream, in order. Does nothing if the stream is closed."""
        if number in self._outgoing:
            self._outgoing[number].put_nowait(message)

    def close(self, number: int) -> None:
        """Close the stream."""
        if number in self._running:
            self._running[number].cancel()

    def check_in(self, address: str, session_id: str) -> None:
        """Check in with a manager, unless one has got through to it and waits: more would only burden a busy leader."""
        if not any(to == address and channel.is_connected for channel, to in self._check_ins.items()):
            self._spawn(self._check_in(address, session_id), f"check-in with {address}")

    async def _check_in(self, address: str, session_id: str) -> None:
        request, began_ms = CheckInRequest(session_id=session_id), now_ms()
        try:
            async with self._connect(address) as channel:
                self._check_ins[channel] = address
                try:
                    answer = await channel.call(
                        DispatcherService.check_in, request, limits.check_in_timeout_s
                    )
                finally:
                    del self._check_ins[channel]
            self._post(LeaderReached(address, answer.leader, answer.leader_id, now_ms() - began_ms))
        except (CoveyError, OSError) as error:
            log.debug("no check-in with %s: %s", address, error)
        except Exception as error:  # noqa: BLE001  a check-in holds no state
            call_errors.report(f"the check-in with the manager at {address}", error)

    def _forget(self, number: int) -> None:
        del self._outgoing[number], self._running[number]

    async def _run(self, number: int, address: str, relayed: bool) -> None:
        reason, pieces = f"{address} ended the session", bytearray()
        try:
            async with self._connect(address) as own:
                channel = own.with_metadata(relayed_to_leader()) if relayed else own
                self._post(StreamOpened(number))
                async with aclosing(
                    channel.exchange(DispatcherService.session, self._source(number))
                ) as talk:
                    async for message in talk:
                        for received in map(decode, unpack(join_pieces(message, pieces))):
                            if received is not None:
                                self._post(MessageReceived(number, received))
        except (CoveyError, OSError) as error:
            reason = str(error)
        except Exception as error:  # noqa: BLE001  the stream holds no state: the session opens another one
            call_errors.report(f"the stream to the manager at {address}", error)
            reason = call_errors.INTERNAL_ERROR
        self._post(StreamClosed(number, reason))

    async def _source(self, number: int) -> AsyncIterator[AgentMessage]:
        outgoing = self._outgoing[number]
        while True:
            yield encode(await outgoing.get())
