from random import Random

import pytest
from msgspec.structs import replace

from agent.session.events import (
    ApplyAssignments,
    ApplyTable,
    CloseStream,
    DescriptionChanged,
    DropTable,
    Effect,
    MessageReceived,
    OpenStream,
    RelistVolumes,
    RemarksChanged,
    SaveSession,
    SendToManager,
    StatusChanged,
    StreamClosed,
    StreamOpened,
    TableInForce,
    TasksDropped,
    UpdateLogSubscription,
    VolumesListed,
)
from agent.session.manager_session import CONFIRM_DELAY_MS, NEVER, REGISTER_TIMEOUT_MS, ManagerSession
from agent.session.messages import (
    Alive,
    Heartbeat,
    IncomingMessage,
    LogSubscription,
    Pace,
    Register,
    SessionStarted,
    StatusAcknowledged,
    StatusReport,
    TablesApplied,
    TableVersion,
)
from covey import limits
from covey.feature_level import OLDEST_LEVEL
from covey.model.assignments import Assignments, AssignmentSet, ReportedVolume, TaskReport, VolumeReport
from covey.model.networks.tables import EndpointRow, NetworkTable, NetworkTableDelta, ServiceRow
from covey.model.objects import ClusterVersion, Network, NodeDescription, NodeNetworking, TaskStatus, Volume
from covey.model.states import EndpointState, TaskState
from covey.statemachine import Tick

ME = NodeDescription(hostname="host1")
STARTED = SessionStarted("s1", 1000, ClusterVersion(1, 10))
SET = Assignments(
    full=True, version=ClusterVersion(1, 10), changed=AssignmentSet(networks=(Network(id="net"),))
)
TABLE = NetworkTable(
    "net", ClusterVersion(1, 10), (EndpointRow("e1"), EndpointRow("e2")), (ServiceRow("web"),)
)


def new(managers: tuple[str, ...] = ("m1:2377",), last_seen: ClusterVersion = NEVER) -> ManagerSession:
    return ManagerSession(ME, managers, Random(1), last_seen)


def opened(session: ManagerSession | None = None, index: int = 10) -> ManagerSession:
    session = session or new()
    session.step(Tick(max(session.now_ms, session.dial_at_ms)))
    session.step(StreamOpened(session.number))
    session.step(MessageReceived(session.number, SessionStarted("s1", 1000, ClusterVersion(1, index))))
    return session


def hear(session: ManagerSession, message: IncomingMessage) -> list[Effect]:
    return list(session.step(MessageReceived(session.number, message)))


def report(id: str, state: TaskState = TaskState.RUNNING) -> TaskReport:
    return TaskReport(id, TaskStatus(state=state))


def sent(effects: list[Effect]) -> list[object]:
    return [e.message for e in effects if isinstance(e, SendToManager)]


def test_the_agent_connects_and_registers() -> None:
    session = new(last_seen=ClusterVersion(1, 7))
    assert session.step(Tick(0)) == (OpenStream(1, "m1:2377"),)
    assert session.step(StreamOpened(1)) == (
        SendToManager(1, Register(ME, ClusterVersion(1, 7), takes_batches=True, takes_pieces=True)),
    )


def test_heartbeats_are_sent_once_a_period() -> None:
    session = opened()
    beats = []
    for now in range(1, 5001):
        if Heartbeat() in sent(list(session.step(Tick(now)))):
            beats.append(now)
            hear(session, Alive())
    assert beats == [1000, 2000, 3000, 4000, 5000]


def test_pauses_grow_are_jittered_and_bounded() -> None:
    session, pauses = new(), []
    for _ in range(12):
        session.step(Tick(session.dial_at_ms))
        session.step(StreamClosed(session.number, "refused"))
        pauses.append(session.dial_at_ms - session.now_ms)
    assert limits.reconnect_backoff_ms_min // 2 <= pauses[0] <= limits.reconnect_backoff_ms_min
    assert limits.reconnect_backoff_ms_max // 2 <= pauses[-1] <= limits.reconnect_backoff_ms_max
    assert len(set(pauses[-5:])) > 1


def test_received_assignments_reset_the_pause() -> None:
    session = new()
    for _ in range(8):
        session.step(Tick(session.dial_at_ms))
        session.step(StreamClosed(session.number, "refused"))
    opened(session)
    hear(session, SET)
    session.step(StreamClosed(session.number, "cut"))
    assert session.dial_at_ms - session.now_ms <= limits.reconnect_backoff_ms_min


def test_it_tries_another_manager_after_a_failure() -> None:
    session = new(("m1", "m2"))
    addresses = []
    for _ in range(4):
        addresses += [e.address for e in session.step(Tick(session.dial_at_ms)) if isinstance(e, OpenStream)]
        session.step(StreamClosed(session.number, "refused"))
    assert addresses[0] != addresses[1] != addresses[2] != addresses[3]


def test_a_manager_that_does_not_answer_is_given_up() -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    (effect,) = session.step(Tick(REGISTER_TIMEOUT_MS))
    assert isinstance(effect, CloseStream)


def test_a_manager_behind_the_last_seen_version_is_refused() -> None:
    session = new(last_seen=ClusterVersion(1, 11))
    session.step(Tick(0))
    session.step(StreamOpened(1))
    (effect,) = hear(session, STARTED)
    assert isinstance(effect, CloseStream)
    assert "at version 1.10, but this node has seen 1.11" in effect.reason
    session = opened(new(last_seen=ClusterVersion(1, 10)))
    (effect,) = hear(session, Assignments(full=True, version=ClusterVersion(1, 9)))
    assert isinstance(effect, CloseStream)


def test_a_restored_cluster_of_a_higher_epoch_is_newer() -> None:
    session = new(last_seen=ClusterVersion(1, 1000))
    session.step(Tick(0))
    session.step(StreamOpened(1))
    restored = SessionStarted("s1", 1000, ClusterVersion(2, 3))
    assert not any(isinstance(e, CloseStream) for e in hear(session, restored))


@pytest.mark.parametrize(
    ("level", "is_refused"), [(0, False), (OLDEST_LEVEL - 1, True), (OLDEST_LEVEL, False)]
)
def test_a_leader_that_tells_a_too_old_level_is_left(level: int, is_refused: bool) -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    started = SessionStarted("s1", 1000, ClusterVersion(1, 1), feature_level=level)
    assert any(isinstance(e, CloseStream) for e in hear(session, started)) is is_refused


def test_fitting_assignments_are_applied_and_then_their_version_is_saved() -> None:
    session = opened()
    assert hear(session, SET) == [
        ApplyAssignments(SET),
        RelistVolumes(),
        SaveSession(ClusterVersion(1, 10), ("m1:2377",)),
    ]
    fitting = Assignments(applies_to=ClusterVersion(1, 10), version=ClusterVersion(1, 12))
    assert hear(session, fitting) == [
        ApplyAssignments(fitting),
        SaveSession(ClusterVersion(1, 12), ("m1:2377",)),
    ]
    (effect,) = hear(session, Assignments(applies_to=ClusterVersion(1, 11), version=ClusterVersion(1, 13)))
    assert isinstance(effect, CloseStream)


def test_a_delta_before_complete_assignments_ends_the_session() -> None:
    (effect,) = hear(opened(), Assignments(version=ClusterVersion(1, 11)))
    assert isinstance(effect, CloseStream)


def test_messages_before_session_started_end_the_session() -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    (effect,) = hear(session, SET)
    assert isinstance(effect, CloseStream)


def test_events_of_old_streams_are_ignored() -> None:
    session = opened()
    session.step(StreamClosed(1, "cut"))
    assert session.step(MessageReceived(1, SET)) == ()
    session.step(Tick(session.dial_at_ms))
    assert session.step(MessageReceived(1, SET)) == ()
    assert session.step(StreamClosed(1, "again")) == ()


def test_tables_are_kept_changed_and_dropped() -> None:
    session = opened()
    hear(session, SET)
    assert ApplyTable(TABLE) in hear(session, TABLE)
    delta = NetworkTableDelta(
        "net", ClusterVersion(1, 10), ClusterVersion(1, 11), (EndpointRow("e3"),), ("e1",), (), ("web",)
    )
    table = NetworkTable("net", ClusterVersion(1, 11), (EndpointRow("e2"), EndpointRow("e3")), ())
    assert hear(session, delta) == [
        ApplyTable(table, delta),
        SaveSession(ClusterVersion(1, 11), ("m1:2377",)),
    ]
    (effect,) = hear(session, delta)
    assert isinstance(effect, CloseStream)

    session = opened(session, 12)
    effects = hear(session, Assignments(full=True, version=ClusterVersion(1, 12)))
    assert DropTable("net") in effects
    assert session.tables == {}


def test_tables_of_unassigned_networks_are_ignored() -> None:
    session = opened()
    hear(session, SET)
    hear(session, TABLE)
    hear(
        session,
        Assignments(
            applies_to=ClusterVersion(1, 10), version=ClusterVersion(1, 11), removed_networks=("net",)
        ),
    )
    late = NetworkTableDelta("net", ClusterVersion(1, 10), ClusterVersion(1, 11))
    assert hear(session, late) == hear(session, TABLE) == []
    assert session.tables == {}


def test_tables_in_force_are_reported_to_each_new_manager() -> None:
    session = opened()
    hear(session, SET)
    hear(session, TABLE)
    told = TablesApplied((TableVersion("net", ClusterVersion(1, 10)),))
    assert told in sent(list(session.step(TableInForce("net", ClusterVersion(1, 10)))))
    session.step(StreamClosed(session.number, "cut"))
    session.step(Tick(session.dial_at_ms))
    session.step(StreamOpened(session.number))
    assert told in sent(hear(session, STARTED))


def test_in_a_large_cluster_tables_that_change_together_are_confirmed_together() -> None:
    session, version, ids = opened(), ClusterVersion(1, 10), ("a", "b", "c")
    hear(session, Pace(2_000, 2_500))
    hear(session, replace(SET, changed=AssignmentSet(networks=tuple(Network(id=id) for id in ids))))
    for id in ids:
        hear(session, NetworkTable(id, version, (EndpointRow("e", state=EndpointState.DRAINING),)))
        assert sent([*session.step(TableInForce(id, version)), *session.step(Tick(0))]) == []
    assert session.wake_ms == CONFIRM_DELAY_MS
    confirmed = TablesApplied(tuple(TableVersion(id, version) for id in ids))
    assert sent(list(session.step(Tick(CONFIRM_DELAY_MS)))) == [confirmed]
    assert session.wake_ms == session.heartbeat_at_ms


def test_statuses_are_batched_and_only_a_tasks_newest_is_sent() -> None:
    session = opened()
    session.step(StatusChanged(report("t1", TaskState.STARTING)))
    session.step(StatusChanged(report("t2")))
    session.step(StatusChanged(report("t1")))
    assert sent(list(session.step(Tick(limits.status_batch_ms - 1)))) == []
    (message,) = sent(list(session.step(Tick(limits.status_batch_ms))))
    assert message == StatusReport(1, (report("t1"), report("t2")))


def test_unacknowledged_statuses_are_sent_again_unless_there_is_a_newer_one() -> None:
    session = opened()
    for id in ("t1", "t2", "t3"):
        session.step(StatusChanged(report(id)))
        session.step(Tick(session.now_ms + limits.status_batch_ms))
    hear(session, StatusAcknowledged(1))
    session.step(StatusChanged(report("t3", TaskState.FAILED)))
    session.step(StreamClosed(session.number, "cut"))
    session.step(Tick(session.dial_at_ms))
    session.step(StreamOpened(session.number))
    messages = sent(hear(session, STARTED))
    messages += sent(list(session.step(Tick(session.now_ms + limits.status_batch_ms))))
    assert StatusReport(1, (report("t2"), report("t3", TaskState.FAILED))) in messages


def test_unacknowledged_reports_are_limited() -> None:
    session = opened()
    for n in range(3 * limits.status_reports_in_flight_max):
        session.step(StatusChanged(report(f"t{n}")))
        session.step(Tick(session.now_ms + limits.status_batch_ms))
    assert len(session.outbox.sent) == limits.status_reports_in_flight_max
    hear(session, StatusAcknowledged(limits.status_reports_in_flight_max))
    session.step(Tick(session.now_ms + limits.status_batch_ms))
    hear(session, StatusAcknowledged(session.outbox.sequence))
    assert session.outbox.empty


def test_statuses_of_removed_tasks_are_not_sent() -> None:
    session = opened()
    session.step(StatusChanged(report("t1")))
    session.step(TasksDropped(("t1",)))
    assert session.outbox.empty


def test_a_changed_description_is_sent() -> None:
    session = opened()
    changed = NodeDescription(hostname="host2")
    assert session.step(DescriptionChanged(changed)) == (SendToManager(1, changed),)
    assert session.step(DescriptionChanged(changed)) == ()


def test_a_change_during_the_registration_is_sent_afterwards() -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    changed = NodeDescription(hostname="host2")
    assert session.step(DescriptionChanged(changed)) == ()
    assert SendToManager(1, changed) in hear(session, SessionStarted("s1", 1000, ClusterVersion(1, 10)))
    assert session.step(DescriptionChanged(changed)) == ()
    again = opened(new())
    assert not [each for each in hear(again, StatusAcknowledged(0)) if isinstance(each, SendToManager)]


def test_network_problems_are_added_to_those_found_at_the_start() -> None:
    tried = NodeNetworking(keeps_client_address=True, remarks=("no egress hook",))
    session = ManagerSession(NodeDescription(hostname="host1", networking=tried), ("m1:2377",), Random(1))
    # Nobody hears it yet.
    assert session.step(RemarksChanged(("warning (route): 10.0.0.0/8 over vpn0",))) == ()
    said = session.description.networking
    assert said.keeps_client_address
    assert said.remarks == ("no egress hook", "warning (route): 10.0.0.0/8 over vpn0")
    session.step(RemarksChanged(("x" * 10_000,) * 100))
    assert len(session.description.networking.remarks) == limits.node_remarks_max
    session.step(RemarksChanged((), ("eth0", "eth1")))
    assert session.description.networking == replace(tried, interfaces=("eth0", "eth1"))
    session.step(RemarksChanged(()))
    assert session.description.networking == tried


def test_the_list_of_managers_is_taken_over() -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    effects = hear(session, SessionStarted("s", 1000, ClusterVersion(1, 1), ("m1:2377", "m2:2377")))
    assert SaveSession(ClusterVersion(), ("m1:2377", "m2:2377")) in effects


def test_log_subscriptions_are_passed_on() -> None:
    wanted = LogSubscription("l1", ("t1",))
    assert hear(opened(), wanted) == [UpdateLogSubscription(wanted)]


@pytest.mark.parametrize("period_ms", [0, -5, 1])
def test_the_heartbeat_period_has_a_minimum(period_ms: int) -> None:
    session = new()
    session.step(Tick(0))
    session.step(StreamOpened(1))
    hear(session, SessionStarted("s", period_ms, ClusterVersion(1, 1)))
    assert session.period_ms >= limits.heartbeat_period_ms_min


def listed(session: ManagerSession, report: VolumeReport, round: int | None = None) -> list[object]:
    return sent(list(session.step(VolumesListed(report, round))))


def test_each_manager_gets_only_listings_that_began_after_its_assignments() -> None:
    session, one, two = new(), VolumeReport((ReportedVolume("data"),)), VolumeReport()
    for _ in range(2):
        early = opened(session).listing_round
        assert listed(session, one, early) == []
        assert RelistVolumes() in hear(session, SET)
        assert listed(session, one, early) == []
        assert [listed(session, each) for each in (one, one, two, one)] == [[one], [], [two], [one]]
        session.step(StreamClosed(session.number, "gone"))


def test_a_change_of_the_told_volumes_has_a_report_repeated_unless_it_is_only_a_stamp() -> None:
    def repeats(*volumes: Volume, removed: tuple[str, ...] = ()) -> bool:
        changed = AssignmentSet(volumes=volumes)
        message = Assignments(
            False, SET.version, SET.version, changed, removed_volumes=removed, has_volumes=True
        )
        assert RelistVolumes() in hear(session, message)
        return bool(listed(session, VolumeReport()))

    session, volume = opened(), Volume("one", name="data")
    hear(session, SET)
    assert listed(session, VolumeReport())
    assert repeats(), "the cluster has begun to store volumes"
    assert repeats(volume)
    assert not repeats(replace(volume, stamp=1))
    assert repeats(replace(volume, stamp=1, origin="other"))
    assert repeats(removed=("one",))
