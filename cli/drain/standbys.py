"""The last step of a drain with `--move-volumes`: other nodes get the standbys."""

from collections.abc import Collection, Iterator, Sequence

from cli.app import SomeFailedError, print_error, print_notes, print_warnings
from cli.nodes import find_node
from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.io.waiting import Poll
from covey.model.names import listed
from covey.model.standbys import StandbyStatus

POLL_S = 0.5


async def move_standbys_off(host: Host, node: str, moved: Collection[str], *, detach: bool) -> None:
    """Have other nodes make the standbys of a drained node, and wait for those and for those of the `moved` volumes."""
    async with connect(host) as cluster:
        node_id = (await find_node(cluster, host, node)).id
        standbys = await cluster.list_standbys()
        names = {each.volume for each in standbys if each.node_id == node_id or each.volume in moved}
        if any(each.node_id == node_id for each in standbys):
            await cluster.move_standbys(node_id)
        if detach or not names:
            return
        print_notes([f"waiting until other nodes have the standby of volume {listed(sorted(names))}"])
        poll = Poll(POLL_S, limits.standby_drain_wait_s)
        while True:
            standbys = [each for each in await cluster.list_standbys() if each.volume in names]
            awaited = [e.volume for e in standbys if not (_has_left(e, node_id) or _obstacle(e))]
            if not awaited or not await poll.again():
                break
    print_warnings(_warnings(standbys, node_id, node))
    if awaited:
        print_error(
            f"node {node} is drained, but the new standby of volume {listed(awaited)} is not complete after "
            f"{limits.standby_drain_wait_s:g} s; keep the node up until `covey volume ls` shows that it is"
        )
        raise SomeFailedError


def _has_left(standby: StandbyStatus, node_id: str) -> bool:
    return standby.node_id != node_id and standby.equal_at_ns > 0


def _obstacle(standby: StandbyStatus) -> str:
    """Say why it is in vain to wait for a standby; empty if it is not."""
    return standby.no_other_node or (standby.fault if standby.is_late or not standby.node_id else "")


def _warnings(standbys: Sequence[StandbyStatus], node_id: str, node: str) -> Iterator[str]:
    for each in standbys:
        if not _has_left(each, node_id) and (obstacle := _obstacle(each)):
            state = f"stays on the drained node {node}" if each.node_id == node_id else "is missing"
            yield f"the standby of volume {each.volume} {state}: {obstacle}"
