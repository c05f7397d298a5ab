"""A wait for a one-off task ends when it is cancelled. `docker run --rm` cancels one before it attaches."""

import asyncio
from types import SimpleNamespace

import pytest

from covey.client.one_offs import OneOffs
from covey.client.views import Progress
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Task
from covey.model.states import TaskState


@pytest.mark.parametrize("turns", range(5))
def test_a_wait_ends_if_it_is_cancelled_just_as_the_task_changes(turns: int) -> None:
    async def run() -> bool:
        watching, changed = asyncio.Event(), asyncio.Event()
        moment = Progress(tasks=(Task(id="t", node_id="n", desired_state=TaskState.READY),))

        async def watch_service(_id: str):
            yield moment
            watching.set()
            await changed.wait()
            yield moment
            await asyncio.Event().wait()

        runs = OneOffs(SimpleNamespace(channel=None, watch_service=watch_service))
        waiting = asyncio.create_task(runs.wait_started("s", "t"))
        await watching.wait()
        changed.set()
        for _ in range(turns):
            await asyncio.sleep(0)
        waiting.cancel()
        await asyncio.wait([waiting], timeout=2)
        is_cancelled = waiting.cancelled()
        await cancel_and_wait(waiting)
        return is_cancelled

    assert asyncio.run(run())
