"""What agents are sent, and when."""

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.model.assignments import Assignments, TaskReport
from covey.model.networks.tables import NetworkTable, NetworkTableDelta
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    Endpoint,
    Meta,
    Node,
    NodeDescription,
    NodeNetworking,
    NodeTrust,
    Revision,
    RootCa,
    RootRotation,
    Service,
    Task,
    TaskStatus,
)
from covey.model.specs import ClusterSpec, EndpointSpec, PortConfig
from covey.model.states import NodeRole, NodeState, PublishMode, TaskState
from covey.option import Option
from covey.statemachine import Tick
from manager.dispatcher.events import (
    AcknowledgeStatuses,
    CheckedIn,
    CommitApplied,
    Effect,
    EndSession,
    HeartbeatReceived,
    NodeDescribed,
    Registered,
    SendKeptVolumes,
    SendMembership,
    SendPace,
    SendUpdate,
    SessionClosed,
    SignedOff,
    StartSession,
    StatusesReported,
    StatusesWritten,
    TableVersionsApplied,
    WriteNode,
    WriteStatuses,
)
from manager.dispatcher.node_writes import write_node, write_statuses
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.timeline import AssignmentTimes
from tests.support.planners.cluster_objects import change, endpoint, task, two_nodes_one_service
from tests.support.releases.later_release import redeclared

DESCRIPTION = NodeDescription(hostname="host1", data_address="192.0.2.1")


def register(
    sessions: Sessions, session_id: str, node_id: str, seen: ClusterVersion | None = None
) -> list[Effect]:
    event = Registered(session_id, node_id, "192.0.2.9", DESCRIPTION, seen or ClusterVersion())
    return [each for each in sessions.step(event) if not isinstance(each, SendKeptVolumes)]


def commit(sessions: Sessions, tables: Tables, *objects: object, now_ms: int) -> list[Effect]:
    done = change(tables, *objects)  # type: ignore[arg-type]
    return [*sessions.step(CommitApplied(done)), *sessions.step(Tick(now_ms))]


def test_a_session_starts_with_all_assignments_and_tables() -> None:
    tables = two_nodes_one_service()
    written, started, membership, assignments, table = register(Sessions(tables), "s", "n1")
    assert written == WriteNode("n1", NodeState.READY, "", "192.0.2.9", DESCRIPTION)
    assert isinstance(started, StartSession)
    assert membership == SendMembership("s", NodeRole.WORKER, ())
    assert isinstance(assignments, SendUpdate)
    assert isinstance(assignments.message, Assignments)
    changed = assignments.message.changed
    assert assignments.message.full
    assert [t.id for t in changed.tasks] == ["t1"]
    assert [r.id for r in changed.revisions] == ["r1"]
    assert [n.id for n in changed.networks] == ["net"]
    assert [e.id for e in changed.endpoints] == ["e1"]
    assert isinstance(table, SendUpdate)
    assert isinstance(table.message, NetworkTable)
    assert [(r.endpoint_id, r.vtep, r.task_name) for r in table.message.endpoints] == [
        ("e1", "192.0.2.1", "web.1.t1")
    ]
    assert [s.name for s in table.message.services] == ["web"]


def test_a_node_with_no_tasks_gets_no_tables() -> None:
    effects = register(Sessions(two_nodes_one_service()), "s", "n2")
    assert [type(e) for e in effects] == [WriteNode, StartSession, SendMembership, SendUpdate]


def test_each_delta_applies_to_the_version_sent_before() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    first = register(sessions, "s", "n1")[3]
    assert isinstance(first, SendUpdate)
    sent = commit(sessions, tables, task("t2", "n1"), endpoint("e2", "t2", "n1", "10.0.0.6"), now_ms=1000)
    assert isinstance(sent[0], SendUpdate)
    assert isinstance(sent[0].message, Assignments)
    assert sent[0].message.applies_to == first.message.version
    assert [t.id for t in sent[0].message.changed.tasks] == ["t2"]
    assert isinstance(sent[1], SendUpdate)
    assert isinstance(sent[1].message, NetworkTableDelta)
    assert [r.endpoint_id for r in sent[1].message.endpoints] == ["e2"]
    again = commit(sessions, tables, task("t3", "n1"), now_ms=2000)
    assert isinstance(again[0], SendUpdate)
    assert isinstance(again[0].message, Assignments)
    assert again[0].message.applies_to == sent[0].message.version


def test_a_node_gets_no_tables_of_networks_it_has_left() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    register(sessions, "s", "n1")
    draft = Draft(tables)
    draft.delete(Endpoint, "e1")
    sessions.step(CommitApplied(tables.commit(draft.transaction())))
    (sent,) = sessions.step(Tick(1000))
    assert isinstance(sent, SendUpdate)
    assert isinstance(sent.message, Assignments)
    assert sent.message.removed_networks == ("net",)


def test_an_agents_own_reports_are_not_sent_back() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    register(sessions, "s", "n1")
    known = tables.get(Task, "t1")
    assert known is not None
    running = replace(known, status=TaskStatus(state=TaskState.RUNNING))
    assert commit(sessions, tables, running, now_ms=1000) == []


def test_a_status_is_acknowledged_only_once_it_is_written() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    report = TaskReport("t1", TaskStatus(state=TaskState.RUNNING))
    assert sessions.step(StatusesReported("s", 7, (report,))) == ()
    assert sessions.step(Tick(1000)) == [WriteStatuses((("n1", report),), (("s", 7),))]
    assert sessions.step(StatusesWritten((("s", 7),))) == [AcknowledgeStatuses("s", 7)]


def test_a_second_session_ends_the_first() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s1", "n1")
    assert register(sessions, "s2", "n1")[0] == EndSession("s1", "the node opened another session")
    assert sessions.step(HeartbeatReceived("s1")) == ()
    assert sessions.session_id_of("n1") == "s2"


def test_removed_and_unknown_nodes_get_no_session() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    register(sessions, "s", "n2")
    draft = Draft(tables)
    draft.delete(Node, "n2")
    done = tables.commit(draft.transaction())
    assert sessions.step(CommitApplied(done)) == [EndSession("s", "the node was removed from the cluster")]
    assert register(sessions, "s3", "n2") == [EndSession("s3", "node n2 is not a member of this cluster")]


def marked_down(sessions: Sessions) -> list[tuple[int, str]]:
    return [
        (now_ms, effect.node_id)
        for now_ms in range(500, 20_000, 500)
        for effect in sessions.step(Tick(now_ms))
        if isinstance(effect, WriteNode)
    ]


def test_a_node_without_heartbeats_is_marked_down() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    # N2 was only expected: agents come back late.
    assert marked_down(sessions) == [
        (4500, "n1"),
        (15_000, "n2"),
    ]


def test_a_node_that_closes_its_connection_gets_time_to_restart_its_agent() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    sessions.step(SessionClosed("s"))
    assert marked_down(sessions)[0] == (15_000, "n1")


def test_closing_a_replaced_session_has_no_effect() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    register(sessions, "s2", "n1")
    sessions.step(SessionClosed("s"))
    assert marked_down(sessions)[0] == (4500, "n1")


def test_a_node_that_signs_off_is_marked_down_at_once() -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    write, end = sessions.step(SignedOff("n1"))
    assert isinstance(write, WriteNode)
    assert (write.node_id, write.state, write.message) == ("n1", NodeState.DOWN, "the node left the cluster")
    assert end == EndSession("s", "the node left the cluster")
    sessions.step(SessionClosed("s"))
    assert [node for _, node in marked_down(sessions)] == ["n2"]


def test_applied_versions_are_known_per_node() -> None:
    sessions = Sessions(two_nodes_one_service())
    table = register(sessions, "s", "n1")[3]
    assert isinstance(table, SendUpdate)
    sessions.step(
        TableVersionsApplied("s", (("net", table.message.version), ("other", ClusterVersion(1, 1))))
    )
    assert sessions.applied_on_nodes("net") == {"n1": table.message.version}
    assert sessions.applied_on_nodes("other") == {}


def test_a_new_leader_knows_the_configured_heartbeat_from_the_start() -> None:
    tables = two_nodes_one_service()
    (cluster,) = tables.all(Cluster)
    change(tables, replace(cluster, spec=ClusterSpec(heartbeat_period_ms=60_000)))
    sessions = Sessions(tables)
    register(sessions, "s", "n1")
    effects = sessions.step(Tick(1_000_000_000))  # the first one: clocks do not begin at 0
    assert [each for each in effects if isinstance(each, WriteNode)] == []


def test_agents_learn_each_step_of_a_rotation_of_the_root_at_once_or_when_they_connect() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    register(sessions, "s", "n1")
    (cluster,) = tables.all(Cluster)
    rotation = RootRotation(in_progress=True, step="one", next_root=RootCa(digest="new"))
    changed = change(tables, replace(cluster, root_ca=RootCa(digest="old"), root_rotation=rotation))
    trust = NodeTrust("one", ("old", "new"))
    assert list(sessions.step(CommitApplied(changed))) == [SendMembership("s", NodeRole.WORKER, (), trust)]
    assert SendMembership("t", NodeRole.WORKER, (), trust) in register(sessions, "t", "n2")


def test_a_silent_node_must_register_again_to_be_ready() -> None:
    sessions = Sessions(two_nodes_one_service())
    sessions.step(Tick(0))
    register(sessions, "s", "n1")
    effects = [effect for now_ms in range(500, 5000, 500) for effect in sessions.step(Tick(now_ms))]
    assert [e.state for e in effects if isinstance(e, WriteNode) and e.node_id == "n1"] == [NodeState.DOWN]
    assert [e.session_id for e in effects if isinstance(e, EndSession)] == ["s"]
    assert not sessions.step(HeartbeatReceived("s")), "the old connection makes nobody alive"
    assert isinstance(register(sessions, "s2", "n1")[0], WriteNode)


def test_agents_learn_allocated_port_numbers() -> None:
    tables = two_nodes_one_service()
    service, revision = tables.get(Service, "web"), tables.get(Revision, "r1")
    assert service is not None
    assert revision is not None
    asked = PortConfig(target_port=80, publish_mode=PublishMode.HOST)
    spec = replace(revision.spec, endpoint=EndpointSpec(ports=(asked,)))
    given = replace(asked, published_port=30_001)
    change(tables, replace(revision, spec=spec), replace(service, ports=(given,)))
    sent = register(Sessions(tables), "s", "n1")[3]
    assert isinstance(sent, SendUpdate)
    assert isinstance(sent.message, Assignments)
    assert sent.message.changed.revisions[0].spec.endpoint.ports == (given,)


def test_updates_of_many_nodes_are_spread_over_several_flushes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.dispatcher.sessions.FLUSH_TASKS_MAX", 1)
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    register(sessions, "s1", "n1")
    register(sessions, "s2", "n2")
    first = commit(sessions, tables, task("t8", "n1"), task("t9", "n2"), now_ms=1000)
    assert [e.session_id for e in first if isinstance(e, SendUpdate)] == ["s1"]
    assert sessions.flush_at_ms == 1000  # the rest is due at once
    sessions.step(CommitApplied(change(tables, task("t7", "n1"))))
    second = sessions.step(Tick(1001))
    assert [e.session_id for e in second if isinstance(e, SendUpdate)] == ["s2"]  # first come, first told
    third = sessions.step(Tick(1002))
    assert [e.session_id for e in third if isinstance(e, SendUpdate)] == ["s1"]
    assert sessions.flush_at_ms is None


def held_by(
    sessions: Sessions, session_id: str, *held: ClusterVersion
) -> list[NetworkTable | NetworkTableDelta]:
    """What is sent of tables to an agent that opens a session with its table of this version."""
    tables = tuple(("net", version) for version in held)
    seen = max(held, default=ClusterVersion())
    effects = sessions.step(Registered(session_id, "n1", "192.0.2.9", DESCRIPTION, seen, tables))
    sent = [each.message for each in effects if isinstance(each, SendUpdate)]
    return [each for each in sent if isinstance(each, NetworkTable | NetworkTableDelta)]


def test_an_agent_that_reconnects_gets_one_delta_with_what_it_lacks() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    (whole,) = held_by(sessions, "s1")
    assert isinstance(whole, NetworkTable)
    assert held_by(sessions, "s2", whole.version) == [], "it has it"
    for number in (2, 3):
        commit(sessions, tables, endpoint(f"e{number}", "t1", "n1", f"10.0.0.{number}"), now_ms=number * 1000)
    (both,) = held_by(sessions, "s3", whole.version)
    assert isinstance(both, NetworkTableDelta)
    assert (both.applies_to, both.version) == (whole.version, sessions.tables["net"].version)
    assert [row.endpoint_id for row in both.endpoints] == ["e2", "e3"]
    (last,) = held_by(sessions, "s4", ClusterVersion(1, both.version.index - 1))
    assert [row.endpoint_id for row in last.endpoints] == ["e3"]
    assert held_by(sessions, "s5", ClusterVersion(0, 1)) == [sessions.tables["net"]], (
        "nobody remembers that one"
    )


def test_a_node_that_rejoins_a_network_gets_the_whole_table() -> None:
    """The agent drops it with the full assignments, whatever it said it had."""
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    (whole,) = held_by(sessions, "s1")
    draft = Draft(tables)
    draft.delete(Endpoint, "e1")
    sessions.step(CommitApplied(tables.commit(draft.transaction())))
    sessions.step(Tick(1000))
    assert held_by(sessions, "s2", whole.version) == []
    again = commit(sessions, tables, endpoint("e2", "t1", "n1", "10.0.0.6"), now_ms=2000)
    assert any(isinstance(each, SendUpdate) and isinstance(each.message, NetworkTable) for each in again)


def test_the_table_of_a_network_that_all_nodes_have_left_is_forgotten() -> None:
    """Or it would be built again for each change of the services there."""
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    (whole,) = held_by(sessions, "s1")
    draft = Draft(tables)
    draft.delete(Endpoint, "e1")
    sessions.step(CommitApplied(tables.commit(draft.transaction())))
    sessions.step(Tick(1000))
    assert not sessions.tables
    commit(sessions, tables, endpoint("e2", "t1", "n1", "10.0.0.6"), now_ms=2000)
    assert held_by(sessions, "s2", whole.version) == [sessions.tables["net"]], "no deltas lead there any more"


def test_a_service_removed_before_its_commit_was_processed_leaves_nothing() -> None:
    """The store may be ahead of what is heard of its commits."""
    tables = two_nodes_one_service()
    first = tables.get(Revision, "r1")
    assert first is not None
    idle = Service(id="idle", name="idle", revision_id="r2")  # without tasks, and without a virtual address
    change(tables, idle, replace(first, id="r2", service_id="idle", meta=Meta()))
    sessions = Sessions(tables)
    (whole,) = held_by(sessions, "s1")
    assert isinstance(whole, NetworkTable)
    assert [each.name for each in whole.services] == ["idle", "web"]
    there = tables.get(Service, "idle")
    assert there is not None
    ending = change(tables, replace(there, pending_delete=True))
    draft = Draft(tables)
    draft.delete(Service, "idle")
    draft.delete(Revision, "r2")
    for each in (ending, tables.commit(draft.transaction())):
        sessions.step(CommitApplied(each))
    sessions.step(Tick(1_000))
    assert [each.name for each in sessions.tables["net"].services] == ["web"]


def test_each_field_that_an_agent_reports_is_stored_from_its_own_level_on() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    first = replace(DESCRIPTION, feature_level=FEATURE_LEVEL, boot_id="b1")
    sessions.step(Registered("s", "n1", "192.0.2.9", first, ClusterVersion()))
    latest = replace(
        first, engine_version="4", networking=NodeNetworking(encryption="kernel", without_ipv6=True)
    )
    sessions.step(NodeDescribed("s", latest))
    task = next(each for each in tables.all(Task) if each.node_id == "n1")
    report = TaskReport(task.id, TaskStatus(TaskState.FAILED, pid=7))
    stored = {}
    with redeclared(
        (NodeNetworking, "without_ipv6", Option(since=FEATURE_LEVEL)),
        (TaskStatus, "pid", Option(since=FEATURE_LEVEL)),
    ):
        for level in (OLDEST_LEVEL, FEATURE_LEVEL):
            (cluster,) = tables.all(Cluster)
            effects = commit(sessions, tables, replace(cluster, feature_level=level), now_ms=0)
            (written,) = (effect for effect in effects if isinstance(effect, WriteNode))
            draft = Draft(tables)
            write_node(draft, written)
            write_statuses(draft, [("n1", report)], AssignmentTimes(), 0)
            node, reported = draft.get(Node, "n1"), draft.get(Task, task.id)
            assert node is not None
            assert reported is not None
            stored[level] = node.description, reported.status.pid
    before = replace(latest, networking=NodeNetworking(encryption="kernel"))
    assert stored == {OLDEST_LEVEL: (before, 0), FEATURE_LEVEL: (latest, 7)}


def test_another_heartbeat_period_ends_no_session() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    sessions.step(Registered("s", "n1", "192.0.2.9", DESCRIPTION, ClusterVersion()))
    (cluster,) = tables.all(Cluster)
    changed = change(tables, replace(cluster, spec=ClusterSpec(heartbeat_period_ms=500)))
    assert sessions.step(CommitApplied(changed)) == [SendPace("s", 500, 0)]


@pytest.mark.parametrize(
    ("node_id", "session_id", "down_ms"),
    [("n1", "s", 5_000), ("n1", "", 4_500), ("n1", "old", 4_500), ("n2", "s", 4_500)],
)
def test_a_check_in_counts_only_for_the_callers_own_session(
    node_id: str, session_id: str, down_ms: int
) -> None:
    sessions = Sessions(two_nodes_one_service())
    register(sessions, "s", "n1")
    sessions.step(Tick(500))
    sessions.step(CheckedIn(node_id, session_id))
    assert marked_down(sessions) == [(down_ms, "n1"), (15_000, "n2")]


def test_a_restarted_agent_that_checks_in_gets_time_to_register_but_only_once() -> None:
    sessions, down = Sessions(two_nodes_one_service()), dict[str, int]()
    register(sessions, "s", "n1")
    sessions.step(SessionClosed("s"))
    for now_ms in range(500, 40_000, 500):
        down |= {each.node_id: now_ms for each in sessions.step(Tick(now_ms)) if isinstance(each, WriteNode)}
        sessions.step(CheckedIn("n1", ""))
    assert down == {"n1": 19_500, "n2": 15_000}
