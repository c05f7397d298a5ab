"""Chooses the nodes that hold the blobs of an image."""

from collections.abc import Container, Iterable

from covey import limits
from covey.model.images.image_copies import is_available
from covey.model.objects import ClusterImage, Node
from covey.model.states import Availability, NodeRole, NodeState
from manager.store.view import BY_NODE, View


def _rank(node: Node) -> int:
    """Rank managers first, also drained ones, as many clusters drain them. A drained worker may be about to leave."""
    if node.spec.role is NodeRole.MANAGER:
        return 0
    return 2 if node.spec.availability is Availability.DRAIN else 1


class HolderChoice:
    """Chooses holders among the nodes as they are now."""

    def __init__(self, view: View) -> None:
        self._view = view
        self.candidates = sorted(filter(is_available, view.all(Node)), key=_rank)
        self._blobs: dict[str, set[str]] = {}

    def choose(
        self, image: ClusterImage, absent: Container[str] = (), avoid: Container[str] = ()
    ) -> list[str]:
        """Return the ids of the nodes that should hold an image, the best first.

        Holders in `absent` are down, but expected back. Nodes in `avoid` get no new copy. Among nodes of one rank, those
        come first that have the image or most of its bytes, so that few bytes travel.
        """
        having = [
            node
            for id in image.holders
            if (node := self._view.get(Node, id)) is not None and (is_available(node) or id in absent)
        ]
        ranks = sorted(map(_rank, having))[limits.cluster_image_copies - 1 :]
        chosen = sorted(
            [*having, *self._newcomers(image, avoid, better_than=ranks[0] if ranks else None)],
            key=lambda node: (_rank(node), node.id not in image.holders, not is_available(node)),
        )
        return [node.id for node in chosen[: limits.cluster_image_copies]]

    def _newcomers(
        self, image: ClusterImage, avoid: Container[str], better_than: int | None
    ) -> Iterable[Node]:
        found = list[Node]()
        for node in self.candidates:
            if better_than is not None and _rank(node) >= better_than:
                break
            if node.id not in image.holders and node.id not in avoid:
                found.append(node)
        return sorted(
            found,
            key=lambda node: (
                node.id not in image.receivers,
                node.status.state is not NodeState.READY,
                -self.shared_bytes(image, node.id),
            ),
        )

    def shared_bytes(self, image: ClusterImage, node_id: str) -> int:
        """Return how much of an image a node has, because it holds other ones."""
        if node_id not in self._blobs:
            held = (
                each for each in self._view.find(ClusterImage, BY_NODE, node_id) if node_id in each.holders
            )
            self._blobs[node_id] = {layer.digest for each in held for layer in each.layers}
        present = self._blobs[node_id]
        return sum(layer.size_bytes for layer in image.layers if layer.digest in present) if present else 0
