"""The dispatcher's state machine. Agents' messages and commits go in; messages and writes come out.

Effects must be performed in the order in which they are returned: writes come before the messages that depend on them. A
status is acknowledged only after `StatusesWritten` has said that it is in the store.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from covey import limits
from covey.model.addressing import is_ipv6
from covey.model.assignments import TaskReport
from covey.model.changes import table_delta
from covey.model.objects import Cluster, ClusterVersion, Endpoint, Network, Node, NodeTrust
from covey.model.refused_nodes import AHEAD
from covey.model.root_rotation import wanted_trust
from covey.model.states import NodeState
from covey.model.tables import NetworkTable, NetworkTableDelta
from covey.statemachine import StateMachine, Tick
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.assignments import assignment_set, assignments_delta, full_assignments
from manager.dispatcher.clock_offsets import ClockOffsets
from manager.dispatcher.clones import Clones, host_of
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.events import (
    AcknowledgeStatuses,
    AnswerHeartbeat,
    CommitApplied,
    Effect,
    EndSession,
    Event,
    HeartbeatReceived,
    ManagersChanged,
    NodeDescribed,
    Registered,
    SendMembership,
    SendUpdate,
    SendWithdrawn,
    SessionClosed,
    SignedOff,
    StartSession,
    StatusesReported,
    StatusesWritten,
    TableVersionsApplied,
    VolumesReported,
    WriteNode,
    WriteStatuses,
    WriteVolumes,
)
from manager.dispatcher.kept_volumes import VolumeKeeping
from manager.dispatcher.liveness import (
    ConnectionClosed,
    Liveness,
    NodeExpected,
    NodeForgotten,
    NodeHeard,
    heartbeat_period_ms,
)
from manager.dispatcher.lost_log import LostLog
from manager.dispatcher.mass_silence import MassSilence
from manager.dispatcher.network_table import DeltaHistory, network_table
from manager.dispatcher.withdrawals import DrainPoint, Withdrawals
from manager.store.transaction import Change, Commit
from manager.store.view import BY_NETWORK, BY_NODE, View

ASSIGNMENT_BATCH_MS = 20
FLUSH_TASKS_MAX = 1_000  # tasks that the dispatcher handles in one pass when it sends changes to nodes


@dataclass(slots=True)
class Sessions:
    """All sessions of this manager. `view` is the store's; it is only read.

    `by_node` has the id of each node's session. `tables` are the network tables that agents were sent.
    `reports` and `acknowledgements` (by session) wait to be written, `dirty_set` to be sent.
    """

    view: View
    managers: tuple[str, ...] = ()
    liveness: Liveness = field(default_factory=Liveness)
    sessions: dict[str, AgentSession] = field(default_factory=dict[str, AgentSession])
    by_node: dict[str, str] = field(default_factory=dict[str, str])
    tables: dict[str, NetworkTable] = field(default_factory=dict[str, NetworkTable])
    delta_history: DeltaHistory = field(default_factory=DeltaHistory)
    dirty_set: DirtySet = field(default_factory=DirtySet)
    clock_offsets: ClockOffsets = field(default_factory=ClockOffsets)
    clones: Clones = field(init=False)
    lost_log: LostLog = field(init=False)
    withdrawals: Withdrawals = field(init=False)
    silence: MassSilence = field(init=False)
    volume_keeping: VolumeKeeping = field(init=False)
    reports: list[tuple[str, TaskReport]] = field(default_factory=list[tuple[str, TaskReport]])
    acknowledgements: dict[str, int] = field(default_factory=dict[str, int])
    now_ms: int = 0
    flushed_at_ms: int = 0
    flushed_all: bool = True  # False: the last flush reached its bound, and the rest is due now

    def __post_init__(self) -> None:
        """Give every node that is up a first grace period."""
        self.withdrawals = Withdrawals(self.view)
        self.silence = MassSilence(self.view)
        self.clones = Clones(self.view, self.liveness)
        self.lost_log = LostLog(self._version())
        self.volume_keeping = VolumeKeeping(self.view)
        # Before the first tick: it takes a time without ticks that is longer than this period for a stall.
        self.liveness.period_ms = max(self.liveness.period_ms, self._configured_period_ms())
        for node in self.view.all(Node):
            if node.status.state is NodeState.READY or node.status.message == AHEAD:
                self.liveness.step(NodeExpected(node.id))

    def _configured_period_ms(self) -> int:
        configured_ms = max((c.spec.heartbeat_period_ms for c in self.view.all(Cluster)), default=0)
        return configured_ms or limits.heartbeat_period_ms

    @property
    def flush_at_ms(self) -> int | None:
        """When a `Tick` will next send or write something; None while there is nothing to send or write."""
        if not (self.dirty_set or self.reports or self.acknowledgements):
            return None
        if not self.flushed_all:
            return self.now_ms
        return self.flushed_at_ms + min(ASSIGNMENT_BATCH_MS, limits.status_batch_ms)

    def applied_on_nodes(self, network_id: str) -> dict[str, ClusterVersion]:
        """Return which version of a network's table each connected node has applied."""
        sessions = (self.sessions[id] for id in self.by_node.values())
        return {s.node_id: s.applied_tables[network_id] for s in sessions if network_id in s.applied_tables}

    def lagging_tables(self) -> Iterator[tuple[tuple[str, str], tuple[ClusterVersion, ClusterVersion]]]:
        """List nodes that have not applied the table they were sent: ((node id, network id), (sent, applied))."""
        for session in self.sessions.values():
            for network_id, sent in session.sent_tables.items():
                applied = session.applied_version(network_id)
                if applied < sent:
                    yield (session.node_id, network_id), (sent, applied)

    def session_id_of(self, node_id: str) -> str | None:
        """Return the id of a node's session, if it has one."""
        session = self._session_of(node_id)
        return session.id if session is not None else None

    def boot_id_of(self, node_id: str) -> str | None:
        """Return the boot id with which a node's agent registered here; None if it has no session."""
        session = self._session_of(node_id)
        return session.description.boot_id if session is not None else None

    def _session_of(self, node_id: str) -> AgentSession | None:
        session_id = self.by_node.get(node_id)
        return self.sessions[session_id] if session_id is not None else None

    def step(self, event: Event | Tick) -> Sequence[Effect]:
        """Process one event; return what the dispatcher must do, in order."""
        match event:
            case Tick(now_ms):
                return self._tick(now_ms)
            case CommitApplied(commit):
                return self._committed(commit)
            case Registered():
                return self._register(event)
            case SignedOff(node_id, address):
                is_clone = self.clones.is_other_host(node_id, address, self._session_of(node_id))
                return () if is_clone else self._sign_off(node_id)
            case ManagersChanged(managers):
                self.managers = managers
                return self._send_membership(self.by_node)
            case StatusesWritten(acknowledged):
                return [self._acknowledge(id, to) for id, to in acknowledged if id in self.sessions]
            case SessionClosed(session_id) if session_id not in self.sessions:
                self.clones.stream_closed(session_id)
                return ()
            case _:
                session = self.sessions.get(event.session_id)
                if session is None:
                    return ()
                effects = self._receive(session, event)
                return [*effects, *self._judge_challengers(session)] if self.clones.challenges else effects

    def _judge_challengers(self, session: AgentSession) -> list[Effect]:
        """Refuse whichever is the clone, now that a session has proved to be alive."""
        effects, is_clone = self.clones.heard(session)
        if is_clone:
            self._close(session)
        return effects

    def _receive(
        self,
        session: AgentSession,
        event: SessionClosed
        | HeartbeatReceived
        | StatusesReported
        | TableVersionsApplied
        | NodeDescribed
        | VolumesReported,
    ) -> Sequence[Effect]:
        """Process what comes from one agent."""
        if isinstance(event, SessionClosed):
            # The node is not down yet: its agent may only have restarted. Liveness decides.
            self._close(session)
            self.liveness.step(ConnectionClosed(session.node_id))
            return ()
        self.liveness.step(NodeHeard(session.node_id))
        match event:
            case StatusesReported():
                return self._report(session, event)
            case TableVersionsApplied(_, versions):
                session.applied_tables.update(
                    {id: version for id, version in versions if id in session.sent_tables}
                )
                self.withdrawals.versions_changed = True
            case HeartbeatReceived(_, sent_ns, offset_ns):
                self.clock_offsets.note(session.id, offset_ns)
                return [
                    AnswerHeartbeat(session.id, sent_ns, self.clock_offsets.common_ns(len(self.sessions)))
                ]
            case NodeDescribed(_, description):
                session.description = description
                return [WriteNode(session.node_id, NodeState.READY, "", "", description)]
            case VolumesReported(_, report):
                session.volumes = report
                return [WriteVolumes(session.node_id, report)]
        return ()

    def _report(self, session: AgentSession, event: StatusesReported) -> Sequence[Effect]:
        """Queue an agent's reports to be written. Ends the session if too many are in flight, to bound the memory."""
        most = limits.status_reports_in_flight_max
        if len(session.unacknowledged) >= most:
            self._close(session)
            return [
                EndSession(
                    session.id, f"the agent sent more than {most} reports before they were acknowledged"
                )
            ]
        session.unacknowledged.append(event.sequence)
        self.reports.extend((session.node_id, report) for report in event.reports)
        self.acknowledgements[session.id] = event.sequence
        return ()

    def _acknowledge(self, session_id: str, sequence: int) -> AcknowledgeStatuses:
        session = self.sessions[session_id]
        session.unacknowledged = [number for number in session.unacknowledged if number > sequence]
        return AcknowledgeStatuses(session_id, sequence)

    def _sign_off(self, node_id: str) -> Sequence[Effect]:
        self.liveness.step(NodeForgotten(node_id))
        self.silence.forget(node_id)
        reason = "the node left the cluster"
        return [WriteNode(node_id, NodeState.DOWN, reason), *self._end_session(node_id, reason)]

    def _end_session(self, node_id: str, reason: str) -> list[Effect]:
        """End a node's session, if it has one."""
        session = self._session_of(node_id)
        if session is None:
            return []
        self._close(session)
        return [EndSession(session.id, reason)]

    def _close(self, session: AgentSession) -> None:
        del self.sessions[session.id]
        self.clock_offsets.note(session.id, 0)
        self.lost_log.sent[session.node_id] = self._version()
        self.clones.session_ended(session.node_id)
        self.acknowledgements.pop(session.id, None)
        if self.by_node.get(session.node_id) == session.id:
            del self.by_node[session.node_id]

    def _version(self) -> ClusterVersion:
        epoch = max((cluster.epoch for cluster in self.view.all(Cluster)), default=0)
        return ClusterVersion(epoch, self.view.index)

    def _register(self, event: Registered) -> Sequence[Effect]:
        node = self.view.get(Node, event.node_id)
        if node is None:
            return [EndSession(event.session_id, f"node {event.node_id} is not a member of this cluster")]
        if (held := self.clones.hold_back(event, node, self._session_of(node.id))) is not None:
            return held
        effects = self._end_session(node.id, "the node opened another session")
        if why := _address_family_mismatch(self.view, node.id, event.description.data_address):
            return [*effects, WriteNode(node.id, NodeState.DOWN, why), EndSession(event.session_id, why)]
        self.silence.returned(node.id, self.now_ms)
        self.liveness.step(NodeHeard(node.id))
        if refusal := self.lost_log.refusal(event, node, self._version().epoch):
            self.liveness.step(ConnectionClosed(node.id))  # its agent asks again, with backoff
            return [*effects, *refusal]
        session = AgentSession(
            event.session_id, node.id, host_of(event), event.description, reported_tables=dict(event.tables)
        )
        self.sessions[session.id] = session
        self.by_node[node.id] = session.id
        self.clones.admitted(node, session.host)
        effects.append(WriteNode(node.id, NodeState.READY, "", event.address, event.description))
        return [*effects, *self._start(session)]

    def _register_challengers(self) -> list[Effect]:
        due, self.clones.due = self.clones.due, []
        return [effect for event in due for effect in self._register(event)]

    def _start(self, session: AgentSession) -> list[Effect]:
        """Send a new session everything."""
        session.version = version = self._version()
        session.assign(assignment_set(self.view, session.node_id))
        period_ms = heartbeat_period_ms(len(self.sessions), self._configured_period_ms())
        self.liveness.period_ms = max(self.liveness.period_ms, period_ms)
        effects: list[Effect] = [StartSession(session.id, period_ms, version, self.managers)]
        effects.extend(self._send_membership((session.node_id,)))
        effects.extend(self.volume_keeping.session_started(session))
        effects.append(SendUpdate(session.id, full_assignments(session.assigned, version)))
        effects.extend(self._send_tables(session))
        session.reported_tables = {}  # the agent drops the tables of networks that its node is not on
        self.withdrawals.session_started(session.node_id, session.sent_tables)
        return effects

    def _committed(self, commit: Commit) -> Sequence[Effect]:
        self.dirty_set.add(self.view, commit)
        self.dirty_set.networks &= self.tables.keys()  # no agent has the others' tables
        self.withdrawals.committed(commit)
        effects: list[Effect] = list(self.volume_keeping.committed(commit, self.sessions))
        for change in commit.changes:
            if isinstance(change.before, Node) and isinstance(change.after, Node):
                if change.before.role is not change.after.role:
                    effects.extend(self._send_membership((change.after.id,)))
            elif isinstance(change.before, Node):
                self.liveness.step(NodeForgotten(change.before.id))
                self.silence.forget(change.before.id)
                effects.extend(self._end_session(change.before.id, "the node was removed from the cluster"))
                self.lost_log.sent.pop(change.before.id, None)
            elif _raises_epoch(change):
                # A lost history may have had other tables with the same versions.
                self.tables, self.delta_history = {}, DeltaHistory()
                effects.extend(self._begin_anew("the cluster has begun a new epoch"))
            elif _changes_heartbeat(change):
                effects.extend(self._begin_anew("the heartbeat period has changed"))
            elif _raises_feature_level(change):
                effects.extend(self._store_descriptions())
            if _changes_trust(change):
                effects.extend(self._send_membership(self.by_node))
        return effects

    def _begin_anew(self, reason: str) -> list[Effect]:
        """Have all agents connect again at once: they learn the heartbeat period when a session starts."""
        self.liveness.period_ms = heartbeat_period_ms(len(self.sessions), self._configured_period_ms())
        return [effect for node_id in list(self.by_node) for effect in self._end_session(node_id, reason)]

    def _store_descriptions(self) -> Iterator[Effect]:
        """Write the descriptions and volumes of all agents again, with what not every manager could read until now."""
        for session in self.sessions.values():
            yield WriteNode(session.node_id, NodeState.READY, "", "", session.description)
            if session.volumes is not None:
                yield WriteVolumes(session.node_id, session.volumes)

    def _send_membership(self, node_ids: Iterable[str]) -> list[Effect]:
        """Tell the agents of these nodes their role and the managers, if they have sessions."""
        effects: list[Effect] = []
        trust = next(map(wanted_trust, self.view.all(Cluster)), NodeTrust())
        for node_id in node_ids:
            node, session_id = self.view.get(Node, node_id), self.session_id_of(node_id)
            if node is not None and session_id is not None:
                effects.append(SendMembership(session_id, node.role, self.managers, trust))
        return effects

    def _tick(self, now_ms: int) -> Sequence[Effect]:
        self.now_ms = now_ms
        down = [each.node_id for each in self.liveness.step(Tick(now_ms))]
        effects: list[Effect] = [*self.silence.step(down, self.liveness)]
        for node_id in down:
            # Its connection may outlast a link that was down for a while: the node must register again to be ready.
            effects.extend(self._end_session(node_id, "no heartbeat came within the grace period"))
        effects.extend(self.clones.tick())
        effects.extend(self._register_challengers())
        due = self.flush_at_ms
        if due is not None and now_ms >= due:
            self.flushed_at_ms = now_ms
            if self.reports or self.acknowledgements:
                effects.append(WriteStatuses(tuple(self.reports), tuple(self.acknowledgements.items())))
                self.reports, self.acknowledgements = [], {}
            effects.extend(self._flush())
        if self.withdrawals.has_work:
            may_lag = partial(self._may_lag, self._version().epoch)
            told = self.withdrawals.take_withdrawn(may_lag, self.session_id_of, self.dirty_set.nodes)
            effects.extend(SendWithdrawn(session_id, task_ids) for session_id, task_ids in told)
        return effects

    def _may_lag(self, epoch: int, node_id: str, point: DrainPoint) -> bool:
        """Tell whether a node may still send to endpoints that drain since a drain point.

        A node that is up and has no session may, if it is on the network: nobody knows which table it follows.
        """
        network_id, index = point
        session = self._session_of(node_id)
        if session is not None:
            behind = session.applied_version(network_id) < ClusterVersion(epoch, index)
            return network_id in session.sent_tables and behind
        node = self.view.get(Node, node_id)
        if node is None or node.status.state is not NodeState.READY:
            return False
        return any(each.network_id == network_id for each in self.view.find(Endpoint, BY_NODE, node_id))

    def _flush(self) -> list[Effect]:
        """Send every agent what has changed for it. After a number of tasks, the rest waits for the next flush.

        Agents that were updated longest ago come first, so that none waits for ever.
        """
        changed, self.dirty_set = self.dirty_set, DirtySet()
        version, effects = self._version(), list[Effect]()
        started = [self.sessions[id] for id in self.by_node.values()]
        compared_tasks = 0
        outdated = [session for session in started if session.node_id in changed.nodes]
        for session in sorted(outdated, key=lambda session: session.updated_at_ms):
            if compared_tasks >= FLUSH_TASKS_MAX:
                self.dirty_set.nodes.add(session.node_id)
                continue
            session.updated_at_ms = self.now_ms
            effects.extend(self._send_assignments(session, version))
            compared_tasks += len(session.assigned.tasks) + 1
        self.flushed_all = not self.dirty_set.nodes
        deltas = self._rebuild_tables(changed.networks, version)
        for session in started:
            effects.extend(self._send_deltas(session, deltas))
            if session.sent_tables.keys() != session.networks:
                effects.extend(self._send_tables(session))
        return effects

    def _send_assignments(self, session: AgentSession, version: ClusterVersion) -> list[Effect]:
        assigned = assignment_set(self.view, session.node_id)
        message = assignments_delta(session.assigned, assigned, session.version, version)
        session.assign(assigned)
        self.withdrawals.versions_changed = True  # a node that has left a network blocks nothing there
        if message is None:
            return []
        session.version = version
        return [SendUpdate(session.id, message)]

    def _rebuild_tables(self, networks: set[str], version: ClusterVersion) -> dict[str, NetworkTableDelta]:
        """Rebuild the tables that agents have of these networks; return the deltas by network."""
        deltas: dict[str, NetworkTableDelta] = {}
        for network_id in sorted(networks & self.tables.keys()):
            old, network = self.tables[network_id], self.view.get(Network, network_id)
            if network is None or self._is_unused(network_id):
                del self.tables[network_id]
                self.delta_history.forget(network_id)
                continue
            new = network_table(self.view, network, version)
            delta = table_delta(old, new)
            if not delta.empty:
                self.tables[network_id] = new
                deltas[network_id] = delta
                self.delta_history.record(delta)
        return deltas

    def _is_unused(self, network_id: str) -> bool:
        """Tell whether no node is on a network any more. Its services would else cost as much as if they ran there."""
        sent = any(network_id in session.sent_tables for session in self.sessions.values())
        return not sent and not self.view.find(Endpoint, BY_NETWORK, network_id)

    def _send_deltas(self, session: AgentSession, deltas: dict[str, NetworkTableDelta]) -> list[Effect]:
        effects: list[Effect] = []
        for network_id in sorted(session.sent_tables.keys() & deltas.keys()):
            delta = deltas[network_id]
            if session.sent_tables[network_id] == delta.applies_to:
                session.sent_tables[network_id] = delta.version
                effects.append(SendUpdate(session.id, delta))
            else:
                del session.sent_tables[network_id]
        return effects

    def _send_tables(self, session: AgentSession) -> list[Effect]:
        """Send the tables of the networks that the node is on and was not sent a table of."""
        effects: list[Effect] = []
        for network in session.assigned.networks:
            if network.id not in session.sent_tables:
                table = self.tables.get(network.id)
                if table is None:
                    table = self.tables[network.id] = network_table(self.view, network, self._version())
                session.sent_tables[network.id] = table.version
                missing = self.delta_history.missing_since(table, session.reported_tables.get(network.id))
                effects.extend(SendUpdate(session.id, each) for each in missing)
        return effects


def _changes_heartbeat(change: Change) -> bool:
    match change.before, change.after:
        case Cluster(spec=before), Cluster(spec=after):
            return before.heartbeat_period_ms != after.heartbeat_period_ms
        case _:
            return False


def _changes_trust(change: Change) -> bool:
    match change.before, change.after:
        case Cluster(root_rotation=before), Cluster(root_rotation=after):
            return before.step != after.step
        case _:
            return False


def _raises_epoch(change: Change) -> bool:
    before, after = change.before, change.after
    return isinstance(before, Cluster) and isinstance(after, Cluster) and before.epoch < after.epoch


def _raises_feature_level(change: Change) -> bool:
    match change.before, change.after:
        case Cluster(feature_level=before), Cluster(feature_level=after):
            return before < after
        case _:
            return False


def _address_family_mismatch(view: View, node_id: str, data_address: str) -> str:
    """Say what is wrong if no other node that is up has a data address of the same IP version; "" if one has.

    Such a node would look fine, but overlay traffic could not reach it, and its services would fail now and then.
    """
    up = (each for each in view.all(Node) if each.id != node_id and each.status.state is NodeState.READY)
    others_have_ipv6 = {is_ipv6(address) for each in up if (address := each.description.data_address)}
    has_ipv6 = is_ipv6(data_address)
    if not data_address or has_ipv6 in others_have_ipv6 or not others_have_ipv6:
        return ""
    own, others = ("IPv6", "IPv4") if has_ipv6 else ("IPv4", "IPv6")
    return (
        f"the node's data address {data_address} is {own}, but all other nodes use {others}, so overlay traffic cannot "
        f"reach it; give it an {others} address: covey node set-address --data-path-addr ADDRESS"
    )


_: type[StateMachine[Event, Effect]] = Sessions
