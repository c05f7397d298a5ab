"""Waits until the managers know a volume that was created, so that a deploy which follows finds it."""

from covey import limits
from covey.errors import Unavailable
from covey.io.waiting import poll_until
from covey.model.objects import Volume

from .cluster import ClusterClient
from .stored_volumes import read_volumes

_POLL_S = 0.05


async def wait_for_record(cluster: ClusterClient, name: str) -> None:
    """Raise `Unavailable` unless a node soon reports a volume of this name."""

    async def is_known() -> bool:
        return any((await read_volumes(cluster, name)).all(Volume))

    if not await poll_until(is_known, _POLL_S, limits.volume_node_answer_s):
        raise Unavailable(
            f"volume {name} was created, but the managers have not recorded it yet, so a deploy that calls it external "
            "would be refused; `covey cluster status` shows what is wrong"
        )
