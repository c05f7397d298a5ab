"""How the volumes that agents report get into the store."""

import asyncio

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import PeerFault
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.objects import Cluster, VolumeLocation
from covey.v1 import assignments_pb2
from covey.v1.dispatcher_pb2 import AgentMessage
from covey.wire.codec import to_message
from manager.dispatcher.events import WriteVolumes
from manager.dispatcher.node_writes import LOCATIONS_PER_COMMIT_MAX, write_volumes
from manager.store.draft import Draft
from tests.support.data_cluster import DataCluster
from tests.support.waiting import until

from .test_dispatcher import DispatcherHarness, register, until_kind, with_dispatcher


def volumes(*names: str) -> VolumeReport:
    return VolumeReport(tuple(ReportedVolume(name, used=True) for name in names))


def says(*reports: VolumeReport) -> "asyncio.Queue[AgentMessage]":
    said = asyncio.Queue[AgentMessage]()
    said.put_nowait(register())
    for each in reports:
        said.put_nowait(AgentMessage(volume_report=to_message(each, assignments_pb2.VolumeReport)))
    return said


def test_a_report_is_stored_once_the_level_allows_it_and_only_for_its_node() -> None:
    names = [f"v{number}" for number in range(2 * LOCATIONS_PER_COMMIT_MAX + 1)]

    async def scenario(harness: DispatcherHarness) -> None:
        store = harness.store
        started = await until_kind(session := harness.session(says(volumes(*names))), "session_started")
        assert started.session_started.takes_volumes
        await until(lambda: any(each.volumes for each in harness.dispatcher.core.sessions.values()))
        assert not list(store.all(VolumeLocation))
        await store.update(lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), feature_level=3)))
        await until(lambda: len(list(store.all(VolumeLocation))) == len(names))
        stored = list(store.all(VolumeLocation))
        assert {(each.node_id, each.reported, each.used) for each in stored} == {("n1", True, True)}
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


def changes(cluster: DataCluster, report: VolumeReport) -> list[object]:
    draft = Draft(cluster.tables)
    assert not write_volumes(draft, [WriteVolumes("c", report)])
    return [change.after for change in draft.changes()]


def test_only_a_volume_that_is_known_to_be_gone_loses_its_claims() -> None:
    cluster = DataCluster()
    db = cluster.deploy_on_c()
    cluster.change(db, "replicas=0")
    cluster.run(5)
    cluster.write(lambda draft: write_volumes(draft, [WriteVolumes("c", volumes("data"))]))
    assert changes(cluster, volumes("data")) == []
    assert changes(cluster, VolumeReport(unreadable=("data",))) == []
    assert changes(cluster, VolumeReport(truncated=True)) == []
    assert changes(cluster, VolumeReport()) == [None]
