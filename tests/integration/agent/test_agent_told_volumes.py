"""What the whole agent does with the volumes in its assignments. The host is a fake, but its folders are real."""

import threading
import time
from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

import covey.wire  # noqa: F401  before grpc
from agent.tasks.events import InspectVolumes, VolumesInspected
from covey import limits
from covey.model.assignments import Assignments
from covey.model.objects import MountInspection, Task, Volume
from covey.model.specs import Mount
from covey.model.states import MountKind, TaskState, VolumeState
from tests.fakes.fake_volumes import FakeVolumes
from tests.support.agents.agent_node import Node, play, registered
from tests.support.agents.fake_manager import FakeManager
from tests.support.agents.node_calls import TABLE
from tests.support.agents.task_host import full, revision, task
from tests.support.waiting import until

DATA = Volume("one", name="data")
TASK = replace(task("t1"), volume_ids=("one",))


def assigned(
    *volumes: Volume, assignees: tuple[Task, ...] = (TASK,), mounts: tuple[Mount, ...] = ()
) -> Assignments:
    message = full(
        *assignees, revisions=(revision(mounts=(Mount(MountKind.VOLUME, "data", "/data"), *mounts)),)
    )
    return replace(message, changed=replace(message.changed, volumes=volumes), has_volumes=True)


def unwritten(manager: FakeManager) -> tuple[str, ...] | None:
    inspection = manager.statuses["t1"].inspection if "t1" in manager.statuses else None
    return inspection.unwritten_targets if inspection else None


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    async def inspect(_files: object, request: InspectVolumes, *_: object) -> VolumesInspected:
        return VolumesInspected(request.task_id, inspection=MountInspection())

    monkeypatch.setattr("agent.tasks.io.action_runner.inspect_container", inspect)
    for name, value in (
        ("task_retry_delay_ms", 10),
        ("database_scan_delay_ms", 10),
        ("write_scan_period_s", 0.02),
    ):
        monkeypatch.setattr(limits, name, value)


def test_after_its_start_an_agent_mounts_no_told_volume_before_a_manager_has_spoken(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            manager.say(assigned(replace(DATA, state=VolumeState.READY)), TABLE)
            await manager.until(lambda: bool(manager.volumes and manager.volumes.faults))
            await manager.until(lambda: "t1" in manager.statuses and "vanished" in manager.statuses["t1"].err)
        async with node.agent():
            await manager.until(lambda: "no manager has confirmed volume data" in manager.statuses["t1"].err)
            assert not node.host.containers
            manager.say(assigned(DATA), TABLE)
            await manager.until(lambda: manager.state("t1") is TaskState.RUNNING)

    play(tmp_path, story)


def test_a_task_whose_volume_was_not_told_is_rejected(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            manager.say(assigned(), TABLE)
            await manager.until(lambda: manager.state("t1") is TaskState.REJECTED)
            assert not node.host.volumes

    play(tmp_path, story)


@pytest.mark.parametrize("end", ["seen", "written", "unseen", "hung"])
def test_statuses_list_the_unwritten_mounts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: str
) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            node.runtime.volumes.unwritten.add("data")  # type: ignore[attr-defined]
            manager.say(assigned(DATA, *folders, mounts=mounts), TABLE)
            await manager.until(lambda: unwritten(manager) == ("/data", "/a", "/b"))
            (tmp_path / "a/new").touch()
            await manager.until(lambda: unwritten(manager) == ("/data", "/b"))
            if end == "written":
                (tmp_path / "b/new").touch()
            elif end == "hung":
                monkeypatch.setattr(limits, "write_scan_wait_s", 0.05)
                monkeypatch.setattr("agent.tasks.io.write_watcher.is_unchanged", lambda *_: answers.wait(60))
            if end != "unseen":
                node.host.end("t1", 0)
                await manager.until(lambda: manager.state("t1").terminal)
        node.host.end("t1", 0)
        async with node.agent():
            await manager.until(lambda: manager.state("t1").terminal)
        assert unwritten(manager) == {"seen": ("/data", "/b"), "written": ("/data",)}.get(end, ())

    for name in "abc":
        (tmp_path / name).mkdir()
    mounts = tuple(Mount(MountKind.BIND, str(tmp_path / name), f"/{name}") for name in "abc")
    folders = [Volume(name, name=str(tmp_path / name), created_ns=time.time_ns() - 10**9) for name in "ab"]
    answers = threading.Event()
    try:
        play(tmp_path, story)
    finally:
        answers.set()


def test_stamps_are_raised_while_a_task_can_write_and_when_it_ends(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            writers = node.runtime.volumes.writers  # type: ignore[attr-defined]
            manager.say(
                assigned(DATA, mounts=(Mount(MountKind.VOLUME, "read", "/read", read_only=True),)), TABLE
            )
            await until(lambda: writers.count({"data"}) > 1)
            monkeypatch.setattr(limits, "volume_stamp_period_s", 3600.0)
            writers.clear()
            node.host.end("t1", 0)
            await manager.until(lambda: manager.state("t1").terminal)
            assert writers == [{"data"}]

    monkeypatch.setattr(limits, "volume_stamp_period_s", 0.02)
    play(tmp_path, story)


def test_the_scans_of_all_tasks_share_one_reading_of_the_mounts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scans = Counter[object]()

    async def find_unwritten(_: object, names: list[str], host: object) -> list[str]:
        scans[host] += 1
        return names

    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            manager.say(assigned(DATA, assignees=(TASK, replace(TASK, id="t2", slot=2))), TABLE)
            await until(lambda: 2 in scans.values())

    monkeypatch.setattr(FakeVolumes, "find_unwritten", find_unwritten)
    play(tmp_path, story)
