"""Keeps changes from a too old cluster: its managers would drop what they do not know, and answer with success."""

from typing import Any

from covey.errors import Interrupted, Unavailable, Unreachable
from covey.feature_level import OLDEST_LEVEL
from covey.supported_releases import old_cluster_error
from covey.v1 import control_pb2 as pb
from covey.wire.changes import is_change
from covey.wire.channel import Channel
from covey.wire.metadata import stale_reads
from covey.wire.method import Method
from covey.wire.services import ControlService

from .older_managers import read_nodes


def refusing_old_cluster(channel: Channel) -> Channel:
    """Return a channel to a manager that looks at the cluster's level before its first change."""
    is_supported = False

    async def check(method: Method[Any, Any]) -> None:
        nonlocal is_supported
        if is_change(method) and not is_supported:
            await _require_supported(channel)
            is_supported = True

    return channel.with_check(check)


async def _require_supported(channel: Channel) -> None:
    try:  # A level only rises, so a stale one that is high enough will do. That needs no leader.
        level = await _level(channel.with_metadata(stale_reads()))
    except (Unreachable, Interrupted):
        raise
    except Unavailable:
        level = 0  # the manager has just joined, and has no state yet
    if level >= OLDEST_LEVEL or (level := await _level(channel)) >= OLDEST_LEVEL:
        return
    raise old_cluster_error(level, await read_nodes(channel))


async def _level(channel: Channel) -> int:
    return (await channel.call(ControlService.get_cluster, pb.GetClusterRequest())).cluster.feature_level
