"""What only a leader does: when it begins, when it ends, and which failures are none."""

import asyncio
import gc
from collections.abc import Awaitable, Callable

import pytest

from covey.errors import Bug, LogFailed, NotLeader, Unavailable
from covey.model.objects import Task
from manager.group.leadership import while_leading
from manager.store.log.log import LeaderStatus
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.waiting import until


class LeaderWork:
    """A store whose log says who leads, and a note of what the leader's part did."""

    def __init__(self, log: FakeLog, store: Store) -> None:
        self.log, self.store = log, store
        self.began: list[LeaderStatus] = []
        self.ended: list[str] = []
        self.failure: BaseException | None = None
        self.fail = asyncio.Event()

    async def serve(self, standing: LeaderStatus) -> None:
        self.began.append(standing)
        try:
            await self.fail.wait()
            assert self.failure is not None
            raise self.failure
        except asyncio.CancelledError:
            self.ended.append("cancelled")
            raise


def run_steps(
    steps: Callable[[LeaderWork, "asyncio.Task[None]"], Awaitable[None]], leads: bool = True
) -> None:
    async def run() -> None:
        log = FakeLog(FakeLogDisk(), leads=leads)
        store = await Store.start(log)
        work = LeaderWork(log, store)
        running = asyncio.create_task(while_leading(store, work.serve))
        try:
            async with asyncio.timeout(60):
                await steps(work, running)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            await store.close()

    asyncio.run(run())


def test_it_begins_with_leadership_and_ends_with_it() -> None:
    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        await asyncio.sleep(0.01)
        assert not work.began
        work.log.lead()
        await until(lambda: len(work.began) == 1)
        work.log.lose_majority()
        await until(lambda: work.ended == ["cancelled"])
        work.log.lead()
        await until(lambda: len(work.began) == 2)
        work.log.follow("n2")
        await until(lambda: len(work.ended) == 2)
        assert work.began[0].term < work.began[1].term
        assert not running.done()

    run_steps(steps, leads=False)


def test_a_term_lost_and_won_again_between_two_looks_is_another_one() -> None:
    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        await until(lambda: len(work.began) == 1)
        work.log.lose_majority()
        work.log.lead()
        await until(lambda: len(work.began) == 2)
        assert work.ended == ["cancelled"]

    run_steps(steps)


def test_it_begins_only_with_everything_applied() -> None:
    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        other = await Store.start(FakeLog(work.log.disk))
        draft = other.draft()
        draft.put(Task(id="t"))
        await other.commit(draft.transaction())
        work.log.lead()
        await until(lambda: bool(work.began))
        assert work.store.get(Task, "t") is not None
        assert work.store.index >= work.began[0].ready_index == 1
        await other.close()

    run_steps(steps, leads=False)


@pytest.mark.parametrize(
    "failure", [NotLeader("n2 leads"), Unavailable("nobody knows"), ExceptionGroup("", [NotLeader("x")])]
)
def test_what_fails_because_leadership_is_lost_has_not_failed(failure: Exception) -> None:
    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        await until(lambda: len(work.began) == 1)
        work.failure = failure
        work.fail.set()
        await asyncio.sleep(0.01)
        work.log.follow("n2")
        work.fail.clear()
        await asyncio.sleep(0.01)
        work.log.lead()
        await until(lambda: len(work.began) == 2)
        assert not running.done()

    run_steps(steps)


@pytest.mark.parametrize(
    "failure", [Bug("no"), LogFailed("the disk"), ExceptionGroup("", [NotLeader("x"), Bug("y")])]
)
def test_what_fails_otherwise_ends_the_manager(failure: Exception) -> None:
    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        work.failure = failure
        work.fail.set()
        with pytest.raises(type(failure)):
            await running

    run_steps(steps)


def test_a_lead_that_nobody_took_over_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.group.leadership.leader_term.LEADERSHIP_CHECK_MS", 10)

    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        work.failure = NotLeader("leadership is being handed over")
        work.fail.set()
        await until(lambda: len(work.began) == 2)
        assert not running.done()

    run_steps(steps)


def test_a_part_that_finds_nobody_though_this_manager_leads_ends_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.group.leadership.leader_term.LEADERSHIP_CHECK_MS", 10)

    async def steps(work: LeaderWork, running: "asyncio.Task[None]") -> None:
        work.failure = Unavailable("the registry sleeps")
        work.fail.set()
        with pytest.raises(Unavailable, match="registry"):
            await running

    run_steps(steps)


@pytest.mark.parametrize(("failure", "raised"), [(NotLeader, asyncio.CancelledError), (Bug, Bug)])
def test_a_leader_that_is_stopped_tells_a_refused_write_from_a_failure(failure, raised) -> None:
    """Its parts end in an error, not as cancelled, if one of them fails just after leadership was handed over."""

    async def run() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
        began = asyncio.Event()

        async def serve(_status: LeaderStatus) -> None:
            began.set()
            try:
                await asyncio.Event().wait()
            finally:
                raise failure("the last write")

        store = await Store.start(FakeLog(FakeLogDisk(), leads=True))
        running = asyncio.create_task(while_leading(store, serve))
        await began.wait()
        running.cancel()
        with pytest.raises(raised):
            await running
        await store.close()

    unhandled = []
    asyncio.run(run())
    gc.collect()
    assert unhandled == []
