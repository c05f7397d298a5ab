"""Waits for the networks of a removed stack, after its removal or before its next deploy."""

from cli.app import print_notes
from covey import limits
from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll

NETWORK_POLL_MS = 200  # while a network is being removed


async def wait_for_networks(cluster: ClusterClient, names: set[str]) -> None:
    """Wait until networks that are being removed are gone, because their names are taken until then."""
    poll, told = Poll(NETWORK_POLL_MS / 1000, limits.converge_stop_margin_s), False
    while True:
        left = [
            item.spec.name
            for item in await cluster.networks()
            if item.pending_delete and item.spec.name in names
        ]
        if not left:
            return
        if not told:
            print_notes([f"waiting for the last tasks on {', '.join(left)}, which is being removed"])
            told = True
        if not await poll.again():
            raise FailedPrecondition(
                f"network {left[0]} is still being removed after {limits.converge_stop_margin_s:.0f} s; "
                f"`covey network inspect {left[0]}` shows what it waits for"
            )
