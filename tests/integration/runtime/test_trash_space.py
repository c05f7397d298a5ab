"""What a short disk costs the trash: no more than is needed, and the least valuable first."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from agent.volumes.node_trash import TrashPolicy
from agent.volumes.stored_volumes import StoredVolumes
from agent.volumes.volumes import UNWRITTEN
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.waiting import cancel_and_wait
from tests.support.data.node_volumes import MIB, agent_volumes, archive, pieces, restore, write
from tests.support.faults import small_disk
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def on_20_mib(case: Callable[[StoredVolumes], Awaitable[None]]) -> Callable[[Path], None]:
    def test(tmp_path: Path) -> None:
        async def main() -> None:
            async with agent_volumes(tmp_path) as volumes:
                volumes._trash.policy = TrashPolicy(high_percent=80)
                await case(volumes)

        with small_disk.mounted(tmp_path / "volumes", "20m", options="nr_inodes=500"):
            asyncio.run(main())

    return test


async def fill(volumes: StoredVolumes, **mib: int) -> None:
    for name, size in mib.items():
        await write(volumes, name, "rows", bytes(size * MIB + 1))


async def remove(volumes: StoredVolumes, *names: str) -> list[str]:
    return [(await volumes.remove(name, volumes.uses(name))).deleted_because for name in names]


def trashed(volumes: StoredVolumes) -> list[str]:
    return [each.note.name for each in volumes._trash.folders.list()]


@on_20_mib
async def test_lesser_entries_give_way_to_a_removed_volume(volumes: StoredVolumes) -> None:
    await fill(volumes, db=5)
    await restore(volumes, "a", size=6 * MIB)
    volumes._volumes.named("data").with_name(UNWRITTEN).touch()
    await restore(volumes, "b", size=6 * MIB)
    assert await remove(volumes, "db") == [""]
    running = asyncio.create_task(volumes._trash.run())
    await wait_until_async("the eviction", lambda: trashed(volumes) == ["db"])
    await cancel_and_wait(running)


@on_20_mib
async def test_a_short_disk_keeps_the_written_files_that_a_restore_replaces(volumes: StoredVolumes) -> None:
    await fill(volumes, other=15, data=2)
    (warning,) = await volumes.restore("data", pieces(archive("a", 1)), None)
    assert "the previous files of volume data are pinned in the trash" in warning
    assert not await volumes._trash.collect()
    (entry,) = await volumes._trash.list()
    await volumes.restore_trashed("data", entry.number, volumes.uses("data"))
    assert (volumes._volumes.named("data") / "rows").stat().st_size > 2 * MIB


@on_20_mib
async def test_a_disk_that_fills_keeps_the_files_that_an_undo_needs(volumes: StoredVolumes) -> None:
    await fill(volumes, data=2)
    await restore(volumes, "a")
    volumes._trash.is_needed = lambda note: True
    await fill(volumes, other=16)
    assert not await volumes._trash.collect()
    (entry,) = await volumes._trash.list()
    with pytest.raises(FailedPrecondition, match="they are needed to undo that"):
        await volumes._trash.remove(entry)
    volumes._trash.is_needed = lambda note: False
    assert await volumes._trash.collect()


@on_20_mib
async def test_an_undo_needs_no_free_space(volumes: StoredVolumes) -> None:
    await fill(volumes, data=2)
    await restore(volumes, "a")
    volumes._trash.is_needed = lambda note: True
    with pytest.raises(OSError, match="No space left"):
        (volumes._volumes.named("data") / "loaded").write_bytes(bytes(20 * MIB))
    (entry,) = await volumes._trash.list()
    await volumes.revert("data", entry.number, volumes.uses("data"), keep=False)
    assert [each.name for each in volumes._volumes.named("data").iterdir()] == ["rows"]


@on_20_mib
async def test_a_running_deletion_counts_as_free_space(volumes: StoredVolumes) -> None:
    await fill(volumes, logs=17, db=0)
    assert await remove(volumes, "logs", "db") == ["the disk is 86 % full", ""]
    await volumes._trash.collect()
    assert trashed(volumes) == ["db"]


@on_20_mib
async def test_a_restore_that_cannot_fit_is_refused_or_names_its_cost(volumes: StoredVolumes) -> None:
    await fill(volumes, db=0)
    await remove(volumes, "db")
    with pytest.raises(InvalidArgument, match="even without the trash"):
        await volumes.restore("data", pieces(archive("a", 21 * MIB)), None, size=21 * MIB)
    assert trashed(volumes) == ["db"]
    with (
        pytest.raises(InvalidArgument, match=r"\(volume db\) was deleted"),
        volumes._trash.naming_evictions(),
    ):
        await restore(volumes, "a", size=21 * MIB)


@on_20_mib
async def test_a_restore_evicts_only_what_it_needs(volumes: StoredVolumes) -> None:
    await fill(volumes, db=0, uploads=1, logs=12)
    await remove(volumes, "db", "uploads", "logs")
    assert await volumes.free_bytes() < 10 * MIB < await volumes.free_bytes(with_trash=True)
    with volumes._trash.naming_evictions() as warnings:
        await volumes.restore("data", pieces(archive("a", 10 * MIB)), None, size=10 * MIB)
    assert (trashed(volumes), len(warnings)) == (["db", "uploads"], 1)


@on_20_mib
async def test_room_is_made_before_a_program_restores(volumes: StoredVolumes) -> None:
    await fill(volumes, db=0, uploads=1, logs=12)
    await remove(volumes, "db", "uploads", "logs")

    async def program(stage: Path) -> list[str]:
        (stage / "new").mkdir(parents=True)
        (stage / "new/rows").write_bytes(bytes(10 * MIB))
        return []

    await volumes.restore("data", program, None, size=10 * MIB)
    assert trashed(volumes) == ["db", "uploads"]


@on_20_mib
async def test_the_trash_gives_up_inodes(volumes: StoredVolumes) -> None:
    await fill(volumes, db=1, many=0, live=0)
    for name in ("many", "live"):
        for number in range(220):
            (volumes._volumes.named(name) / str(number)).touch()
        if name == "many":
            assert await remove(volumes, "db", "many") == ["", ""]
    await volumes._trash.collect()
    assert trashed(volumes) == ["db"]


@on_20_mib
async def test_a_restored_volume_has_its_replaced_files_again(volumes: StoredVolumes) -> None:
    await restore(volumes, "a", "b")
    (aside,) = await volumes.set_aside(["data"])
    await volumes.restore_trashed("data", (await volumes.remove("data", 0)).entry.number, 0)
    assert await volumes.set_aside(["data"]) == [aside]
