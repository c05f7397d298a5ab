"""The session with a manager, as a state machine.

The phases: DISCONNECTED, then CONNECTING once a manager is chosen, REGISTERING once the stream is open, and OPEN once the
manager has answered. Any failure leads back to DISCONNECTED and, after a pause, to the next manager.
A session that is only silent stays open while `check_ins` looks for a way to the leader.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import PeerFault
from covey.feature_level import OLDEST_LEVEL
from covey.model.assignments import Assignments, KeptVolumes, NamedVolumes, ProxyCertificates, VolumeReport
from covey.model.networks.tables import NetworkTable, NetworkTableDelta, table_digest
from covey.model.objects import ClusterVersion, NodeDescription, NodeNetworking
from covey.model.services.autoscaling import UsageSample
from covey.model.updates.error_limits import RouteAnswers
from covey.statemachine import StateMachine, Tick
from covey.statemachine.backoff import doubled
from covey.supported_releases import UPGRADE_HOST, too_old_text

from .applied_tables import AppliedTables
from .check_ins import CheckIns
from .clock_offset import ClockOffset
from .description_changes import description_after
from .events import (
    AnswerCall,
    ApplyAssignments,
    ApplyTable,
    AuditFinished,
    CheckIn,
    ClockRead,
    CloseStream,
    DropTable,
    Effect,
    Event,
    KeepVolumes,
    LeaderReached,
    MembershipApplied,
    MessageReceived,
    NoteClone,
    NotifyWithdrawn,
    OpenStream,
    RelistVolumes,
    RoutesAnswered,
    RunAudit,
    SaveSession,
    SendToManager,
    ServeCertificates,
    StatusChanged,
    StreamClosed,
    StreamOpened,
    TableInForce,
    TasksDropped,
    UpdateLogSubscription,
    UsageSampled,
    VolumesListed,
)
from .manager_selector import ManagerSelector
from .membership_sync import MembershipSync, start_sync
from .messages import (
    Alive,
    AuditQuestion,
    CloneRefused,
    IncomingCall,
    IncomingMessage,
    LogSubscription,
    NodeMembership,
    Pace,
    Piece,
    Redirect,
    Register,
    SessionStarted,
    StatusAcknowledged,
    TablesApplied,
    TableVersion,
    Withdrawn,
)
from .status_outbox import StatusOutbox
from .tables import apply_delta
from .volume_outbox import VolumeOutbox

# An agent gives a silent session up after so many periods, and the time that its check-ins may take.
MANAGER_GRACE_PERIODS = 2
CHECKING_IN_MS = 3_000
REGISTER_TIMEOUT_MS = 5_000
CONFIRM_DELAY_MS = 50  # in a large cluster; tables that came in one message are confirmed in one
HEARTBEAT_SLOT_MS = 100  # the agents of a large cluster send heartbeats at multiples of this

NEVER = ClusterVersion()
NOTHING_KNOWN = NodeMembership()


class SessionPhase(Enum):
    """How far the session has come."""

    DISCONNECTED = auto()  # no stream; connects at `dial_at_ms`
    CONNECTING = auto()
    REGISTERING = auto()  # the stream is open and Register is sent; the manager has not answered
    OPEN = auto()


@dataclass(slots=True)
class ManagerSession:
    """One node's session. It lasts as long as the agent, over many streams.

    - `last_seen` (the newest version of the cluster seen) and `tables` come from disk after a restart.
    - `networks` are those of the assignments. Tables of other networks are ignored.
    - `tables` are the newest tables received, to which deltas apply. `digests` are theirs, once computed.
    - `spread_ms` is 0 unless the cluster is large (`Pace`). It outlasts the session, for the search of the next leader.
    - `known` is the role and the managers that coveyd gave this process at its start. Changes are passed on to coveyd.
    """

    description: NodeDescription
    managers: tuple[str, ...]
    rng: Random
    last_seen: ClusterVersion = NEVER
    tables: dict[str, NetworkTable] = field(default_factory=dict[str, NetworkTable])
    networks: set[str] = field(default_factory=set[str])
    known: NodeMembership = NOTHING_KNOWN
    now_ms: int = 0
    phase: SessionPhase = SessionPhase.DISCONNECTED
    number: int = 0
    address: str = ""
    session_id: str = ""  # empty unless OPEN
    next_way: LeaderReached | None = None  # where to connect at `dial_at_ms`
    is_way_proven: bool = False  # a check-in was answered by the way of this stream
    check_ins: CheckIns = field(default_factory=CheckIns)
    failures: int = 0
    dial_at_ms: int = 0
    deadline_ms: int = 0
    heartbeat_at_ms: int = 0
    confirm_at_ms: int | None = None  # when to report tables that tasks wait for
    period_ms: int = limits.heartbeat_period_ms
    # The version of the assignments, to which a delta must apply; None until they came complete in this session.
    assigned: ClusterVersion | None = None
    applied: AppliedTables = field(default_factory=AppliedTables)
    digests: dict[str, bytes] = field(default_factory=dict[str, bytes])
    spread_ms: int = 0
    outbox: StatusOutbox = field(default_factory=StatusOutbox)
    manager_timeout_at_ms: int | None = None  # when to give the manager up unless it sends something
    volumes: VolumeOutbox = field(default_factory=VolumeOutbox)
    samples: tuple[UsageSample, ...] = ()  # for the next heartbeat
    answers: tuple[RouteAnswers, ...] = ()  # likewise; without a session, only the last reading
    certificates: ProxyCertificates = field(default_factory=ProxyCertificates)  # only ever in memory
    clock: ClockOffset = field(default_factory=ClockOffset)
    selector: ManagerSelector = field(init=False)
    membership_sync: MembershipSync = field(init=False)
    registered: NodeDescription = field(init=False)  # the description in this session's Register
    probed_networking: NodeNetworking = field(init=False)  # found out at the agent's start; does not change

    def __post_init__(self) -> None:
        self.selector = ManagerSelector(self.rng)
        self.membership_sync = start_sync(self.known)
        self.probed_networking, self.registered = self.description.networking, self.description
        for table in self.tables.values():
            self.applied.received(table)

    @property
    def in_force(self) -> dict[str, ClusterVersion]:
        """The versions of the tables that the kernel and the DNS server use, by network id."""
        return self.applied.in_force

    @property
    def listing_round(self) -> int:
        """Read this before listing the volumes, for `VolumesListed`."""
        return self.volumes.round

    @property
    def wake_ms(self) -> int | None:
        """When the next Tick is needed; None if only an event can change anything."""
        wakes = (self._phase_wake_ms, self.check_ins.wake_ms, self.membership_sync.due_ms)
        return min((at for at in wakes if at is not None), default=None)

    @property
    def _phase_wake_ms(self) -> int | None:
        match self.phase:
            case SessionPhase.DISCONNECTED:
                return self.dial_at_ms if self.managers else None
            case SessionPhase.CONNECTING | SessionPhase.REGISTERING:
                return self.deadline_ms
            case SessionPhase.OPEN:
                wakes = (
                    self.heartbeat_at_ms,
                    self.confirm_at_ms,
                    self.outbox.due_ms,
                    self.manager_timeout_at_ms,
                )
                return min(at for at in wakes if at is not None)

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Handle one event; returns the effects to perform, in order."""
        match event:
            case Tick(now_ms):
                return self._advance_time(now_ms)
            case ClockRead(now_ns):
                self.clock.now_ns = now_ns
                return ()
            case StatusChanged(report):
                self.outbox.put(report, self.now_ms)
                return ()
            case TasksDropped(task_ids):
                self.outbox.forget(task_ids)
                return ()
            case TableInForce(network_id, version):
                return self._table_in_force(network_id, version)
            case VolumesListed(volumes, round):
                return self._volumes_listed(volumes, round)
            case UsageSampled(samples):
                self.samples = samples
                return ()
            case RoutesAnswered(answers):
                self.answers = (*self.answers, *answers) if self.phase is SessionPhase.OPEN else answers
                return ()
            case AuditFinished(answer):
                return (SendToManager(self.number, answer),) if self.phase is SessionPhase.OPEN else ()
            case MembershipApplied(ok):
                return self._membership_applied(ok)
            case LeaderReached():
                return self._leader_reached(event)
            case StreamOpened(number) | StreamClosed(number) | MessageReceived(number) if (
                number != self.number
            ):
                return ()
            case StreamOpened():
                return self._register()
            case StreamClosed(_, reason):
                return self._fail(reason) if self.phase is not SessionPhase.DISCONNECTED else ()
            case MessageReceived(_, message):
                return self._handle_message(message) if self.phase is not SessionPhase.DISCONNECTED else ()
            case _:
                return self._update_description(
                    description_after(self.description, event, self.probed_networking)
                )

    # --- connecting and disconnecting ------------------------------------------------------------------

    def _advance_time(self, now_ms: int) -> Sequence[Effect]:
        assert now_ms >= self.now_ms, "time runs forward"
        wake_ms = self.wake_ms
        if self.manager_timeout_at_ms is not None and wake_ms is not None:
            # If this agent was delayed, the manager may be fine: its messages may be waiting in our inbox.
            delay_ms = max(0, now_ms - max(wake_ms, self.now_ms))
            self.manager_timeout_at_ms += delay_ms
            if self.check_ins.round_at_ms is not None and self.check_ins.round_at_ms > wake_ms:
                self.check_ins.round_at_ms += delay_ms
        self.now_ms = now_ms
        return (*self.membership_sync.tick(now_ms), *self._move(), *self._tick())

    def _tick(self) -> Sequence[Effect]:
        match self.phase:
            case SessionPhase.DISCONNECTED:
                return self._dial() if self.managers and self.now_ms >= self.dial_at_ms else ()
            case SessionPhase.CONNECTING | SessionPhase.REGISTERING:
                if self.now_ms < self.deadline_ms:
                    return ()
                return self._fail(f"{self.address} did not answer within {self._answer_timeout_ms} ms")
            case SessionPhase.OPEN:
                if self.manager_timeout_at_ms is not None and self.now_ms >= self.manager_timeout_at_ms:
                    return self._fail(f"{self.address} does not answer heartbeats")
                due = self.check_ins.take_due(
                    self.now_ms, self.period_ms, self.managers, is_large=bool(self.spread_ms)
                )
                return [*self._send_due(), *self._check_in(due)]

    def _check_in(self, addresses: Sequence[str]) -> Sequence[Effect]:
        return [CheckIn(each, self.session_id) for each in addresses]

    def _leader_reached(self, way: LeaderReached) -> Sequence[Effect]:
        due = self.check_ins.answered(way, self.now_ms, has_session=self.phase is SessionPhase.OPEN)
        if self.manager_timeout_at_ms is not None:  # the session stays until it moves
            self.manager_timeout_at_ms = max(self.manager_timeout_at_ms, self.check_ins.move_at_ms or 0)
        return (*self._check_in(due), *self._move())

    def _move(self) -> Sequence[Effect]:
        """Take the way that check-ins have found, if it is time to."""
        way = self.check_ins.take_way(self.now_ms)
        is_waiting = self.phase in (SessionPhase.CONNECTING, SessionPhase.REGISTERING)
        if way is None or (is_waiting and way.is_direct and way.address == self.address):
            return ()  # an agent that waits for the leader keeps its place in the queue
        self.next_way, self.selector.named_leader = way, way.leader
        how = "on a new connection" if way.is_direct else f"only through {way.address}"
        return self._disconnect(f"the leader at {way.leader} answers {how}", 0)

    @property
    def _answer_timeout_ms(self) -> int:
        """How long to wait for a manager's answer: short while there are others to try, longer after each round.

        The wait for the leader grows much further. If agents gave up before their turn and queued again, a leader that
        has once fallen behind would serve only those who have left, for ever.
        """
        alone = len(self.managers) < 2
        first_ms = REGISTER_TIMEOUT_MS if alone or self.is_way_proven else limits.manager_answer_ms
        if alone or self.address == self.selector.named_leader:
            failures = self.selector.failures.get(self.address, 0)
            return doubled(first_ms, limits.leader_answer_ms_max, failures) + self.spread_ms
        rounds = self.failures // len(self.managers)
        return doubled(first_ms, REGISTER_TIMEOUT_MS, rounds // 2) + self.spread_ms

    def _dial(self, address: str = "") -> Sequence[Effect]:
        way, self.next_way = self.next_way, None
        self.is_way_proven = way is not None and way.leader == self.check_ins.leader
        if way is not None:
            address, self.check_ins.relay = way.address, None if way.is_direct else way
        self.address = address or self.selector.choose(self.managers, self.address, self.now_ms)
        self.number += 1
        self.phase = SessionPhase.CONNECTING
        self.deadline_ms = self.now_ms + self._answer_timeout_ms
        return (OpenStream(self.number, self.address, self.check_ins.relay is not None),)

    def _register(self) -> Sequence[Effect]:
        if self.phase is not SessionPhase.CONNECTING:
            return ()
        self.phase = SessionPhase.REGISTERING
        self.registered = self.description
        self.digests = {id: self.digests.get(id) or table_digest(each) for id, each in self.tables.items()}
        held = tuple(
            TableVersion(id, self.tables[id].version, self.digests[id]) for id in sorted(self.tables)
        )
        register = Register(
            self.description,
            self.last_seen,
            held,
            takes_batches=True,  # managers of 0.8.0 still read these two
            takes_pieces=True,
            certificates_digest=self.certificates.digest,
        )
        return (SendToManager(self.number, register),)

    def _fail(self, reason: str) -> Sequence[Effect]:
        """Disconnect from this manager, and reconnect after a backoff.

        The backoff grows once all managers have been tried. It has jitter, so that agents come back at different times.
        """
        several = len(self.managers) > 1
        most_ms = limits.search_pause_ms_max if several else limits.reconnect_backoff_ms_max
        rounds = self.failures // max(len(self.managers), 1)
        pause_ms = doubled(limits.reconnect_backoff_ms_min, most_ms, rounds)
        self.failures += 1
        self.selector.failed(self.address, self.now_ms)
        return self._disconnect(reason, round(pause_ms * self.rng.uniform(0.5, 1.0)))

    def _disconnect(self, reason: str, pause_ms: int) -> Sequence[Effect]:
        self.dial_at_ms = (
            self.now_ms + pause_ms + (self.rng.randrange(self.spread_ms) if self.spread_ms else 0)
        )
        self.phase = SessionPhase.DISCONNECTED
        self.assigned, self.session_id = None, ""
        self.check_ins.stream_ended()
        self.manager_timeout_at_ms = None
        self.outbox.session_ended()
        return (CloseStream(self.number, reason),)

    def _redirected(self, redirect: Redirect) -> Sequence[Effect]:
        """Connect to the leader that this manager names. This is no failure: no manager is avoided because of it."""
        saved = self._update_managers(redirect.managers)
        if self.selector.redirected(self.address, redirect.leader, self.now_ms):
            closed = self._disconnect(f"{self.address} is not the leader; {redirect.leader} is", 0)
            return (*saved, *closed, *self._dial(redirect.leader))
        reason = f"{self.address} is not the leader and knows no reachable leader"
        closed = self._disconnect(reason, self.selector.leaderless_pause_ms())
        if not self.selector.wants_proof(self.address, redirect.leader, self.now_ms):
            return (*saved, *closed)
        self.check_ins.look_for(redirect.leader)
        return (*saved, *closed, *self._check_in([self.address]))

    def _update_managers(self, managers: tuple[str, ...]) -> Sequence[Effect]:
        if not managers or managers == self.managers:
            return ()
        self.managers = managers
        return (SaveSession(self.last_seen, managers),)

    # --- messages from the manager ---------------------------------------------------------------------

    def _handle_message(self, message: IncomingMessage) -> Sequence[Effect]:
        if self.manager_timeout_at_ms is not None:
            self._reset_manager_timeout()
        if isinstance(message, SessionStarted):
            return self._started(message)
        if isinstance(message, Redirect):
            return self._redirected(message)
        if isinstance(message, CloneRefused):
            return (NoteClone(message.reason), *self._fail(message.reason))
        if self.phase is not SessionPhase.OPEN:
            return self._fail(f"{self.address} sent {type(message).__name__} before SessionStarted")
        match message:
            case StatusAcknowledged(sequence):
                self.outbox.acknowledged(sequence)
                return ()
            case Assignments():
                return self._assign(message)
            case NetworkTable() | NetworkTableDelta() if message.network_id not in self.networks:
                return ()
            case NetworkTable():
                return self._use_table(message)
            case NetworkTableDelta():
                try:
                    table = apply_delta(self.tables.get(message.network_id), message)
                except PeerFault as fault:
                    return self._fail(str(fault))
                return self._use_table(table, message)
            case LogSubscription():
                return (UpdateLogSubscription(message),)
            case NodeMembership():
                return (*self._update_managers(message.managers), *self.membership_sync.update(message))
            case Withdrawn(task_ids):
                return (NotifyWithdrawn(task_ids),)
            case AuditQuestion():
                return (RunAudit(message),)
            case IncomingCall():
                return (AnswerCall(message),)
            case NamedVolumes() | KeptVolumes():
                return (KeepVolumes(message),)
            case ProxyCertificates():
                self.certificates = self.certificates.after(message)
                return (ServeCertificates(self.certificates),)
            case Alive():
                self.clock.answered(message)
                return ()
            case Pace():
                return self._follow_pace(message)
            case Piece():
                return ()

    def _follow_pace(self, pace: Pace) -> Sequence[Effect]:
        self.period_ms = max(pace.heartbeat_period_ms, limits.heartbeat_period_ms_min)
        self.heartbeat_at_ms = min(self.heartbeat_at_ms, self.now_ms + self.period_ms)
        self.spread_ms = max(pace.reconnect_spread_ms, 0)
        self._reset_manager_timeout()
        return ()

    def _reset_manager_timeout(self) -> None:
        self.manager_timeout_at_ms = self.now_ms + MANAGER_GRACE_PERIODS * self.period_ms + CHECKING_IN_MS
        self.check_ins.heard(self.now_ms, self.period_ms, is_large=bool(self.spread_ms))

    def _started(self, message: SessionStarted) -> Sequence[Effect]:
        if self.phase is not SessionPhase.REGISTERING:
            return self._fail(f"{self.address} sent SessionStarted twice")
        if 0 < message.feature_level < OLDEST_LEVEL:
            return self._fail(f"{too_old_text(self.address, message.feature_level)}; {UPGRADE_HOST}")
        if message.version < self.last_seen:
            return self._fail(
                f"{self.address} is at version {_text(message.version)}, but this node has seen "
                f"{_text(self.last_seen)} already"
            )
        self.phase = SessionPhase.OPEN
        self.period_ms = max(message.heartbeat_period_ms, limits.heartbeat_period_ms_min)
        self.heartbeat_at_ms = self.now_ms + self.period_ms
        self.session_id, self.spread_ms = message.session_id, 0
        self.check_ins.session_started(self.address, self.now_ms)
        self._reset_manager_timeout()
        self.applied.session_started()
        self.selector.serves(self.address)
        # The description may have changed since Register was sent.
        changed = self.description != self.registered
        description = (SendToManager(self.number, self.description),) if changed else ()
        return (
            *self._update_managers(message.managers),
            *description,
            *self._send_due(),
        )

    def _assign(self, message: Assignments) -> Sequence[Effect]:
        if message.full:
            if message.version < self.last_seen:
                return self._fail(
                    f"{self.address} sent assignments of version {_text(message.version)}, but this node has seen "
                    f"{_text(self.last_seen)} already"
                )
        elif self.assigned is None or message.applies_to != self.assigned:
            held = "none" if self.assigned is None else _text(self.assigned)
            return self._fail(
                f"a change of assignments applies to version {_text(message.applies_to)}, but this node has {held}"
            )
        self.assigned = message.version
        self.failures = 0  # this session works: the next failure starts with a short pause again
        if message.full:
            self.networks.clear()
        self.networks.difference_update(message.removed_networks)
        self.networks.update(network.id for network in message.changed.networks)
        dropped = sorted(self.tables.keys() - self.networks)
        for network_id in dropped:
            del self.tables[network_id]
            self.applied.drop(network_id)
        return (
            ApplyAssignments(message),
            *[DropTable(id) for id in dropped],
            *([RelistVolumes()] if self.volumes.follow(message) else []),
            *self._update_last_seen(message.version),
        )

    def _use_table(self, table: NetworkTable, change: NetworkTableDelta | None = None) -> Sequence[Effect]:
        self.tables[table.network_id] = table
        self.digests.pop(table.network_id, None)
        self.applied.received(table if change is None else change)
        return (ApplyTable(table, change), *self._update_last_seen(table.version))

    def _update_last_seen(self, version: ClusterVersion) -> Sequence[Effect]:
        if version <= self.last_seen:
            return ()
        self.last_seen = version
        return (SaveSession(version, self.managers),)

    # --- messages to the manager -----------------------------------------------------------------------

    def _send_due(self) -> Sequence[Effect]:
        """Send what is due: a heartbeat, the tables in force, task statuses."""
        effects: list[Effect] = []
        if self.now_ms >= self.heartbeat_at_ms:
            self.heartbeat_at_ms = self._next_heartbeat_ms()
            versions = self.applied.take() if self.spread_ms else ()
            beat = replace(
                self.clock.heartbeat(), tables=versions, samples=self.samples, answers=self.answers
            )
            effects.append(SendToManager(self.number, beat))
            self.samples, self.answers = (), ()
        effects.extend(self._confirm_tables())
        while (report := self.outbox.take(self.now_ms)) is not None:
            effects.append(SendToManager(self.number, report))
        return effects

    def _confirm_tables(self) -> Sequence[Effect]:
        """Report the tables in force: in a large cluster only if tasks wait for that, and many at a time.

        When nodes die, most tables of most nodes change at once. A message for each would keep the leader busy for so
        long that the withdrawals of a rollout come late, or that it loses its lead.
        """
        if self.spread_ms and self.applied.is_urgent:
            if self.confirm_at_ms is None:
                self.confirm_at_ms = self.now_ms + CONFIRM_DELAY_MS
            if self.now_ms < self.confirm_at_ms:
                return ()
        self.confirm_at_ms = None
        versions = self.applied.take() if self.applied.is_urgent or not self.spread_ms else ()
        return (SendToManager(self.number, TablesApplied(versions)),) if versions else ()

    def _next_heartbeat_ms(self) -> int:
        """In a large cluster, move the heartbeat to the nearest slot by the time of day.

        Heartbeats that come together cost the leader a third less: its threads wake up once for all of them.
        """
        slot_ms = min(HEARTBEAT_SLOT_MS, self.period_ms // 4) if self.spread_ms else 1
        off_ms = (self.clock.now_ns // 1_000_000 + self.period_ms + slot_ms // 2) % slot_ms - slot_ms // 2
        return self.now_ms + self.period_ms - off_ms

    def _volumes_listed(self, volumes: VolumeReport, round: int | None) -> Sequence[Effect]:
        is_due = self.assigned is not None and self.volumes.take(volumes, round)
        return (SendToManager(self.number, volumes),) if is_due else ()

    def _table_in_force(self, network_id: str, version: ClusterVersion) -> Sequence[Effect]:
        if network_id not in self.tables:
            return ()  # the network was dropped meanwhile
        self.applied.applied(network_id, version)
        return self._send_due() if self.phase is SessionPhase.OPEN else ()

    def _membership_applied(self, ok: bool) -> Sequence[Effect]:
        """Report the roots that coveyd has written to disk: a rotation waits for that."""
        again = self.membership_sync.finished(ok, self.now_ms)
        trust = self.membership_sync.applied.trust
        return (*again, *self._update_description(replace(self.description, trust=trust)))

    def _update_description(self, description: NodeDescription) -> Sequence[Effect]:
        if description == self.description:
            return ()
        self.description = description
        return (SendToManager(self.number, description),) if self.phase is SessionPhase.OPEN else ()


def _text(version: ClusterVersion) -> str:
    return f"{version.epoch}.{version.index}"


_: type[StateMachine[Event, Effect]] = ManagerSession
