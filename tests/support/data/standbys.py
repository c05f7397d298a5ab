"""Waits for the standbys of a dev cluster."""

import time

from covey.model.standbys import StandbyStatus
from tests.support.clusters.dev_cluster import TIMEOUT_S, DevCluster


def until_sent(dev: DevCluster, timeout_s: float = TIMEOUT_S) -> list[StandbyStatus]:
    """Wait until there are standbys, and all have what was written before this call."""
    now_ns = time.time_ns()

    def sent() -> list[StandbyStatus]:
        found = dev.call(lambda client: client.list_standbys())
        return found if all(each.equal_at_ns >= now_ns for each in found) else []

    return dev.until("the standbys to be up to date", sent, timeout_s)
