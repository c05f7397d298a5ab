"""A task is withdrawn exactly when it should be: compared with a slow and simple model."""

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    Endpoint,
    Network,
    Node,
    NodeDescription,
    NodeStatus,
    Object,
    Revision,
    Service,
    Task,
    TaskStatus,
)
from covey.model.specs import NetworkSpec
from covey.model.states import EndpointState, NodeState, TaskState
from covey.statemachine import Tick
from manager.dispatcher.events import (
    CommitApplied,
    Effect,
    EndSession,
    Event,
    Registered,
    SendUpdate,
    SendWithdrawn,
    SessionClosed,
    TableVersionsApplied,
)
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.support.runs.campaign import examples

NODES, NETWORKS = ("n0", "n1", "n2"), ("a", "b")

Step = tuple[str, int, int]
steps = st.lists(
    st.tuples(
        st.sampled_from(
            ["run", "run", "stop", "stop", "end", "join", "apply", "apply", "leave", "down", "change_leader"]
        ),
        st.integers(0, 2),
        st.integers(0, 3),
    ),
    min_size=20,
    max_size=60,
)


def described(node: int) -> NodeDescription:
    return NodeDescription(data_address=f"192.0.2.{node}")


class World:
    """One leader, a few nodes that apply tables late, and a reference model of who can reach which task."""

    def __init__(self) -> None:
        self.tables = Tables()
        self.put(
            Cluster(id="c"),
            *[
                Network(id=id, spec=NetworkSpec(name=id), vni=4096 + number)
                for number, id in enumerate(NETWORKS)
            ],
            *[
                Node(id=id, description=described(number), status=NodeStatus(NodeState.READY))
                for number, id in enumerate(NODES)
            ],
            Service(id="web", name="web", revision_id="r"),
            Revision(id="r", service_id="web", number=1),
        )
        self.now_ms = 0
        self.count = 0
        self.sessions: dict[str, str] = {}
        self.sent: dict[str, dict[str, ClusterVersion]] = {id: {} for id in NODES}  # to the agent
        self.follows: dict[str, dict[str, int]] = {id: {} for id in NODES}  # its kernel, by index
        self.told: set[tuple[str, str]] = set()
        self.core = Sessions(self.tables)

    def put(self, *objects: Object) -> Commit:
        draft = Draft(self.tables)
        for each in objects:
            before = self.tables.get(type(each), each.id)
            draft.put(each if before is None else replace(each, meta=before.meta))
        return self.tables.commit(draft.transaction(), 0)

    def feed(self, *events: Event) -> None:
        self.now_ms += 50
        for event in (*events, Tick(self.now_ms)):
            for effect in self.core.step(event):
                self.receive(effect)

    def receive(self, effect: Effect) -> None:
        if isinstance(effect, SendUpdate) and isinstance(effect.message, NetworkTable | NetworkTableDelta):
            node_id = next(id for id, session in self.sessions.items() if session == effect.session_id)
            self.sent[node_id][effect.message.network_id] = effect.message.version
        if isinstance(effect, EndSession):
            self.sessions = {
                id: session for id, session in self.sessions.items() if session != effect.session_id
            }
        if isinstance(effect, SendWithdrawn):
            for task_id in effect.task_ids:
                self.told.add((effect.session_id, task_id))
                assert not self.senders_to(task_id), f"{self.senders_to(task_id)} may still send to {task_id}"

    def senders_to(self, task_id: str) -> list[str]:
        """Return the nodes that may still send to a task, with the network.

        Only nodes that are ready or connected count.
        """
        found = []
        for endpoint in self.tables.all(Endpoint):
            if endpoint.task_id != task_id:
                continue
            for node in self.tables.all(Node):
                on = any(
                    e.node_id == node.id and e.network_id == endpoint.network_id
                    for e in self.tables.all(Endpoint)
                )
                alive = node.status.state is NodeState.READY or node.id in self.sessions
                follows = self.follows[node.id].get(endpoint.network_id)
                # With no table it sends nothing.
                behind = follows is not None and follows < endpoint.meta.version
                if on and alive and behind:
                    found.append(f"{node.id} on {endpoint.network_id}")
        return found

    # --- events ---

    def run(self, node: int, where: int) -> None:
        """Start a task on a node: on one network, on both, or on none."""
        self.count += 1
        status = TaskStatus(TaskState.RUNNING)
        task = Task(f"t{self.count}", service_id="web", revision_id="r", node_id=NODES[node], status=status)
        ends = [
            Endpoint(
                f"e{self.count}{id}",
                network_id=id,
                node_id=NODES[node],
                task_id=task.id,
                service_id="web",
                addresses=(f"10.0.0.{self.count}",),
                state=EndpointState.ACTIVE,
            )
            for bit, id in enumerate(NETWORKS)
            if where >> bit & 1
        ]
        self.feed(CommitApplied(self.put(task, *ends)))

    def stop(self, node: int, which: int) -> None:
        tasks = [t for t in self.tables.all(Task) if t.desired_state.wants_up and t.node_id == NODES[node]]
        if tasks:
            task = tasks[which % len(tasks)]
            ends = [
                replace(e, state=EndpointState.DRAINING)
                for e in self.tables.all(Endpoint)
                if e.task_id == task.id
            ]
            self.feed(CommitApplied(self.put(replace(task, desired_state=TaskState.SHUTDOWN), *ends)))

    def end(self, node: int, which: int) -> None:
        tasks = [t for t in self.tables.all(Task) if t.node_id == NODES[node] and not t.status.state.terminal]
        if tasks:
            task = tasks[which % len(tasks)]
            draft = Draft(self.tables)
            draft.put(replace(task, status=TaskStatus(TaskState.SHUTDOWN)))
            for endpoint in [e for e in self.tables.all(Endpoint) if e.task_id == task.id]:
                draft.delete(Endpoint, endpoint.id)
            self.feed(CommitApplied(self.tables.commit(draft.transaction(), 0)))
            on = {e.network_id for e in self.tables.all(Endpoint) if e.node_id == NODES[node]}
            for known in (self.follows[NODES[node]], self.sent[NODES[node]]):
                for network_id in known.keys() - on:
                    del known[network_id]

    def join(self, node: int, _: int) -> None:
        """Open an agent's session, and report the tables that its host has applied."""
        id = NODES[node]
        self.count += 1
        self.sessions[id] = f"s{self.count}"
        self.sent[id] = {}
        self.core.step(Tick(self.now_ms))
        ready = replace(self.tables.get(Node, id) or Node(id), status=NodeStatus(NodeState.READY))
        self.feed(
            Registered(self.sessions[id], id, "", described(node), ClusterVersion()),
            CommitApplied(self.put(ready)),
        )
        self.report(id)

    def apply(self, node: int, _: int) -> None:
        id = NODES[node]
        if id in self.sessions:
            for network_id, version in self.sent[id].items():
                self.follows[id][network_id] = version.index
            self.report(id)

    def report(self, id: str) -> None:
        versions = tuple(
            (network_id, ClusterVersion(1, index)) for network_id, index in self.follows[id].items()
        )
        self.feed(TableVersionsApplied(self.sessions[id], versions))

    def leave(self, node: int, _: int) -> None:
        if (session_id := self.sessions.pop(NODES[node], None)) is not None:
            self.feed(SessionClosed(session_id))

    def down(self, node: int, _: int) -> None:
        self.leave(node, 0)
        known = self.tables.get(Node, NODES[node])
        assert known is not None
        self.feed(CommitApplied(self.put(replace(known, status=NodeStatus(NodeState.DOWN)))))

    def change_leader(self, _: int, __: int) -> None:
        """Change the leader; the new one knows only the store."""
        self.sessions.clear()
        self.core = Sessions(self.tables)

    def settle(self) -> None:
        """Reconnect all agents, and apply all tables."""
        for number in range(len(NODES)):
            self.join(number, 0)
        for number in range(len(NODES)):
            self.apply(number, 0)


@settings(max_examples=examples(200), deadline=None)
@given(steps)
def test_a_task_is_withdrawn_exactly_when_no_node_can_reach_it(script: list[Step]) -> None:
    world = World()
    for what, node, which in script:
        getattr(world, what)(node, which)
    world.settle()
    for task in world.tables.all(Task):
        if not task.desired_state.wants_up and not task.status.state.terminal:
            assert (world.sessions[task.node_id], task.id) in world.told, (
                f"{task.id} was never reported as withdrawn"
            )
    assert not world.core.withdrawals.blockers
    assert not world.core.withdrawals.withdrawn
