"""Delivery of network tables from leader to nodes, with lost messages, broken streams, and crashed agents and leaders.

In the end each node has the current tables of exactly the networks that it has tasks on, and the leader knows that.
"""

from collections import deque
from dataclasses import dataclass, field
from random import Random

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st

import agent.session.events as session_events
from agent.session.manager_session import NEVER, ManagerSession
from agent.session.messages import Alive, Heartbeat, IncomingMessage, Register, SessionStarted, TablesApplied
from agent.tasks.io.table_journal import CHANGE, TABLE, TableJournal, replay
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import ClusterVersion, Endpoint, Network, NodeDescription, Task
from covey.model.specs import NetworkSpec
from covey.model.states import EndpointState
from covey.statemachine import Tick
from manager.dispatcher import events as dispatcher_events
from manager.dispatcher.network_table import network_table
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change, task, two_nodes_one_service
from tests.support.runs.campaign import examples

NETWORKS = ("net", "net2")


@dataclass
class Node:
    """An agent's session, its disk, and the messages in flight to it."""

    id: str
    disk: dict[tuple[str, str], msgspec.Struct] = field(default_factory=dict)
    last_seen: ClusterVersion = NEVER
    in_flight: deque[tuple[int, IncomingMessage]] = field(default_factory=deque)
    to_apply: list[NetworkTable] = field(default_factory=list)
    served_as: str = ""
    streams: int = 0

    def __post_init__(self) -> None:
        self.begin(0)

    def put(self, kind: str, id: str, value: msgspec.Struct | None) -> None:
        """Write a row of the agent's database."""
        if value is None:
            self.disk.pop((kind, id), None)
        else:
            self.disk[kind, id] = value

    def begin(self, now_ms: int) -> None:
        """Start a new agent from the disk."""
        tables = {id: row for (kind, id), row in self.disk.items() if kind == TABLE}
        changes = {id: row for (kind, id), row in self.disk.items() if kind == CHANGE}
        found = replay(
            {id: msgspec.convert(row, NetworkTable) for id, row in tables.items()},
            {id: msgspec.convert(row, NetworkTableDelta) for id, row in changes.items()},
        )
        self.journal = TableJournal(self, changes)
        self.session = ManagerSession(
            NodeDescription(hostname=self.id, data_address=f"192.0.2.{self.id[1:]}"),
            ("m1:2377",),
            Random(1),
            self.last_seen,
            found,
        )
        self.streams += 1000  # stream numbers of the previous agent are not reused
        self.session.number = self.streams
        self.session.now_ms = now_ms
        self.in_flight.clear()
        self.to_apply = list(found.values())  # a starting agent applies the tables on its disk to the kernel


class World:
    """A store, its leader's dispatcher, and two nodes."""

    def __init__(self, rng: Random) -> None:
        self.rng = rng
        self.store = two_nodes_one_service()
        change(self.store, Network(id="net2", spec=NetworkSpec(name="net2"), vni=4097))
        self.leader = Sessions(self.store)
        self.nodes = {id: Node(id) for id in ("n1", "n2")}
        self.now_ms = 1
        self.made = 0

    # --- events and faults ---

    def commit(self) -> None:
        """Add, change or remove a task on some network."""
        draft, rng = Draft(self.store), self.rng
        endpoints = self.store.all(Endpoint)
        kind = rng.random()
        if kind < 0.5 or not endpoints:
            self.made += 1
            node = rng.choice(["n1", "n2"])
            draft.put(task(f"x{self.made}", node))
            draft.put(
                Endpoint(
                    id=f"e{self.made + 100}",
                    network_id=rng.choice(NETWORKS),
                    node_id=node,
                    task_id=f"x{self.made}",
                    service_id="web",
                    number=self.made,
                    addresses=(f"10.0.1.{self.made}",),
                    state=EndpointState.ACTIVE,
                )
            )
        elif kind < 0.75:
            one = rng.choice(list(endpoints))
            draft.put(msgspec.structs.replace(one, state=rng.choice(list(EndpointState))))
        else:
            one = rng.choice(list(endpoints))
            draft.delete(Endpoint, one.id)
            draft.delete(Task, one.task_id)
        self.perform_leader_effects(
            self.leader.step(dispatcher_events.CommitApplied(self.store.commit(draft.transaction())))
        )

    def change_leader(self) -> None:
        """Change the leader: all streams break, and the leader's in-memory state is lost."""
        for node in self.nodes.values():
            self.cut(node)
        self.leader = Sessions(self.store)
        self.leader.step(Tick(self.now_ms))

    def cut(self, node: Node) -> None:
        """Break a node's stream, and lose the messages in flight."""
        node.in_flight.clear()
        served, node.served_as = node.served_as, ""
        if served:
            self.perform_leader_effects(self.leader.step(dispatcher_events.SessionClosed(served)))
        self.perform_agent_effects(
            node, node.session.step(session_events.StreamClosed(node.session.number, "cut"))
        )

    def kill(self, node: Node) -> None:
        """Crash and restart an agent."""
        served, node.served_as = node.served_as, ""
        if served:
            self.perform_leader_effects(self.leader.step(dispatcher_events.SessionClosed(served)))
        node.begin(self.now_ms)

    def pass_time(self, ms: int) -> None:
        """Advance the time of the leader and all agents."""
        self.now_ms += ms
        self.perform_leader_effects(self.leader.step(Tick(self.now_ms)))
        for node in self.nodes.values():
            self.perform_agent_effects(node, node.session.step(Tick(self.now_ms)))

    def deliver(self, node: Node) -> None:
        """Deliver the next message."""
        if node.in_flight:
            number, message = node.in_flight.popleft()
            self.perform_agent_effects(
                node, node.session.step(session_events.MessageReceived(number, message))
            )

    def apply(self, node: Node) -> None:
        """Apply the oldest pending table to the kernel."""
        if node.to_apply:
            table = node.to_apply.pop(0)
            self.perform_agent_effects(
                node, node.session.step(session_events.TableInForce(table.network_id, table.version))
            )

    # --- effects ---

    def perform_leader_effects(self, effects: object) -> None:
        """Queue the leader's messages; ignore its writes."""
        for effect in list(effects):  # type: ignore[call-overload]
            session_id = getattr(effect, "session_id", "")
            node = next((each for each in self.nodes.values() if each.served_as == session_id), None)
            if node is None or not session_id:
                continue
            number = int(session_id.partition("-")[2])
            match effect:
                case dispatcher_events.StartSession(_, period_ms, version):
                    started = SessionStarted(session_id, period_ms, version, ("m1:2377",))
                    node.in_flight.append((number, started))
                case dispatcher_events.SendUpdate(_, message):
                    node.in_flight.append((number, message))
                case dispatcher_events.AnswerHeartbeat():
                    node.in_flight.append((number, Alive()))
                case dispatcher_events.EndSession(_, reason):
                    node.served_as = ""
                    self.perform_agent_effects(
                        node, node.session.step(session_events.StreamClosed(number, reason))
                    )

    def perform_agent_effects(self, node: Node, effects: object) -> None:
        """Carry out the agent's effects."""
        for effect in list(effects):  # type: ignore[call-overload]
            match effect:
                case session_events.OpenStream(number):
                    self.perform_agent_effects(node, node.session.step(session_events.StreamOpened(number)))
                case session_events.SendToManager(number, Register(description, last_seen, held)):
                    node.served_as = f"{node.id}-{number}"
                    versions = tuple((each.network_id, each.version) for each in held)
                    who = node.served_as, node.id, "192.0.2.9"
                    known = dispatcher_events.Registered(*who, description, last_seen, versions)
                    self.perform_leader_effects(self.leader.step(known))
                case session_events.SendToManager(_, Heartbeat()) if node.served_as:
                    self.perform_leader_effects(
                        self.leader.step(dispatcher_events.HeartbeatReceived(node.served_as))
                    )
                case session_events.SendToManager(_, TablesApplied(versions)) if node.served_as:
                    said = tuple((each.network_id, each.version) for each in versions)
                    self.perform_leader_effects(
                        self.leader.step(dispatcher_events.TableVersionsApplied(node.served_as, said))
                    )
                case session_events.CloseStream():
                    served, node.served_as = node.served_as, ""
                    node.in_flight.clear()
                    if served:
                        self.perform_leader_effects(self.leader.step(dispatcher_events.SessionClosed(served)))
                case session_events.ApplyTable(table, changed):
                    node.journal.use(table, changed)
                    node.to_apply = [each for each in node.to_apply if each.network_id != table.network_id]
                    node.to_apply.append(table)
                case session_events.DropTable(network_id):
                    node.journal.drop(network_id)
                    node.to_apply = [each for each in node.to_apply if each.network_id != network_id]
                case session_events.SaveSession(last_seen):
                    node.last_seen = last_seen

    def settle(self) -> None:
        """Deliver all messages, and apply all tables."""
        for _ in range(200):
            self.pass_time(500)
            for node in self.nodes.values():
                while node.in_flight:
                    self.deliver(node)
                while node.to_apply:
                    self.apply(node)


def content(table: NetworkTable) -> NetworkTable:
    return msgspec.structs.replace(table, version=ClusterVersion())


@settings(max_examples=examples(120), deadline=None)
@given(st.integers(0, 2**32), st.integers(0, 60))
def test_every_node_ends_up_with_exactly_the_tables_of_its_networks(seed: int, steps: int) -> None:
    rng = Random(seed)
    world, broken = World(rng), set[str]()
    for _ in range(steps):
        node = rng.choice(list(world.nodes.values()))
        roll = rng.random()
        if roll < 0.3:
            world.commit()
        elif roll < 0.6:
            world.deliver(node)
        elif roll < 0.75:
            world.pass_time(rng.choice([10, 100, 600]))
        elif roll < 0.85:
            world.apply(node)
        elif roll < 0.9 and node.in_flight:
            node.in_flight.popleft()  # the message is lost; the stream breaks later
            broken.add(node.id)
        elif roll < 0.94:
            world.cut(node)
        elif roll < 0.98:
            world.kill(node)
        else:
            world.change_leader()
        for each in world.nodes.values():
            assert set(each.session.in_force) <= set(each.session.tables), "it reports no other tables"
    for id in sorted(broken):
        world.cut(world.nodes[id])
    world.settle()
    for node in world.nodes.values():
        mine = {each.network_id for each in world.store.all(Endpoint) if each.node_id == node.id}
        assert set(node.session.tables) == mine, "those it has tasks on, and no others"
        for network_id in mine:
            network = world.store.get(Network, network_id)
            assert network is not None
            whole = network_table(world.store, network, NEVER)
            assert content(node.session.tables[network_id]) == content(whole)
            held = node.session.tables[network_id].version
            assert node.session.in_force[network_id] == held
            assert world.leader.applied_on_nodes(network_id)[node.id] == held, (
                "the leader knows the applied version"
            )
        on_disk = {id for kind, id in node.disk if kind == TABLE}
        assert on_disk == mine
    assert list(world.leader.lagging_tables()) == []
