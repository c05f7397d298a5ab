"""A simulated agent: the real state machines, wired as in `agent/agent.py`, on a simulated host."""

from collections.abc import Callable, Sequence
from random import Random
from typing import TYPE_CHECKING

from msgspec.structs import replace

from agent.health.health_checks import Probe
from agent.session import events as session_events
from agent.session import messages as messages
from agent.session.manager_session import ManagerSession
from agent.statemachine import AgentStateMachine, Effect, Event
from agent.tasks import events as task_events
from agent.tasks import table_queue
from agent.tasks.assignment_cache import KINDS
from agent.tasks.container_files import NodeFacts
from agent.tasks.io.action_runner import _ACTS
from agent.tasks.io.database import SavedSession
from agent.tasks.node_tasks import NodeTasks
from agent.tasks.table_queue import NetworkUpdate
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import AssignmentSet, VolumeReport
from covey.model.networks.tables import NetworkTable
from covey.model.objects import NodeDescription, NodeNetworking
from covey.model.specs import Platform, Resources
from manager.dispatcher import events
from tests.sim.agent_volumes import AgentVolumes
from tests.sim.clock import EPOCH_MS
from tests.sim.host import Host
from tests.sim.network import Connection

if TYPE_CHECKING:
    from tests.sim.leader import SimulatedLeader
    from tests.sim.manager import Manager
    from tests.sim.world import World

_TABLE_MS = (1.0, 40.0)  # time for the kernel and the DNS server to apply a network table


class AgentStream:
    """The stream between an agent and a manager, with the handlers of both ends."""

    def __init__(self, agent: "Agent", manager: "Manager", number: int, connection: Connection) -> None:
        self.agent, self.manager, self.number = agent, manager, number
        self.connection = connection
        self.session_id = ""
        self.has_session = False  # the leader has accepted the agent
        self.leading: SimulatedLeader | None = None
        connection.on_break += [self._broken_at_agent, self._broken_at_manager]

    def receive_at_manager(self, message: messages.OutgoingMessage) -> None:
        """At the manager: turn a message into an event, as `manager/dispatcher/dispatcher_server.py` does."""
        if isinstance(message, messages.Register):
            self._register(message)
        elif self.leading is not None:
            self.leading.handle(self._event(message))

    def _register(self, message: messages.Register) -> None:
        leading, core = self.manager.leading, self.manager.core
        if leading is None:
            leader = self.agent.world.by_id(core.soft_state.leader) if core is not None else None
            leader_name = leader.name if leader is not None and leader is not self.manager else ""
            self.send_to_agent(messages.Redirect(leader_name, self.agent.world.addresses()))
            self.close()
            return
        self.leading, self.session_id = leading, self.agent.world.new_name("session")
        leading.streams[self.session_id] = self
        description, seen = message.description, message.last_seen
        tables = tuple((each.network_id, each.version) for each in message.tables)
        name = self.agent.name
        digests = tuple((each.network_id, each.digest) for each in message.tables)
        leading.handle(events.Registered(self.session_id, name, name, description, seen, tables, digests))

    def _event(self, message: messages.OutgoingMessage) -> events.Event:
        match message:
            case messages.StatusReport(sequence, reports):
                return events.StatusesReported(self.session_id, sequence, reports)
            case messages.TablesApplied(applied):
                versions = tuple((each.network_id, each.version) for each in applied)
                return events.TableVersionsApplied(self.session_id, versions)
            case VolumeReport():
                return events.VolumesReported(self.session_id, message)
            case NodeDescription():
                return events.NodeDescribed(self.session_id, message)
            case _:
                assert isinstance(message, messages.Heartbeat), message
                versions = tuple((each.network_id, each.version) for each in message.tables)
                times = message.sent_ns, message.clock_offset_ns
                return events.HeartbeatReceived(self.session_id, *times, versions, message.samples)

    def send_to_agent(self, message: messages.IncomingMessage) -> None:
        """Send a message from the manager to the agent."""
        self.has_session = self.has_session or isinstance(message, messages.SessionStarted)
        self.connection.send(
            self.manager.name, lambda: self.agent.feed(session_events.MessageReceived(self.number, message))
        )

    def close(self) -> None:
        """Close the stream after the messages already sent."""
        self.connection.send(self.manager.name, self.connection.end)

    def _broken_at_agent(self) -> None:
        self.agent.feed(session_events.StreamClosed(self.number, "the connection broke"))

    def _broken_at_manager(self) -> None:
        if self.leading is not None:
            self.leading.streams.pop(self.session_id, None)
            self.leading.handle(events.SessionClosed(self.session_id))


class Agent:
    """The agent of node `name`. Its process can crash and restart; the host and the disk survive that.

    A host that was the node `before` has that one's hostname and volumes.
    """

    def __init__(self, world: "World", name: str, before: "Agent | None" = None) -> None:
        self.world, self.name = world, name
        self.rng = Random(f"{world.seed} {name}")
        self.host = Host(world, name, world.new_disk(name) if before is None else before.host.disk)
        disk = self.host.disk
        disk.in_use, disk.on_change, disk.now_ns = self.host.has_mounted, self.list_volumes, self.wall_ns
        self.disk: dict[tuple[str, str], object] = {}
        self.description = NodeDescription(
            hostname=before.description.hostname if before else name,
            platform=Platform("linux", "amd64"),
            resources=Resources(nano_cpus=8_000_000_000, memory_bytes=8 << 30),
            data_address=f"192.0.2.{name[1:]}",
            feature_level=FEATURE_LEVEL,
            boot_id="boot 0",
            takes_snapshots=world.has_btrfs,
            networking=NodeNetworking(serves_routes=world.profile == "operator"),
        )
        self.stream: AgentStream | None = None
        self.applied_tables: dict[str, NetworkTable] = {}  # in the kernel, so they survive an agent crash
        self.incarnation = 0
        self.last_stream_number = 0
        self.clock_skew_ms = 0.0  # the offset of its wall clock from the true time
        self.running = False
        self.is_lost = False  # its host never returns
        self.stop_requested_ms: dict[
            str, float
        ] = {}  # by task: when the agent first learned that it must stop
        self.withdrawn: set[str] = set()  # tasks that the leader has reported as withdrawn
        self.boot()

    # --- start and crash ---

    def boot(self) -> None:
        """Start the process, and restore its state from the disk and the host."""
        if self.is_lost:
            return
        self.world.trace(f"      {self.name}: agent starts")
        self.running = True
        self.incarnation += 1
        tables = {id: value for (kind, id), value in self.disk.items() if kind == "table"}
        saved = self.disk.get(("session", ""), SavedSession(managers=self.world.addresses()))
        assert isinstance(saved, SavedSession)
        self.session = ManagerSession(
            self.description,
            saved.managers,
            self.rng,
            saved.last_seen,
            tables,  # type: ignore[arg-type]
        )
        self.session.number = self.last_stream_number
        self.tasks = NodeTasks(NodeFacts(self.name, self.name))
        self.machines = AgentStateMachine(self.session, self.tasks, self._do)
        self.volumes = AgentVolumes(self)
        self._advance_time()
        self._restore(tables)  # type: ignore[arg-type]
        self.volumes.start()
        self._tick(self.incarnation)

    def list_volumes(self) -> None:
        if self.running:
            self.volumes.relist()

    @property
    def listed_ms(self) -> float:
        """When its last report of volumes is ready."""
        return self.volumes.listed_ms

    def wall_ns(self) -> int:
        return int((EPOCH_MS + self.world.clock.now_ms + self.clock_skew_ms) * 1e6)

    def _restore(self, tables: dict[str, NetworkTable]) -> None:
        kinds = {name: [v for (k, _), v in sorted(self.disk.items()) if k == name] for name in KINDS}
        stored = AssignmentSet(**{f"{name}s": tuple(values) for name, values in kinds.items()})  # type: ignore[arg-type]
        locals = {id: value for (kind, id), value in self.disk.items() if kind == "local"}
        restored = task_events.StateRestored(stored, locals, self.host.observed())  # type: ignore[arg-type]
        self.machines.perform(self.tasks.step(restored))
        self.applied_tables = dict(tables)
        self.machines.perform(
            table_queue.KernelTableApplied(each.network_id, each.version) for each in tables.values()
        )

    def crash(self, *, silently: bool = False) -> None:
        """Kill the process; containers keep running."""
        self.world.trace(f"      {self.name}: agent crashes")
        self.running = False
        self.incarnation += 1
        self.last_stream_number = self.session.number
        self.host.on_agent_crash()
        if self.stream is not None:
            self.stream.connection.end(self.name, silently=silently)
            self.stream = None

    def power_off(self) -> None:
        """Kill the agent and all containers."""
        self.world.trace(f"      {self.name}: power loss")
        self.crash(silently=True)
        self.host.power_off()
        self.applied_tables.clear()
        self.description = replace(self.description, boot_id=f"boot {self.incarnation}")

    def _tick(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        wake_ms = self.machines.wake_ms
        if wake_ms is not None and wake_ms <= self.world.clock.now_ms:
            self._advance_time()
        self.world.clock.after(self.world.periods.agent_ms, lambda: self._tick(incarnation))

    def _advance_time(self) -> None:
        self.machines.advance_time(int(self.world.clock.now_ms), self.wall_ns())

    # --- events and effects ---

    def feed(self, event: Event) -> None:
        """Pass an event to the state machines, and carry out their effects."""
        if self.running:
            self._advance_time()
            self.machines.handle(event)
            self.host.disk.told = self.tasks.assignments.told

    def _do(self, effect: Effect) -> Sequence[Event]:
        """Carry out one effect, and return the events that it causes immediately."""
        match effect:
            case session_events.OpenStream(number, address, relayed):
                self._dial(number, address, relayed)
            case session_events.CheckIn(address, session_id):
                self._check_in(address, session_id)
            case session_events.SendToManager(number, message):
                self._send(number, message)
            case session_events.CloseStream(number, _):
                if self.stream is not None and self.stream.number == number:
                    self.stream.connection.end(self.name)
            case session_events.SaveSession(last_seen, managers):
                self.disk["session", ""] = SavedSession(last_seen, managers)
            case session_events.ApplyAssignments(assignments):
                for task in assignments.changed.tasks:
                    if not task.desired_state.wants_up:
                        self.stop_requested_ms.setdefault(task.id, self.world.clock.now_ms)
            case session_events.ApplyTable(table):
                self.disk["table", table.network_id] = table
                self.world.canaries.on_table(table)
            case session_events.DropTable(network_id):
                self.disk.pop(("table", network_id), None)
                self.applied_tables.pop(network_id, None)
            case session_events.NotifyWithdrawn(task_ids):
                self.withdrawn.update(task_ids)
            case session_events.RelistVolumes():
                self.list_volumes()
            case session_events.ServeCertificates():
                pass  # the session has them, and no proxy is simulated
            case session_events.ApplyMembership():
                return [session_events.MembershipApplied(ok=True)]
            case table_queue.KernelTableApplied(network_id, version):
                return [session_events.TableInForce(network_id, version)]
            case task_events.ScanPorts(task_id):
                return [task_events.PortsScanned(task_id, self.host.listeners(task_id))]
            case _:
                self._do_task_effect(effect)
        return ()

    def _do_task_effect(self, effect: Effect) -> None:
        match effect:
            case task_events.SaveRow(kind, id, None):
                self.disk.pop((kind, id), None)
            case task_events.SaveRow(kind, id, value):
                self.disk[kind, id] = value
            case table_queue.ApplyUpdate(network_id, update):
                self._apply(network_id, update)
            case task_events.RestoreNetworks(_, sandboxes, _):
                self.host.sandboxes = {each.task_id: each for each in sandboxes}
            case task_events.WatchContainer(task_id):
                self.host.watch(task_id, self._callback())
            case task_events.CancelAction(task_id):
                self.host.cancel(task_id, self._callback())
            case task_events.InspectVolumes():
                self.host.inspect(effect, self._callback())
            case Probe():
                self.host.probe(effect, self._callback())
            case task_events.RemoveOrphans(ids):
                self.host.remove_orphans(ids)
            case _ if isinstance(effect, task_events.Action):
                act = effect.kind if isinstance(effect, task_events.SignalContainer) else _ACTS[type(effect)]
                self.host.perform(effect, act, self._callback())
            case _:
                pass

    def _callback(self) -> Callable[[Event], None]:
        """Return a callback for an action's result, which drops the result if the agent has restarted since."""
        incarnation = self.incarnation
        return lambda event: self.feed(event) if incarnation == self.incarnation else None

    def _apply(self, network_id: str, update: NetworkUpdate) -> None:
        incarnation = self.incarnation

        def applied() -> None:
            if incarnation == self.incarnation:
                if update.table is not None:
                    self.applied_tables[network_id] = update.table
                self.feed(table_queue.UpdateApplied(network_id))

        self.world.clock.after(self.rng.uniform(*_TABLE_MS), applied)

    # --- streams ---

    def _leader_behind(self, address: str) -> "Manager | None":
        """The leader that this agent reaches through a manager now."""
        manager, is_up = self.world.managers.get(address), self.world.network.is_up
        if manager is None or manager.core is None:
            return None
        leader = self.world.by_id(manager.core.soft_state.leader)
        if leader is None or leader.leading is None:
            return None
        return (
            leader
            if is_up(self.name, leader.name, address) and is_up(leader.name, self.name, address)
            else None
        )

    def _check_in(self, address: str, session_id: str) -> None:
        deliver = self._callback()

        def arrive() -> None:
            if (leader := self._leader_behind(address)) is not None and leader.leading is not None:
                leader.leading.handle(events.CheckedIn(self.name, session_id))
                deliver(session_events.LeaderReached(address, leader.name, leader.name))

        self.world.clock.after(10, arrive)

    def _dial(self, number: int, address: str, relayed: bool) -> None:
        manager = self._leader_behind(address) if relayed else self.world.managers.get(address)
        network = self.world.network
        deliver = self._callback()
        reachable = network.is_up(self.name, address) and network.is_up(address, self.name)
        if manager is None or not manager.is_member or not reachable:
            self.world.clock.after(20, lambda: deliver(session_events.StreamClosed(number, "no answer")))
            return
        self.stream = AgentStream(
            self, manager, number, network.connect(self.name, manager.name, address if relayed else "")
        )
        self.world.streams.append(self.stream)
        self.world.clock.after(2, lambda: deliver(session_events.StreamOpened(number)))

    def _send(self, number: int, message: messages.OutgoingMessage) -> None:
        stream = self.stream
        if stream is not None and stream.number == number:
            stream.connection.send(self.name, lambda: stream.receive_at_manager(message))
