"""The dashboard's page of events reads a history of any length, and gives up only on a silent manager."""

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest

from covey.client.views import StateChange
from covey.errors import Unavailable
from covey.model.objects import ClusterVersion
from covey.wording.events import EventReader
from gateway.dashboard.pages import events

COMMITS = 100


def read(pause_s: float) -> ClusterVersion | None:
    """Return how far the page gets if the manager takes so long for each commit, on a clock of the test's own."""
    now_s = 0.0

    async def watch_changes(*_after: object, since_ns: int) -> AsyncIterator[StateChange]:
        nonlocal now_s
        for index in range(1, COMMITS + 1):
            now_s += pause_s
            for _ in range(3):  # for a timeout that is due to take effect
                await asyncio.sleep(0)
            yield StateChange(version=ClusterVersion(0, index))

    seen = events._Seen(EventReader({}, {}))
    visit = SimpleNamespace(
        tables=SimpleNamespace(version=ClusterVersion(0, COMMITS)),
        client=lambda: SimpleNamespace(watch_changes=watch_changes),
    )
    with asyncio.Runner() as runner:
        runner.get_loop().time = lambda: now_s
        runner.run(events._read(visit, seen))
    return seen.version


def test_a_history_that_takes_long_is_read_to_its_end() -> None:
    assert read(pause_s=1) == ClusterVersion(0, COMMITS)


def test_a_silent_manager_is_reported() -> None:
    with pytest.raises(Unavailable, match="no events for 10 s"):
        read(pause_s=11)
