"""Small disks that are full, read-only or broken: what the agent reports, and what the databases can still write."""

import asyncio
import fcntl
import os
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.disk_watcher import DiskWatcher
from agent.tasks.io.database import Database, SavedSession
from covey.errors import ResourceExhausted
from covey.model.objects import ClusterVersion
from manager.raft.io.sqlite_disk import SqliteDisk
from tests.support.faults.small_disk import empty, fill, mounted, run
from tests.support.store import raft_files

pytestmark = pytest.mark.root

ROOM = 512 * 1024
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


@pytest.fixture(params=["tmpfs", pytest.param("ext4", marks=pytest.mark.campaign)])
def disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    with mounted(tmp_path / "disk", "32m", request.param) as place:
        yield place


def watcher_of(state: Path, database_error: str = "") -> DiskWatcher:
    for name in ("agent", "containers", "images"):
        (state / name).mkdir(exist_ok=True)
    return DiskWatcher(state, state.parent, lambda: database_error)


def found(watcher: DiskWatcher) -> list[tuple[str, str]]:
    watcher.check()
    return [(each.kind, each.effect) for each in watcher.conditions()]


def test_a_full_disk_is_one_condition_until_there_is_clearly_room(disk: Path) -> None:
    watcher = watcher_of(disk)
    assert found(watcher) == []
    fill(disk)
    assert found(watcher) == [("disk-full", "exclude")]
    assert watcher.conditions()[0].cause == f"no space left on the disk of {disk}/agent"
    os.truncate(disk / "much", (disk / "much").stat().st_size - 1_500_000)
    assert found(watcher) == [("disk-full", "exclude")]
    empty(disk)
    assert found(watcher) == []
    assert not list((disk / "agent").iterdir())


def test_a_disk_without_inodes_and_one_that_is_read_only(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", "8m", options="nr_inodes=10") as disk:
        watcher = watcher_of(disk)
        run("mount", "-o", "remount,ro", disk)
        assert found(watcher) == [("disk-unwritable", "exclude")]
        assert "Read-only file system" in watcher.conditions()[0].cause
        run("mount", "-o", "remount,rw", disk)
        assert found(watcher) == []
        while free := os.statvfs(disk).f_ffree:
            (disk / str(free)).touch()
        assert found(watcher) == [("disk-full", "exclude")]
        assert "no inodes left" in watcher.conditions()[0].cause


@pytest.mark.campaign
def test_a_disk_with_io_errors(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", "32m", "ext4") as disk:
        watcher = watcher_of(disk)
        with (disk / "file").open("w") as file:
            fcntl.ioctl(file, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        assert found(watcher) == [("disk-unwritable", "exclude")]
        assert "Input/output error" in watcher.conditions()[0].cause


@pytest.mark.campaign
def test_a_disk_on_which_only_root_can_write_is_ranked_last(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", "96m", "ext4") as disk:
        watcher, status = watcher_of(disk), os.statvfs(disk)
        run("fallocate", "-l", str(status.f_bavail * status.f_frsize), disk / "much")
        assert found(watcher) == [("disk-low", "rank-last")]


def test_disks_that_not_every_task_needs_do_not_exclude_the_node(disk: Path) -> None:
    watcher = watcher_of(disk)
    with mounted(disk / "images", "8m") as images, mounted(disk / "manager", "8m") as manager:
        (manager / "log.db").touch()
        (images / "much").write_bytes(bytes(5 << 20))
        watcher.note_image_did_not_fit()
        assert found(watcher) == [("disk-low", "rank-last")]
        empty(images)
        assert found(watcher) == []
        fill(images)
        fill(manager)
        assert found(watcher) == [("disk-full", "rank-last"), ("disk-nearly-full", ""), ("log-disk-full", "")]


def test_a_database_that_cannot_be_written_excludes_the_node(disk: Path) -> None:
    assert found(watcher_of(disk, "disk I/O error")) == [("disk-unwritable", "exclude")]


def test_the_log_has_room_through_restarts_while_another_writer_takes_all_that_is_free(disk: Path) -> None:
    async def main() -> None:
        last = 0
        for _ in range(3):
            log = await SqliteDisk.open(disk / "manager", "c1", reserved_bytes=ROOM)
            try:
                assert len((await log.load()).entries) == last
                for _ in range(8):
                    fill(disk)
                    last += 1
                    await log.write(None, raft_files.entries(last, last))
            finally:
                await log.close()
            fill(disk)

    raft_files.run(main())


def test_the_log_uses_its_write_ahead_file_again_and_reserves_anew(disk: Path) -> None:
    async def main() -> None:
        log = await SqliteDisk.open(disk / "manager", "c1", reserved_bytes=ROOM)
        try:
            fill(disk)
            for index in range(1, 151):  # each takes at least 8 KiB of the write-ahead file
                await log.write(None, raft_files.entries(index, index))
            large = raft_files.entries(151, 151, data=bytes(4 * ROOM))
            with pytest.raises(ResourceExhausted, match="no space left"):
                await log.write(None, large)
            empty(disk)
            await log.write(None, large)
            fill(disk)
            await log.write(None, raft_files.entries(152, 152, data=bytes(ROOM // 2)))
        finally:
            await log.close()

    raft_files.run(main())


def test_the_database_of_an_agent_is_opened_and_written_on_a_full_disk(disk: Path) -> None:
    async def main() -> None:
        saved = SavedSession()
        for _ in range(2):
            database = Database(disk / "tasks.db", "c1", ROOM // 8)
            writer = asyncio.create_task(database.run())
            try:
                assert database.load().session == saved
                for _ in range(20):
                    fill(disk)
                    saved = SavedSession(ClusterVersion(1, saved.last_seen.index + 1))
                    database.put("session", "", saved)
                    await database.wait_durable(database.ticket)
            finally:
                writer.cancel()
                await asyncio.wait([writer])
                await database.close()
            fill(disk)

    raft_files.run(main())
