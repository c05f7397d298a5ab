"""Finds out whose volumes the nodes have. Managers know where volumes are, but only nodes know their labels."""

from collections.abc import Collection, Sequence

from covey.errors import FailedPrecondition
from covey.model.containers.compose_client import OWNER_LABEL, owned_volume_text
from covey.model.names import node_name
from covey.model.objects import Node, Volume
from covey.model.volume_states import NEW, has_directory

from .chosen_nodes import bound_slots
from .cluster import ClusterClient
from .stored_volumes import read_volumes
from .volumes import NodeVolume, find_volumes


async def find_copies(cluster: ClusterClient, names: Collection[str]) -> Sequence[NodeVolume]:
    """Ask the nodes that have these volumes. Of an `unreachable` copy, only the slots that get it are known."""
    if not names:
        return ()
    stored = await read_volumes(cluster, next(iter(names)) if len(names) == 1 else "")
    known = [e for e in stored.all(Volume) if e.name in names and e.state is not NEW and has_directory(e)]
    if not known:
        return ()
    nodes = [each for each in stored.all(Node) if any(volume.home == each.id for volume in known)]
    asked = await find_volumes(cluster.channel, nodes)
    found = [each for each in asked.volumes if each.name in names]
    silent = {node.id: node_name(node) for node, _ in asked.problems}
    slots = await bound_slots(cluster) if silent else {}
    for id, name in sorted({(each.home, each.name) for each in known if each.home in silent}):
        found.append(NodeVolume(name, silent[id], id, claimed_by=slots.get((id, name), ()), unreachable=True))
    return found


async def check_of_no_project(cluster: ClusterClient, names: Collection[str]) -> None:
    """Raise `FailedPrecondition` for volumes of `docker compose`, which a stack is about to take for its own.

    The node of such a volume would reject the tasks, and any other would give them an empty one.
    """
    copies = await find_copies(cluster, names)
    if owners := {each.name: each.labels[OWNER_LABEL] for each in copies if OWNER_LABEL in each.labels}:
        raise FailedPrecondition("\n".join(owned_volume_text(*each) for each in sorted(owners.items())))
