"""Lists the volumes of this node for the managers, whenever they may have changed."""

# shell: waits for changes of volumes, and reads them from the disk

import asyncio
import logging
import time
from collections.abc import Callable

from agent.volumes.node_volumes import NodeVolumes
from covey import limits
from covey.errors import Unavailable
from covey.io.logs import RepeatFilter
from covey.io.waiting import within

from .events import VolumesListed

LISTING_PAUSE_FACTOR = 3  # of a listing's processor time: so thousands of volumes leave time for tasks

log = logging.getLogger(__name__)


async def report_volumes(
    volumes: NodeVolumes,
    post: Callable[[VolumesListed], None],
    read_round: Callable[[], int | None] = lambda: None,
) -> None:
    """Run until cancelled. While the volumes cannot be listed, the managers go on with what they know."""
    errors = RepeatFilter()
    while True:
        volumes.changed.clear()
        begun_s, period_s = time.process_time(), limits.volume_scan_period_s
        round = read_round()
        try:
            post(VolumesListed(await volumes.report(), round))
        except Unavailable as error:
            period_s = limits.task_retry_delay_ms / 1000
            if errors.is_new(str(error)):
                log.warning("cannot report this node's volumes to the managers: %s", error)
        await asyncio.sleep(min(LISTING_PAUSE_FACTOR * (time.process_time() - begun_s), period_s))
        await within(period_s, volumes.changed.wait())
