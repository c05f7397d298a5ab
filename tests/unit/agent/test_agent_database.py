import asyncio
import shutil
import sqlite3
from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path
from random import Random

import msgspec
import pytest

from agent.tasks.events import SavedTaskState
from agent.tasks.io.database import Database, SavedAgentState, SavedSession
from covey.errors import Corrupt, FailedPrecondition, Unavailable
from covey.model.networks.tables import NetworkTable
from covey.model.objects import ClusterVersion, TaskStatus
from covey.model.states import TaskState
from tests.support.agents.task_host import NETWORK, endpoint, revision, task
from tests.support.runs.campaign import in_campaign
from tests.support.waiting import wait_until_async


def using(path: Path, body: Callable[[Database], Awaitable[None]]) -> SavedAgentState:
    """Run `body` with a database while its writer is running; returns what was loaded."""

    async def main() -> SavedAgentState:
        database = Database(path, "c1")
        try:
            stored = database.load()
            writer = asyncio.create_task(database.run())
            try:
                async with asyncio.timeout(30):
                    await body(database)
            finally:
                writer.cancel()
                await asyncio.gather(writer, return_exceptions=True)
        finally:
            await database.close()
        return stored

    return asyncio.run(main())


async def nothing(database: Database) -> None:
    pass


def test_durable_rows_are_restored(tmp_path: Path) -> None:
    async def fill(database: Database) -> None:
        database.put("task", "t1", task("t1"))
        database.put("task", "t2", task("t2"))
        database.put("revision", "r1", revision())
        database.put("network", "net", NETWORK)
        database.put("endpoint", "e", endpoint("t1"))
        database.put(
            "local", "t1", SavedTaskState(TaskStatus(state=TaskState.RUNNING, exit_code=0), "/netns/t1")
        )
        database.put("table", "net", NetworkTable("net", ClusterVersion(1, 2)))
        database.put("session", "", SavedSession(ClusterVersion(1, 2), ("m1",)))
        database.put("task", "t2", None)
        await database.wait_durable(database.ticket)

    path = tmp_path / "agent" / "tasks.db"
    assert using(path, fill).assigned.tasks == ()
    stored = using(path, nothing)
    assert stored.assigned.tasks == (task("t1"),)
    assert stored.assigned.revisions == (revision(),)
    assert stored.assigned.networks == (NETWORK,)
    assert stored.assigned.endpoints == (endpoint("t1"),)
    assert stored.task_states["t1"].status.exit_code == 0
    assert stored.tables["net"].version == ClusterVersion(1, 2)
    assert stored.session == SavedSession(ClusterVersion(1, 2), ("m1",))


def test_a_full_disk_is_reported_and_nothing_is_lost(tmp_path: Path) -> None:
    path = tmp_path / "tasks.db"

    async def overflow(database: Database) -> None:
        database.put("task", "t0", task("t0"))
        await database.wait_durable(database.ticket)
        used = database._sqlite.execute("PRAGMA page_count").fetchone()[0]
        database._sqlite.execute(f"PRAGMA max_page_count = {used}")
        for n in range(200):
            database.put("task", f"t{n}", task(f"t{n}"))
        with pytest.raises(Unavailable, match=r"tasks\.db \(database or disk is full\).*free space"):
            await database.wait_durable(database.ticket)
        database.put("task", "t0", None)  # newer than what waits to be written
        database._sqlite.execute("PRAGMA max_page_count = 100000")
        await asyncio.sleep(0)

        async def is_durable() -> bool:
            await database.wait_durable(database.ticket)
            return True

        await wait_until_async("the write to be retried", is_durable)

    using(path, overflow)
    assert {t.id for t in using(path, nothing).assigned.tasks} == {f"t{n}" for n in range(1, 200)}


def test_what_is_left_at_the_end_is_written_at_the_close(tmp_path: Path) -> None:
    async def leave(database: Database) -> None:
        database.put("task", "t1", task("t1"))

    using(tmp_path / "tasks.db", leave)
    assert using(tmp_path / "tasks.db", nothing).assigned.tasks == (task("t1"),)


def test_another_clusters_or_versions_database_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "tasks.db"
    using(path, nothing)
    with pytest.raises(FailedPrecondition, match=r"cluster c1, but this node to c2"):
        Database(path, "c2")
    with sqlite3.connect(path) as sqlite:
        sqlite.execute("UPDATE rows SET body = '9' WHERE id = 'format'")
    sqlite.close()
    with pytest.raises(FailedPrecondition, match="format 9"):
        Database(path, "c1")


@pytest.mark.parametrize("body", [b"\xc1", b"\x81\xa5bogus\x01"])
def test_a_damaged_row_is_named_with_the_remedy(tmp_path: Path, body: bytes) -> None:
    path = tmp_path / "tasks.db"
    using(path, nothing)
    with sqlite3.connect(path) as sqlite:
        sqlite.execute("INSERT INTO rows VALUES ('task', 't1', ?)", (body,))
    sqlite.close()
    with pytest.raises(Corrupt, match="move it away"):
        using(path, nothing)


def test_a_file_that_is_no_database_is_named_with_the_remedy(tmp_path: Path) -> None:
    path = tmp_path / "tasks.db"
    path.write_bytes(b"not a database at all" * 100)
    with pytest.raises(Corrupt, match="move it away"):
        Database(path, "c1")


async def some_tasks(database: Database) -> None:
    for n in range(40):
        database.put("task", f"t{n}", task(f"t{n}"))
        database.put("endpoint", f"e{n}", endpoint(f"t{n}"))


@pytest.mark.parametrize("flips", [60, in_campaign(3000)])
def test_a_flipped_bit_never_loads_as_other_content(tmp_path: Path, flips: int) -> None:
    path, rng, refused = tmp_path / "tasks.db", Random(1), 0
    using(path, some_tasks)
    saved, intact = using(path, nothing), path.read_bytes()
    for _ in range(flips):
        damaged = bytearray(intact)
        damaged[rng.randrange(len(damaged))] ^= 1 << rng.randrange(8)
        path.write_bytes(damaged)
        try:
            assert using(path, nothing) == saved
        except Corrupt:
            refused += 1
    assert refused > flips // 10


def test_a_flipped_bit_in_the_write_ahead_file_of_a_killed_agent_is_noticed(tmp_path: Path) -> None:
    async def write_and_copy(database: Database) -> None:
        for n in range(3):
            database.put("task", f"t{n}", task(f"t{n}"))
            await database.wait_durable(database.ticket)
        shutil.copytree(tmp_path / "running", tmp_path / "killed")

    using(tmp_path / "running" / "tasks.db", write_and_copy)
    ahead = tmp_path / "killed" / "tasks.db-wal"
    damaged = bytearray(ahead.read_bytes())
    damaged[len(damaged) // 2] ^= 1
    ahead.write_bytes(damaged)
    with pytest.raises(Corrupt, match=r"write-ahead file is damaged.*move it away"):
        Database(tmp_path / "killed" / "tasks.db", "c1")


def test_an_earlier_release_can_write_in_between(tmp_path: Path) -> None:
    path = tmp_path / "tasks.db"
    using(path, some_tasks)
    with closing(sqlite3.connect(path, isolation_level=None)) as earlier:  # with its statements
        assert {kind for (kind,) in earlier.execute("SELECT kind FROM rows")} == {"meta", "task", "endpoint"}
        body = msgspec.msgpack.encode(task("written-by-earlier"))
        earlier.execute("INSERT OR REPLACE INTO rows VALUES (?, ?, ?)", ("task", "t0", body))
        earlier.execute("DELETE FROM rows WHERE kind = ? AND id = ?", ("task", "t1"))
    assert len(using(path, nothing).assigned.tasks) == 39
    path.write_bytes(path.read_bytes().replace(b"written-by-earlier", b"written-by-earlies"))
    with pytest.raises(Corrupt, match="do not match their checksum"):
        Database(path, "c1")
