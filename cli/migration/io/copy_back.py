"""Copies a volume of the cluster to its old path on a host of the swarm: one step of the way back."""

from collections.abc import AsyncIterator, Callable

from covey.client.cluster import ClusterClient
from covey.client.node_calls import call_node
from covey.client.stored_volumes import volumes_named
from covey.client.volumes import find_volumes
from covey.errors import FailedPrecondition, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node
from covey.model.states import VolumeState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import BackUpVolume

from ..exported import SwarmVolume
from .source_host import SourceHost
from .volume_copier import volume_digest


async def copy_back(
    cluster: ClusterClient, node: Node, volume: SwarmVolume, host: SourceHost, warn: Callable[[str], None]
) -> str:
    """Replace the files of the swarm's volume once their copy is complete, and return a message for the user.

    If the same files were copied back before, nothing is copied: the swarm may have written newer data since.
    """
    await _check_source(cluster, node, volume.name)
    digest = await volume_digest(cluster.channel, volume.name, node.id)
    if await host.returned_digest(volume) == digest:
        return f"volume {volume.name} was copied back already"
    await _refuse_mounted(volume, host)
    request = NodeCallRequest(node_id=node.id, back_up_volume=BackUpVolume(name=volume.name))
    async with call_node(cluster.channel, request) as call:

        async def pieces() -> AsyncIterator[bytes]:
            async for response in call.responses:
                yield response.data

        if warnings := await host.unpack_beside(volume, pieces()):
            warn(warnings)
    await _refuse_mounted(volume, host)  # again: a container may have started during the copy
    aside = await host.replace_files(volume, digest)
    return f"volume {volume.name} is back on {volume.node}" + (
        f"; the files that were there are in {aside}" if aside else ""
    )


async def _check_source(cluster: ClusterClient, node: Node, name: str) -> None:
    """Raise an error unless the node has the volume, its copy is not old, and nothing uses it."""
    known, there = await volumes_named(cluster, name), f"on node {node_name(node)}"
    if {each.state for each in known if each.home == node.id} == {VolumeState.OLD}:
        raise FailedPrecondition(
            f"volume {name} {there} is an old copy; name the newest with --node (`covey volume ls`)"
        )
    found = await find_volumes(cluster.channel, [node], name)
    for _, error in found.problems:
        raise error
    if not found.volumes:
        raise NotFound(f"there is no volume {name} {there}; name its node with --node (`covey volume ls`)")
    if users := found.volumes[0].used_by:
        raise FailedPrecondition(
            f"{listed(users)} still uses volume {name}; stop that with `covey service stop`"
        )


async def _refuse_mounted(volume: SwarmVolume, host: SourceHost) -> None:
    if await host.is_mounted(volume, for_writing=False):
        raise FailedPrecondition(
            f"a container on {volume.node} uses volume {volume.name}; stop it, and repeat the command"
        )
