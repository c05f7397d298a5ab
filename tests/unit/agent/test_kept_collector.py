"""The files of a one-off task are deleted only when the managers have removed it."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from agent.calls.kept_collector import KeptCollector
from agent.calls.node_events import NodeEvents
from agent.runtime.oci.io.kept_store import KeptStore
from covey.io.waiting import cancel_and_wait
from covey.model.assignments import Assignments
from covey.model.objects import ClusterVersion
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.waiting import wait_until_async


@pytest.mark.parametrize(("epoch", "copies"), [(1, 0), (2, 1)], ids=["removed", "forgotten by a restore"])
def test_files_without_a_task(tmp_path: Path, epoch: int, copies: int) -> None:
    async def test() -> None:
        runtime = FakeRuntime()
        runtime.kept = KeptStore(tmp_path / "kept", {}, runtime.volumes)
        await runtime.kept.open()
        node = SimpleNamespace(runtime=runtime, tasks=SimpleNamespace(records={}), events=NodeEvents())
        node.events.learn("db", {})
        collector = KeptCollector(node, 1)
        collector.notify()
        running = asyncio.create_task(collector.run())
        await asyncio.sleep(0)
        assert list(runtime.kept.containers) == ["db"], "no manager has spoken yet"
        collector.note_assignments(Assignments(full=True, version=ClusterVersion(epoch, 1)))
        await asyncio.sleep(0)
        assert not runtime.kept.containers
        assert (await anext(node.events.watch(1))).action == "destroy", "whoever sees it gone finds the event"
        await wait_until_async("the files to go", lambda: not any((tmp_path / "kept").iterdir()))
        await cancel_and_wait(running)

    (tmp_path / "kept/db/upper").mkdir(parents=True)
    (tmp_path / "kept/db/upper/rows").touch()
    asyncio.run(test())
    assert len(list(tmp_path.glob("kept.left-*/db/upper/rows"))) == copies
