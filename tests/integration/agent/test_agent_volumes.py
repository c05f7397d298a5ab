"""What the whole agent tells the managers of its volumes, and what it keeps for them. The host is a fake."""

import sqlite3
from contextlib import aclosing, closing
from pathlib import Path

import pytest
from msgspec.structs import replace

import covey.wire  # noqa: F401  before grpc
from agent.calls.node_events import NodeEvents
from agent.images.image_collector import ImageCollector
from agent.tasks.io.database import KEPT_VOLUMES
from agent.volumes.node_volumes import VolumeRecord
from covey import docker_json, limits
from covey.client.volumes import NodeVolume, volume_from
from covey.errors import Unavailable
from covey.model.assignments import KeptVolumes, NamedVolumes, ReportedVolume, VolumeReport, VolumeSources
from covey.model.objects import ClusterVersion, VolumeMark
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.trash.entries import TrashedFiles, TrashNote
from covey.v1.containers_pb2 import ContainerEvent
from covey.v1.images_pb2 import ReadDiskUsage
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import CreateVolume, ListVolumes, RemoveVolumes
from gateway.docker_api.events import node_event
from tests.fakes.fake_volumes import EmptyTrash, FakeVolume, FakeVolumes
from tests.support.agents.agent_node import Node, play, registered
from tests.support.agents.fake_manager import FakeManager
from tests.support.agents.node_calls import call_agent, start_task
from tests.support.agents.task_host import full
from tests.support.waiting import until

DATA = ReportedVolume("data", used=True, mark=VolumeMark(), is_written=True)


def test_volumes_are_reported_but_not_while_they_cannot_be_listed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(_: FakeVolumes) -> VolumeReport:
        raise Unavailable("the disk is broken")

    async def story(node: Node, manager: FakeManager) -> None:
        report, data = FakeVolumes.report, DATA
        monkeypatch.setattr(FakeVolumes, "report", fail)
        async with node.agent():
            await start_task(node, manager, mounts=(Mount(MountKind.VOLUME, "data", "/data"),))
            assert manager.volumes is None
            monkeypatch.setattr(FakeVolumes, "report", report)
            await manager.until(lambda: manager.volumes == VolumeReport((data,)))
            await call_agent(node, NodeCallRequest(create_volume=CreateVolume(name="new")))
            await manager.until(
                lambda: manager.volumes == VolumeReport((data, ReportedVolume("new", mark=VolumeMark())))
            )

    monkeypatch.setattr(limits, "task_retry_delay_ms", 10)
    monkeypatch.setattr(limits, "volume_scan_period_s", 3600.0)
    play(tmp_path, story)


def test_the_first_report_to_a_restored_cluster_has_the_data_that_is_there_now(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            manager.say(full())
            await manager.until(lambda: manager.volumes == VolumeReport())
            node.host.volumes["data"] = FakeVolume(VolumeRecord("data", used=True))
            manager.started, manager.volumes = replace(manager.started, version=ClusterVersion(2, 1)), None
            manager.end_sessions()
            await registered(manager, 2)
            manager.say(replace(full(), version=ClusterVersion(2, 1)))
            await manager.until(lambda: manager.volumes is not None)
            assert manager.volumes == VolumeReport((DATA,))

    monkeypatch.setattr(limits, "volume_scan_period_s", 3600.0)
    play(tmp_path, story)


def test_a_prune_keeps_what_the_managers_have_named_also_when_they_are_away(tmp_path: Path) -> None:
    async def listed(node: Node) -> list[NodeVolume]:
        (answer,) = await call_agent(node, NodeCallRequest(list_volumes=ListVolumes()))
        return [volume_from(each) for each in answer.volumes.volumes]

    async def story(node: Node, manager: FakeManager) -> None:
        async def is_told() -> bool:
            return [each.name for each in await listed(node) if each.dangling] == ["unused"]

        for name in ("data", "old", "unused"):
            node.host.volumes[name] = FakeVolume(VolumeRecord(name), name.encode())
        async with node.agent():
            await registered(manager)
            manager.say(
                KeptVolumes({"old": "it is old"}), NamedVolumes(True, (VolumeSources("s", "db", ("data",)),))
            )
            await until(is_told)
        node.managers = ()
        async with node.agent():
            await until(lambda: node.local.calls.operations)
            usage = [docker_json.volume(each, with_usage=True).UsageData for each in await listed(node)]
            assert [each.RefCount for each in usage if each] == [1, 1, 0]
            (disk,) = await call_agent(node, NodeCallRequest(read_disk_usage=ReadDiskUsage()))
            assert disk.disk_usage.volume_reclaimable_bytes == len("unused")
            (pruned,) = await call_agent(node, NodeCallRequest(remove_volumes=RemoveVolumes(named=True)))
            assert pruned.removed.names == ["unused"]
            assert dict(pruned.removed.kept) == {"data": "service db uses it", "old": "it is old"}
            await call_agent(node, NodeCallRequest(remove_volumes=RemoveVolumes(names=["data", "old"])))
            assert not node.host.volumes

    play(tmp_path, story)
    with closing(
        sqlite3.connect(tmp_path / "tasks.db")
    ) as database:  # earlier releases refuse any other new row
        assert database.execute("SELECT kind FROM rows WHERE id = ?", KEPT_VOLUMES[1:]).fetchall() == [
            ("meta",)
        ]


def test_what_is_set_aside_is_collected_after_images_and_dockers_clients_are_told(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def collect_images(_: ImageCollector, pull_failed: bool) -> bool:
        order.append("images")
        return False

    async def collect_trash(trash: EmptyTrash) -> bool:
        order.append("set aside")
        trash.on_evicted(TrashedFiles(tmp_path, 1, TrashNote(name="data"), tmp_path), "the disk is full")
        return True

    async def first(events: NodeEvents) -> ContainerEvent:
        async with aclosing(events.watch(since_ns=1)) as watched:
            return await anext(watched)

    async def story(node: Node, _: FakeManager) -> None:
        async with node.agent() as agent:
            await until(lambda: "set aside" in order)
            assert order[:2] == ["images", "set aside"]
            event = node_event(await first(agent._events), {"type": ["volume"], "volume": ["data"]})
            assert event is not None
            assert (event.Action, event.Actor.Attributes["reason"]) == (
                "remove-set-aside",
                "the disk is full",
            )

    order = list[str]()
    monkeypatch.setattr(limits, "image_collection_period_s", 0.05)
    monkeypatch.setattr(ImageCollector, "collect", collect_images)
    monkeypatch.setattr(EmptyTrash, "collect", collect_trash)
    play(tmp_path, story)
