"""The ways to wait keep their deadlines, and never swallow the cancellation of their caller."""

import asyncio
import time
from collections.abc import Awaitable, Callable

import pytest

from covey.errors import NotFound
from covey.io.waiting import Broadcast, Poll, cancel_and_wait, outlast, poll_until, result_of, within
from covey.statemachine.backoff import Backoff, doubled

LONG_S = 30


def test_pauses_double_up_to_the_maximum_and_begin_again() -> None:
    backoff = Backoff(100, 500)
    assert [backoff.take() for _ in range(5)] == [100, 200, 400, 500, 500]
    backoff.reset()
    assert [backoff.take() for _ in range(2)] == [100, 200]


def test_any_number_of_failures_gives_the_maximum() -> None:
    assert [doubled(0.25, 2.0, times) for times in (0, 1, 10**9)] == [0.25, 0.5, 2.0]


def test_within_says_whether_the_step_ended_and_raises_its_error() -> None:
    async def fail() -> None:
        raise NotFound("gone")

    async def main() -> None:
        assert await within(None, asyncio.sleep(0))
        slow = asyncio.create_task(asyncio.sleep(LONG_S))
        assert not await within(0.001, slow)
        assert slow.cancelled()
        with pytest.raises(NotFound):
            await within(LONG_S, fail())

    asyncio.run(main())


@pytest.mark.parametrize("blocking", [False, True])
def test_a_poll_pauses_until_its_deadline_which_a_restart_moves(
    monkeypatch: pytest.MonkeyPatch, blocking: bool
) -> None:
    now_s = 0.0

    def sleep(seconds: float) -> None:
        nonlocal now_s
        now_s += seconds

    async def sleep_async(seconds: float) -> None:
        sleep(seconds)

    def again() -> tuple[bool, float]:
        return poll.again_blocking() if blocking else asyncio.run(poll.again()), now_s

    monkeypatch.setattr(time, "monotonic", lambda: now_s)
    monkeypatch.setattr(time, "sleep", sleep)
    monkeypatch.setattr(asyncio, "sleep", sleep_async)
    poll = Poll(2, 3)
    assert [again() for _ in range(3)] == [(True, 2), (True, 4), (False, 4)]
    poll.restart()
    assert [again() for _ in range(3)] == [(True, 6), (True, 8), (False, 8)]


def test_a_broadcast_wakes_all_who_wait_and_none_who_come_later() -> None:
    async def main() -> None:
        changed = Broadcast()
        begun, not_begun, kept = asyncio.ensure_future(changed.wait()), changed.wait(), changed.next
        await asyncio.sleep(0)
        changed.notify()
        assert await within(LONG_S, asyncio.gather(begun, not_begun, kept.wait()))
        assert not await within(0.001, changed.wait())

    asyncio.run(main())


async def _clean_up_slowly(error: Exception | None = None, pause_s: float = 0.001) -> None:
    try:
        await asyncio.sleep(LONG_S)
    finally:
        await asyncio.sleep(pause_s)
        if error is not None:
            raise error


@pytest.mark.parametrize("reraise", [False, True])
def test_cancelled_tasks_have_all_ended_and_their_error_is_raised_on_request(reraise: bool) -> None:
    async def main() -> None:
        failing = asyncio.create_task(_clean_up_slowly(NotFound("gone"), 0))
        slow = asyncio.create_task(_clean_up_slowly())
        await asyncio.sleep(0)
        if reraise:
            with pytest.raises(NotFound):
                await cancel_and_wait(slow, None, failing, reraise=True)
        else:
            await cancel_and_wait(slow, None, failing)
        assert failing.done()
        assert slow.cancelled()
        await cancel_and_wait(None, reraise=reraise)

    asyncio.run(main())


@pytest.mark.parametrize(
    "wait",
    [
        lambda task: within(LONG_S, task),
        lambda _: Poll(LONG_S, LONG_S).again(),
        lambda _: poll_until(lambda: asyncio.sleep(0, False), LONG_S, LONG_S),
        lambda _: Broadcast().wait(),
        cancel_and_wait,
        lambda task: cancel_and_wait(task, reraise=True),
    ],
)
def test_a_cancelled_caller_ends(wait: Callable[[asyncio.Task[None]], Awaitable[object]]) -> None:
    async def main() -> None:
        task = asyncio.create_task(_clean_up_slowly(pause_s=LONG_S))
        caller = asyncio.ensure_future(wait(task))
        await asyncio.sleep(0.001)
        caller.cancel()
        await asyncio.sleep(0.001)
        task.cancel()
        await asyncio.wait([caller], timeout=LONG_S)
        assert caller.cancelled()

    asyncio.run(main())


def test_the_pauses_of_a_poll_may_grow(monkeypatch: pytest.MonkeyPatch) -> None:
    pauses_s = list[float]()
    monkeypatch.setattr(time, "sleep", pauses_s.append)
    poll = Poll(Backoff(1.0, 3.0), LONG_S)
    assert all(poll.again_blocking() for _ in range(3))
    assert pauses_s == [1, 2, 3]


def test_polling_ends_when_the_state_holds_or_a_check_hangs() -> None:
    async def main() -> None:
        answers = [False, False, True, False]
        assert await poll_until(lambda: asyncio.sleep(0, answers.pop(0)), 0.001, LONG_S)
        assert answers == [False]
        assert not await poll_until(lambda: asyncio.sleep(LONG_S, True), 0.001, 0.001)

    asyncio.run(main())


def test_an_error_that_another_caller_gets_is_not_logged_for_one_that_gave_up(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def main() -> None:
        work = asyncio.get_running_loop().create_future()
        patient = asyncio.create_task(result_of(work))
        assert not await within(0.001, result_of(work))
        work.set_exception(NotFound("gone"))
        with pytest.raises(NotFound):
            await patient

    asyncio.run(main())
    assert not caplog.text


def test_a_task_is_outlasted_through_cancellations() -> None:
    async def main() -> None:
        work = asyncio.get_running_loop().create_future()
        waiting = asyncio.create_task(outlast(work))
        for _ in range(3):
            await asyncio.sleep(0)
            waiting.cancel()
        await asyncio.sleep(0)
        assert not waiting.done()
        work.set_result(None)
        await waiting

    asyncio.run(main())
