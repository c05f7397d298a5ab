"""A process that applies the operations of `disk_script.py` to a Raft disk, and reports acknowledgements on stdout.

    python disk_writer.py DIRECTORY COUNT [--seed N] [--at-once N] [--die-after N] [--plant FAULT]
    python disk_writer.py DIRECTORY COUNT --recover

`ack N` means that operation N is durable. The state found at the start is acknowledged too, because a reader may act on
it. Limits are small, so that checkpoints are frequent. `--plant` plants a durability bug, to show that the tests detect
it.
"""

import argparse
import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

from covey import errors
from manager.raft.io import database, files, keys, snapshots, sqlite_disk, sqlite_log
from manager.raft.io import sqlite_log as sqlite_log_module
from manager.raft.io.recovery import force_single_member
from manager.raft.io.sqlite_disk import SqliteDisk
from tests.support.store.disk_script import CLUSTER, carry_out, look, place_of, script


def plant(fault: str) -> None:
    """Plant a durability bug."""
    if fault in {"synchronous=OFF", "synchronous=NORMAL"}:
        original = sqlite_log.SqliteLog._open

        def opened(self: sqlite_log.SqliteLog, cluster_id: str, copy_of: int) -> None:
            original(self, cluster_id, copy_of)
            self.database.execute(f"PRAGMA {fault}")

        sqlite_log.SqliteLog._open = opened  # type: ignore[method-assign]
    elif fault == "unsynced snapshots":
        snapshots.os = SimpleNamespace(**{**vars(os), "fsync": lambda descriptor: None})  # type: ignore[attr-defined]
    elif fault == "unsynced key":
        original_write = files.write_file

        def write_file(path: Path, data: bytes) -> None:
            files.os = SimpleNamespace(**{**vars(os), "fsync": lambda descriptor: None})  # type: ignore[attr-defined]
            original_write(path, data)
            files.os = os  # type: ignore[attr-defined]

        keys.write_file = write_file  # type: ignore[attr-defined]
    elif fault == "unsynced directories":
        for module in (files, database, snapshots):
            module.sync_directory = lambda path: None  # type: ignore[attr-defined]
    elif fault == "installed before the log is empty":
        reset = sqlite_log.SqliteLog.reset
        sqlite_log.SqliteLog.reset = lambda self, mark, hard_state: None  # type: ignore[method-assign]
        promote = snapshots.SnapshotFiles.promote

        def promoted(self: snapshots.SnapshotFiles, index: int) -> None:
            mark = self.staged()
            promote(self, index)
            assert mark is not None
            reset(opened_log[0], mark, None)

        opened_log: list[sqlite_log.SqliteLog] = []
        init = sqlite_log.SqliteLog._open

        def remember(self: sqlite_log.SqliteLog, cluster_id: str, copy_of: int) -> None:
            init(self, cluster_id, copy_of)
            opened_log[:] = [self]

        sqlite_log.SqliteLog._open = remember  # type: ignore[method-assign]
        snapshots.SnapshotFiles.promote = promoted  # type: ignore[method-assign]
    else:
        raise SystemExit(f"unknown fault: {fault}")


async def work(directory: Path, count: int, seed: int, at_once: int, die_after: int | None) -> None:
    """Continue the script from the disk's current state, and acknowledge each operation."""
    operations, views = script(seed, count)
    disk = await SqliteDisk.open(directory, CLUSTER)
    position = place_of(await look(disk), views)
    assert position >= 0, "the disk has one of the script's states"
    os.write(1, b"ack %d\nready\n" % position)
    if position < count and operations[position].kind == "install":
        position -= 1  # a staged snapshot does not survive a restart
    try:
        while position < count:
            # As in a real member, only writes are concurrent.
            group = 1
            while (
                group < at_once and position + group < count and operations[position + group].kind == "write"
            ):
                group += 1
            if operations[position].kind != "write":
                group = 1
            tasks = [asyncio.create_task(carry_out(disk, operations[position + n])) for n in range(group)]
            for task in tasks:
                await task
                position += 1
                os.write(1, b"ack %d\n" % position)
                if position == die_after:
                    os._exit(0)  # like SIGKILL, while other writes are in progress
    except errors.CoveyError as error:
        os.write(1, f"failed {error}\n".encode())
        raise SystemExit(3) from None
    finally:
        await disk.close()


def main() -> None:
    """Read the arguments, and write."""
    parser = argparse.ArgumentParser()
    parser.add_argument("directory", type=Path)
    parser.add_argument("count", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--at-once", type=int, default=4)
    parser.add_argument("--die-after", type=int)
    parser.add_argument("--plant")
    parser.add_argument("--recover", action="store_true")
    arguments = parser.parse_args()
    sqlite_log_module.LOG_CHECKPOINT_BYTES = 40_000
    sqlite_disk.LOG_GROUP_BYTES_MAX = 100_000
    if arguments.plant:
        plant(arguments.plant)
    if arguments.recover:
        force_single_member(arguments.directory, CLUSTER, node_id="node1", address="10.0.0.1:2377")
        os.write(1, b"ack 61\n")
    else:
        seed, at_once = arguments.seed, arguments.at_once
        asyncio.run(work(arguments.directory, arguments.count, seed, at_once, arguments.die_after))


if __name__ == "__main__":
    main()
