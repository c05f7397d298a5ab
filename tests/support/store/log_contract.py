"""Contract tests for all implementations of the log. A test module takes them, and has the fixture `open_log`."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest

from covey import errors, limits
from covey.errors import LogFailed
from manager.store.log.log import CommittedRecord, LeaderStatus, Log
from tests.support.store.raft_files import run

Open = Callable[[], Awaitable[Log]]


@asynccontextmanager
async def opened(open_log: Open) -> AsyncIterator[Log]:
    log = await open_log()
    try:
        yield log
    finally:
        await log.close()


async def take(log: Log, after: int, count: int) -> list[CommittedRecord]:
    """Read `count` records after an index."""
    taken: list[CommittedRecord] = []
    reader = log.records(after)
    async with asyncio.timeout(60):
        while len(taken) < count:
            news = await anext(reader)
            assert isinstance(news, list | tuple), f"{news} came instead of records"
            taken.extend(news)
    await reader.aclose()  # type: ignore[attr-defined]
    return taken


async def datas(log: Log, after: int, count: int) -> list[bytes]:
    return [record.data for record in await take(log, after, count)]


def test_a_new_log_is_empty_and_leads(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            assert log.last_index == 0
            assert await log.newest_snapshot() is None
            leader_status = log.leader_status
            assert leader_status.leads
            assert leader_status.leader
            assert leader_status.address
            assert (leader_status.ready_index, await log.confirm()) == (0, 0)

    run(test())


def test_entries_come_back_in_order_after_reopening(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"one", b"two"])
            await log.append([b"three"])
            whole = await take(log, 0, 3)
            assert [record.data for record in whole] == [b"one", b"two", b"three"]
            assert log.last_index == whole[-1].index
        async with opened(open_log) as log:
            assert log.last_index == whole[-1].index
            assert log.leader_status.ready_index == whole[-1].index
            assert await take(log, 0, 3) == whole
            assert await take(log, whole[1].index, 1) == whole[2:]

    run(test())


def test_indexes_rise(open_log: Open) -> None:
    async def test() -> None:
        for _ in range(3):
            async with opened(open_log) as log:
                await log.append([b"x", b"y"])
                indexes = [record.index for record in await take(log, 0, 2)]
                assert indexes == sorted(set(indexes))

    run(test())


def test_a_reader_gets_entries_that_are_appended_later(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"old"])
            reading = asyncio.create_task(datas(log, 0, 3))
            await asyncio.sleep(0)
            await log.append([b"new"])
            await log.append([b"newer"])
            assert await reading == [b"old", b"new", b"newer"]

    run(test())


def test_many_appends_in_flight_keep_the_order_of_the_calls(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await asyncio.gather(*(log.append([b"%d" % n]) for n in range(200)))
            assert await datas(log, 0, 200) == [b"%d" % n for n in range(200)]

    run(test())


def test_what_is_acknowledged_is_confirmed(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            for n in range(5):
                await log.append([b"%d" % n])
                index = await log.confirm()
                assert (await take(log, 0, n + 1))[-1].index == index == log.last_index

    run(test())


def test_waiting_for_a_new_leader_fails_when_the_log_closes(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            assert await log.leader_status_after(LeaderStatus()) == log.leader_status
            waiting = asyncio.create_task(log.leader_status_after(log.leader_status))
            await asyncio.sleep(0)
            assert not waiting.done()
        with pytest.raises(LogFailed, match="closed"):
            await log.leader_status_after(await asyncio.wait_for(waiting, 60))

    run(test())


def test_a_reader_ends_when_the_log_is_closed_and_misses_nothing(open_log: Open) -> None:
    async def test() -> None:
        log = await open_log()
        taken: list[CommittedRecord] = []

        async def follow() -> None:
            async for news in log.records(0):
                assert isinstance(news, list | tuple)
                taken.extend(news)

        following = asyncio.create_task(follow())
        await asyncio.gather(*(log.append([b"x"]) for _ in range(10)))
        await log.close()
        await following
        assert len(taken) == 10
        with pytest.raises(LogFailed, match="closed"):
            await log.append([b"late"])

    run(test())


def test_reading_what_the_log_does_not_hold_is_an_error(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"one"])
            with pytest.raises(errors.Corrupt, match="not those after 50"):
                await take(log, 50, 1)

    run(test())


def test_the_newest_snapshot_is_found(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"x"] * 9)
            records = await take(log, 0, 9)
            await log.save_snapshot(records[3].index, iter([b"a" * 10, b"b"]))
            await log.save_snapshot(records[8].index, iter([b"c"]))
        async with opened(open_log) as log:
            found = await log.newest_snapshot()
            assert found is not None
            assert (found.index, list(found.chunks)) == (records[8].index, [b"c"])
            assert log.last_index == found.index
            await log.append([b"y"])
            assert await datas(log, found.index, 1) == [b"y"]

    run(test())


def test_compaction_keeps_what_the_newest_snapshot_needs(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"x"] * 30)
            records = await take(log, 0, 30)
            for count in (10, 20, 30):
                await log.save_snapshot(records[count - 1].index, [b"%d" % count])
            await log.compact(kept=5)
            assert await take(log, records[25].index, 4) == records[26:]
            with pytest.raises(errors.Corrupt, match="the log has entries"):
                await take(log, records[5].index, 1)
        async with opened(open_log) as log:
            assert log.last_index == records[-1].index
            await log.append([b"y"])
            assert await datas(log, records[-1].index, 1) == [b"y"]

    run(test())


def test_compaction_keeps_a_tail(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"x"] * 30)
            records = await take(log, 0, 30)
            for count in (28, 30):
                await log.save_snapshot(records[count - 1].index, [b""])
            await log.compact(kept=12)
            assert len(await take(log, records[17].index, 12)) == 12

    run(test())


def test_after_compaction_the_older_snapshot_still_serves(open_log: Open) -> None:
    async def test() -> None:
        async with opened(open_log) as log:
            await log.append([b"x"] * 30)
            records = await take(log, 0, 30)
            for count in (10, 20, 30):
                await log.save_snapshot(records[count - 1].index, [b"%d" % count])
            await log.compact(kept=5)
            assert limits.snapshots_kept == 2
        async with opened(open_log) as log:
            assert await take(log, records[19].index, 10) == records[20:]

    run(test())
