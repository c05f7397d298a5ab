"""How the volumes that agents report get into the store, and which ones agents are told to keep."""

import asyncio
from collections.abc import Iterable

import pytest
from msgspec.structs import replace

from agent.tasks.kept_volumes import VolumesToKeep
from covey import limits
from covey.errors import PeerFault
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import Assignments, ReportedVolume, VolumeReport
from covey.model.objects import (
    ClusterVersion,
    Meta,
    Node,
    NodeDescription,
    Object,
    Revision,
    Service,
    Volume,
    VolumeOperation,
)
from covey.model.states import VolumeState
from covey.statemachine import Tick
from covey.v1 import assignments_pb2
from covey.v1.dispatcher_pb2 import AgentMessage, ManagerMessage
from covey.wire.codec import to_message
from manager.dispatcher.encoding import Encoder
from manager.dispatcher.events import CommitApplied, Effect, Registered, SendKeptVolumes, SendUpdate
from manager.dispatcher.node_writes import VOLUMES_PER_COMMIT_MAX
from manager.dispatcher.sessions import Sessions
from tests.support.planners.cluster_objects import change
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.dispatchers import DispatcherHarness, register, until_kind, with_dispatcher
from tests.support.waiting import until


def volumes(*names: str) -> VolumeReport:
    return VolumeReport(tuple(ReportedVolume(name, used=True) for name in names))


def says(*reports: VolumeReport) -> "asyncio.Queue[AgentMessage]":
    said = asyncio.Queue[AgentMessage]()
    said.put_nowait(register())
    for each in reports:
        said.put_nowait(AgentMessage(volume_report=to_message(each, assignments_pb2.VolumeReport)))
    return said


def test_a_report_is_stored_in_parts_and_only_for_its_node() -> None:
    names = [f"v{number}" for number in range(2 * VOLUMES_PER_COMMIT_MAX + 1)]

    async def scenario(harness: DispatcherHarness) -> None:
        store = harness.store
        started = await until_kind(session := harness.session(says(volumes(*names))), "session_started")
        assert started.session_started.takes_volumes
        await until(lambda: len(list(store.all(Volume))) == len(names))
        stored = list(store.all(Volume))
        assert {(each.home, each.is_written) for each in stored} == {("n1", True)}
        assert len({each.meta.version for each in stored}) == 3, "no log entry has all of them"
        await until_kind(session, "assignments")

    with_dispatcher(scenario)


@pytest.mark.parametrize(
    ("report", "problem"),
    [
        (volumes("../etc"), "'../etc', which is not the name of a volume"),
        (volumes(""), "not the name"),
        (VolumeReport(unreadable=("a\n",)), "not the name"),
        (volumes("a", "b", "c"), "3 volumes; the maximum is 2"),
    ],
)
def test_a_bad_report_ends_the_session(
    report: VolumeReport, problem: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "volumes_reported_max", 2)

    async def scenario(harness: DispatcherHarness) -> None:
        with pytest.raises(PeerFault, match=problem):
            await until_kind(harness.session(says(report)), "alive")

    with_dispatcher(scenario)


def start(sessions: Sessions, node_id: str) -> list[SendKeptVolumes]:
    described = NodeDescription(feature_level=FEATURE_LEVEL)
    return told(sessions.step(Registered(node_id, node_id, "", described, ClusterVersion())))


def told(effects: Iterable[Effect]) -> list[SendKeptVolumes]:
    return [each for each in effects if isinstance(each, SendKeptVolumes)]


def kept_on_c(cluster: DataCluster, messages: Iterable[SendKeptVolumes], *names: str) -> dict[str, str]:
    kept, node = VolumesToKeep(), cluster.tables.get(Node, "c")
    assert node is not None
    for each in messages:
        kept = kept.after(each.message) if each.session_id == "c" else kept
    return kept.among(names, node)


@pytest.mark.parametrize(
    ("words", "source", "kept", "others"),
    [
        ("replicas=0", "data", ["data"], ["data2", "Data"]),
        ("replicas=0", "d.{{.Task.Slot}}", ["d.1", "d.12"], ["d.", "d.1x", "dx1"]),
        ("replicas=0", "{{.Task.Slot}}0-{{.Task.Slot}}", ["10-1"], ["10-2"]),
        ("replicas=0", "{{.Service.Name}}-{{.Node.Hostname}}", ["db-c"], ["db-a"]),
        ("mode=global", "d-{{.Task.Slot}}", ["d-c"], ["d-1"]),
        ("mode=replicated-job", "d-{{.Task.Slot}}", ["d-0"], []),
        ("replicas=0", "d{{.Task.ID}}", [], ["d", "dt1"]),
    ],
)
def test_a_node_keeps_what_a_service_names(
    words: str, source: str, kept: list[str], others: list[str]
) -> None:
    cluster = DataCluster()
    cluster.only("a")
    cluster.deploy("db", words, mount(source))
    found = kept_on_c(cluster, start(Sessions(cluster.tables), "c"), *kept, *others)
    assert found == dict.fromkeys(kept, "service db uses it")


def test_a_node_is_told_of_each_change_of_what_it_keeps() -> None:
    def after(*objects: Object) -> dict[str, str]:
        messages.extend(told(sessions.step(CommitApplied(change(cluster.tables, *objects)))))
        return kept_on_c(cluster, messages, "data", "other")

    cluster = DataCluster()
    db = cluster.deploy_on_c()
    sessions, service = Sessions(cluster.tables), cluster.tables.get(Service, db)
    assert service is not None
    first = cluster.tables.get(Revision, service.revision_id)
    assert first is not None
    messages = start(sessions, "c")
    spec = replace(with_mounts(first.spec, mount("{{.Service.Labels.x}}")), labels={"x": "other"})
    assert after(replace(first, id="r2", meta=Meta(), spec=spec), replace(service, revision_id="r2")) == {
        "data": "it has data of service db",
        "other": "service db uses it",
    }
    service = cluster.tables.get(Service, db)
    assert service is not None
    assert after(replace(service, pending_delete=True)) == {}
    for fields, reason in (
        ({"state": VolumeState.OLD}, "older data"),
        ({"state": VolumeState.BUSY, "operation": VolumeOperation("m", to_node_id="a")}, "being moved"),
    ):
        assert reason in after(replace(cluster.location("c"), **fields))["data"]


def test_a_node_is_told_its_volumes_and_each_change_of_them() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    sessions, described = Sessions(cluster.tables), NodeDescription(feature_level=FEATURE_LEVEL)

    def sent(*events: object) -> list[tuple[bool, int]]:
        updates = [e.message for event in events for e in sessions.step(event) if isinstance(e, SendUpdate)]
        own = (each for each in updates if isinstance(each, Assignments))
        return [(each.has_volumes, volume.stamp) for each in own for volume in each.changed.volumes]

    volume = cluster.location("c")
    assert sent(Registered("c", "c", "", described, ClusterVersion())) == [(True, volume.stamp)]
    assert sent(CommitApplied(change(cluster.tables, replace(volume, stamp=99))), Tick(100)) == [(True, 99)]


def test_the_volumes_of_services_are_encoded_once() -> None:
    cluster = DataCluster()
    db = cluster.deploy()
    sessions, encoder = Sessions(cluster.tables), Encoder()
    a, b = (encoder.encode(start(sessions, each)[-1].message) for each in "ab")
    assert a is b
    assert len(ManagerMessage.FromString(a).named_volumes.services) == 1
    service = cluster.tables.get(Service, db)
    assert service is not None
    assert told(sessions.step(CommitApplied(change(cluster.tables, replace(service, stopped=True))))) == []
