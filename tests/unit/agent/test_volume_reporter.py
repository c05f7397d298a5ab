"""When a node lists its volumes again."""

import asyncio

from agent.session import volume_reporter
from covey import limits
from covey.model.assignments import VolumeReport


class SlowDisk:
    def __init__(self):
        self.changed = asyncio.Event()

    async def report(self):
        await asyncio.sleep(0.5)
        self.changed.set()
        return VolumeReport()


def test_waiting_for_a_busy_disk_does_not_put_off_the_next_listing(monkeypatch) -> None:
    """Were the wait to count, the pause would be 100 s."""
    monkeypatch.setattr(volume_reporter, "LISTING_PAUSE_FACTOR", 200)
    monkeypatch.setattr(limits, "volume_scan_period_s", 3600)

    async def two_listings() -> int:
        listed = asyncio.Queue()
        reporter = asyncio.create_task(volume_reporter.report_volumes(SlowDisk(), listed.put_nowait))
        try:
            return len([await asyncio.wait_for(listed.get(), 60) for _ in range(2)])
        finally:
            reporter.cancel()

    assert asyncio.run(two_listings()) == 2
