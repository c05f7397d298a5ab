"""Epochs: which of two clusters with the same id is the newer one. Pure.

A restored cluster, and one that was forced to go on with a single manager, begins a new epoch. Agents follow the higher
epoch, even if they have seen newer state of the old one; managers that were left behind notice it and stop.

A new epoch is the time in seconds, or one more than the last where the clock is behind. So the same backup can be
restored twice, and two managers with the same past can each be made to go on alone, one after the other died: the
later one counts.
"""

from covey.v1.control_pb2 import GetClusterStatusResponse


def next_epoch(epoch: int, now_ns: int) -> int:
    """Give the epoch that follows."""
    return max(epoch + 1, now_ns // 1_000_000_000)


def outdated_reason(own_id: int, epoch: int, address: str, told: GetClusterStatusResponse) -> str | None:
    """Say why this manager must stop, from what the one at `address` answers; None if it need not.

    A manager that lags behind its own group has a lower epoch for a while, too. But its group knows its Raft id, and
    a new cluster does not.
    """
    if told.epoch <= epoch or any(manager.raft_id == own_id for manager in told.managers):
        return None
    return (
        f"the cluster was recovered without this manager: {address} is in epoch {told.epoch}, and here it is {epoch}. "
        "What is stored here is out of date. The node becomes a worker as soon as its agent connects to the new "
        "cluster; to make it a manager again, promote it there, or `covey leave --force` and join"
    )
