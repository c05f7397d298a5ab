"""Which copies of the cluster's images are available, and what people are told if too few are. Pure."""

from collections.abc import Iterable

from covey import limits
from covey.model.backup_schedules import cluster_policy
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, ClusterImage, Node
from covey.model.states import NodeState
from covey.model.stored_objects import StoredObjects


def is_available(node: Node | None) -> bool:
    """Tell whether a node can be asked for its blobs. After an election, that includes nodes yet to register."""
    return node is not None and node.status.state is not NodeState.DOWN


def available_holders(view: StoredObjects, image: ClusterImage) -> list[str]:
    """Return the ids of the holders that can be asked for an image."""
    return [id for id in image.holders if is_available(view.get(Node, id))]


def holders_of(view: StoredObjects, image: ClusterImage) -> list[Node]:
    """Return the holders of an image that are still in the cluster."""
    return [node for id in image.holders if (node := view.get(Node, id)) is not None]


def copies_needed(nodes: Iterable[Node]) -> int:
    """Return how many copies of each image should be available among these nodes."""
    return max(1, min(limits.cluster_image_copies_min, len(list(nodes))))


def shortage_words(view: StoredObjects, image: ClusterImage) -> tuple[str, str]:
    """Say that an image has one copy available or none, and what to do."""
    up = [node_name(each) for each in holders_of(view, image) if is_available(each)]
    down = [node_name(each) for each in holders_of(view, image) if not is_available(each)]
    if up:
        remedy = (
            f"start {listed(down)}, or add a node"
            if down
            else "check that another node is up and has free disk space"
        )
        return f"image {image.title} has only one copy available, on {up[0]}", remedy
    again = "load it again (`covey image load`, or `covey build`)"
    if any(cluster_policy(cluster) for cluster in view.all(Cluster)):
        again = f"restore it (`covey backup restore cluster.images`), or {again}"
    if down:
        return (
            f"image {image.title} is only on nodes that are down",
            f"start one of them ({listed(down)}), or {again}",
        )
    return f"no node holds image {image.title} any more", again


def shortage(view: StoredObjects, image: ClusterImage) -> str:
    """Say the same in one sentence."""
    return "; ".join(shortage_words(view, image))
