"""Dumps of tables without transactions lock writes. Those that Covey has chosen say all that they cannot bring back."""

from contextlib import aclosing

import pytest

from tests.support.agents.container_bed import ContainerBed
from tests.support.data.database_bed import DatabaseBed
from tests.support.data.sample_databases import MARIADB, POSTGRES, REDIS, SampleDatabase

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def test_writes_to_myisam_wait_for_a_dump_and_no_longer(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, MARIADB)

    async def can_write_midway() -> bool:
        async with aclosing(db.pieces()) as pieces:
            async for piece in pieces:
                if b"midway" in piece:
                    break
            return await can_write()

    async def can_write() -> bool:
        return (await db.run(MARIADB.asking("SET lock_wait_timeout = 1; INSERT INTO ticks VALUES (1)")))[
            0
        ] == 0

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask("CREATE TABLE large AS SELECT repeat('midway', 200) AS body FROM seq_1_to_20000")
        assert await can_write_midway()
        await db.ask("ALTER TABLE ticks ENGINE = MyISAM")
        assert not await can_write_midway()
        await db.until(can_write)  # the script was killed
        assert await db.load(await db.dump()) == []
        assert await can_write()

    db.play(steps)


@pytest.mark.parametrize(
    ("sample", "change", "warning"),
    [
        (POSTGRES, "ALTER SYSTEM SET work_mem = '5MB'", "ALTER SYSTEM are not restored: work_mem"),
        (MARIADB, "CREATE TABLE prices (n float)", "rounded in: shop.prices"),
        (REDIS, "", ""),
    ],
    ids=["postgres", "mariadb", "redis"],
)
def test_a_chosen_dump_warns_of_more(
    bed: ContainerBed, sample: SampleDatabase, change: str, warning: str
) -> None:
    db = DatabaseBed(bed, sample)

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.dump(is_chosen=True)
        assert db.saved.warnings == []
        if warning:
            await db.ask(change)
            await db.dump(is_chosen=True)
            assert [warning in each for each in db.saved.warnings] == [True]
            await db.dump()
            assert db.saved.warnings == []

    db.play(steps)
