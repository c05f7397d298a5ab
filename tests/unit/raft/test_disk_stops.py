"""What stops a manager's disk, or must not: refused writes, crashes half way, and writers that give up."""

import asyncio
import contextlib
import itertools
import resource
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from covey import errors
from covey.errors import LogFailed
from manager.raft.entry import (
    EntryKind,
    HardState,
    RaftEntry,
    SnapshotMark,
)
from manager.raft.io.keys import DataKey
from manager.raft.io.snapshots import SnapshotFiles
from manager.raft.io.sqlite_disk import LOG_GROUP_BYTES_MAX, SqliteDisk
from tests.support.store.raft_files import entries, load, run
from tests.support.waiting import wait_until


def test_a_directory_that_cannot_be_synced_stops_the_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing(path: Path) -> None:
        raise OSError(5, "Input/output error")

    async def test() -> None:
        disk = await SqliteDisk.open(tmp_path, "c1")
        await disk.write(None, entries(1, 3))
        monkeypatch.setattr("manager.raft.io.snapshots.sync_directory", failing)
        with pytest.raises(LogFailed, match=r"cannot make the name of .* durable"):
            await disk.save_snapshot(SnapshotMark(3, 1), [])
        for call in (disk.write(HardState(2), []), disk.compact(1), disk.load()):
            with pytest.raises(LogFailed, match="restart the manager"):
                await call  # type: ignore[misc]
        await disk.close()

    run(test())


def test_an_installation_that_fails_half_way_is_finished_at_the_next_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def leaders() -> AsyncIterator[bytes]:
        yield b"the leader's"

    def failing(self: SnapshotFiles, index: int) -> None:
        raise OSError(5, "Input/output error")

    async def test() -> None:
        mark = SnapshotMark(50, 4)
        disk = await SqliteDisk.open(tmp_path, "c1")
        await disk.write(HardState(3, 7), entries(1, 9))
        await disk.stage_snapshot(mark, leaders())
        with monkeypatch.context() as patched:
            patched.setattr(SnapshotFiles, "promote", failing)
            with pytest.raises(LogFailed, match="restart the manager to complete the operation"):
                await disk.install_snapshot(mark, HardState(4))
            with pytest.raises(LogFailed, match="restart the manager"):
                await disk.write(HardState(5), [])
        await disk.close()
        disk = await SqliteDisk.open(tmp_path, "c1")
        stored = await disk.load()
        assert (stored.hard_state, stored.snapshot, stored.entries) == (HardState(4), mark, ())
        found = await disk.newest_snapshot()
        assert found is not None
        assert list(found.chunks) == [b"the leader's"]
        await disk.close()

    run(test())


def test_what_continues_a_refused_write_is_refused_like_it(tmp_path: Path) -> None:
    async def test() -> None:
        disk = await SqliteDisk.open(tmp_path, "c1")
        await disk.write(HardState(1), entries(1, 3))
        pages = disk._sqlite_log.database.execute("PRAGMA page_count").fetchone()[0]
        disk._sqlite_log.database.execute(f"PRAGMA max_page_count = {pages}")
        large = LOG_GROUP_BYTES_MAX  # so that the writes share no transaction
        outcomes = await asyncio.gather(
            disk.write(HardState(2), [RaftEntry(4, 2, data=bytes(large))]),
            disk.write(None, [RaftEntry(5, 2, data=b"x")]),
            disk.write(None, [RaftEntry(6, 2, EntryKind.NOTHING)]),
            return_exceptions=True,
        )
        assert [type(outcome) for outcome in outcomes] == [errors.ResourceExhausted] * 3
        stored = await disk.load()
        assert (stored.hard_state, len(stored.entries)) == (HardState(1), 3)
        disk._sqlite_log.database.execute("PRAGMA max_page_count = 1000000")
        await disk.write(HardState(2), entries(4, 6, term=2))
        assert len((await disk.load()).entries) == 6
        await disk.close()

    run(test())


def test_a_write_whose_writer_gave_up_is_still_written_in_its_place(tmp_path: Path) -> None:
    async def test() -> None:
        disk = await SqliteDisk.open(tmp_path, "c1")
        writes = [asyncio.create_task(disk.write(None, entries(n, n))) for n in range(1, 30)]
        await asyncio.sleep(0)
        writes[3].cancel()
        await asyncio.wait(writes)
        await disk.close()

    run(test())
    assert load(tmp_path).entries == tuple(entries(1, 29))


def test_everything_at_once_leaves_what_was_acknowledged(tmp_path: Path) -> None:
    async def test() -> list[RaftEntry]:
        disk = await SqliteDisk.open(tmp_path, "c1")
        written = list[RaftEntry]()

        async def write() -> None:
            while len(written) < 600:
                batch = entries(len(written) + 1, len(written) + 3)
                await disk.write(HardState(1, 7, len(written)), batch)
                written.extend(batch)

        async def snapshot() -> None:
            while len(written) < 600:
                if index := len(written):
                    await disk.save_snapshot(SnapshotMark(index, 1), [b"%d" % index] * 50)
                    await disk.compact(index - 20)
                await asyncio.sleep(0)

        async def read() -> None:
            while len(written) < 600:
                found = await disk.newest_snapshot()
                if found is not None:
                    index = found.mark.index
                    with contextlib.suppress(
                        errors.Unavailable
                    ):  # forgotten meanwhile: two newer ones are there
                        assert await asyncio.to_thread(list, found.chunks) == [b"%d" % index] * 50
                await disk.load()

        await asyncio.gather(write(), snapshot(), read())
        await disk.close()
        return written

    async def bounded() -> list[RaftEntry]:
        async with asyncio.timeout(60):
            return await test()

    written = asyncio.run(bounded())
    stored = load(tmp_path)
    assert 0 < stored.kept_after.index <= stored.snapshot.index <= 600
    assert stored.entries == tuple(written[stored.kept_after.index :])


def test_staging_that_is_cancelled_leaves_nothing(tmp_path: Path) -> None:
    async def test() -> None:
        async def endless() -> AsyncIterator[bytes]:
            while True:
                yield b"x" * 1000
                await asyncio.sleep(0)

        disk = await SqliteDisk.open(tmp_path, "c1")
        staging = asyncio.create_task(disk.stage_snapshot(SnapshotMark(9, 1), endless()))
        await asyncio.sleep(0)
        wait_until(
            "the file, while the event loop is blocked", lambda: list((tmp_path / "snapshots").iterdir())
        )
        staging.cancel()
        await asyncio.wait([staging])
        await disk.close()
        assert not list((tmp_path / "snapshots").iterdir())

    run(test())


def test_what_the_kernel_refuses_to_write_is_refused_and_the_log_goes_on(tmp_path: Path) -> None:
    """A limit on the size of files stands in for a quota: for sqlite both are I/O errors, not a full disk."""

    async def test() -> None:
        disk = await SqliteDisk.open(tmp_path, "c1")
        await disk.write(HardState(1), entries(1, 2))
        before = resource.getrlimit(resource.RLIMIT_FSIZE)
        resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, before[1]))
        try:
            for _ in range(2):
                with pytest.raises(errors.ResourceExhausted, match=r"cannot write .*log\.db.*quota"):
                    await disk.write(HardState(2), entries(3, 3, data=bytes(200_000)))
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, before)
        assert list((await disk.load()).entries) == entries(1, 2)
        await disk.write(HardState(3), entries(3, 4))
        await disk.close()
        disk = await SqliteDisk.open(tmp_path, "c1")
        stored = await disk.load()
        assert (stored.hard_state, list(stored.entries)) == (HardState(3), entries(1, 4))
        await disk.close()

    run(test())


@pytest.mark.parametrize("opened", [0, 1], ids=["before its header", "before its chunks"])
def test_a_snapshot_that_is_replaced_while_it_is_checked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, opened: int
) -> None:
    files, open_file, calls = SnapshotFiles(tmp_path, "c1", DataKey(bytes(32))), Path.open, itertools.count()
    files.save(SnapshotMark(1, 1), [b"old"])

    def open_late(path: Path, *arguments: str):
        if next(calls) == opened:
            for index in (2, 3):
                files.save(SnapshotMark(index, 1), [b"new"])
            files.forget_old()
        return open_file(path, *arguments)

    monkeypatch.setattr(Path, "open", open_late)
    assert files.newest().mark.index == 3
