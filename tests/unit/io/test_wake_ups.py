"""At rest, periodic checks share their wake-ups, and what has nothing to check has no timer."""

import asyncio
from collections.abc import Callable, Coroutine
from pathlib import Path
from selectors import DefaultSelector, SelectorKey
from typing import Any

from agent.host_changes import AddressWatch, report_resources
from agent.logs.forwarding.forwarder import LogForwarder
from agent.runtime.oci.io.log_rotation import rotate_logs
from covey.io.waiting import aligned_s, cancel_and_wait
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import Resources


class SkippingSelector(DefaultSelector):
    """Lets the time of each wait pass at once, and counts the waits."""

    now_s = 1000.1
    wake_ups = 0

    def select(self, timeout: float | None = None) -> list[tuple[SelectorKey, int]]:
        if timeout:
            self.now_s += timeout + 0.0005  # as late as a real one
            self.wake_ups += 1
        return super().select(0)


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop with the time of a `SkippingSelector`."""

    def __init__(self, selector: SkippingSelector) -> None:
        self._skipping = selector
        super().__init__(selector)

    def time(self) -> float:
        return self._skipping.now_s


def wake_ups_in_a_minute(*loops: Callable[[], Coroutine[Any, Any, None]]) -> int:
    async def run() -> None:
        tasks = [asyncio.create_task(each()) for each in loops]
        await asyncio.sleep(60)
        assert not any(task.done() for task in tasks)
        await cancel_and_wait(*tasks, reraise=True)

    selector = SkippingSelector()
    with asyncio.Runner(loop_factory=lambda: SkippingLoop(selector)) as runner:
        runner.run(run())
    return selector.wake_ups - 1  # the end of the minute


def test_an_aligned_check_runs_once_in_each_period() -> None:
    pauses = list[float]()

    async def check() -> None:
        while True:
            pauses.append(aligned_s(2))
            await asyncio.sleep(pauses[-1])

    assert wake_ups_in_a_minute(check) == 30
    assert all(1.8 < each <= 2 for each in pauses)


def test_a_long_period_is_hardly_shortened() -> None:
    async def pause_s() -> float:
        return aligned_s(3600)

    assert 3595 <= asyncio.run(pause_s()) < 3601


def test_the_checks_of_an_agent_wake_it_no_more_often_than_the_most_frequent_alone() -> None:
    addresses = AddressWatch(NodeConfig("", ""), lambda _: True)
    found = wake_ups_in_a_minute(
        lambda: addresses.run(bool),
        lambda: report_resources(Resources(), Resources, print),
        lambda: rotate_logs(tuple, print),
    )
    assert found == wake_ups_in_a_minute(lambda: addresses.run(bool)) == 120


def test_without_a_log_to_forward_nothing_is_checked() -> None:
    assert wake_ups_in_a_minute(LogForwarder(Path, bool).run) == 0
