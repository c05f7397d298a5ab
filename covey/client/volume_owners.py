"""Finds out whose volumes the nodes have. Managers know where volumes are, but only nodes know their labels."""

from collections.abc import Collection, Iterable, Sequence

from covey.errors import FailedPrecondition
from covey.model.containers.compose_client import OWNER_LABEL, owned_volume_text
from covey.model.names import node_name
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of

from .cluster import ClusterClient
from .volumes import NodeVolume, find_volumes


async def find_copies(cluster: ClusterClient, names: Collection[str]) -> Sequence[NodeVolume]:
    """Ask the nodes that have these volumes. Of an `unreachable` copy, only the slots that claim it are known."""
    if not names:
        return ()
    known = [each for each in await cluster.list_volume_locations() if each.name in names and each.reported]
    if not known:
        return ()
    ids = {each.node_id for each in known}
    asked = await find_volumes(cluster.channel, [each for each in await cluster.nodes() if each.id in ids])
    found = [each for each in asked.volumes if each.name in names]
    silent = {node.id: node_name(node) for node, _ in asked.problems}
    for each in known:
        if node := silent.get(each.node_id):
            slots = tuple(f"{claim.service}.{claim.slot}" for claim in each.claims)
            found.append(NodeVolume(each.name, node, each.node_id, claimed_by=slots, unreachable=True))
    return found


def stack_volumes(specs: Iterable[ServiceSpec]) -> set[str]:
    """Name the volumes that services take for their stack's own. External ones have no labels."""
    return {each.source for spec in specs for each in spec.task.container.mounts if stack_of(each.labels)}


async def check_of_no_project(cluster: ClusterClient, names: Collection[str]) -> None:
    """Raise `FailedPrecondition` for volumes of `docker compose`, which a stack is about to take for its own.

    The node of such a volume would reject the tasks, and any other would give them an empty one.
    """
    copies = await find_copies(cluster, names)
    if owners := {each.name: each.labels[OWNER_LABEL] for each in copies if OWNER_LABEL in each.labels}:
        raise FailedPrecondition("\n".join(owned_volume_text(*each) for each in sorted(owners.items())))
