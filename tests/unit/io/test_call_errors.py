"""Errors of a call's helper tasks, and of work whose caller has gone, are not lost."""

import asyncio
import gc
import threading
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey.errors import NotFound
from covey.io import call_errors
from covey.io.own_thread import run_to_end
from covey.io.waiting import within
from covey.metrics.page_server import serving_metrics
from tests.support.faults.injected_bug import bug, counted


async def fail(error: Exception) -> None:
    await asyncio.sleep(0)
    raise error


def test_a_bug_in_a_helper_ends_a_step_that_would_wait_forever() -> None:
    async def main() -> None:
        helpers = [asyncio.create_task(asyncio.sleep(0)), asyncio.create_task(fail(ZeroDivisionError()))]
        step = asyncio.create_task(asyncio.Event().wait())
        with pytest.raises(ZeroDivisionError):
            await asyncio.wait_for(call_errors.unless_failed(helpers, step), 30)
        assert step.cancelled()

    asyncio.run(main())


@pytest.mark.parametrize("error", [BrokenPipeError(), NotFound("gone")])
def test_a_step_goes_on_after_an_expected_error_of_a_helper(error: Exception) -> None:
    async def main() -> str:
        helper = asyncio.create_task(fail(error))

        async def step() -> str:
            await asyncio.wait([helper])
            await asyncio.sleep(0)
            return "output"

        return await call_errors.unless_failed([helper], step())

    assert asyncio.run(main()) == "output"


@pytest.mark.parametrize(("error", "reported"), [(ZeroDivisionError(), 1), (NotFound("gone"), 0)])
def test_a_bug_is_reported_after_the_caller_has_disconnected(error: Exception, reported: int) -> None:
    async def main() -> None:
        work: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        caller = asyncio.create_task(call_errors.shielded("a call", work))
        await asyncio.sleep(0)
        caller.cancel()
        await asyncio.wait([caller])
        work.set_exception(error)
        await asyncio.sleep(0)

    before = call_errors.count()
    asyncio.run(main())
    assert call_errors.count() == before + reported


def test_a_bug_in_a_scrape_fails_only_that_scrape() -> None:
    reads = [bug, lambda: tuple]

    async def main(path: Path) -> None:
        async with asyncio.timeout(60), serving_metrics(path, lambda: reads.pop(0)()):
            before = call_errors.count()
            reader, writer = await asyncio.open_unix_connection(path)
            assert await reader.read() == b""
            writer.close()
            assert await asyncio.to_thread(counted, path) == before + 1

    with TemporaryDirectory() as folder:
        asyncio.run(main(Path(folder) / "metrics.sock"))


@pytest.mark.parametrize(("error", "logged"), [(ZeroDivisionError, 1), (BrokenPipeError, 0)])
def test_only_a_bug_of_a_thread_is_logged_after_its_caller_was_cancelled(
    error: type[Exception], logged: int, caplog: pytest.LogCaptureFixture
) -> None:
    cancelled = threading.Event()

    def work() -> None:
        assert cancelled.wait(30)
        raise error

    assert not asyncio.run(within(0.001, run_to_end(work, cancelled.set)))
    gc.collect()  # only then does asyncio complain of an error that nobody has asked for
    assert len(caplog.records) == logged
