"""The files that a restore replaces: when they are set aside, brought back and deleted. On real disks."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.volumes.io.volume_files import STAGE
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import IMPORT, VolumeRecord
from agent.volumes.volumes import UNWRITTEN
from covey.errors import Conflict, InvalidArgument, NotFound, Unavailable
from tests.support.data.node_volumes import (
    MIB,
    agent_volumes,
    archive,
    bound,
    held,
    pieces,
    reported,
    restore,
)
from tests.support.faults import interrupted_restore, small_disk

pytestmark = pytest.mark.root
DAY_NS = 86_400 * 10**9


def test_all_replaced_files_are_kept_and_come_back(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a")
            assert held(tmp_path) == ["a"], "no empty copy"
            data = volumes.mountpoint(VolumeRecord("data"))
            os.chown(data, 70, 71)
            data.chmod(0o700)
            before, inode = [each async for each in volumes.digest("data")], data.stat().st_ino
            await restore(volumes, "b", "c", "d")
            assert held(tmp_path) == ["a", "b", "c", "d"]
            restored_ns = (await reported(volumes)).restored_ns
            oldest, *_ = await volumes.set_aside(["data"], sizes=True)
            assert oldest.bytes > 0
            with pytest.raises(Conflict):
                await volumes.revert("data", oldest.id, volumes.uses("data") + 1)
            assert held(tmp_path) == ["a", "b", "c", "d"]
            await volumes.revert("data", oldest.id, volumes.uses("data"))
            assert held(tmp_path) == ["b", "c", "d", "a"]
            assert [each async for each in volumes.digest("data")] == before
            assert data.stat().st_ino == inode, "containers may have mounted it"
            assert (await reported(volumes)).restored_ns > restored_ns
            copies = await volumes.set_aside(["data"])
            assert [each.cause for each in copies] == ["restore", "restore", "revert"]
            with pytest.raises(NotFound, match="no longer set aside"):
                await volumes.revert("data", oldest.id, None)
            with pytest.raises(InvalidArgument):
                await volumes.restore("data", pieces(b"cut"), None)
            await volumes.restore("data", pieces(archive("e")), None, keep=False)
            assert held(tmp_path) == ["b", "c", "d", "e"]
            await volumes.revert("data", copies[-1].id, None, keep=False)
            assert held(tmp_path) == ["b", "c", "d"]
            await volumes.remove("data", volumes.uses("data"))
        assert os.listdir(tmp_path / "volumes") == []

    asyncio.run(main())


def test_a_move_sets_aside_what_was_put_in_its_target(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await volumes.create(VolumeRecord("data"))
            for word in "ab":
                await volumes.receive("data", pieces(archive(word)), 0, {})
            assert held(tmp_path) == ["a", "b"]
            assert [each.cause for each in await volumes.set_aside(["data"])] == ["move"]

    asyncio.run(main())


def test_a_volume_with_options_keeps_nothing_whatever_its_stage_says(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            for planted in ("done", "keep-1", "away/file"):
                (tmp_path / "srv" / STAGE / planted).mkdir(parents=True)
            await volumes.create(VolumeRecord("data", options=bound(tmp_path / "srv")))
            await restore(volumes, "a", "b")
            assert sorted(os.listdir(tmp_path / "srv")) == ["b.1", "b.2"]
            assert os.listdir(tmp_path / "volumes/data") == ["volume.json"]

    asyncio.run(main())


@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["kill", pytest.param("error", marks=pytest.mark.campaign)])
@pytest.mark.parametrize(("work", "after"), [("restore", ["a", "b", "c", "d"]), ("revert", ["b", "c", "a"])])
def test_no_files_are_lost_at_any_rename(tmp_path: Path, work: str, after: list[str], fault: str) -> None:
    async def prepare() -> int:
        async with agent_volumes(tmp_path / "start") as volumes:
            await restore(volumes, "a", "b", "c")
            return (await reported(volumes)).restored_ns

    async def restart(top: Path) -> int:
        async with agent_volumes(top) as volumes:
            return (await reported(volumes)).restored_ns

    restored_ns, outcomes = asyncio.run(prepare()), list[bool]()
    (tmp_path / "start/archive").write_bytes(archive("d"))
    while True:
        step = len(outcomes) + 1
        top = shutil.copytree(tmp_path / "start", tmp_path / str(step))
        argv = [sys.executable, "-m", interrupted_restore.__name__, str(top), work, fault, str(step)]
        code = subprocess.run(argv, check=False, timeout=60).returncode
        is_hit = (top / "steps").stat().st_size >= step
        assert code == (-signal.SIGKILL if is_hit and fault == "kill" else 0)
        outcomes.append(asyncio.run(restart(top)) > restored_ns)
        assert held(top) == (after if outcomes[-1] else ["a", "b", "c"]), f"step {step}"
        assert not (top / "volumes/data/restore").exists()
        assert os.listdir(top / "volumes") == ["data"]
        if not is_hit:
            break
    assert len(outcomes) > 12
    assert (outcomes[0], outcomes[-1]) == (False, True)


def test_a_stage_stays_until_its_files_are_set_aside(tmp_path: Path) -> None:
    async def main() -> None:
        with small_disk.mounted(tmp_path / "volumes", "8m"):
            async with agent_volumes(tmp_path) as volumes:
                await restore(volumes, "a")
                with small_disk.mounted(tmp_path / "volumes/.trash", "1m"):  # nothing can be renamed to it
                    await restore(volumes, "b")
                    with pytest.raises(Unavailable, match=r"was not changed: .*, left over from a restore"):
                        await restore(volumes, "c")
            async with agent_volumes(tmp_path):
                assert held(tmp_path) == ["a", "b"]

    asyncio.run(main())


@pytest.mark.parametrize(
    ("kept_on", "gone_on"),
    [
        pytest.param([6.9], 7.1, id="right"),
        pytest.param([-365, -358.1], -357.9, id="it was a year ahead"),
        pytest.param([-365, 1, 6.9], 7.1, id="it is a year behind for a while"),
    ],
)
def test_files_expire_after_seven_days_of_any_clock(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kept_on: list[float], gone_on: float
) -> None:
    async def main() -> None:
        now_ns = time.time_ns()
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a", "b")
            for day in kept_on:
                monkeypatch.setattr(time, "time_ns", lambda day=day: now_ns + int(day * DAY_NS))
                assert not await volumes._trash.collect()
        assert held(tmp_path) == ["a", "b"]
        monkeypatch.setattr(time, "time_ns", lambda: now_ns + int(gone_on * DAY_NS))
        async with agent_volumes(tmp_path) as volumes:
            assert await volumes._trash.trim()
            assert held(tmp_path) == ["b"]

    asyncio.run(main())


def test_files_with_a_damaged_note_come_back(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a", "b")
            (copy,) = await volumes.set_aside(["data"])
            (tmp_path / f"trash/{copy.id}/note.json").write_text("{")
        async with agent_volumes(tmp_path) as volumes:
            volumes._trash.policy = TrashPolicy(retention_ns=0)
            assert not await volumes._trash.collect()
            volumes._trash.policy = TrashPolicy()
            await volumes.restore_trashed("data", copy.id, 0)
            assert held(tmp_path) == ["b", "a"]

    asyncio.run(main())


@pytest.fixture
def small(tmp_path: Path) -> Iterator[Path]:
    """A node with 20 MiB for its volumes."""
    with small_disk.mounted(tmp_path / "volumes", "20m"):
        yield tmp_path


def test_the_oldest_files_make_room_for_a_restore(small: Path) -> None:
    async def main() -> None:
        async with agent_volumes(small) as volumes:
            told = list[tuple[str, str]]()
            volumes._trash.on_evicted = lambda entry, why: told.append((entry.note.name, why))
            await restore(volumes, "a", "b", name="other", size=4 * MIB)
            await restore(volumes, "a", "b", size=3 * MIB)
            assert not told
            (volumes._volumes.named("data").with_name(UNWRITTEN)).touch()
            await restore(volumes, "c", size=7 * MIB)
            assert (held(small, "other"), held(small)) == (["b"], ["a", "b", "c"])
            assert told == [("other", "a restore needs the space")]
            with pytest.raises(InvalidArgument, match="No space left"):
                await restore(volumes, "d", size=20 * MIB)
            assert held(small) == ["c"]

    asyncio.run(main())


def test_the_oldest_files_go_while_the_disk_is_above_the_threshold(small: Path) -> None:
    async def main() -> None:
        async with agent_volumes(small) as volumes:
            told = list[str]()
            volumes._trash.policy = TrashPolicy(high_percent=50)
            volumes._trash.on_evicted = lambda _, why: told.append(why)
            await restore(volumes, "a", "b", size=4 * MIB)
            assert not await volumes._trash.collect()
            (volumes._volumes.named("data").with_name(UNWRITTEN)).touch()
            (warning,) = await volumes.restore("data", pieces(archive("c", 7 * MIB)), None)
            assert "76 % full, so the files of volume data that are set aside will be deleted" in warning
            assert not await volumes.restore("data", pieces(archive("d", 2 * MIB)), None, cause=IMPORT)
            assert await volumes._trash.collect()
            assert (held(small), told) == (["c", "d"], ["the disk is more than 50 % full"] * 2)

    asyncio.run(main())
