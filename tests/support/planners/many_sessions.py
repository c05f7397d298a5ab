"""Many nodes on virtual time: the real state machines of dispatcher and agents, and what they send each other.

There are no planners: the methods commit what those would. A task runs as soon as it is assigned.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterable
from random import Random

from msgspec.structs import replace

from agent.session import events as agent_events
from agent.session import messages
from agent.session.manager_session import ManagerSession, SessionPhase
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import TaskReport
from covey.model.networks.tables import NetworkTableDelta
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    NodeDescription,
    Object,
    Revision,
    Service,
    Task,
    TaskStatus,
)
from covey.model.specs import NetworkSpec
from covey.model.states import EndpointState, NodeState, TaskState
from covey.statemachine import Tick
from manager.dispatcher import events
from manager.dispatcher.encoding import Encoder
from manager.dispatcher.node_writes import write_node, write_statuses
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.view import BY_TASK
from manager.timeline import AssignmentTimes

STEP_MS = 20


class ManySessions:
    """`counts` has `messages` in both directions, `deltas` of tables, and `bytes` of tables and assignments."""

    def __init__(self) -> None:
        self.store, self.encoder, self.now_ms = Tables(), Encoder(), 0
        self.leader = Sessions(self.store)
        self.agents: dict[str, ManagerSession] = {}
        self.counts = Counter[str]()
        self.withdrawn, self.marked_down = set[str](), set[str]()
        self._to_agent: dict[str, list[messages.IncomingMessage]] = {}
        self._due: dict[str, None] = {}  # the agents that get a batch in this step
        self._to_leader = deque[events.Event]()
        self.put(
            Cluster(id="c", feature_level=FEATURE_LEVEL, volumes_migrated=True),
            Network(id="ingress", spec=NetworkSpec(name="ingress", ingress=True)),
            Service(id="web", name="web", revision_id="r"),
            Revision(id="r", service_id="web"),
        )

    def put(self, *objects: Object) -> None:
        self._commit(lambda draft: [draft.put(each) for each in objects])

    def _commit(self, write: Callable[[Draft], object]) -> None:
        write(draft := Draft(self.store))
        if transaction := draft.transaction():
            self._to_leader.append(events.CommitApplied(self.store.commit(transaction)))

    def join(self) -> None:
        number = len(self.agents)
        id, address = f"n{number}", f"10.1.{number // 250}.{number % 250}"
        description = NodeDescription(hostname=id, data_address=address)
        self.put(Node(id=id, description=description), Endpoint(id=id, network_id="ingress", node_id=id))
        self.agents[id] = ManagerSession(description, ("m1",), Random(number), now_ms=self.now_ms)

    def start_task(self, id: str, node_id: str) -> None:
        status = TaskStatus(TaskState.ASSIGNED)
        self.put(
            Task(id=id, service_id="web", revision_id="r", node_id=node_id, status=status),
            Endpoint(id=id, network_id="ingress", node_id=node_id, task_id=id, service_id="web"),
        )

    def stop_task(self, id: str) -> None:
        task = self.store.get(Task, id)
        assert task is not None
        self.put(
            replace(task, desired_state=TaskState.SHUTDOWN), *self._endpoints(id, EndpointState.DRAINING)
        )

    def _endpoints(self, task_id: str, state: EndpointState) -> list[Endpoint]:
        return [replace(each, state=state) for each in self.store.find(Endpoint, BY_TASK, task_id)]

    def change_leader(self) -> None:
        self.put(Network(id="other"))  # so the next leader's tables have versions that no agent knows
        self.leader = Sessions(self.store)
        self._to_agent.clear()
        for id, agent in self.agents.items():
            self._agent_step(id, agent_events.StreamClosed(agent.number, "the leader died"))

    def is_settled(self) -> bool:
        """Whether the leader knows that all nodes have the newest table in force."""
        applied, newest = self.leader.applied_on_nodes("ingress"), self.leader.delivery.version_of("ingress")
        is_idle = not self._to_leader and self.leader.flush_at_ms is None
        return is_idle and len(applied) == len(self.agents) and set(applied.values()) == {newest}

    def run_until(self, is_done: Callable[[], bool]) -> None:
        deadline_ms = self.now_ms + 60_000
        self.step()
        while not is_done():
            assert self.now_ms < deadline_ms
            self.step()

    def step(self) -> None:
        """Let a moment pass. As on a real stream, all that is due for an agent is one message."""
        self.now_ms += STEP_MS
        while self._to_leader:
            self._perform(self.leader.step(self._to_leader.popleft()))
        self._perform(self.leader.step(Tick(self.now_ms)))
        due, self._due = self._due, {}
        self.counts["messages"] += len(due)
        for id, agent in self.agents.items():
            if id in due or (agent.wake_ms or 0) <= self.now_ms:
                self._agent_step(id, agent_events.ClockRead(self.now_ms * 1_000_000))
                self._agent_step(id, Tick(self.now_ms))
            for message in self._to_agent.pop(id) if id in due else ():
                self._agent_step(id, agent_events.MessageReceived(agent.number, message))

    def _perform(self, effects: Iterable[events.Effect]) -> None:
        for effect in effects:
            match effect:
                case events.WriteNode(id, state):
                    self.marked_down.update([id] if state is NodeState.DOWN else ())
                    self._commit(lambda draft, effect=effect: write_node(draft, effect))
                case events.WriteStatuses():
                    self._write_statuses(effect)
                case events.StartSession(id, period_ms, version):
                    self._send(id, messages.SessionStarted(id, period_ms, version))
                case events.AnswerHeartbeat(id):
                    self._send(id, messages.Alive())
                case events.SendPace(id, period_ms, spread_ms):
                    self._send(id, messages.Pace(period_ms, spread_ms))
                case events.SendUpdate(id, message):
                    self.counts["bytes"] += len(self.encoder.encode(message))
                    self.counts["deltas"] += isinstance(message, NetworkTableDelta)
                    self._send(id, message)
                case events.SendWithdrawn(id, task_ids):
                    self._send(id, messages.Withdrawn(task_ids))
                case events.AcknowledgeStatuses(id, sequence, can_wait):
                    self._send(id, messages.StatusAcknowledged(sequence), can_wait)
                case _:
                    assert isinstance(effect, events.SendMembership | events.SendKeptVolumes), effect

    def _write_statuses(self, write: events.WriteStatuses) -> None:
        self._commit(lambda draft: write_statuses(draft, write.reports, AssignmentTimes(), 0))
        self.put(
            *(e for _, each in write.reports for e in self._endpoints(each.task_id, EndpointState.ACTIVE))
        )
        self._to_leader.append(events.StatusesWritten(write.acknowledged))

    def _send(self, id: str, message: messages.IncomingMessage, can_wait: bool = False) -> None:
        self._to_agent.setdefault(id, []).append(message)
        if not can_wait:
            self._due[id] = None

    def _agent_step(self, id: str, event: agent_events.Event | Tick) -> None:
        for effect in self.agents[id].step(event):
            match effect:
                case agent_events.OpenStream(number):
                    self._agent_step(id, agent_events.StreamOpened(number))
                case agent_events.SendToManager(_, message):
                    self.counts["messages"] += 1
                    self._to_leader.append(_event(id, message))
                case agent_events.ApplyTable(table):
                    self._agent_step(id, agent_events.TableInForce(table.network_id, table.version))
                case agent_events.ApplyAssignments(assignments):
                    for task in assignments.changed.tasks:
                        if task.status.state is TaskState.ASSIGNED:
                            report = TaskReport(task.id, TaskStatus(TaskState.RUNNING))
                            self._agent_step(id, agent_events.StatusChanged(report))
                case agent_events.NotifyWithdrawn(task_ids):
                    self._check_withdrawn(task_ids)

    def _check_withdrawn(self, task_ids: tuple[str, ...]) -> None:
        self.withdrawn.update(task_ids)
        for id, agent in self.agents.items():
            assert agent.phase is SessionPhase.OPEN
            rows = [row for row in agent.tables["ingress"].endpoints if row.task_id in task_ids]
            assert all(row.state is EndpointState.DRAINING for row in rows), f"{id} still sends to {rows}"


def _event(id: str, message: messages.OutgoingMessage) -> events.Event:
    match message:
        case messages.Register(description, last_seen, held):
            digests = tuple((each.network_id, each.digest) for each in held)
            return events.Registered(id, id, id, description, last_seen, _versions(held), digests)
        case messages.Heartbeat(tables=tables):
            return events.HeartbeatReceived(id, versions=_versions(tables))
        case messages.TablesApplied(tables):
            return events.TableVersionsApplied(id, _versions(tables))
        case _:
            assert isinstance(message, messages.StatusReport), message
            return events.StatusesReported(id, message.sequence, message.reports)


def _versions(tables: Iterable[messages.TableVersion]) -> tuple[tuple[str, ClusterVersion], ...]:
    return tuple((each.network_id, each.version) for each in tables)
