"""A task that leaves is withdrawn once no node that is up opens new connections to it."""

from msgspec.structs import replace

from covey.model.objects import (
    ClusterVersion,
    Endpoint,
    Node,
    NodeDescription,
    NodeStatus,
    Object,
    Task,
    TaskStatus,
)
from covey.model.states import EndpointState, HealthState, NodeState, TaskState
from covey.statemachine import Tick
from manager.dispatcher.events import (
    CommitApplied,
    Effect,
    Registered,
    SendUpdate,
    SendWithdrawn,
    SessionClosed,
    TableVersionsApplied,
)
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change, endpoint, task, two_nodes_one_service

DESCRIPTION = NodeDescription(hostname="host", data_address="192.0.2.1")


class DrainingCluster:
    """Nodes n1 to n3, each with a task of `web` (t1 to t3, endpoints e1 to e3 on `net`) and a session (s1...)."""

    def __init__(self) -> None:
        self.tables = two_nodes_one_service()
        third = Node(id="n3", description=DESCRIPTION, status=NodeStatus(state=NodeState.READY))
        running = [replace(task(f"t{i}", f"n{i}"), status=TaskStatus(TaskState.RUNNING)) for i in (1, 2, 3)]
        more = [endpoint(f"e{i}", f"t{i}", f"n{i}", f"10.0.0.{i + 4}") for i in (2, 3)]
        change(self.tables, *self.latest(third, *running, *more))
        self.now_ms = 0
        self.sessions = Sessions(self.tables)
        for number in (1, 2, 3):
            self.register(number)
            self.apply(number)

    @property
    def version(self) -> ClusterVersion:
        return ClusterVersion(1, self.tables.index)

    def tick(self) -> list[Effect]:
        self.now_ms += 100
        return list(self.sessions.step(Tick(self.now_ms)))

    def told(self, effects: list[Effect]) -> list[tuple[str, tuple[str, ...]]]:
        return [(e.session_id, e.task_ids) for e in effects if isinstance(e, SendWithdrawn)]

    def register(self, number: int, session_id: str = "") -> list[tuple[str, tuple[str, ...]]]:
        event = Registered(session_id or f"s{number}", f"n{number}", "", DESCRIPTION, ClusterVersion())
        return self.told([*self.sessions.step(event), *self.tick()])

    def apply(self, number: int, version: ClusterVersion | None = None, session_id: str = "") -> list[object]:
        applied = TableVersionsApplied(session_id or f"s{number}", (("net", version or self.version),))
        return list(self.told([*self.sessions.step(applied), *self.tick()]))

    def latest(self, *objects: Object) -> list[Object]:
        """The same in place of whatever the store has."""
        known = [self.tables.get(type(each), each.id) for each in objects]
        return [
            each if before is None else replace(each, meta=before.meta)
            for each, before in zip(objects, known, strict=True)
        ]

    def commit(self, *objects: Object) -> list[Effect]:
        done = change(self.tables, *self.latest(*objects))
        return [*self.sessions.step(CommitApplied(done)), *self.tick()]

    def stop(self, *task_ids: str) -> list[Effect]:
        """Tell tasks to stop; their endpoints drain in the same transaction."""
        changed: list[Object] = []
        for id in task_ids:
            known, known_endpoint = self.tables.get(Task, id), self.tables.get(Endpoint, "e" + id[1:])
            assert known is not None
            changed.append(replace(known, desired_state=TaskState.SHUTDOWN))
            if known_endpoint is not None:
                changed.append(replace(known_endpoint, state=EndpointState.DRAINING))
        return self.commit(*changed)


def test_a_task_is_withdrawn_once_all_nodes_have_applied_its_draining() -> None:
    cluster = DrainingCluster()
    assert cluster.told(cluster.stop("t1")) == []
    assert cluster.apply(1) == []
    assert cluster.apply(2) == []
    assert cluster.apply(3) == [("s1", ("t1",))]
    assert cluster.apply(3) == [], "once"


def test_an_older_table_is_not_enough() -> None:
    cluster = DrainingCluster()
    older = cluster.version
    cluster.stop("t1")
    for number in (1, 2):
        cluster.apply(number)
    assert cluster.apply(3, older) == []
    assert cluster.apply(3) == [("s1", ("t1",))]


def test_tasks_that_leave_together_are_announced_together() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1", "t2")
    cluster.apply(1)
    cluster.apply(2)
    assert cluster.apply(3) == [("s1", ("t1",)), ("s2", ("t2",))]
    assert not cluster.sessions.withdrawals.blockers


def test_the_agent_is_told_to_stop_before_the_task_is_withdrawn() -> None:
    cluster = DrainingCluster()
    alone = replace(task("t9", "n1"), status=TaskStatus(TaskState.RUNNING))
    cluster.commit(alone)
    effects = cluster.stop("t9")
    kinds = [type(each) for each in effects]
    assert cluster.told(effects) == [("s1", ("t9",))], "nobody could send it anything"
    assert kinds.index(SendUpdate) < kinds.index(SendWithdrawn)


def test_an_endpoint_that_does_not_drain_yet_blocks_its_task() -> None:
    cluster = DrainingCluster()
    known, known_endpoint = cluster.tables.get(Task, "t1"), cluster.tables.get(Endpoint, "e1")
    assert known is not None
    assert known_endpoint is not None
    cluster.commit(replace(known, desired_state=TaskState.SHUTDOWN))
    assert [cluster.apply(number) for number in (1, 2, 3)] == [[], [], []]
    cluster.commit(replace(known_endpoint, state=EndpointState.DRAINING))
    assert [cluster.apply(number) for number in (1, 2, 3)] == [[], [], [("s1", ("t1",))]]


def test_an_unhealthy_task_is_announced_again_when_it_must_stop() -> None:
    cluster = DrainingCluster()
    known, known_endpoint = cluster.tables.get(Task, "t1"), cluster.tables.get(Endpoint, "e1")
    assert known is not None
    assert known_endpoint is not None
    status = TaskStatus(TaskState.RUNNING, health=HealthState.UNHEALTHY)
    cluster.commit(replace(known, status=status), replace(known_endpoint, state=EndpointState.DRAINING))
    assert [cluster.apply(number) for number in (1, 2, 3)] == [[], [], [("s1", ("t1",))]]
    effects = cluster.commit(replace(known, status=status, desired_state=TaskState.SHUTDOWN))
    assert cluster.told(effects) == [("s1", ("t1",))]


def test_a_node_that_leaves_the_network_blocks_nothing() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    cluster.apply(1)
    cluster.apply(2)
    draft = Draft(cluster.tables)
    draft.delete(Endpoint, "e3")
    draft.delete(Task, "t3")
    cluster.sessions.step(CommitApplied(cluster.tables.commit(draft.transaction())))
    assert cluster.told(cluster.tick()) == [("s1", ("t1",))]


def test_a_node_that_is_down_blocks_nothing() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    cluster.apply(1)
    cluster.apply(2)
    cluster.sessions.step(SessionClosed("s3"))
    assert cluster.told(cluster.tick()) == [], "its host lives, and sends by what it has"
    node = cluster.tables.get(Node, "n3")
    assert node is not None
    effects = cluster.commit(replace(node, status=NodeStatus(state=NodeState.DOWN)))
    assert cluster.told(effects) == [("s1", ("t1",))]


def test_a_new_session_blocks_until_it_reports_its_tables() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    cluster.apply(1)
    cluster.apply(3)
    cluster.register(2, "again")
    assert cluster.apply(2) == [], "the old session is over"
    assert cluster.apply(2, session_id="again") == [("s1", ("t1",))]


def test_withdrawn_tasks_are_announced_in_each_session() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    assert [cluster.apply(number) for number in (1, 2, 3)] == [[], [], [("s1", ("t1",))]]
    assert cluster.register(1, "again") == [], "what the host follows is to be heard first"
    assert cluster.apply(1, session_id="again") == [("again", ("t1",))]


def test_a_withdrawn_task_is_announced_once_its_agent_is_back() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    cluster.apply(1)
    cluster.apply(2)
    cluster.sessions.step(SessionClosed("s1"))
    assert cluster.apply(3) == []
    cluster.register(1, "again")
    assert cluster.apply(1, session_id="again") == [("again", ("t1",))]


def test_a_new_leader_waits_for_all_nodes_again() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    cluster.sessions = Sessions(cluster.tables)
    assert cluster.register(1) == []
    assert cluster.apply(1) == [], "n2 and n3 are thought alive"
    cluster.register(2)
    cluster.apply(2)
    cluster.register(3)
    assert cluster.apply(3) == [("s1", ("t1",))]


def test_a_task_that_has_ended_is_forgotten() -> None:
    cluster = DrainingCluster()
    cluster.stop("t1")
    known = cluster.tables.get(Task, "t1")
    assert known is not None
    cluster.commit(replace(known, status=TaskStatus(TaskState.SHUTDOWN)))
    assert [cluster.apply(number) for number in (1, 2, 3)] == [[], [], []]
    assert not cluster.sessions.withdrawals.leaving
    assert not cluster.sessions.withdrawals.blockers


def test_the_task_of_a_node_without_a_session_costs_nothing_until_it_is_back() -> None:
    cluster = DrainingCluster()
    cluster.sessions.step(SessionClosed("s1"))
    cluster.stop("t1")
    assert not cluster.sessions.withdrawals.blockers
    assert [cluster.apply(2), cluster.register(1), cluster.apply(1)] == [[], [], []]
    assert cluster.apply(3) == [("s1", ("t1",))]
