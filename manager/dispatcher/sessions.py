"""The dispatcher's state machine. Agents' messages and commits go in; messages and writes come out.

Effects must be performed in the order in which they are returned: writes come before the messages that depend on them. A
status is acknowledged only after `StatusesWritten` has said that it is in the store.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from covey import limits
from covey.model.assignments import TaskReport
from covey.model.cluster.root_rotation import wanted_trust
from covey.model.names import node_name
from covey.model.networks.tables import NetworkTable
from covey.model.objects import Cluster, ClusterVersion, Endpoint, Node, NodeTrust
from covey.model.reasons import NodeReason
from covey.model.released_texts import node_reason
from covey.model.states import NodeState
from covey.statemachine import StateMachine, Tick
from covey.supported_releases import UPGRADE_HOST, is_refused, is_too_old, too_old_text
from manager.autoscaler.samples import Samples
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.assignments import assignment_set, assignments_delta, full_assignments
from manager.dispatcher.certificate_delivery import CertificateDelivery
from manager.dispatcher.clock_offsets import ClockOffsets
from manager.dispatcher.clones import Clones, host_of
from manager.dispatcher.cluster_changes import (
    changes_heartbeat,
    changes_trust,
    migrates_volumes,
    raises_epoch,
    raises_feature_level,
)
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.events import (
    AcknowledgeStatuses,
    AnswerHeartbeat,
    BacklogChanged,
    CheckedIn,
    CommitApplied,
    Effect,
    EndSession,
    Event,
    HeartbeatReceived,
    LeaderLost,
    LoopLagged,
    ManagersChanged,
    NodeDescribed,
    Registered,
    SendMembership,
    SendPace,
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
    NodeRegistered,
    NodeSearching,
    heartbeat_period_ms,
    reconnect_spread_ms,
)
from manager.dispatcher.lost_log import LostLog
from manager.dispatcher.mass_silence import MassSilence
from manager.dispatcher.ready_nodes import ReadyNodes
from manager.dispatcher.table_delivery import TableDelivery
from manager.dispatcher.withdrawals import DrainPoint, Withdrawals
from manager.releases.route_counts import RouteCounts
from manager.store.transaction import Commit
from manager.store.view import BY_NODE, View
from manager.volumes.upgrade import is_migrated

ASSIGNMENT_BATCH_MS = 20
FLUSH_TASKS_MAX = (
    1_000  # tasks and tables that the dispatcher handles in one pass when it sends changes to nodes
)
STATUS_BATCH_MS_PER_NODE = 4  # that had reports in the last write: the next one waits so much longer


@dataclass(slots=True)
class Sessions:
    """All sessions of this manager. `view` is the store's; it is only read.

    `by_node` has each node's session. `reports` and `acknowledgements` (by session) wait to be written, `dirty_set` to
    be sent. `index` is that of the last commit that came as an event; the view may be ahead of it.
    """

    view: View
    managers: tuple[str, ...] = ()
    liveness: Liveness = field(default_factory=Liveness)
    sessions: dict[str, AgentSession] = field(default_factory=dict[str, AgentSession])
    by_node: dict[str, AgentSession] = field(default_factory=dict[str, AgentSession])
    delivery: TableDelivery = field(init=False)
    ready: ReadyNodes = field(init=False)
    dirty_set: DirtySet = field(default_factory=DirtySet)
    clock_offsets: ClockOffsets = field(default_factory=ClockOffsets)
    samples: Samples = field(default_factory=Samples)
    route_counts: RouteCounts = field(default_factory=RouteCounts)
    clones: Clones = field(init=False)
    lost_log: LostLog = field(init=False)
    withdrawals: Withdrawals = field(init=False)
    silence: MassSilence = field(init=False)
    volume_keeping: VolumeKeeping = field(init=False)
    certificates: CertificateDelivery = field(init=False)
    reports: list[tuple[str, TaskReport]] = field(default_factory=list[tuple[str, TaskReport]])
    acknowledgements: dict[str, int] = field(default_factory=dict[str, int])
    index: int = 0
    now_ms: int = 0
    write_at_ms: int = limits.status_batch_ms  # no reports are written before
    flushed_at_ms: int = 0
    flushed_all: bool = True  # False: the last flush reached its bound, and the rest is due now

    def __post_init__(self) -> None:
        """Give every node that is up a first grace period."""
        self.index = self.view.index
        self.delivery = TableDelivery(self.view, self.sessions)
        self.ready = ReadyNodes(self.view)
        self.withdrawals = Withdrawals(self.view, self._nodes_on)
        self.silence = MassSilence(self.view)
        self.clones = Clones(self.view, self.liveness)
        self.lost_log = LostLog(self._version())
        self.volume_keeping = VolumeKeeping(self.view)
        self.certificates = CertificateDelivery(self.view)
        # Before the first tick: it takes a time without ticks that is longer than this period for a stall.
        self.liveness.period_ms = max(self.liveness.period_ms, self._period_ms(len(self.ready.ids)))
        for node in self.view.all(Node):
            keeps_asking = node_reason(node.status) == NodeReason.AHEAD or is_refused(node)
            if node.status.state is NodeState.READY or keeps_asking:
                self.liveness.step(NodeExpected(node.id))

    def _period_ms(self, nodes: int) -> int:
        configured_ms = max((c.spec.heartbeat_period_ms for c in self.view.all(Cluster)), default=0)
        return heartbeat_period_ms(nodes, configured_ms or limits.heartbeat_period_ms)

    @property
    def flush_at_ms(self) -> int | None:
        """When a `Tick` will next send or write something; None while there is nothing to send or write."""
        send_at_ms = self._send_at_ms
        if not (self.reports or self.acknowledgements):
            return send_at_ms
        return self.write_at_ms if send_at_ms is None else min(self.write_at_ms, send_at_ms)

    @property
    def _send_at_ms(self) -> int | None:
        if not (self.dirty_set or self.delivery.has_work):
            return None
        return self.flushed_at_ms + ASSIGNMENT_BATCH_MS if self.flushed_all else self.now_ms

    @property
    def tables(self) -> dict[str, NetworkTable]:
        """The newest tables of the networks that agents follow, by network id."""
        return {id: table.whole() for id, table in self.delivery.tables().items()}

    @property
    def confirmation_delay_ms(self) -> int:
        """How long agents may wait before they report a table in which no endpoint drains."""
        return self.liveness.period_ms if reconnect_spread_ms(len(self.liveness.deadline_ms)) else 0

    def applied_on_nodes(self, network_id: str) -> dict[str, ClusterVersion]:
        """Return which version of a network's table each connected node has applied."""
        sessions = self.delivery.followers(network_id)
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
        session = self.by_node.get(node_id)
        return session.id if session is not None else None

    def boot_id_of(self, node_id: str) -> str | None:
        """Return the boot id with which a node's agent registered here; None if it has no session."""
        session = self.by_node.get(node_id)
        return session.description.boot_id if session is not None else None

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
                is_clone = self.clones.is_other_host(node_id, address, self.by_node.get(node_id))
                return () if is_clone else self._sign_off(node_id)
            case CheckedIn(node_id, session_id):
                if self.session_id_of(node_id) == session_id:
                    self.liveness.step(NodeHeard(node_id))
                elif node_id not in self.by_node:
                    self.liveness.step(NodeSearching(node_id))
                return ()
            case LeaderLost():
                self.liveness.step(event)
                return ()
            case ManagersChanged(managers):
                self.managers = managers
                return self._send_membership(self.by_node)
            case StatusesWritten(acknowledged):
                return [self._acknowledge(id, to) for id, to in acknowledged if id in self.sessions]
            case LoopLagged(lag_ms):
                self.delivery.lagged(lag_ms)
                self.liveness.step(event)
                return ()
            case BacklogChanged(session_id, is_backlogged):
                if (session := self.sessions.get(session_id)) is None:
                    return ()
                session.is_backlogged = is_backlogged
                return self.delivery.catch_up(session)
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
                self._applied(session, versions)
            case HeartbeatReceived(_, sent_ns, offset_ns, versions, samples, answers):
                self.route_counts.record(answers, self.now_ms)
                if samples:
                    self.samples.record(session.node_id, samples, self.now_ms)
                self._applied(session, versions)
                self.clock_offsets.note(session.id, offset_ns)
                alive = AnswerHeartbeat(session.id, sent_ns, self.clock_offsets.common_ns(len(self.sessions)))
                return [alive, *self._send_pace(session), *self.delivery.catch_up(session)]
            case NodeDescribed(_, description):
                session.description = description
                return [WriteNode(session.node_id, NodeState.READY, "", "", description)]
            case VolumesReported(_, report):
                return [WriteVolumes(session.node_id, report)]
        return ()

    def _applied(self, session: AgentSession, versions: Sequence[tuple[str, ClusterVersion]]) -> None:
        if versions:
            session.applied_tables.update(each for each in versions if each[0] in session.sent_tables)
            self.withdrawals.node_changed(session.node_id)

    def _send_pace(self, session: AgentSession) -> list[Effect]:
        """Tell an agent how to spare the leader, whenever the cluster has become much larger or smaller."""
        nodes = len(self.liveness.deadline_ms)
        size = nodes - nodes % limits.large_cluster_nodes
        if size == session.paced_for:
            return []
        session.paced_for = size
        return [SendPace(session.id, self.liveness.period_ms, reconnect_spread_ms(size))]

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
        waiting = sequence - session.acknowledged_at_once
        can_wait = bool(session.paced_for) and waiting < limits.status_reports_in_flight_max // 2
        if not can_wait:
            session.acknowledged_at_once = sequence
        return AcknowledgeStatuses(session_id, sequence, can_wait)

    def _sign_off(self, node_id: str) -> Sequence[Effect]:
        self.liveness.step(NodeForgotten(node_id))
        self.silence.forget(node_id)
        why = "the node left the cluster"
        return [
            WriteNode(node_id, NodeState.DOWN, why, reason=NodeReason.LEFT),
            *self._end_session(node_id, why),
        ]

    def _end_session(self, node_id: str, reason: str) -> list[Effect]:
        """End a node's session, if it has one."""
        session = self.by_node.get(node_id)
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
        self.delivery.session_ended(session)
        self.withdrawals.node_changed(session.node_id)
        if self.by_node.get(session.node_id) is session:
            del self.by_node[session.node_id]

    def _version(self) -> ClusterVersion:
        epoch = max((cluster.epoch for cluster in self.view.all(Cluster)), default=0)
        return ClusterVersion(epoch, self.view.index)

    def _register(self, event: Registered) -> Sequence[Effect]:
        node = self.view.get(Node, event.node_id)
        if node is None:
            return [EndSession(event.session_id, f"node {event.node_id} is not a member of this cluster")]
        if (held := self.clones.hold_back(event, node, self.by_node.get(node.id))) is not None:
            return held
        effects = self._end_session(node.id, "the node opened another session")
        if why := self.ready.family_mismatch(node.id, event.description.data_address):
            write = WriteNode(node.id, NodeState.DOWN, why, reason=NodeReason.WRONG_ADDRESS_FAMILY)
            return [*effects, write, EndSession(event.session_id, why)]
        self.silence.returned(node.id, self.now_ms)
        self.liveness.step(NodeRegistered(node.id))
        if refusal := _refusal_of_old(event, node) or self.lost_log.refusal(
            event, node, self._version().epoch
        ):
            self.liveness.step(ConnectionClosed(node.id))  # its agent asks again, with backoff
            return [*effects, *refusal]
        session = AgentSession(event.session_id, node.id, host_of(event), event.description)
        self.sessions[session.id] = self.by_node[node.id] = session
        self.clones.admitted(node, session.host)
        effects.append(WriteNode(node.id, NodeState.READY, "", event.address, event.description))
        return [*effects, *self._start(session, event)]

    def _register_challengers(self) -> list[Effect]:
        due, self.clones.due = self.clones.due, []
        return [effect for event in due for effect in self._register(event)]

    def _start(self, session: AgentSession, event: Registered) -> list[Effect]:
        """Send a new session everything that its agent lacks."""
        session.version = version = self._version()
        session.assigned = assignment_set(self.view, session.node_id)
        period_ms = max(self.liveness.period_ms, self._period_ms(len(self.liveness.deadline_ms)))
        self.liveness.period_ms = period_ms
        effects: list[Effect] = [StartSession(session.id, period_ms, version, self.managers)]
        effects.extend(self._send_pace(session))
        effects.extend(self._send_membership((session.node_id,)))
        effects.extend(self.volume_keeping.session_started(session))
        effects.extend(self.certificates.session_started(session, event.certificates_digest))
        everything = full_assignments(session.assigned, version, has_volumes=is_migrated(self.view))
        effects.append(SendUpdate(session.id, everything))
        effects.extend(self.delivery.follow(session, version, dict(event.tables), dict(event.digests)))
        self.withdrawals.session_started(session.node_id, session.sent_tables)
        return effects

    def _committed(self, commit: Commit) -> Sequence[Effect]:
        self.dirty_set.add(self.view, commit)
        self.index = max(self.index, commit.index)
        self.withdrawals.committed(commit)
        effects: list[Effect] = list(self.volume_keeping.committed(commit, self.by_node))
        effects.extend(self.certificates.committed(commit, self.by_node))
        for change in commit.changes:
            if change.kind is Node:
                self.ready.changed(change.id)
            elif change.kind is not Cluster:
                continue
            if isinstance(change.before, Node) and isinstance(change.after, Node):
                if change.before.role is not change.after.role:
                    effects.extend(self._send_membership((change.after.id,)))
            elif isinstance(change.before, Node):
                self.liveness.step(NodeForgotten(change.before.id))
                self.silence.forget(change.before.id)
                effects.extend(self._end_session(change.before.id, "the node was removed from the cluster"))
                self.lost_log.sent.pop(change.before.id, None)
            elif raises_epoch(change):
                # A lost history may have had other tables with the same versions.
                self.delivery = TableDelivery(self.view, self.sessions)
                effects.extend(self._begin_anew("the cluster has begun a new epoch"))
            elif changes_heartbeat(change):
                effects.extend(self._change_period())
            elif raises_feature_level(change):
                effects.extend(self._store_descriptions())
            if migrates_volumes(change):  # a session begins with all volumes, and a report of them
                effects.extend(self._begin_anew("the cluster's volumes have got ids"))
            if changes_trust(change):
                effects.extend(self._send_membership(self.by_node))
        return effects

    def _change_period(self) -> Iterator[Effect]:
        """Tell all agents the new heartbeat period."""
        self.liveness.period_ms = period_ms = self._period_ms(len(self.liveness.deadline_ms))
        for node_id, session in self.by_node.items():
            self.liveness.step(NodeExpected(node_id))
            yield SendPace(session.id, period_ms, reconnect_spread_ms(session.paced_for))

    def _begin_anew(self, reason: str) -> list[Effect]:
        """Have all agents connect again at once."""
        self.liveness.period_ms = self._period_ms(len(self.liveness.deadline_ms))
        for node_id in self.by_node:
            self.liveness.step(NodeExpected(node_id))
        return [effect for node_id in list(self.by_node) for effect in self._end_session(node_id, reason)]

    def _store_descriptions(self) -> Iterator[Effect]:
        """Write the descriptions of all agents again, with what not every manager could read until now."""
        for session in self.sessions.values():
            yield WriteNode(session.node_id, NodeState.READY, "", "", session.description)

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
            effects.extend(self._end_session(node_id, "no heartbeat was received within the grace period"))
        effects.extend(self.clones.tick())
        effects.extend(self._register_challengers())
        if (self.reports or self.acknowledgements) and now_ms >= self.write_at_ms:
            effects.append(self._write_statuses())
        if (send_at_ms := self._send_at_ms) is not None and now_ms >= send_at_ms:
            effects.extend(self._flush())
        if self.withdrawals.has_work:
            may_lag = partial(self._may_lag, self._version().epoch)
            told = self.withdrawals.take_withdrawn(may_lag, self.session_id_of, self.dirty_set.nodes)
            effects.extend(SendWithdrawn(session_id, task_ids) for session_id, task_ids in told)
        return effects

    def _write_statuses(self) -> WriteStatuses:
        """Take the reports that wait. The more nodes report, the longer the next ones are collected."""
        write = WriteStatuses(tuple(self.reports), tuple(self.acknowledgements.items()))
        batch_ms = min(STATUS_BATCH_MS_PER_NODE * len(self.acknowledgements), limits.status_batch_ms_max)
        self.write_at_ms = self.now_ms + max(batch_ms, limits.status_batch_ms)
        self.reports, self.acknowledgements = [], {}
        return write

    def _nodes_on(self, network_id: str) -> Iterator[str]:
        """List the nodes that follow a network's table, and those of which that is unknown."""
        yield from (session.node_id for session in self.delivery.followers(network_id))
        yield from self.ready.ids.difference(self.by_node)

    def _may_lag(self, epoch: int, node_id: str, point: DrainPoint) -> bool:
        """Tell whether a node may still send to endpoints that drain since a drain point.

        A node that is up and has no session may, if it is on the network: nobody knows which table it follows.
        """
        network_id, index = point
        session = self.by_node.get(node_id)
        if session is not None:
            behind = session.applied_version(network_id) < ClusterVersion(epoch, index)
            return network_id in session.sent_tables and behind
        node = self.view.get(Node, node_id)
        if node is None or node.status.state is not NodeState.READY:
            return False
        return any(each.network_id == network_id for each in self.view.find(Endpoint, BY_NODE, node_id))

    def _flush(self) -> list[Effect]:
        """Send agents what has changed for them: first assignments, each with its node's tables, then other tables.

        After a number of tasks, the rest waits for the next flush. Agents that were updated longest ago come first, so
        that none waits for ever.
        """
        changed, self.dirty_set = self.dirty_set, DirtySet()
        version, effects = self._version(), list[Effect]()
        if self.index != version.index:  # a table must have all changes up to its version
            for rows in changed.networks.values():
                rows.whole = True
        self.delivery.update(changed.networks, version, self.now_ms, self.liveness.period_ms)
        compared_tasks = 0
        outdated = [self.by_node[id] for id in changed.nodes if id in self.by_node]
        for session in sorted(outdated, key=lambda session: (session.updated_at_ms, session.node_id)):
            if compared_tasks >= FLUSH_TASKS_MAX:
                self.dirty_set.nodes.add(session.node_id)
                continue
            session.updated_at_ms = self.now_ms
            effects.extend(sent := self._send_assignments(session, version))
            compared_tasks += len(session.assigned.tasks) + 1 + len(sent)
        self.delivery.forget_unused(changed.networks)
        effects.extend(self.delivery.take_due(self.now_ms))
        self.flushed_at_ms = self.now_ms
        self.flushed_all = not (self.dirty_set.nodes or self.delivery.is_urgent)
        return effects

    def _send_assignments(self, session: AgentSession, version: ClusterVersion) -> list[Effect]:
        assigned = assignment_set(self.view, session.node_id, session.forms)
        has_volumes = is_migrated(self.view)
        message = assignments_delta(
            session.assigned, assigned, session.version, version, has_volumes=has_volumes
        )
        session.assigned = assigned
        if message is None:
            return []
        session.version = version
        self.withdrawals.node_changed(session.node_id)  # a node that has left a network blocks nothing there
        tables = self.delivery.follow(session, version, {}, {})
        return [SendUpdate(session.id, message), *tables, *self.delivery.catch_up(session)]


def _refusal_of_old(event: Registered, node: Node) -> list[Effect]:
    """Refuse an agent that is too old. Its containers run on, so its node is not marked down, which would replace them.

    After a boot of the host they have ended, and the node is down. Its description is not stored: the level there says
    what the node has reported.
    """
    if not is_too_old(event.description):
        return []
    why = too_old_text(node_name(node), event.description.feature_level)
    has_booted = node.description.boot_id not in ("", event.description.boot_id)
    why += (
        "; its tasks have ended with a reboot"
        if has_booted
        else "; its tasks keep running, but it follows no change"
    )
    state = NodeState.DOWN if has_booted else NodeState.UNKNOWN
    write = WriteNode(node.id, state, why, event.address, reason=NodeReason.TOO_OLD)
    return [write, EndSession(event.session_id, f"{why}; {UPGRADE_HOST}")]


_: type[StateMachine[Event, Effect]] = Sessions
