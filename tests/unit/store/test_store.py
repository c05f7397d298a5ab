"""The running store, on a fake log and on one that injects faults."""

import pytest

from covey import errors, limits
from covey.model.objects import Task
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.store import store_contract
from tests.support.store.raft_files import run
from tests.support.store.store_contract import create, started

globals().update({name: test for name, test in vars(store_contract).items() if name.startswith("test_")})


def test_a_failed_log_stops_the_store_and_ends_its_watches() -> None:
    class Breaking(FakeLog):
        """A log whose reader fails."""

        def fail(self) -> None:
            self.disk.records.append(self.disk.records[-1].__class__(self.disk.last_index + 1, b"\xffjunk"))
            self.notify()

    async def test() -> None:
        log = Breaking()
        async with started(log) as store:
            await store.commit(create(store, Task(id="t")))
            watch = store.watch()
            log.fail()
            with pytest.raises(errors.Corrupt, match="format ff"):
                await store.stopped()
            with pytest.raises(errors.Corrupt):
                await anext(watch)
            with pytest.raises(errors.Corrupt):
                await store.commit(create(store, Task(id="t2")))
            with pytest.raises(errors.Corrupt):
                await store.watch().batch()

    run(test())


def test_a_store_can_be_started_from_a_snapshot_and_its_tail() -> None:
    async def test() -> None:
        disk = FakeLogDisk()
        async with started(FakeLog(disk)) as store:
            for n in range(4):
                await store.commit(create(store, Task(id=f"t{n}")))
                await store.save_snapshot()
            await store.update(lambda draft: draft.delete(Task, "t1"))
            live = list(store.all(Task))
        assert sorted(disk.snapshots) == [3, 4]
        for corrupt in (set[int](), {4}, {3, 4}):
            disk.corrupt = corrupt
            async with started(FakeLog(disk)) as store:
                assert (list(store.all(Task)), store.index) == (live, 5)

    run(test())


def test_snapshots_are_made_by_themselves(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "log_entries_between_snapshots", 10)
    monkeypatch.setattr(limits, "log_entries_kept_for_followers", 3)

    async def test() -> None:
        disk = FakeLogDisk()
        async with started(FakeLog(disk)) as store:
            for n in range(55):
                await store.commit(create(store, Task(id=f"t{n}")))
        assert len(disk.snapshots) == 2
        assert disk.records[0].index == min(disk.snapshots) + 1

    run(test())
