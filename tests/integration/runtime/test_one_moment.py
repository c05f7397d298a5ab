"""What a backup reads of a volume with databases, beside real containers."""

import asyncio
import gc
import io
import mmap
import os
import tarfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.volumes.io import database_copy
from agent.volumes.io.database_copy import DatabaseCopy
from agent.volumes.node_volumes import FilesToSave
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import cancel_and_wait
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.standby_bed import data_of, files_in, start, task, volumes_of, with_agents, write
from tests.support.faults.small_disk import mounted
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root
# At any one moment, `z` has the number of `a`, or the one before. Much lies between them.
WRITER = """mkdir -p /db/in/pg; cd /db/in/pg; touch PG_VERSION; echo photo > /db/photo
for each in $(seq 300); do echo $each > m$each; done
n=1000000; while :; do n=$((n + 1)); echo $n 1<>a; echo $n 1<>z; done"""
SQLITE = b"SQLite format 3\0".ljust(4096, b"\0")


async def writing(bed: ContainerBed, *, has_standby: bool = False) -> str:
    id = await start(bed, WRITER, has_standby=has_standby)
    await wait_until_async("the writer", (data_of(bed) / "in/pg/z").exists)
    return id


def database_in(files: FilesToSave) -> Path:
    return files.staged.get("in/pg", files.directory / "in/pg")


async def goes_on(bed: ContainerBed) -> None:
    before = (data_of(bed) / "in/pg/z").read_text()
    await wait_until_async("more writes", lambda: (data_of(bed) / "in/pg/z").read_text() != before)


async def check_copies(bed: ContainerBed, *, has_standby: bool = False) -> None:
    id = await writing(bed, has_standby=has_standby)
    for _ in range(5):
        async with bed.runtime.volumes.at_one_moment("db") as files:
            await goes_on(bed)
            copied = files_in(database_in(files))
            assert (int(copied["a"]) - int(copied["z"]) in (0, 1), len(copied)) == (True, 303)
            assert (files.unsaved, (files.directory / "photo").exists()) == ("", True)
            assert (files.directory != data_of(bed)) == has_standby, "only a subvolume gets a snapshot"
    assert list(volumes_of(bed).glob(".new-*")) == []
    await bed.runtime.remove(id)


@with_agents
async def test_a_running_database_is_copied_as_of_one_moment(bed: ContainerBed) -> None:
    await check_copies(bed)


@pytest.mark.parametrize("has_standby", [False, True])
@with_agents
async def test_so_it_is_on_btrfs(a: ContainerBed, has_standby: bool) -> None:
    await check_copies(a, has_standby=has_standby)


async def archived(bed: ContainerBed, *, is_database: bool = False) -> dict[str, bytes]:
    pieces = [each async for each in bed.runtime.volumes.back_up("db", is_database=lambda: is_database)]
    with tarfile.open(fileobj=io.BytesIO(b"".join(pieces))) as archive:
        return {each.name: file.read() for each in archive if (file := archive.extractfile(each))}


@pytest.mark.parametrize("is_declared", [False, True])
@with_agents
async def test_an_archive_has_a_database_of_one_moment_or_is_refused(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, is_declared: bool
) -> None:
    id = await writing(bed)
    if is_declared:
        (data_of(bed) / "in/pg/PG_VERSION").unlink()
    for _ in range(3):
        files = await archived(bed, is_database=is_declared)
        assert int(files["./in/pg/a"]) - int(files["./in/pg/z"]) in (0, 1)
        assert (files["./photo"], len(files)) == (b"photo\n", 304 - is_declared)
    monkeypatch.setattr(limits, "backup_freeze_s", 0.001)
    with pytest.raises(FailedPrecondition, match=r"cannot be archived: .* while it is stopped"):
        await archived(bed, is_database=is_declared)
    assert list(volumes_of(bed).glob(".new-*")) == []
    await bed.runtime.remove(id)


@with_agents
async def test_a_journal_that_comes_later_is_left_out(bed: ContainerBed) -> None:
    id = await start(bed, "sleep 600", has_standby=False)
    for name in ("app.db", "dumped.db"):
        (data_of(bed) / name).write_bytes(SQLITE)
    (data_of(bed) / "app.db-wal").write_text("log")
    (data_of(bed) / "app.db-shm").symlink_to(bed.directory)
    (data_of(bed) / "other").write_bytes(bytes(4096))
    async with bed.runtime.volumes.at_one_moment("db", ["dumped.db"]) as files:
        assert sorted(files.staged) == ["app.db", "app.db-wal"]
        assert sorted(files.without) == ["app.db-journal", "app.db-shm", "dumped.db"]
    await bed.runtime.remove(id)


@with_agents
async def test_a_stopped_database_is_read_in_place_unless_it_starts(bed: ContainerBed) -> None:
    await task(bed, "touch /db/PG_VERSION", has_standby=False)
    async with bed.runtime.volumes.at_one_moment("db") as files:
        assert files == FilesToSave(data_of(bed))
    with pytest.raises(Unavailable, match="has begun to use the database"):
        async with bed.runtime.volumes.at_one_moment("db"):
            await task(bed, "true", has_standby=False)


@with_agents
async def test_a_freeze_that_runs_out_is_not_repeated_before_the_next_time(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def unsaved(next_ns: int) -> str:
        async with bed.runtime.volumes.at_one_moment("db", next_ns=next_ns) as files:
            await goes_on(bed)
            assert (list(files.without), files.directory) == (
                ["in/pg"] if files.unsaved else [],
                data_of(bed),
            )
            return files.unsaved

    id = await writing(bed)
    with monkeypatch.context() as patch:
        patch.setattr(limits, "backup_freeze_s", 0.001)
        assert "PostgreSQL at 'in/pg' is not saved, as its changes could not be copied" in await unsaved(1)
    assert [bool(await unsaved(each)) for each in (1, 0, 2)] == [True, False, False]
    await bed.runtime.remove(id)


@with_agents
async def test_a_backup_that_is_cancelled_in_its_copy_leaves_nothing(bed: ContainerBed) -> None:
    async def back_up() -> None:
        async with bed.runtime.volumes.at_one_moment("db"):
            pytest.fail("it was cancelled too late")

    id, unhandled = await writing(bed), list[object]()
    asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
    os.truncate(data_of(bed) / "in/pg/m1", 8 << 30)
    running = asyncio.create_task(back_up())
    await wait_until_async("the copy", lambda: list(volumes_of(bed).glob(".new-*/data/in/pg/m1")))
    await cancel_and_wait(running)
    del running
    await goes_on(bed)
    gc.collect()
    assert (unhandled, list(volumes_of(bed).glob(".new-*"))) == ([], [])
    await bed.runtime.remove(id)


@pytest.fixture
def small(bed: ContainerBed) -> Iterator[ContainerBed]:
    volumes_of(bed).mkdir(parents=True)
    with mounted(volumes_of(bed), "32m"):
        yield bed


@with_agents
async def test_a_database_without_room_for_its_copy_is_left_out(small: ContainerBed) -> None:
    id = await writing(small)
    write(data_of(small) / "in/pg/large", 20)
    async with small.runtime.volumes.at_one_moment("db") as files:
        assert "No space left on device; free as much space as it takes" in files.unsaved
        assert (list(files.without), files.staged) == (["in/pg"], {})
    await small.runtime.remove(id)


@with_agents
async def test_a_server_with_its_log_elsewhere_is_left_out(bed: ContainerBed) -> None:
    id = await start(bed, "sleep 600", has_standby=False)
    for name in ("PG_VERSION", "postmaster.pid"):
        (data_of(bed) / name).touch()
    (data_of(bed) / "pg_wal").symlink_to("/wal")
    async with bed.runtime.volumes.at_one_moment("db") as files:
        assert "its log or a tablespace is outside its directory" in files.unsaved
        assert files_in(files.directory) == {}
    await bed.runtime.remove(id)


@with_agents
async def test_a_writer_that_cannot_be_frozen_is_noticed(bed: ContainerBed) -> None:
    id, stop = await writing(bed), threading.Event()

    def keep_writing() -> None:
        while not stop.is_set():
            (data_of(bed) / "in/pg/m1").write_text("from the host")

    writer = asyncio.create_task(asyncio.to_thread(keep_writing))
    try:
        async with bed.runtime.volumes.at_one_moment("db") as files:
            assert "something writes to it" in files.unsaved
    finally:
        stop.set()
        await writer
    await bed.runtime.remove(id)


def test_a_copy_follows_changes_of_every_kind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def facts(top: Path) -> dict[str, object]:
        found = {str(each.relative_to(top)): (each, each.lstat()) for each in (top, *top.rglob("*"))}
        return {
            name: (e.st_mode, e.st_uid, e.st_mtime_ns, os.listxattr(path, follow_symlinks=False))
            for name, (path, e) in found.items()
        }

    monkeypatch.setattr(database_copy, "_SETTLED_NS", 0)
    volume, target, outside = tmp_path / "volume", tmp_path / "copy", tmp_path / "outside"
    for each in (volume / "gone", volume / "turns", outside):
        each.mkdir(parents=True)
        (each / "file").write_text("kept")
    (volume / "link").symlink_to(outside)
    (volume / "mapped").write_bytes(bytes(4096))
    with (volume / "holes").open("wb") as file:
        file.truncate(64 << 20)
    os.chown(volume / "holes", 999, 999)
    os.setxattr(volume / "holes", "user.kind", b"sparse")
    os.mkfifo(volume / "pipe")
    copy = DatabaseCopy(volume, ["."], target, threading.Event())
    with (volume / "mapped").open("r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[0] = 1
        copy.update()
        assert copy.is_current()
        memory[0] = 2
        assert not copy.is_current()
    (volume / "gone").rename(volume / "moved")
    (volume / "turns").rename(volume / "moved/turns")
    (volume / "link").rename(volume / "turns")
    (volume / "link").mkdir()
    (volume / "link/file").write_text("new")
    copy.update()
    assert (facts(target), files_in(target)) == (facts(volume), files_in(volume))
    assert (files_in(outside), (target / "holes").stat().st_blocks <= 8) == ({"file": "kept"}, True)
