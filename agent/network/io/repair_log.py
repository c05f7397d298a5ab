"""Logs the repairs of a node's network, and keeps the latest for the managers, where it becomes an event."""

import logging
import time
from collections.abc import Sequence

from covey.io.logs import RepeatFilter
from covey.model.objects import NetworkRepair

_log = logging.getLogger(__name__)


class RepairLog:
    """Reports the same damage only once a minute, in case another program keeps causing it."""

    def __init__(self) -> None:
        self.last = NetworkRepair()
        self._repeats = RepeatFilter()

    def note(self, damage: Sequence[str]) -> None:
        """Record that these things were repaired, if there are any."""
        if not damage:
            return
        text = damage[0] + (f", and {len(damage) - 1} more" if damage[1:] else "")
        if self._repeats.is_new(text):
            _log.warning("repaired this host's network after a change from outside: %s", text)
            self.last = NetworkRepair(time.time_ns(), text)
