"""The files of a one-off task go to the trash only when the managers have removed or forgotten it."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from agent.calls.kept_collector import KeptCollector
from agent.calls.node_events import NodeEvents
from agent.runtime.oci.io.kept_store import KeptStore
from agent.volumes.io.trash import Trash
from agent.volumes.node_trash import TrashPolicy
from covey.io.waiting import cancel_and_wait
from covey.model.assignments import Assignments
from covey.model.objects import ClusterVersion, Task
from covey.trash.folders import TrashFolders
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.waiting import wait_until_async

TASK = Task(id="t1", service_id="db")


@asynccontextmanager
async def agent(
    state: Path, epoch: int, *tasks: Task
) -> AsyncIterator[tuple[KeptCollector, SimpleNamespace]]:
    runtime = FakeRuntime()
    runtime.kept = KeptStore(state / "kept", {}, runtime.volumes, Trash(state, TrashPolicy(high_percent=100)))
    await runtime.kept.open()
    records = {each.id: SimpleNamespace(task=each) for each in tasks}
    node = SimpleNamespace(runtime=runtime, tasks=SimpleNamespace(records=records), events=NodeEvents())
    node.events.learn("db", {})
    collector = KeptCollector(node, epoch)
    running = asyncio.create_task(collector.run())
    yield collector, node
    await cancel_and_wait(running)


def assignments(epoch: int, *tasks: Task) -> Assignments:
    changed = replace(Assignments().changed, tasks=tasks)
    return Assignments(full=True, version=ClusterVersion(epoch, 1), changed=changed)


@pytest.mark.parametrize(("epoch", "cause", "pinned"), [(1, "remove", False), (2, "cluster-restore", True)])
def test_files_without_a_task_after_a_restart(tmp_path: Path, epoch: int, cause: str, pinned: bool) -> None:
    async def test() -> None:
        async with agent(tmp_path, 1, TASK) as (collector, _):
            collector.note_assignments(assignments(1, TASK))
            await wait_until_async("its record", (tmp_path / "kept/db/kept.json").exists)
            collector.note_assignments(assignments(epoch))  # the agent ends while the container is stopping
        async with agent(tmp_path, epoch) as (collector, node):
            collector.notify()
            await asyncio.sleep(0)
            assert list(node.runtime.kept.containers) == ["db"], "no manager has spoken yet"
            collector.note_assignments(assignments(epoch))
            await asyncio.sleep(0)
            assert not node.runtime.kept.containers
            assert (await anext(node.events.watch(1))).action == "destroy", (
                "whoever sees it gone finds the event"
            )
            await wait_until_async("the files to go", lambda: not any((tmp_path / "kept").iterdir()))

    (tmp_path / "kept/db/upper").mkdir(parents=True)
    (tmp_path / "kept/db/upper/rows").touch()
    asyncio.run(test())
    (entry,) = TrashFolders(tmp_path).list()
    assert (entry.note.cause, entry.note.pinned, (entry.files / "rows").exists()) == (cause, pinned, True)
