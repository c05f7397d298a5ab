"""Tests of the running store that hold on any log. They make a `FakeLog`, unless a test module replaces it."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from msgspec.structs import replace

from covey import errors, limits
from covey.errors import LogFailed
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Binding, Meta, Node, Service, Task, Volume, VolumeLocation
from covey.model.specs import NodeSpec
from manager.store.draft import Draft
from manager.store.log.log import Log
from manager.store.store import Store
from manager.store.transaction import Change, Transaction
from manager.store.view import BY_NAME
from manager.store.watch_queue import Lagged
from manager.volumes import migration
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.fakes.faulty_log import FaultyLog
from tests.support.releases.old_records import OldRecords
from tests.support.store.raft_files import run


@asynccontextmanager
async def started(log: Log | None = None) -> AsyncIterator[Store]:
    store = await Store.start(log or FakeLog(), clock_ns=lambda: 5)
    try:
        yield store
    finally:
        await store.close()


def create(store: Store, *objects: Task | Service | Node) -> Transaction:
    draft = store.draft()
    for obj in objects:
        draft.put(obj)
    return draft.transaction()


def test_a_commit_is_seen_once_it_returns_and_after_a_restart() -> None:
    async def test() -> None:
        disk = FakeLogDisk()
        async with started(FakeLog(disk)) as store:
            assert await store.commit(create(store, Task(id="t"))) == 1
            live = store.get(Task, "t")
            assert live is not None
            assert (live.meta.version, live.meta.created_at_ns) == (1, 5)
        async with started(FakeLog(disk)) as store:
            assert store.get(Task, "t") == live

    run(test())


def test_many_commits_in_flight_each_get_their_own_answer() -> None:
    async def test() -> None:
        async with started() as store:
            indexes = await asyncio.gather(
                *(store.commit(create(store, Task(id=f"t{n}"))) for n in range(50))
            )
            assert indexes == list(range(1, 51))
            assert len(list(store.all(Task))) == 50

    run(test())


def test_of_two_in_flight_on_the_same_version_one_loses() -> None:
    async def test() -> None:
        async with started() as store:
            await store.commit(create(store, Node(id="n")))
            node = store.get(Node, "n")
            assert node is not None
            results = await asyncio.gather(
                store.commit(create(store, replace(node, spec=NodeSpec(labels={"a": "1"})))),
                store.commit(create(store, replace(node, spec=NodeSpec(labels={"b": "1"})))),
                return_exceptions=True,
            )
            assert results[0] == 2
            assert isinstance(results[1], errors.Conflict)
            after = store.get(Node, "n")
            assert after is not None
            assert after.spec.labels == {"a": "1"}

    run(test())


def test_updates_of_one_object_all_get_through() -> None:
    async def test() -> None:
        def count(draft: Draft) -> int:
            service = draft.find(Service, BY_NAME, "web")[0]
            draft.put(replace(service, last_revision_number=service.last_revision_number + 1))
            return service.last_revision_number + 1

        async with started() as store:
            await store.commit(create(store, Service(id="s", name="web")))
            results = await asyncio.gather(*(store.update(count) for _ in range(60)))
            assert sorted(results) == list(range(1, 61))

    run(test())


def test_what_an_update_raises_itself_ends_it() -> None:
    async def test() -> None:
        calls = []

        def stale(draft: Draft) -> None:
            calls.append(draft)
            raise errors.Conflict("the version you named is not the present one")

        async with started() as store:
            with pytest.raises(errors.Conflict, match="you named"):
                await store.update(stale)
            assert len(calls) == 1

    run(test())


def test_an_empty_transaction_writes_nothing() -> None:
    async def test() -> None:
        async with started() as store:
            assert await store.commit(Transaction()) == 0
            assert await store.update(lambda draft: 7) == 7
            assert store.index == 0

    run(test())


def test_a_watch_gives_every_later_commit_and_ends_with_the_store() -> None:
    async def test() -> None:
        async with started() as store:
            await store.commit(create(store, Task(id="t0")))
            watch = store.watch()
            await asyncio.gather(*(store.commit(create(store, Task(id=f"t{n}"))) for n in range(1, 6)))
            await store.update(lambda draft: draft.delete(Task, "t0"))
        commits = [commit async for commit in watch]
        assert [commit.index for commit in commits] == [2, 3, 4, 5, 6, 7]
        deleted = commits[-1].changes
        assert [(change.kind, change.id, change.after) for change in deleted] == [(Task, "t0", None)]

    run(test())


def test_a_watch_is_told_when_it_lags() -> None:
    async def test() -> None:
        async with started() as store:
            watch, quick = store.watch(bound=3), store.watch()
            await asyncio.gather(*(store.commit(create(store, Task(id=f"t{n}"))) for n in range(9)))
            with pytest.raises(Lagged, match="read the store again"):
                await anext(watch)
            assert len(await quick.batch()) == 9

    run(test())


def test_a_closed_watch_costs_and_gives_nothing() -> None:
    async def test() -> None:
        async with started() as store:
            watch = store.watch()
            watch.close()
            await store.commit(create(store, Task(id="t")))
            assert await watch.batch() == []

    run(test())


def test_an_entry_too_large_is_refused_before_it_is_written() -> None:
    async def test() -> None:
        async with started() as store:
            huge = Task(id="t", service_id="x" * limits.entry_bytes_max)
            with pytest.raises(errors.ResourceExhausted, match="change fewer objects"):
                await store.commit(create(store, huge))
            assert store.index == 0

    run(test())


def test_an_object_with_a_value_of_the_wrong_type_never_reaches_the_log() -> None:
    async def test() -> None:
        async with started() as store:
            with pytest.raises(errors.Bug, match="stored task cannot be read"):
                await store.commit(create(store, Task(id="t", slot=None)))  # type: ignore[arg-type]
            assert store.index == 0

    run(test())


def test_a_full_disk_refuses_and_the_store_goes_on() -> None:
    async def test() -> None:
        log = FaultyLog(FakeLog())
        async with started(log) as store:
            log.full = True
            with pytest.raises(errors.ResourceExhausted, match="no space left"):
                await store.commit(create(store, Task(id="t")))
            assert store.get(Task, "t") is None
            log.full = False
            assert await store.commit(create(store, Task(id="t"))) == 1

    run(test())


def test_a_failed_log_acknowledges_nothing() -> None:
    async def test() -> None:
        log = FaultyLog(FakeLog())
        async with started(log) as store:
            await store.commit(create(store, Task(id="t")))
            log.broken = True
            with pytest.raises(LogFailed):
                await store.commit(create(store, Task(id="t2")))
            assert store.get(Task, "t") is not None

    run(test())


def test_a_change_has_the_id_of_its_object() -> None:
    task = Task(id="t")
    assert Change(Task, None, task).id == Change(Task, task, None).id == "t"


def test_volumes_are_migrated_across_restarts() -> None:
    old = OldRecords(feature_level=FEATURE_LEVEL)
    old.database()

    async def test() -> None:
        disk = FakeLogDisk()
        async with started(FakeLog(disk)) as store:
            draft = store.draft()
            for rows in old.tables().stored_objects().values():
                for each in rows.values():
                    draft.put(replace(each, meta=Meta()))
            await store.commit(draft.transaction())
            (shown,) = store.all(Volume)
            await store.save_snapshot()
        async with started(FakeLog(disk)) as store:
            assert not store.stored_objects()[1][Volume]
            await store.migrate(migration.next_step)
        async with started(FakeLog(disk)) as store:
            assert list(store.stored_objects()[1][Volume]) == [shown.id]
            assert (store.count(Binding), store.count(VolumeLocation)) == (1, 0)

    run(test())
