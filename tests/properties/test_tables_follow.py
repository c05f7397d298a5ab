"""For any commits, and however far the dispatcher lags, the nodes' network tables converge to the store's.

The real planners create tasks and addresses; services, nodes and keys change at random. Agents apply what they are
sent, strictly, and register again now and then.
"""

from dataclasses import dataclass, field
from random import Random

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from agent.session.tables import apply_delta
from agent.tasks.assignment_cache import AssignmentCache
from covey.model.assignments import Assignments
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import Cluster, ClusterVersion, Network, Node, NodeNetworking, Service, TunnelKey
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import Affinity, Availability, EndpointMode, MeshMode, NodeState, PublishMode
from covey.statemachine import Tick
from manager.dispatcher import events as dispatcher_events
from manager.dispatcher.assignments import assignment_set
from manager.dispatcher.network_table import network_table
from manager.dispatcher.sessions import Sessions
from manager.store.transaction import Commit
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.runs.campaign import examples

NODES = ("n1", "n2", "n3")
NETWORKS = ("net-v4", "net-both", "net-v6", "net-keys")
CAN = NodeNetworking(encryption="kernel")
HOSTNAMES = ("", "{{.Node.Hostname}}", "{{.Task.Slot}}-{{.Service.Name}}")


@dataclass
class Agent:
    """The tables of one node. `session` is empty after its session has ended."""

    session: str
    held: AssignmentCache = field(default_factory=AssignmentCache)
    tables: dict[str, NetworkTable] = field(default_factory=dict)

    def receive(self, message: Assignments | NetworkTable | NetworkTableDelta) -> None:
        """Apply a message as an agent's session does."""
        if isinstance(message, Assignments):
            self.held.apply(message)
            self.tables = {id: each for id, each in self.tables.items() if id in self.held.networks}
        elif message.network_id in self.held.networks:
            id = message.network_id
            whole = isinstance(message, NetworkTable)
            self.tables[id] = message if whole else apply_delta(self.tables.get(id), message)


class World:
    """A cluster whose dispatcher lags behind the store."""

    def __init__(self, seed: int) -> None:
        self.rng = Random(seed)
        self.cluster = PlannerCluster(seed, ingress=True)
        for name, spec in zip(NETWORKS, ({}, {"ipv6": True}, {"ipv4": False, "ipv6": True}, {}), strict=True):
            options = {"encrypted": ""} if name == "net-keys" else {}
            self.cluster.network(name.removeprefix("net-"), **spec, options=options)
        for name in NODES:
            self.cluster.node(name)
            self.cluster.describe(name, data_address=f"192.0.2.{name[1]}", networking=CAN)
        self.cluster.plan()
        self.made, self.sessions, self.now_ms = 0, 0, 1
        self.undispatched: list[Commit] = []
        commit = self.cluster.tables.commit

        def kept(*given: object) -> Commit:
            self.undispatched.append(commit(*given))  # type: ignore[arg-type]
            return self.undispatched[-1]

        self.cluster.tables.commit = kept  # type: ignore[method-assign,assignment]
        self.agents: dict[str, Agent] = {}
        self.begin()

    def begin(self) -> None:
        """Start a new leader, which has only the store."""
        self.undispatched.clear()
        self.dispatcher = Sessions(self.cluster.tables)
        self.dispatcher.step(Tick(self.now_ms))
        for name in NODES:
            self.register(name)

    def register(self, name: str) -> None:
        """An agent opens a session, with the tables it has, or with none."""
        node = self.cluster.tables.get(Node, name)
        assert node is not None
        self.sessions += 1
        before = self.agents.get(name)
        tables = dict(before.tables) if before is not None and self.rng.random() < 0.7 else {}
        self.agents[name] = Agent(f"{name}-{self.sessions}", tables=tables)
        versions = tuple((id, table.version) for id, table in tables.items())
        said = "192.0.2.9", node.description, ClusterVersion(), versions
        self.dispatch(dispatcher_events.Registered(f"{name}-{self.sessions}", name, *said))

    def dispatch(self, event: dispatcher_events.Event | Tick) -> None:
        """Pass an event to the dispatcher, and its messages to the agents."""
        for effect in self.dispatcher.step(event):
            agent = next((each for each in self.agents.values() if each.session == _session(effect)), None)
            match effect:
                case dispatcher_events.SendUpdate(_, message) if agent is not None:
                    agent.receive(message)
                case dispatcher_events.EndSession() if agent is not None:
                    agent.session = ""

    def turn(self) -> None:
        """Commit a random change, pass some commits to the dispatcher, and advance the time."""
        rng = self.rng
        services, others = (
            (self.create, self.change, self.end),
            (self.describe, self.manage, self.rotate_keys),
        )
        rng.choice([*services, *others, self.run, self.run])()
        if rng.random() < 0.05:
            self.begin()
        elif rng.random() < 0.05:
            self.register(rng.choice(NODES))
        self.receive(rng.choice([0, 1, len(self.undispatched)]))
        self.pass_time(rng.choice([1, 30, 200]))

    def receive(self, number: int) -> None:
        commits, self.undispatched = self.undispatched[:number], self.undispatched[number:]
        for commit in commits:
            self.dispatch(dispatcher_events.CommitApplied(commit))

    def pass_time(self, ms: int) -> None:
        self.now_ms += ms
        for agent in self.agents.values():
            self.dispatch(dispatcher_events.HeartbeatReceived(agent.session))
        self.dispatch(Tick(self.now_ms))

    # --- random changes ---

    def spec(self) -> ServiceSpec:
        rng = self.rng
        on = [
            NetworkAttachmentSpec(each, aliases=(rng.choice("xy"),) * rng.randint(0, 1))
            for each in rng.sample(NETWORKS, rng.randint(0, 2))
        ]
        mode = rng.choice(list(EndpointMode))
        kinds = list(PublishMode) if mode is EndpointMode.VIP else [PublishMode.HOST]
        port = PortConfig(
            name=rng.choice(["", "http"]),
            target_port=80,
            published_port=rng.choice([0, 8000 + self.made]),
            publish_mode=rng.choice(kinds),
            mesh=rng.choice(list(MeshMode)),
        )
        container = ContainerSpec(hostname=rng.choice(HOSTNAMES))
        return ServiceSpec(
            name=f"s{self.made}",
            mode=ServiceMode(replicas=rng.randint(0, 4)),
            task=TaskSpec(container=container, networks=tuple(on)),
            endpoint=EndpointSpec(mode, (port,) * rng.randint(0, 1), affinity=rng.choice(list(Affinity))),
        )

    def create(self) -> None:
        self.made += 1
        self.cluster.create(self.spec())

    def _one(self) -> str:
        services = [each.id for each in self.cluster.tables.all(Service) if not each.pending_delete]
        return self.rng.choice(services) if services else ""

    def change(self) -> None:
        if id := self._one():
            new = self.spec()
            self.cluster.update(id, lambda spec: replace(new, name=spec.name))

    def end(self) -> None:
        if id := self._one():
            self.rng.choice([self.cluster.remove, self.cluster.stop])(id)

    def describe(self) -> None:
        rng, name = self.rng, self.rng.choice(NODES)
        keys = (TunnelKey(generation=rng.randint(0, 2)),) * rng.randint(0, 1)
        keeps, without = rng.random() < 0.5, rng.random() < 0.3
        can = replace(CAN, keeps_client_address=keeps, tunnel_keys=keys, without_ipv6=without)
        address = rng.choice(["", f"192.0.2.{name[1]}", f"198.51.100.{name[1]}"])
        self.cluster.describe(name, data_address=address, networking=can)

    def manage(self) -> None:
        rng = self.rng
        state = rng.choice([NodeState.READY, NodeState.READY, NodeState.DOWN])
        availability = rng.choice(list(Availability))
        self.cluster.set_node(rng.choice(NODES), state, availability, zone=rng.choice("xy"))

    def rotate_keys(self) -> None:
        (cluster,) = self.cluster.tables.all(Cluster)
        newer = replace(cluster.tunnels, generation=cluster.tunnels.generation + 1)
        self.cluster.write(lambda draft: draft.put(replace(cluster, tunnels=newer)))

    def run(self) -> None:
        self.cluster.run(self.rng.choice([0.1, 0.5, 3]))

    # --- checks ---

    def check(self) -> None:
        """Check that, after all commits are dispatched, every agent with a session has the store's tables."""
        self.receive(len(self.undispatched))
        for _ in range(3):
            self.pass_time(300)
        view = self.cluster.tables
        for name, agent in self.agents.items():
            want, held = assignment_set(view, name), agent.held
            assert agent.session, "no session timed out"
            assert held.tasks.keys() == {each.id for each in want.tasks}
            assert held.endpoints == {each.id: each for each in want.endpoints}
            assert held.networks == {each.id: each for each in want.networks}
            assert agent.tables.keys() == held.networks.keys()
            for id, table in agent.tables.items():
                network = view.get(Network, id)
                assert network is not None
                assert table == network_table(view, network, table.version)


def _session(effect: dispatcher_events.Effect) -> str:
    return getattr(effect, "session_id", "")


@settings(max_examples=examples(60), deadline=None)
@given(st.integers(0, 2**32), st.integers(1, 40))
def test_tables_follow_the_store(seed: int, turns: int) -> None:
    world = World(seed)
    for _ in range(turns):
        world.turn()
        if not world.undispatched:
            world.check()
    world.check()
