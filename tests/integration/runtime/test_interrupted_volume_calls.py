"""A restore that is cancelled or fails loses no files, and no call about volumes blocks the agent's event loop."""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from agent.volumes import stages
from agent.volumes.io.volume_program import VolumeFilesError, work_on_files
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import VolumeRecord
from covey.errors import CoveyError
from covey.trash.entries import TrashKind, TrashNote
from covey.trash.folders import FILES, TrashFolders
from tests.support.data.node_volumes import agent_volumes, archive, held, pieces, restore

pytestmark = pytest.mark.root


async def interrupt(call: Awaitable[object], how: str, after: str, patch: pytest.MonkeyPatch) -> None:
    """Cancel a call, or fail it as a timeout does, when the program that works on files has done the step `after`."""

    async def work(step: str, *paths: Path) -> None:
        await work_on_files(step, *paths)
        if step == after and not interrupted:
            interrupted.append(step)
            if how == "timeout":
                raise VolumeFilesError("timed out")
            running.cancel()

    interrupted = list[str]()
    patch.setattr(stages, "work_on_files", work)
    running = asyncio.ensure_future(call)
    with pytest.raises((asyncio.CancelledError, CoveyError)):
        await running
    assert interrupted


def pinned_entry(top: Path) -> int:
    (folder := top / "volumes/.left").mkdir()
    for name in ("a.1", "a.2"):
        (folder / name).touch()
    return TrashFolders(top).put(folder, FILES, TrashNote(TrashKind.ANONYMOUS, "data", pinned=True)).number


@pytest.mark.parametrize("source", ["trash", "archive"])
@pytest.mark.parametrize(
    ("how", "after"), [("cancel", "exchange"), ("cancel", "confirm"), ("timeout", "exchange")]
)
def test_a_new_volume_stays_once_it_has_the_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, source: str, how: str, after: str
) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            volumes._trash.policy = TrashPolicy(retention_ns=0)  # what is removed now is deleted at once
            if source == "trash":
                call = volumes.restore_trashed("data", pinned_entry(tmp_path), 0)
            else:
                call = volumes.restore("data", pieces(archive("a")), 0)
            await interrupt(call, how, after, monkeypatch)
            assert [each.name for each in await volumes.list()] == ["data"]
        assert held(tmp_path) == ["a"]

    asyncio.run(main())


def test_a_restore_that_is_cancelled_earlier_leaves_the_entry_and_no_volume(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            call = volumes.restore_trashed("data", pinned_entry(tmp_path), 0)
            await interrupt(call, "cancel", "tidy", monkeypatch)
            assert not await volumes.list()
        (entry,) = TrashFolders(tmp_path).list()
        assert (entry.note.pinned, sorted(os.listdir(entry.files))) == (True, ["a.1", "a.2"])

    asyncio.run(main())


def test_files_that_return_despite_a_cancellation_bring_their_labels(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await volumes.create(VolumeRecord("data", {"tier": "db"}))
            await restore(volumes, "a")
            number = (await volumes.remove("data", 0)).entry.number
            await restore(volumes, "b")
            await interrupt(volumes.restore_trashed("data", number, 0), "cancel", "exchange", monkeypatch)
            assert held(tmp_path) == ["b", "a"]
            assert [each.labels for each in await volumes.list()] == [{"tier": "db"}]

    asyncio.run(main())


def test_the_loop_runs_while_a_removal_waits_for_a_slow_disk(tmp_path: Path) -> None:
    def stall(_volume: VolumeRecord, _directory: Path) -> None:
        is_stalled.set()
        assert may_go_on.wait(10), "the loop stood still"

    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a")
            await volumes.create(VolumeRecord("slow"))
            slow = asyncio.create_task(asyncio.to_thread(volumes._records.remove, "slow", stall))
            await asyncio.to_thread(is_stalled.wait, 10)
            removal = asyncio.create_task(volumes.remove("data", 0))
            for _ in range(10):
                await asyncio.sleep(0)
            may_go_on.set()
            await slow
            assert (await removal).entry

    is_stalled, may_go_on = threading.Event(), threading.Event()
    asyncio.run(main())


def test_no_call_touches_the_disk_on_the_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def watched(name: str, call: Callable[..., Any]) -> Callable[..., Any]:
        def watch(path: object = ".", *arguments: object, **options: object) -> Any:
            if threading.current_thread() is threading.main_thread() and str(path).startswith(str(tmp_path)):
                with suppress(RuntimeError):  # no loop runs
                    on_loop.add(f"{name} {path} in {asyncio.current_task()}")
            return call(path, *arguments, **options)

        return watch

    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await volumes.create(
                VolumeRecord("bound", options={"type": "none", "o": "bind", "device": str(bound)})
            )
            for name in (
                "stat",
                "lstat",
                "statvfs",
                "open",
                "mkdir",
                "rename",
                "utime",
                "listdir",
                "scandir",
            ):
                monkeypatch.setattr(os, name, watched(name, getattr(os, name)))
            await volumes.restore("data", pieces(archive("a")), 0)
            await volumes.restore("bound", pieces(archive("a")), 0)
            await volumes.create(VolumeRecord("moved"))
            await volumes.receive("moved", pieces(archive("a")), 0, {})
            await restore(volumes, "b")
            await volumes.revert("data", (await volumes.set_aside(["data"], sizes=True))[0].id, 0)
            await volumes.restore_trashed("data", (await volumes.remove("data", 0)).entry.number, 0)
            assert [each async for each in volumes.digest("data")]
            volumes._unresumed = None  # as in a new agent
            await volumes.report()
            await volumes._trash.collect()

    on_loop = set[str]()
    (bound := tmp_path / "bound").mkdir()
    asyncio.run(main())
    assert not on_loop
