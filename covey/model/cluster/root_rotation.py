"""What follows from a cluster's `RootRotation`: which roots are trusted, how far it is, and for whom it waits."""

from collections.abc import Iterable, Sequence
from enum import IntEnum

from covey.model.names import node_name
from covey.model.objects import Cluster, Node, NodeTrust, RootCa
from covey.model.states import NodeState

_NAMED_NODES_MAX = 5


class RotationPhase(IntEnum):
    """The steps of a rotation. Each begins when all nodes have completed the one before."""

    TRUST = 1
    RENEW = 2
    DISTRUST = 3


_DONE_BY_NODES = {
    RotationPhase.TRUST: "trust the new root",
    RotationPhase.RENEW: "have a certificate of the new root",
    RotationPhase.DISTRUST: "trust only the new root",
}


def phase_of(cluster: Cluster) -> RotationPhase | None:
    """Return the step that a rotation is at; None if there is none."""
    rotation = cluster.root_rotation
    if not rotation.in_progress:
        return None
    if rotation.next_root is not None:
        return RotationPhase.TRUST
    return RotationPhase.RENEW if rotation.former_roots else RotationPhase.DISTRUST


def other_roots(cluster: Cluster) -> tuple[RootCa, ...]:
    """Return the roots that are trusted besides the one that signs."""
    rotation = cluster.root_rotation
    if rotation.next_root is None or rotation.next_root in rotation.former_roots:
        return rotation.former_roots
    return (*rotation.former_roots, rotation.next_root)


def trusted_roots(cluster: Cluster) -> tuple[RootCa, ...]:
    """Return all roots that nodes must trust. The first one signs."""
    return (cluster.root_ca, *other_roots(cluster))


def certificates_pem(roots: Iterable[RootCa]) -> str:
    """Return the certificates of roots as one PEM text."""
    return "".join(root.certificate_pem for root in roots)


def target_root(cluster: Cluster) -> RootCa:
    """Return the root that the cluster has once no rotation is in progress."""
    return cluster.root_rotation.next_root or cluster.root_ca


def wanted_trust(cluster: Cluster) -> NodeTrust:
    """Return what every node must apply; nothing in a cluster whose root was never rotated."""
    step = cluster.root_rotation.step
    return NodeTrust(step, tuple(root.digest for root in trusted_roots(cluster))) if step else NodeTrust()


def is_awaited(cluster: Cluster, node: Node) -> bool:
    """Tell whether a rotation waits for a node."""
    rotation = cluster.root_rotation
    return rotation.in_progress and node.description.trust.step != rotation.step


def progress_text(cluster: Cluster, nodes: Sequence[Node]) -> str:
    """Say how far a rotation is, and name the last nodes that it waits for; empty if there is none."""
    if (phase := phase_of(cluster)) is None:
        return ""
    awaited = [node for node in nodes if is_awaited(cluster, node)]
    done = len(nodes) - len(awaited)
    text = f"step {phase.value} of {len(RotationPhase)}: {done} of {len(nodes)} nodes {_DONE_BY_NODES[phase]}"
    if down := [node for node in awaited if node.status.state is not NodeState.READY]:
        word = node_name(down[0]) if len(down) == 1 else "NODE"
        return (
            f"{text}; waiting for {node_names(down)} (down): start {'it' if len(down) == 1 else 'them'}, "
            f"or run `covey node recover {word}` for the data, and then `covey node rm {word}`"
        )
    return f"{text}; waiting for {node_names(awaited)}" if awaited else text


def node_names(nodes: Sequence[Node]) -> str:
    """Name some nodes, and count the rest."""
    names = sorted(node_name(node) for node in nodes)
    rest = len(names) - _NAMED_NODES_MAX
    return ", ".join(names[:_NAMED_NODES_MAX]) + (f" and {rest} more" if rest > 0 else "")
