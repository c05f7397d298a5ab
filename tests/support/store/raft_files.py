"""Writes sample Raft files for tests, and reads them back."""

import asyncio
from collections.abc import Awaitable
from pathlib import Path

from manager.raft.entry import (
    HardState,
    PersistentState,
    RaftEntry,
    SnapshotMark,
)
from manager.raft.io.member_files import open_files, read_state
from manager.raft.io.sqlite_disk import SqliteDisk


def run(test: Awaitable[object]) -> None:
    async def bounded() -> None:
        async with asyncio.timeout(60):
            await test

    asyncio.run(bounded())


def entries(first: int, last: int, term: int = 1, data: bytes = b"x") -> list[RaftEntry]:
    return [RaftEntry(index, term, data=data + b"%d" % index) for index in range(first, last + 1)]


async def fill(
    directory: Path, *, snapshots: bool = True, size: int = 10, cluster_id: str = "c1"
) -> PersistentState:
    """Write 40 entries, and two snapshots."""
    disk = await SqliteDisk.open(directory, cluster_id)
    try:
        await disk.write(HardState(1, 7, 0), entries(1, 20, data=b"y" * size))
        await disk.write(HardState(2, 7, 20), entries(21, 40, term=2, data=b"z" * size))
        if snapshots:
            for index, term in ((15, 1), (30, 2)):
                await disk.save_snapshot(SnapshotMark(index, term), [b"chunk" * size, b"%d" % index])
            await disk.compact(20)
        return await disk.load()
    finally:
        await disk.close()


def load(directory: Path) -> PersistentState:
    files = open_files(directory, "c1")
    try:
        return read_state(files.log, files.snapshots)
    finally:
        files.close()
