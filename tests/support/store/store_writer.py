"""A process that writes to a store and says on stdout what was acknowledged: `ready`, then `ack N` lines.

    python store_writer.py STATE COUNT [--at-once N] [--die-after N] [--plant FAULT]

The state found at the start is acknowledged too, because a reader may act on it. Transaction N puts task N and endpoint
N, so one without the other shows a torn transaction. Limits are small, so that checkpoints, snapshots and compaction
are frequent. `--plant` plants a durability bug, to show that the tests detect it.
"""

import argparse
import asyncio
import os
from pathlib import Path

from covey import errors, limits
from covey.model.objects import Endpoint, Task
from manager.raft.io import sqlite_log
from tests.support.store.disk_writer import plant
from tests.support.store.store_alone import open_alone

CLUSTER = "c1"


async def write(state: Path, count: int, at_once: int, die_after: int | None) -> None:
    """Continue from the store's current state, and acknowledge each commit."""
    store = await open_alone(state, CLUSTER)
    first = len(list(store.all(Task)))
    for n in range(first):
        os.write(1, b"ack %d\n" % n)
    os.write(1, b"ready\n")
    todo = iter(range(first, first + count))

    async def writer() -> None:
        for n in todo:
            draft = store.draft()
            payload = "x" * (n * 37 % 900 if n % 10 else 9000)
            draft.put(Task(id=f"t{n:06}", service_id=payload))
            draft.put(Endpoint(id=f"e{n:06}", task_id=f"t{n:06}"))
            await store.commit(draft.transaction())
            os.write(1, b"ack %d\n" % n)
            if n == die_after:
                os._exit(0)  # like SIGKILL, while other writes are in progress

    try:
        await asyncio.gather(*(writer() for _ in range(at_once)))
    except errors.CoveyError as error:
        os.write(1, f"failed {error}\n".encode())
        raise SystemExit(3) from None
    finally:
        await store.close()


def main() -> None:
    """Read the arguments, and write."""
    parser = argparse.ArgumentParser()
    parser.add_argument("state", type=Path)
    parser.add_argument("count", type=int)
    parser.add_argument("--at-once", type=int, default=4)
    parser.add_argument("--die-after", type=int)
    parser.add_argument("--plant")
    arguments = parser.parse_args()
    limits.log_entries_between_snapshots = 25
    limits.log_entries_kept_for_followers = 5
    sqlite_log.LOG_CHECKPOINT_BYTES = 40_000
    if arguments.plant:
        plant(arguments.plant)
    asyncio.run(write(arguments.state, arguments.count, arguments.at_once, arguments.die_after))


if __name__ == "__main__":
    main()
