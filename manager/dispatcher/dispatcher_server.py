"""Serves agents' streams: turns their messages into events, and sends the dispatcher's messages back."""

# shell: serves the agents' streams

import asyncio
import ipaddress
import logging
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, NotLeader, PeerFault
from covey.ids import new_id
from covey.io.waiting import cancel_and_wait
from covey.model.assignments import ReportedVolume, TaskReport, VolumeReport
from covey.model.networks.tunnels import wrong_with
from covey.model.nodes.conditions import bounded
from covey.model.objects import ClusterVersion, NodeDescription, VolumeMark
from covey.model.services.autoscaling import UsageSample
from covey.model.updates.error_limits import RouteAnswers
from covey.model.volumes import is_volume_name
from covey.v1 import assignments_pb2, objects_pb2
from covey.v1.dispatcher_pb2 import (
    AgentMessage,
    AuditAnswer,
    CheckInRequest,
    CheckInResponse,
    ManagerMessage,
    Redirect,
    SignOffRequest,
    SignOffResponse,
    TableVersion,
)
from covey.wire import services
from covey.wire.codec import from_message
from covey.wire.method import BoundMethod, Caller, bind
from manager.dispatcher.dispatcher import Dispatcher
from manager.dispatcher.events import (
    CheckedIn,
    Event,
    HeartbeatReceived,
    NodeDescribed,
    Registered,
    SessionClosed,
    SignedOff,
    StatusesReported,
    TableVersionsApplied,
    VolumesReported,
)

_MARK_ID_CHARS_MAX = 128

log = logging.getLogger(__name__)


OnAuditAnswer = Callable[[str, AuditAnswer], None]
"""Called with a node's id and its agent's answer to an audit."""


class DispatcherServer:
    """Serves `covey.v1.Dispatcher`. An agent's session can only speak for the node that its certificate names.

    `dispatcher` returns the dispatcher while this manager leads. Otherwise agents are answered with `redirect`.
    `on_audit_answer` gets what agents answer to audits.
    """

    def __init__(
        self,
        dispatcher: Callable[[], Dispatcher | None],
        redirect: Callable[[], Redirect],
        rng: Random,
        on_audit_answer: OnAuditAnswer = lambda _node_id, _answer: None,
    ) -> None:
        self._dispatcher = dispatcher
        self._redirect = redirect
        self._on_audit_answer = on_audit_answer
        self._rng = rng

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [
            bind(services.DispatcherService.session, self._session),
            bind(services.DispatcherService.check_in, self._check_in),
            bind(services.DispatcherService.sign_off, self._sign_off),
        ]

    def _leading(self) -> Dispatcher:
        dispatcher = self._dispatcher()
        if dispatcher is None:
            raise NotLeader("this manager is no longer the leader; try again")
        return dispatcher

    async def _check_in(self, request: CheckInRequest, caller: Caller) -> CheckInResponse:
        return self._leading().check_in(CheckedIn(caller.node_id, request.session_id))

    async def _sign_off(self, request: SignOffRequest, caller: Caller) -> SignOffResponse:
        dispatcher = self._leading()
        log.info("node %s leaves the cluster", caller.node_id)
        dispatcher.post(SignedOff(caller.node_id, caller.host))
        return SignOffResponse()

    async def _session(
        self, messages: AsyncIterable[AgentMessage], caller: Caller
    ) -> AsyncIterator[ManagerMessage]:
        dispatcher = self._dispatcher()
        if dispatcher is None:
            yield ManagerMessage(redirect=self._redirect())
            return
        session_id = new_id(self._rng)
        queue = dispatcher.open(session_id)
        reader = asyncio.create_task(_read(messages, session_id, caller, dispatcher, self._on_audit_answer))
        reader.add_done_callback(lambda _: queue.end(""))
        try:
            while (message := await queue.next()) is not None:
                yield message
            if queue.reason:
                raise FailedPrecondition(queue.reason)
            if reader.done():
                reader.result()
        finally:
            dispatcher.post(SessionClosed(session_id))
            dispatcher.close(session_id)
            await cancel_and_wait(reader, reraise=True)


async def _read(
    messages: AsyncIterable[AgentMessage],
    session_id: str,
    caller: Caller,
    dispatcher: Dispatcher,
    on_audit_answer: OnAuditAnswer,
) -> None:
    registered = False
    async for message in messages:
        if registered and message.WhichOneof("kind") == "audit_answer":
            on_audit_answer(caller.node_id, message.audit_answer)
            continue
        event = read_event(message, session_id, caller)
        if isinstance(event, Registered) is registered:
            rule = "a session must start with `register`, which can be sent only once"
            raise PeerFault(f"node {caller.node_id} sent {message.WhichOneof('kind')}: {rule}")
        registered = True
        if isinstance(event, Registered):
            await dispatcher.register(event)
        else:
            dispatcher.post(event)
        await dispatcher.wait_for_room()


def read_event(message: AgentMessage, session_id: str, caller: Caller) -> Event:
    """Read and check an agent's message. Raises `PeerFault` or `InvalidArgument`, which end only its session."""
    match message.WhichOneof("kind"):
        case "heartbeat":
            beat = message.heartbeat
            samples = tuple(from_message(each, UsageSample) for each in beat.samples)
            answers = tuple(from_message(each, RouteAnswers) for each in beat.answers)
            return HeartbeatReceived(
                session_id, beat.sent_ns, beat.clock_offset_ns, _versions(beat.tables), samples, answers
            )
        case "status_report":
            report = message.status_report
            if len(report.reports) > limits.status_report_tasks_max:
                most = limits.status_report_tasks_max
                raise PeerFault(
                    f"node {caller.node_id} reported {len(report.reports)} tasks in one message; the maximum is {most}"
                )
            reports = tuple(from_message(item, TaskReport) for item in report.reports)
            return StatusesReported(session_id, report.sequence, reports)
        case "tables_applied":
            return TableVersionsApplied(session_id, _versions(message.tables_applied.tables))
        case "description":
            return NodeDescribed(session_id, _described(message.description, caller))
        case "volume_report":
            return VolumesReported(session_id, _volumes(message.volume_report, caller))
        case "register":
            return Registered(
                session_id,
                caller.node_id,
                caller.host,
                _described(message.register.description, caller),
                from_message(message.register.last_seen, ClusterVersion),
                _versions(message.register.tables),
                tuple((table.network_id, table.digest) for table in message.register.tables),
                message.register.certificates_digest,
            )
        case kind:
            raise PeerFault(
                f"node {caller.node_id} sent a message of unknown kind {kind}; is its agent newer than this manager?"
            )


def _versions(tables: Iterable[TableVersion]) -> tuple[tuple[str, ClusterVersion], ...]:
    return tuple((table.network_id, from_message(table.version, ClusterVersion)) for table in tables)


def _volumes(message: assignments_pb2.VolumeReport, caller: Caller) -> VolumeReport:
    """Read and check an agent's report of its volumes, whose names people will see."""
    count, most = len(message.volumes) + len(message.unreadable), limits.volumes_reported_max
    if count > most:
        raise PeerFault(f"node {caller.node_id} reported {count} volumes; the maximum is {most}")
    report = from_message(message, VolumeReport)
    for name in (*(each.name for each in report.volumes), *report.unreadable):
        if not is_volume_name(name):
            raise PeerFault(
                f"node {caller.node_id} reported {name[:300]!r}, which is not the name of a volume"
            )
    if (trash := report.trash) is not None:
        entries = tuple(replace(each, mark=_bounded_mark(each.mark)) for each in trash.entries)
        report = replace(report, trash=replace(trash, entries=entries))
    return replace(report, volumes=tuple(map(_bounded_volume, report.volumes)))


def _bounded_mark(mark: VolumeMark | None) -> VolumeMark | None:
    """Cut an id that is longer than any volume's, and leave room for the generations and stamps after a mark's own."""
    most = limits.reported_number_max
    return mark and VolumeMark(
        mark.id[:_MARK_ID_CHARS_MAX], min(mark.generation, most), min(mark.stamp, most)
    )


def _bounded_volume(volume: ReportedVolume) -> ReportedVolume:
    """Make a volume small enough for a log entry."""
    is_path = len(volume.copied_from.encode()) <= limits.copied_folder_bytes_max
    return replace(
        volume,
        copied_from=volume.copied_from if is_path else "",
        stack=volume.stack if is_volume_name(volume.stack) else "",
        mark=_bounded_mark(volume.mark),
        source=_bounded_mark(volume.source),
    )


def _described(message: objects_pb2.NodeDescription, caller: Caller) -> NodeDescription:
    """Read and check an agent's description of its node, which is passed on to all other nodes."""
    wrong = ""
    size = message.ByteSize() - objects_pb2.NodeDescription(conditions=message.conditions).ByteSize()
    if size > limits.node_description_bytes_max:
        most = limits.node_description_bytes_max
        wrong = f"it has {size} bytes, and the maximum is {most}"
    elif not message.hostname.isprintable() or len(message.hostname) > limits.hostname_length_chars_max:
        most = limits.hostname_length_chars_max
        wrong = f"its host name {message.hostname[:most]!r} must have at most {most} printable characters"
    elif message.data_address and not _is_address(message.data_address):
        wrong = f"its data address {message.data_address!r} is not the IP address of a host"
    description = from_message(message, NodeDescription) if not wrong else NodeDescription()
    wrong = wrong or wrong_with(description.networking.tunnel_keys)
    if wrong:
        raise PeerFault(f"the description of node {caller.node_id} is invalid: {wrong}")
    return replace(description, conditions=bounded(description.conditions))


def _is_address(text: str) -> bool:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return False
    return not (address.is_unspecified or address.is_multicast or "%" in text)
